package sslcontext

import (
	"crypto/tls"
	"crypto/x509"
	"strings"
)

// Client is what a client has files for.
type Client struct {
	TrustStore  File   // the broker's certificate, or who has issued it; without one this machine's authorities count
	KeyStore    File   // its own key and certificate
	KeyPassword string // of the key in it; "": the store's
	AnyHost     bool   // the certificate may be for another host than the one of the URL
}

// Apply puts what the files have into a configuration. An error is a *FileError.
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
		if own := &m.certificates[0]; len(m.certificates) == 1 { // also for a broker that trusts it and not its issuer
			cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return own, nil }
		}
	}
	if c.AnyHost {
		cfg.InsecureSkipVerify = true // which VerifyConnection makes up for
		roots := cfg.RootCAs
		cfg.VerifyConnection = func(s tls.ConnectionState) error { return verifyIssuer(s.PeerCertificates, roots) }
	}
	return nil
}

// issued checks everything about a broker's certificates but the host.
func verifyIssuer(chain []*x509.Certificate, roots *x509.CertPool) error {
	others := x509.NewCertPool()
	for _, c := range chain[1:] {
		others.AddCert(c)
	}
	_, err := chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: others})
	return err
}

// JavaPrefix begins the names of the properties by which Java is told of its stores.
const JavaPrefix = "javax.net.ssl."

// JavaClient returns what options of Java say to a client, word by word.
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
