package transport

import (
	"context"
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
	// maxHandshakeBytes limits the data that a client may send before the TLS handshake completes.
	// It allows a long certificate chain, and keeps memory use low even if every half-open
	// connection sends that much.
	maxHandshakeBytes = 32 << 10
	// closeAlertTimeout limits the time spent sending the TLS close alert. Without it, a client
	// that does not read would block Close for 5 s.
	closeAlertTimeout = 20 * time.Millisecond
)

// errHandshakeTooLong aborts a handshake that exceeds maxHandshakeBytes.
var errHandshakeTooLong = fmt.Errorf("the client sent more than %d bytes", maxHandshakeBytes)

// rawConn is the connection underneath TLS. It enforces maxHandshakeBytes and closeAlertTimeout.
type rawConn struct {
	net.Conn
	owner     *Conn
	remaining int // bytes still allowed during the handshake; -1 after the handshake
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

// SetWriteDeadline sets the write deadline. While the connection is closing, it caps the deadline
// at closeAlertTimeout.
func (b *rawConn) SetWriteDeadline(t time.Time) error {
	if latest := time.Now().Add(closeAlertTimeout); b.closing.Load() && t.After(latest) {
		t = latest
	}
	return b.Conn.SetWriteDeadline(t)
}

// NetConn returns the underlying connection.
func (b *rawConn) NetConn() net.Conn { return b.Conn }

// Context returns a context that ends with the connection.
func (b *rawConn) Context() context.Context { return b.owner.ctx }

// Abort closes the connection. Package sslcontext calls it when the client's certificate is revoked.
func (b *rawConn) Abort(reason error) {
	b.owner.Fault(reason)
	b.owner.closeSocket()
}

// wrapTLS wraps an accepted connection in TLS if the server is configured for it.
func (c *Conn) wrapTLS() {
	if c.server.cfg.TLS != nil {
		c.raw = &rawConn{Conn: c.Conn, owner: c, remaining: maxHandshakeBytes}
		c.Conn = tls.Server(c.raw, c.server.cfg.TLS)
	}
}

// TLS returns the connection's TLS state, or nil if it does not use TLS. When the handler starts,
// the state is complete and any client certificates have been verified.
func (c *Conn) TLS() *tls.ConnectionState {
	encrypted, ok := c.Conn.(*tls.Conn)
	if !ok {
		return nil
	}
	s := encrypted.ConnectionState()
	return &s
}

// closeWithAlert closes the connection. With TLS, it sends the close alert if that is possible
// within closeAlertTimeout.
func (c *Conn) closeWithAlert() error {
	if c.raw != nil {
		c.raw.closing.Store(true)
	}
	return c.Conn.Close()
}

// closeSocket closes the connection without a TLS close alert.
func (c *Conn) closeSocket() {
	if c.raw != nil {
		c.raw.Conn.Close()
		return
	}
	c.Conn.Close()
}

// handshake performs the TLS handshake, if the server uses TLS, and reports whether the connection
// may continue. It logs a failure unless the client sent nothing, as a port probe does.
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

// versionNames replaces the version numbers in errors from crypto/tls with their names.
var versionNames = strings.NewReplacer("300", "SSL 3.0", "301", "TLS 1.0", "302", "TLS 1.1", "303", "TLS 1.2", "304", "TLS 1.3", "client", "the client")

// explainHandshakeError turns a handshake error into a message for the operator.
func (c *Conn) explainHandshakeError(err error) string {
	if header, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return fmt.Sprintf("the client does not use TLS: its first bytes were %q", header.RecordHeader)
	}
	text := strings.TrimPrefix(err.Error(), "tls: ")
	alert, fromClient := strings.CutPrefix(text, "remote error: tls: ")
	switch {
	case fromClient:
		return "the client aborted the handshake: " + alert
	case errors.Is(err, io.EOF):
		return "the client closed the connection during the handshake"
	case errors.Is(err, net.ErrClosed):
		return fmt.Sprintf("the handshake did not complete within %v", c.server.cfg.LoginTimeout)
	case strings.Contains(text, "unsupported versions"):
		return versionNames.Replace(text)
	case strings.Contains(text, "didn't provide a certificate"):
		return "the client sent no certificate, but the connector requires one (needClientAuth)"
	}
	return text
}
