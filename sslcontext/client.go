package sslcontext

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"strings"
	"time"
)

// Client holds the TLS settings of a client.
type Client struct {
	TrustStore  File   // the broker's certificate or its CA; if unset, the system CAs are used
	KeyStore    File   // the client's key and certificate
	KeyPassword string // password of the key; empty means the store's password
	AnyHost     bool   // do not verify the host name in the broker's certificate
	Revoked     string // path of the certificate revocation lists; may be empty
}

// Apply loads the files and configures cfg with them. An error is a *FileError.
func (c *Client) Apply(cfg *tls.Config) error {
	if c.TrustStore.Path != "" {
		m, err := load(&Settings{TrustStore: c.TrustStore})
		if err != nil {
			return err
		}
		cfg.RootCAs = m.pool
	}
	if c.KeyStore.Path != "" {
		m, err := load(&Settings{KeyStore: c.KeyStore, KeyPassword: c.KeyPassword})
		if err != nil {
			return err
		}
		cfg.Certificates = m.certificates
		if own := &m.certificates[0]; len(m.certificates) == 1 { // always present the only certificate, because the broker may trust it without trusting its issuer
			cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return own, nil }
		}
	}
	m, err := load(&Settings{Revoked: c.Revoked})
	if err != nil || !c.AnyHost && m.revoked == nil {
		return err
	}
	anyHost, roots := c.AnyHost, cfg.RootCAs
	cfg.InsecureSkipVerify = cfg.InsecureSkipVerify || anyHost // VerifyConnection verifies the chain instead
	cfg.VerifyConnection = func(s tls.ConnectionState) (err error) {
		chains := s.VerifiedChains
		if anyHost {
			chains, err = verifyIssuer(s.PeerCertificates, roots)
		}
		for _, chain := range chains {
			err = cmp.Or(err, m.revoked.checkKnown(chain, time.Now()))
		}
		return err
	}
	return nil
}

// verifyIssuer verifies a broker's certificate chain without checking the host name.
func verifyIssuer(chain []*x509.Certificate, roots *x509.CertPool) ([][]*x509.Certificate, error) {
	others := x509.NewCertPool()
	for _, c := range chain[1:] {
		others.AddCert(c)
	}
	return chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: others})
}

// JavaPrefix is the prefix of the Java system properties that configure the key store and the trust
// store.
const JavaPrefix = "javax.net.ssl."

// JavaClient returns the client settings in a list of JVM options, with one option per element.
func JavaClient(options []string) (c Client) {
	for _, o := range options {
		name, value, _ := strings.Cut(o, "=")
		switch strings.TrimPrefix(name, "-D"+JavaPrefix) {
		case "trustStore":
			c.TrustStore.Path = value
		case "trustStorePassword":
			c.TrustStore.Password = value
		case "keyStore":
			c.KeyStore.Path = value
		case "keyStorePassword":
			c.KeyStore.Password = value
		}
	}
	return c
}
