package sslcontext

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"time"
)

// Client returns the TLS configuration for outgoing connections. The server's CA must be in the
// trustStore, or among the system CAs if there is no trustStore. The configuration does not verify
// the host name; [Dial] does that. [Context.Watch] closes a connection from Dial when the server's
// certificate is revoked or no longer trusted.
func (c *Context) Client() *tls.Config { return c.dialConfig(c.settings.TrustStore.Path != "") }

func (c *Context) dialConfig(needsTrust bool) *tls.Config {
	return &tls.Config{
		MinVersion:                  tls.VersionTLS12,
		DynamicRecordSizingDisabled: true,
		InsecureSkipVerify:          true, // VerifyConnection verifies the chain instead
		VerifyConnection: func(s tls.ConnectionState) error {
			_, err := c.serverChain(s)
			return err
		},
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			if q, ok := hello.Conn.(*contextQuery); ok {
				q.answer, q.needsTrust = c, needsTrust
			}
			return c.nodeServerConfig(hello.Conn), nil
		},
		GetClientCertificate: func(r *tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return c.material.Load().clientCertificate(r), nil
		},
	}
}

// serverChain verifies a server's certificate chain. The result is that of trustedChain.
func (c *Context) serverChain(s tls.ConnectionState) ([]*x509.Certificate, error) {
	m := c.material.Load()
	roots := m.pool
	if c.settings.TrustStore.Path == "" {
		roots = nil
	}
	return m.trustedChain(s.PeerCertificates, roots, time.Now(), x509.ExtKeyUsageServerAuth)
}

// A contextQuery asks a tls.Config for the Context that has created it. No callback of a TLS client receives
// the connection, so the query uses GetConfigForClient, which crypto/tls calls only in a server.
type contextQuery struct {
	net.Conn
	answer     *Context
	needsTrust bool // see peer
}

// trackServer is track for an outgoing connection. It does nothing unless conf comes from a Context.
func trackServer(conn net.Conn, conf *tls.Config, s tls.ConnectionState) error {
	q := &contextQuery{Conn: conn}
	if conf.GetConfigForClient != nil {
		_, _ = conf.GetConfigForClient(&tls.ClientHelloInfo{Conn: q}) // the result is for a server
	}
	if q.answer == nil || !q.needsTrust && q.answer.settings.Revoked == "" {
		return nil
	}
	chain, err := q.answer.serverChain(s)
	if err != nil {
		return err
	}
	return q.answer.track(conf, &peer{conn: conn, chain: chain, needsTrust: q.needsTrust})
}

// clientCertificate selects the certificate to present to a server. If none matches the request, it
// returns the first one anyway, so that the server reports why it rejects the certificate.
func (m *material) clientCertificate(r *tls.CertificateRequestInfo) *tls.Certificate {
	for i := range m.certificates {
		if r.SupportsCertificate(&m.certificates[i]) == nil {
			return &m.certificates[i]
		}
	}
	if len(m.certificates) > 0 {
		return &m.certificates[0]
	}
	return new(tls.Certificate)
}

// Mutual returns the TLS configuration for both ends of a connection between nodes. Each end
// presents its certificate, which may be a server-only certificate.
func (c *Context) Mutual() *tls.Config {
	conf := c.dialConfig(false)
	conf.MinVersion = tls.VersionTLS13 // both ends run Quorate
	return conf
}

func (c *Context) nodeServerConfig(conn net.Conn) *tls.Config {
	m := c.material.Load()
	cfg := &tls.Config{
		MinVersion:                  tls.VersionTLS13,
		DynamicRecordSizingDisabled: true,
		Certificates:                m.certificates,
		ClientAuth:                  tls.RequireAnyClientCert,
		SessionTicketsDisabled:      true, // a resumed session could outlive the peer's certificate
	}
	cfg.VerifyConnection = func(s tls.ConnectionState) error {
		chain, err := m.trustedChain(s.PeerCertificates, m.pool, time.Now(), x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth)
		if err != nil {
			return err
		}
		return c.track(cfg, &peer{conn: conn, chain: chain})
	}
	return cfg
}

// Alert returns the TLS alert from the peer that err contains, or nil. With TLS 1.3, a client may
// receive the rejection of its certificate only after the handshake.
func Alert(err error) error {
	if remote, ok := errors.AsType[*net.OpError](err); ok && remote.Op == "remote error" {
		return remote.Err
	}
	return nil
}

// A Conn is a TLS connection whose Close does not block. The Close method of tls.Conn sends an
// alert first, and waits up to 5 s for a peer that does not read.
type Conn struct{ *tls.Conn }

// Close closes the connection without a TLS close alert.
func (c Conn) Close() error { return c.NetConn().Close() }

// Dial performs the client handshake on c and verifies that the server's certificate is valid for
// host. An empty host skips that check. Only the deadlines of c limit the duration of the
// handshake.
func Dial(c net.Conn, conf *tls.Config, host string) (Conn, error) {
	conf = conf.Clone()
	if conf.ServerName == "" {
		conf.ServerName = host
	}
	verify := conf.VerifyConnection
	conf.VerifyConnection = func(s tls.ConnectionState) error {
		if verify != nil {
			if err := verify(s); err != nil {
				return err
			}
		}
		if err := trackServer(c, conf, s); err != nil || host == "" {
			return err
		}
		return Named(s.PeerCertificates[0], host)
	}
	secure := Conn{tls.Client(c, conf)}
	return secure, secure.Handshake()
}
