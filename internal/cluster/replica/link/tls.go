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

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/security/sslcontext"
)

// handshakeRecord is the first byte of a TLS connection. A plain connection starts with magic, so
// one port accepts both.
const handshakeRecord = 0x16

// maxHandshakeBytes limits how much a peer may send during the TLS handshake. It fits a long
// certificate chain and bounds the memory used by many concurrent handshakes.
const maxHandshakeBytes = 32 << 10

var (
	errPlainHere        = errors.New(`the peer uses TLS, but this node does not: give all nodes bind="ssl://…"`)
	errPlainThere       = errors.New(`this node uses TLS, but the peer does not: give all nodes bind="ssl://…"`)
	errHandshakeTooLong = fmt.Errorf("the peer sent more than %d bytes before authenticating", maxHandshakeBytes)
	errClosedOnTLS      = errors.New("the peer closed the connection at the start of the TLS handshake; it may not support TLS")
)

// An errTLS is a TLS failure that an operator must fix.
type errTLS struct{ error }

func (e errTLS) Unwrap() error { return e.error }

// limitedConn limits the bytes read from an accepted connection until the peer is authenticated.
type limitedConn struct {
	net.Conn
	first []byte // bytes already read from the connection
	left  int    // bytes that may still be read; -1 means unlimited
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

// accept performs the handshake on an incoming connection, over TLS if the peer starts with TLS.
// All further data must use the returned connection.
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
		_, _ = io.WriteString(raw, magic) // lets the peer log the reason too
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

// drain discards input until the peer closes the connection or the handshake times out. Closing
// with unread input would reset the connection and could discard the reply.
func drain(c net.Conn) { _, _ = io.CopyN(io.Discard, c, maxHandshakeBytes) }

// secure performs the client's TLS handshake on a connection to addr.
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

// explainAlert turns a TLS alert from the peer into an error for the operator.
func explainAlert(err error) error {
	if alert := sslcontext.Alert(err); alert != nil {
		return errTLS{fmt.Errorf("the peer rejected the TLS handshake (%w): see its log for the reason", alert)}
	}
	return err
}

// certificateName returns the name that the certificate of the node at addr must contain.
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

// checkCertificate returns an error if the peer's certificate was issued for another name, as a
// client certificate would be, or if TLS is required and the peer does not use it.
func (m *Mesh) checkCertificate(c net.Conn, peer Hello) error {
	secure, ok := c.(sslcontext.Conn)
	switch {
	case ok:
		return sslcontext.Named(secure.ConnectionState().PeerCertificates[0], m.certificateName(peer.Address))
	case m.cfg.TLS != nil && !m.cfg.TLSOptional:
		return fmt.Errorf(`%s does not use TLS, but %s requires it: give all nodes bind="ssl://…"`, peer.Seat, m.cfg.Self().Seat)
	}
	return nil
}

// channelBinding returns keying material that ties the token proofs to this TLS connection. This
// defeats a man in the middle even if it has valid certificates.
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

// logEncryption logs whether a new outbound connection is encrypted, if TLS is configured.
func (m *Mesh) logEncryption(out *outbound, tlsErr error) {
	log := m.cfg.Log.With("to", out.addr, "node", out.hello.Seat)
	switch {
	case tlsErr != nil:
		log.Warn("Replication connection is not encrypted", "reason", reason(tlsErr))
	case m.cfg.TLS != nil:
		log.Info("Replication connection is encrypted", "certificate", out.conn.(sslcontext.Conn).ConnectionState().PeerCertificates[0].Subject.String())
	}
}
