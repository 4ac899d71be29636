package sslcontext

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"
)

// Client holds the TLS settings of a client.
type Client struct {
	TrustStore  File   // the broker's certificate or its CA; if unset, the system CAs are used
	KeyStore    File   // the client's key and certificate
	KeyPassword string // password of the key; empty means the store's password
	AnyHost     bool   // do not verify the host name in the broker's certificate
	Revoked     string // path of the certificate revocation lists; may be empty
	Enabled     Enabled
	Logger      *slog.Logger // reports the changes of the files during a watched connection; may be nil
}

// Apply loads the files and configures cfg with them. The error for an unusable file is a *FileError.
func (c *Client) Apply(cfg *tls.Config) error {
	if err := c.Enabled.Apply(cfg); err != nil {
		return err
	}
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
	anyHost := c.AnyHost
	cfg.InsecureSkipVerify = cfg.InsecureSkipVerify || anyHost // VerifyConnection verifies the chain instead
	cfg.VerifyConnection = func(s tls.ConnectionState) error {
		chains, err := serverChains(s, cfg, anyHost)
		for _, chain := range chains {
			err = cmp.Or(err, m.revoked.checkKnown(chain, time.Now()))
		}
		return err
	}
	return nil
}

// Watched returns conn as a connection that ends when the server's certificate is revoked or no longer trusted. The caller runs the
// handshake on the result, with cfg. That configuration must come from [Client.Apply] and serve no other connection.
// After an error, conn is closed.
func (c *Client) Watched(conn net.Conn, cfg *tls.Config) (net.Conn, error) {
	if c.Revoked == "" && c.TrustStore.Path == "" || cfg == nil {
		return conn, nil
	}
	lists, err := Open(Settings{TrustStore: c.TrustStore, Revoked: c.Revoked})
	if err != nil {
		conn.Close()
		return nil, err
	}
	verify, anyHost := cfg.VerifyConnection, c.AnyHost
	cfg.VerifyConnection = func(s tls.ConnectionState) error {
		chains, err := serverChains(s, cfg, anyHost)
		if verify != nil {
			err = cmp.Or(err, verify(s))
		}
		return cmp.Or(err, lists.track(cfg, &peer{conn: conn, chain: slices.Concat(chains...), needsTrust: c.TrustStore.Path != "" && len(chains) > 0}))
	}
	files := lists.watcher(cmp.Or(c.Logger, slog.New(slog.DiscardHandler)))
	ctx, stop := context.WithCancel(context.Background())
	w := &watchedConn{Conn: conn, cfg: cfg, stop: stop}
	w.watcher.Go(func() { files.run(ctx) })
	return w, nil
}

// A watchedConn owns the goroutine that polls its files.
type watchedConn struct {
	net.Conn
	cfg     *tls.Config // kept reachable for track
	stop    func()
	watcher sync.WaitGroup
}

// Close closes the connection and ends the polling.
func (w *watchedConn) Close() error {
	defer w.watcher.Wait()
	w.stop()
	return w.Conn.Close()
}

// serverChains returns the verified chains of a broker's certificate.
func serverChains(s tls.ConnectionState, cfg *tls.Config, anyHost bool) ([][]*x509.Certificate, error) {
	if anyHost {
		return verifyIssuer(s.PeerCertificates, cfg)
	}
	return s.VerifiedChains, nil
}

// verifyIssuer verifies a server's certificate chain with the CAs and the clock of cfg. It does not check the host name.
func verifyIssuer(chain []*x509.Certificate, cfg *tls.Config) ([][]*x509.Certificate, error) {
	options := x509.VerifyOptions{Roots: cfg.RootCAs, Intermediates: x509.NewCertPool()}
	for _, c := range chain[1:] {
		options.Intermediates.AddCert(c)
	}
	if cfg.Time != nil {
		options.CurrentTime = cfg.Time()
	}
	return chain[0].Verify(options)
}

// JavaPrefix is the prefix of the Java system properties that configure the key store and the trust
// store.
const JavaPrefix = "javax.net.ssl."

// JavaClient returns the client settings in a list of JVM options, with one option per element.
func JavaClient(options []string) (c Client) {
	for _, o := range options {
		name, value, _ := strings.Cut(o, "=")
		switch strings.TrimPrefix(name, "-D"+JavaPrefix) {
		case "-Djdk.tls.client.protocols":
			c.Enabled.Protocols = value
		case "-Djdk.tls.client.cipherSuites":
			c.Enabled.Ciphers = value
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
