// Package websocket implements the server side of WebSocket (RFC 6455). It wraps an accepted TCP or
// TLS connection in a net.Conn whose data is carried in WebSocket messages. It is independent of
// the messaging protocol.
package websocket

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/gobwas/ws"
)

// maxHandshakeBytes limits the size of a client's opening handshake.
const maxHandshakeBytes = 16 << 10

// ErrRefused means that the server rejected a client's opening handshake.
var ErrRefused = errors.New("WebSocket handshake rejected")

// Options control which clients are accepted.
type Options struct {
	// Protocols lists the supported subprotocols in order of preference. A client that requests no
	// subprotocol is accepted too. An entry that ends in "*" matches all names with that prefix.
	Protocols []string
	// Origins lists the origins whose web pages may connect, in addition to pages from the server's
	// own host. An entry is an origin such as "https://shop.example", a host such as "shop.example"
	// for all of its ports, or "*" for any origin. Clients that send no Origin header, which are
	// not browsers, are always accepted.
	Origins []string
	// Names returns the server's DNS names, given the address that a client has reached. A page from another
	// public name does not count as the server's own, because of DNS rebinding. Names may be nil.
	Names func(local netip.Addr) []string
}

// Accept performs the opening handshake on conn. The caller must enforce a timeout. On error, any
// HTTP response has already been sent, and the caller must close conn.
func Accept(conn net.Conn, o Options) (*Conn, error) {
	h := handshake{o: o}
	if local, ok := conn.LocalAddr().(*net.TCPAddr); ok {
		h.local = local.AddrPort().Addr().Unmap()
	}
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

// A handshake collects the data of a client's opening handshake.
type handshake struct {
	o            Options
	host, origin string
	requested    string // value of the Sec-WebSocket-Protocol header
	chosen       string

	local   netip.Addr // the server's address
	browser bool       // according to User-Agent, which a page cannot change
	proxied bool       // a proxy has added a header, which a page cannot do
}

// protocol selects the most preferred of the subprotocols that the client requests.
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
	switch strings.ToLower(string(name)) {
	case "origin":
		h.origin = string(value)
	case "user-agent":
		h.browser = strings.HasPrefix(string(value), "Mozilla/")
	case "forwarded", "x-forwarded-for", "x-real-ip":
		h.proxied = true
	}
	return nil
}

// check decides whether to accept the handshake. Browsers do not show the reason for a rejection,
// so the reason is also part of the error that Accept returns.
func (h *handshake) check() (ws.HandshakeHeader, error) {
	switch {
	case h.requested != "" && h.chosen == "":
		return nil, refuse(http.StatusBadRequest, fmt.Sprintf("subprotocol %q is not supported; supported subprotocols: %s", h.requested, strings.Join(h.o.Protocols, ", ")))
	case !h.originAllowed():
		return nil, refuse(http.StatusForbidden, fmt.Sprintf("origin %q is not allowed to connect: it is not listed in allowedOrigins", h.origin))
	}
	return nil, nil
}

func refuse(status int, reason string) error {
	return ws.RejectConnectionError(ws.RejectionStatus(status), ws.RejectionReason(reason))
}

// originAllowed reports whether pages from the client's origin may connect.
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
	hasPage := func(host string) bool { return strings.EqualFold(host, page.Hostname()) }
	own := (&url.URL{Host: h.host}).Hostname()
	return slices.ContainsFunc(h.o.Origins, hasPage) || hasPage(own) && !h.mayBeRebound(page)
}

// Refusal returns the HTTP response for a client that is rejected because of a connection limit.
func Refusal(reason string) []byte {
	return fmt.Appendf(nil, "HTTP/1.1 503 Service Unavailable\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s\n", len(reason)+1, reason)
}
