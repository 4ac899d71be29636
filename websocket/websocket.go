// Package websocket carries a protocol over WebSocket (RFC 6455): a connection that
// was accepted as TCP or TLS becomes one whose bytes travel in messages. It does not
// know what is spoken in them.
package websocket

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/gobwas/ws"
)

// mostHandshake bounds what a client may send before the connection is open.
const maxHandshakeBytes = 16 << 10

// ErrRefused is why a client was not let in that asked for it.
var ErrRefused = errors.New("the WebSocket was refused")

// Options say whom to let in.
type Options struct {
	// Protocols are the subprotocols that are served, the best first. A client that asks
	// for none gets in, too. An entry that ends in "*" stands for all names that begin with the rest.
	Protocols []string
	// Origins are whose pages may connect besides those of the host that they connect to:
	// "https://shop.example", or "shop.example" for all its ports; "*" is everybody.
	// Programs that are no browsers have no origin and may always.
	Origins []string
}

// Accept holds the opening handshake on conn, which the caller bounds in time. After an
// error the client has its answer, and conn is the caller's to close.
func Accept(conn net.Conn, o Options) (*Conn, error) {
	h := handshake{o: o}
	_, err := ws.Upgrader{
		ProtocolCustom:  h.protocol,
		OnHost:          func(host []byte) error { h.host = string(host); return nil },
		OnHeader:        h.header,
		OnBeforeUpgrade: h.check,
	}.Upgrade(struct {
		io.Reader
		io.Writer
	}{io.LimitReader(conn, maxHandshakeBytes), conn})
	if _, refused := errors.AsType[*ws.ConnectionRejectedError](err); refused {
		return nil, fmt.Errorf("%w: %w", ErrRefused, err)
	}
	if err != nil {
		return nil, fmt.Errorf("WebSocket handshake: %w", err)
	}
	return newConn(conn, h.chosen), nil
}

// A handshake is what is known of a client before it is let in.
type handshake struct {
	o            Options
	host, origin string
	requested    string // subprotocols
	chosen       string
}

// protocol chooses the best of the subprotocols that the client asks for.
func (h *handshake) protocol(header []byte) (string, bool) {
	h.requested = string(header)
	requested := strings.Split(h.requested, ",")
	for i := range requested {
		requested[i] = strings.TrimSpace(requested[i])
	}
	for _, p := range h.o.Protocols {
		prefix, family := strings.CutSuffix(p, "*")
		if i := slices.IndexFunc(requested, func(a string) bool { return a == p || family && strings.HasPrefix(a, prefix) }); i >= 0 {
			h.chosen = requested[i]
			break
		}
	}
	return h.chosen, true
}

func (h *handshake) header(name, value []byte) error {
	if strings.EqualFold(string(name), "Origin") {
		h.origin = string(value)
	}
	return nil
}

// judge has the last word. A browser reports a refusal to its user without the reason,
// which is why the caller's error has it, too.
func (h *handshake) check() (ws.HandshakeHeader, error) {
	switch {
	case h.requested != "" && h.chosen == "":
		return nil, refuse(http.StatusBadRequest, fmt.Sprintf("subprotocol %q is not served here, these are: %s", h.requested, strings.Join(h.o.Protocols, ", ")))
	case !h.originAllowed():
		return nil, refuse(http.StatusForbidden, fmt.Sprintf("pages of %q may not connect: allowedOrigins does not name them", h.origin))
	}
	return nil, nil
}

func refuse(status int, reason string) error {
	return ws.RejectConnectionError(ws.RejectionStatus(status), ws.RejectionReason(reason))
}

// welcome reports whether pages of the client's origin may connect.
func (h *handshake) originAllowed() bool {
	if h.origin == "" || slices.Contains(h.o.Origins, "*") {
		return true
	}
	same := func(allowed string) bool { return strings.EqualFold(strings.TrimSuffix(allowed, "/"), h.origin) }
	if slices.ContainsFunc(h.o.Origins, same) {
		return true
	}
	page, err := url.Parse(h.origin)
	if err != nil || page.Hostname() == "" {
		return false
	}
	own := (&url.URL{Host: h.host}).Hostname()
	return slices.ContainsFunc(append([]string{own}, h.o.Origins...), func(host string) bool { return strings.EqualFold(host, page.Hostname()) })
}

// Refusal is what a client reads that finds no place.
func Refusal(reason string) []byte {
	return fmt.Appendf(nil, "HTTP/1.1 503 Service Unavailable\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s\n", len(reason)+1, reason)
}
