package sslcontext

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"time"
)

// Client returns the configuration of connections that this program makes. The server's issuer
// has to be in the trustStore; without one this machine's authorities count. Whom its certificate
// names is for [Dial] to check.
func (c *Context) Client() *tls.Config {
	return &tls.Config{
		MinVersion:                  tls.VersionTLS12,
		DynamicRecordSizingDisabled: true,
		InsecureSkipVerify:          true, // VerifyConnection does more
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

// present chooses the certificate for a server. One that does not fit is better than none: the
// server then says why it refuses it.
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

// Mutual returns the configuration of connections between nodes, for both ends. Each shows its
// certificate, which may be one for servers only.
func (c *Context) Mutual() *tls.Config {
	conf := c.Client()
	conf.MinVersion = tls.VersionTLS13 // both ends are this program
	conf.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return c.material.Load().nodeServerConfig(), nil }
	return conf
}

func (m *material) nodeServerConfig() *tls.Config {
	return &tls.Config{
		MinVersion:                  tls.VersionTLS13,
		DynamicRecordSizingDisabled: true,
		Certificates:                m.certificates,
		ClientAuth:                  tls.RequireAnyClientCert,
		SessionTicketsDisabled:      true, // a ticket would outlive the certificate
		VerifyConnection: func(s tls.ConnectionState) error {
			return m.verifyChain(s.PeerCertificates, m.pool, time.Now(), x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth)
		},
	}
}

// Alert returns what the other side said when it ended TLS, nil if it said nothing. With TLS 1.3 a
// client may hear only after the handshake that its certificate is refused.
func Alert(err error) error {
	if remote, ok := errors.AsType[*net.OpError](err); ok && remote.Op == "remote error" {
		return remote.Err
	}
	return nil
}

// A Conn is a connection over TLS that is closed at once: TLS would say farewell first, and wait
// for up to 5 s for a peer that takes nothing.
type Conn struct{ *tls.Conn }

// Close closes the connection without a word.
func (c Conn) Close() error { return c.NetConn().Close() }

// Dial puts TLS on a connection to a server whose certificate is for host; "" takes one for any.
// The handshake takes as long as the deadlines of the connection let it.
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
