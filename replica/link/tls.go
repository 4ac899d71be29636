package link

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/platform"
	"github.com/quorate/quorate/sslcontext"
)

// A connection over TLS begins with this byte, any other one with magic. So one port takes both.
const handshakeRecord = 0x16

// mostBefore is what a peer may send before its handshake is over: enough for a long chain of
// certificates, and little in memory if everybody sends it.
const maxHandshakeBytes = 32 << 10

var (
	errPlainHere        = errors.New(`it speaks TLS, and this node does not: give all nodes bind="ssl://…"`)
	errPlainThere       = errors.New(`it has no TLS, and this node wants it: give all nodes bind="ssl://…"`)
	errHandshakeTooLong = fmt.Errorf("it sent more than %d bytes before it proved who it is", maxHandshakeBytes)
	errClosedOnTLS      = errors.New("it ends the connection when TLS begins, as a node without TLS does")
)

// An errTLS is why a connection over TLS did not come to stand, and a person has to mend that.
type errTLS struct{ error }

func (e errTLS) Unwrap() error { return e.error }

// opening is an accepted connection before it is known who made it.
type limitedConn struct {
	net.Conn
	first []byte // read already
	left  int    // bytes that may still come; -1: any number
}

// Read implements net.Conn.
func (o *limitedConn) Read(b []byte) (int, error) {
	if len(o.first) > 0 {
		n := copy(b, o.first)
		o.first = o.first[n:]
		return n, nil
	}
	if o.left < 0 {
		return o.Conn.Read(b)
	}
	if o.left == 0 {
		return 0, errHandshakeTooLong
	}
	n, err := o.Conn.Read(b[:min(len(b), o.left)])
	o.left -= n
	return n, err
}

// accept shakes hands with whoever connected, over TLS if the other side begins with it. What
// follows travels on the connection that it returns.
func (m *Mesh) accept(raw net.Conn) (c net.Conn, peer Hello, kind string, err error) {
	if err := raw.SetDeadline(time.Now().Add(m.cfg.HandshakeTime)); err != nil {
		return raw, Hello{}, "", err
	}
	first := make([]byte, 1)
	if _, err := io.ReadFull(raw, first); err != nil {
		return raw, Hello{}, "", err
	}
	if first[0] != handshakeRecord {
		peer, kind, err = m.acceptHandshake(raw, first)
		return raw, peer, kind, err
	}
	if m.cfg.TLS == nil {
		_, _ = io.WriteString(raw, magic) // so that the other side can say why, too
		drain(raw)
		return raw, Hello{}, "", errPlainHere
	}
	below := &limitedConn{Conn: raw, first: first, left: maxHandshakeBytes}
	secure := sslcontext.Conn{Conn: tls.Server(below, m.cfg.TLS)}
	if err := secure.Handshake(); err != nil {
		drain(raw)
		return raw, Hello{}, "", explainAlert(err)
	}
	below.left = -1
	peer, kind, err = m.acceptHandshake(secure, nil)
	return secure, peer, kind, err
}

// listenOn takes what the other side still sends, until it closes or the time of the handshake is
// over. A connection that is closed before would take the last word along with it.
func drain(c net.Conn) { _, _ = io.CopyN(io.Discard, c, maxHandshakeBytes) }

// secure puts TLS on a connection to an address.
func (m *Mesh) secure(raw net.Conn, addr string) (net.Conn, error) {
	c, err := sslcontext.Dial(raw, m.cfg.TLS, m.certificateName(addr))
	header, badHeader := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case err == nil:
		return c, nil
	case badHeader && string(header.RecordHeader[:]) == magic[:len(header.RecordHeader)]:
		return nil, errTLS{errPlainThere}
	case errors.Is(err, io.EOF), platform.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return nil, errClosedOnTLS
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, net.ErrClosed):
		return nil, err
	}
	return nil, errTLS{explainAlert(err)}
}

// alerted says what an alert of the other side means.
func explainAlert(err error) error {
	if alert := sslcontext.Alert(err); alert != nil {
		return errTLS{fmt.Errorf("it refuses TLS with this node (%w): its log says why", alert)}
	}
	return err
}

// certified returns the name that the certificate of the node at an address has to have.
func (m *Mesh) certificateName(addr string) string {
	if m.cfg.TLSName != "" {
		return m.cfg.TLSName
	}
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	return host
}

// protected returns why a peer may not take part over this connection: its certificate is somebody
// else's, a client's perhaps, or it has none.
func (m *Mesh) checkCertificate(c net.Conn, peer Hello) error {
	secure, ok := c.(sslcontext.Conn)
	switch {
	case ok:
		return sslcontext.Named(secure.ConnectionState().PeerCertificates[0], m.certificateName(peer.Address))
	case m.cfg.TLS != nil && !m.cfg.TLSOptional:
		return fmt.Errorf(`%s has no TLS, and %s takes only links that have it: give all nodes bind="ssl://…"`, peer.Seat, m.cfg.Self().Seat)
	}
	return nil
}

// binding ties the proofs of the token to this very connection over TLS, so that nobody can stand
// in the middle of it, whatever certificates he has.
func channelBinding(c net.Conn) ([]byte, error) {
	secure, ok := c.(sslcontext.Conn)
	if !ok {
		return nil, nil
	}
	state := secure.ConnectionState()
	return state.ExportKeyingMaterial("EXPORTER-quorate-link", nil, 32)
}

func overTLS(c net.Conn) bool {
	_, ok := c.(sslcontext.Conn)
	return ok
}

// tell says whether a connection that was just made is encrypted, where the others are to be.
func (m *Mesh) logEncryption(out *outbound, tlsErr error) {
	log := m.cfg.Log.With("to", out.addr, "node", out.hello.Seat)
	switch {
	case tlsErr != nil:
		log.Warn("A link is not encrypted", "reason", reason(tlsErr))
	case m.cfg.TLS != nil:
		log.Info("A link is encrypted", "certificate", out.conn.(sslcontext.Conn).ConnectionState().PeerCertificates[0].Subject.String())
	}
}
