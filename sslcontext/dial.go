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
// the host name; [Dial] does that.
func (c *Context) Client() *tls.Config {
	return &tls.Config{
		MinVersion:                  tls.VersionTLS12,
		DynamicRecordSizingDisabled: true,
		InsecureSkipVerify:          true, // VerifyConnection verifies the chain instead
		VerifyConnection: func(s tls.ConnectionState) error {
			m := c.material.Load()
			roots := m.pool
			if m.trusted == nil {
				roots = nil
			}
			return m.verifyChain(s.PeerCertificates, roots, time.Now(), x509.ExtKeyUsageServerAuth)
		},
		GetClientCertificate: func(r *tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return c.material.Load().clientCertificate(r), nil
		},
	}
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
	conf := c.Client()
	conf.MinVersion = tls.VersionTLS13 // both ends run Quorate
	conf.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return c.material.Load().nodeServerConfig(), nil }
	return conf
}

func (m *material) nodeServerConfig() *tls.Config {
	return &tls.Config{
		MinVersion:                  tls.VersionTLS13,
		DynamicRecordSizingDisabled: true,
		Certificates:                m.certificates,
		ClientAuth:                  tls.RequireAnyClientCert,
		SessionTicketsDisabled:      true, // a resumed session could outlive the peer's certificate
		VerifyConnection: func(s tls.ConnectionState) error {
			return m.verifyChain(s.PeerCertificates, m.pool, time.Now(), x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth)
		},
	}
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
		if host == "" {
			return nil
		}
		return Named(s.PeerCertificates[0], host)
	}
	secure := Conn{tls.Client(c, conf)}
	return secure, secure.Handshake()
}
