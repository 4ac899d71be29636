package transport

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// mostBefore is what a client may send before its handshake is over: enough for a long
	// chain of certificates, and little in memory if every half-open connection sends it.
	maxHandshakeBytes = 32 << 10
	// lastAlert is how long a connection that is closed waits to say so. A client that does
	// not read would hold whoever closes it for 5 s.
	closeAlertTimeout = 20 * time.Millisecond
)

// errTooLong ends the handshake of a client that sends more than anybody needs.
var errHandshakeTooLong = fmt.Errorf("it sent more than %d bytes", maxHandshakeBytes)

// below is the connection that TLS is spoken on.
type rawConn struct {
	net.Conn
	remaining int // bytes that may come before the handshake is over; then -1
	closing   atomic.Bool
}

// Read reads from the peer.
func (b *rawConn) Read(p []byte) (int, error) {
	if b.remaining < 0 {
		return b.Conn.Read(p)
	}
	if b.remaining == 0 {
		return 0, errHandshakeTooLong
	}
	n, err := b.Conn.Read(p[:min(len(p), b.remaining)])
	b.remaining -= n
	return n, err
}

// SetWriteDeadline gives the alert at the end less time than TLS wants.
func (b *rawConn) SetWriteDeadline(t time.Time) error {
	if latest := time.Now().Add(closeAlertTimeout); b.closing.Load() && t.After(latest) {
		t = latest
	}
	return b.Conn.SetWriteDeadline(t)
}

// NetConn returns the layer below.
func (b *rawConn) NetConn() net.Conn { return b.Conn }

// secure puts TLS on an accepted connection, if the server has it.
func (c *Conn) wrapTLS() {
	if c.server.cfg.TLS != nil {
		c.raw = &rawConn{Conn: c.Conn, remaining: maxHandshakeBytes}
		c.Conn = tls.Server(c.raw, c.server.cfg.TLS)
	}
}

// TLS returns the state of the connection's encryption, nil if it has none. It is complete once the
// handler has the connection. Certificates of the client were verified.
func (c *Conn) TLS() *tls.ConnectionState {
	encrypted, ok := c.Conn.(*tls.Conn)
	if !ok {
		return nil
	}
	s := encrypted.ConnectionState()
	return &s
}

// hangUp closes the connection, and tells the peer if that takes no time.
func (c *Conn) closeWithAlert() error {
	if c.raw != nil {
		c.raw.closing.Store(true)
	}
	return c.Conn.Close()
}

// cut closes the connection without a word.
func (c *Conn) closeSocket() {
	if c.raw != nil {
		c.raw.Conn.Close()
		return
	}
	c.Conn.Close()
}

// handshake reports whether the peer speaks TLS as the server wants it, where it has to.
// Whoever only looks whether the port is open leaves no line in the log.
func (c *Conn) handshake() bool {
	if c.raw == nil {
		return true
	}
	err := c.Conn.(*tls.Conn).HandshakeContext(c.server.ctx)
	if err == nil {
		c.raw.remaining = -1
		return true
	}
	if c.raw.remaining < maxHandshakeBytes && !c.rejected.Load() && c.server.ctx.Err() == nil {
		c.server.handshakeFailures.add("TLS handshake failed: "+c.explainHandshakeError(err), "remote", c.RemoteAddr())
	}
	return false
}

// versions has the names of the numbers in errors.
var versionNames = strings.NewReplacer("300", "SSL 3.0", "301", "TLS 1.0", "302", "TLS 1.1", "303", "TLS 1.2", "304", "TLS 1.3", "client", "the client")

// explain says why a handshake failed, to somebody who can do something about it.
func (c *Conn) explainHandshakeError(err error) string {
	if header, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return fmt.Sprintf("the client does not speak TLS, it began with %q", header.RecordHeader)
	}
	text := strings.TrimPrefix(err.Error(), "tls: ")
	alert, fromClient := strings.CutPrefix(text, "remote error: tls: ")
	switch {
	case fromClient:
		return "the client gave up: " + alert
	case errors.Is(err, io.EOF):
		return "the client gave up without a reason"
	case errors.Is(err, net.ErrClosed):
		return fmt.Sprintf("it was not over within %v", c.server.cfg.LoginTimeout)
	case strings.Contains(text, "unsupported versions"):
		return versionNames.Replace(text)
	case strings.Contains(text, "didn't provide a certificate"):
		return "the client has no certificate, and the connector wants one (needClientAuth)"
	}
	return text
}
