package link

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/security/sslcontext"
)

// A mode says what the ends of a connection present in the TLS handshake. The dialer chooses it, and
// names it as the application protocol [RFC 7301].
type mode string

const (
	// byKey needs no configuration. TLS only encrypts, and the link handshake authenticates both ends.
	byKey mode = "quorate-key"
	// byCertificate also verifies the operator's certificates.
	byCertificate mode = "quorate-certificate"
)

// handshakeRecord is the first byte of a TLS connection.
const handshakeRecord = 0x16

var (
	errClosedOnTLS        = errors.New("the peer closed the connection at the start of the TLS handshake")
	errNoCertificateHere  = errors.New(`the peer uses certificates, but this node does not: give all nodes bind="ssl://…"`)
	errNoCertificateThere = errors.New(`this node uses certificates, but the peer does not: give all nodes bind="ssl://…"`)
)

// An errTLS is a TLS failure that an operator must fix.
type errTLS struct{ error }

func (e errTLS) Unwrap() error { return e.error }

// modes returns the modes in which this node dials, in the order of preference.
func (m *Mesh) modes() []mode {
	switch {
	case m.cfg.TLS == nil:
		return []mode{byKey}
	case m.cfg.TLSOptional:
		return []mode{byCertificate, byKey}
	}
	return []mode{byCertificate}
}

// keyConfig returns the TLS configuration for both ends of a connection in mode byKey.
func (m *Mesh) keyConfig() *tls.Config {
	return &tls.Config{
		MinVersion:                  tls.VersionTLS13,
		NextProtos:                  []string{string(byKey)},
		Certificates:                []tls.Certificate{m.cfg.Key.Certificate()},
		InsecureSkipVerify:          true, // the peer signs a secret of this connection instead; see Proof
		SessionTicketsDisabled:      true,
		DynamicRecordSizingDisabled: true,
	}
}

// serverConfig returns the TLS configuration for the mode that a dialer has chosen.
func (m *Mesh) serverConfig(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	if slices.Contains(hello.SupportedProtos, string(byKey)) {
		return m.keyConfig(), nil
	}
	if m.cfg.TLS == nil {
		_, _ = io.WriteString(hello.Conn, magic) // lets the peer log the reason too
		return nil, errNoCertificateHere
	}
	conf := m.cfg.TLS
	if conf.GetConfigForClient != nil {
		var err error
		if conf, err = conf.GetConfigForClient(hello); err != nil {
			return nil, err
		}
	}
	conf = conf.Clone()
	conf.NextProtos, conf.SessionTicketsDisabled = []string{string(byCertificate)}, true
	return conf, nil
}

// accept performs both handshakes on an incoming connection.
func (m *Mesh) accept(raw net.Conn) (c *conn, peer Hello, kind string, err error) {
	c = plainConn(raw)
	if err := raw.SetDeadline(time.Now().Add(m.cfg.HandshakeTime)); err != nil {
		return c, Hello{}, "", err
	}
	c.socket.first = make([]byte, 1)
	if _, err := io.ReadFull(raw, c.socket.first); err != nil {
		return c, Hello{}, "", err
	}
	if c.socket.first[0] == handshakeRecord {
		c.socket.left = maxHandshakeBytes
		secure := tls.Server(c.socket, &tls.Config{GetConfigForClient: m.serverConfig})
		if err := secure.Handshake(); err != nil {
			drain(raw)
			return c, Hello{}, "", explainAlert(err)
		}
		c.Conn, c.mode, c.socket.left = secure, byCertificate, -1
		if secure.ConnectionState().NegotiatedProtocol == string(byKey) {
			c.mode = byKey
		}
	}
	peer, kind, err = m.acceptHandshake(c)
	return c, peer, kind, err
}

// drain discards input until the peer closes the connection or the handshake times out. Closing
// with unread input would reset the connection and could discard the reply.
func drain(c net.Conn) { _, _ = io.CopyN(io.Discard, c, maxHandshakeBytes) }

// secure performs the client's TLS handshake on a connection to addr.
func (m *Mesh) secure(c *conn, addr string, how mode) error {
	conf, name := m.keyConfig(), ""
	if how == byCertificate {
		conf, name = m.cfg.TLS.Clone(), m.certificateName(addr)
		conf.NextProtos = []string{string(byCertificate)}
	}
	secure, err := sslcontext.Dial(c.socket, conf, name)
	c.Conn, c.mode = secure.Conn, how
	header, badHeader := errors.AsType[tls.RecordHeaderError](err)
	answeredInPlain := badHeader && string(header.RecordHeader[:]) == magic[:len(header.RecordHeader)]
	switch {
	case err == nil && c.keyed():
		return nil
	case err == nil, answeredInPlain && how == byKey:
		return errKeyless
	case answeredInPlain:
		return errTLS{errNoCertificateThere}
	case errors.Is(err, io.EOF), platform.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return errClosedOnTLS
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, net.ErrClosed):
		return err
	}
	return errTLS{explainAlert(err)}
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

// checkCertificate returns an error if a dialer's certificate was issued for another name, as a
// client certificate would be, or if it has none and this node requires one.
func (m *Mesh) checkCertificate(c *conn, peer Hello) error {
	switch {
	case c.mode == byCertificate:
		return sslcontext.Named(c.state().PeerCertificates[0], m.certificateName(peer.Address))
	case !slices.Contains(m.modes(), byKey):
		return fmt.Errorf(`%s has no certificate, but %s requires one: give all nodes bind="ssl://…"`, peer.MemberName, m.cfg.Self().MemberName)
	}
	return nil
}

// logEncryption logs how a new outbound connection is protected, unless that is the default.
// passedOver is the reason why the preferred mode has failed, or nil.
func (m *Mesh) logEncryption(out *outbound, passedOver error) {
	log := m.cfg.Log.With("to", out.addr, "node", out.hello.MemberName)
	switch {
	case passedOver != nil:
		log.Warn("Replication connection is encrypted, but uses no certificate", "reason", reason(passedOver))
	case out.conn.mode == byCertificate:
		log.Info("Replication connection is encrypted", "certificate", out.conn.state().PeerCertificates[0].Subject.String())
	}
}
