// Package sslcontext provides the TLS configuration of the connectors. It loads the keys and
// certificates named by the <sslContext> element of activemq.xml, and applies each connector's
// requirements for clients. It reloads the files when they change.
package sslcontext

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/platform"
)

// A File is a key store or a PEM file. Package keystore lists the formats.
type File struct {
	Path     string // empty if no file is configured
	Password string // empty if the file has no password
}

// Settings are the attributes of an <sslContext> element.
type Settings struct {
	KeyStore    File
	KeyPassword string // password of the keys; empty means the store's password
	TrustStore  File   // trusted certificates and CAs; if unset, no client certificate is accepted
	Revoked     string // path of the certificate revocation lists (CRLs); empty disables revocation checks
}

// Names of the <sslContext> attributes, as used in a [FileError] or a [Remark].
const (
	KeyStore   = "keyStore"
	TrustStore = "trustStore"
	CRLPath    = "crlPath"
)

// A FileError reports why a configured file cannot be used.
type FileError struct {
	Setting string
	Path    string
	Err     error
}

// Error returns the attribute, the path and the cause.
func (e *FileError) Error() string { return fmt.Sprintf("%s %s: %v", e.Setting, e.Path, e.Err) }

// Unwrap returns the cause.
func (e *FileError) Unwrap() error { return e.Err }

// A Remark is a warning about a file that is still usable.
type Remark struct {
	Setting, Path, Text string
	Expiry              bool // a certificate of the key store has expired, or expires soon
}

// String returns the attribute, the path and the warning.
func (r Remark) String() string { return fmt.Sprintf("%s %s: %s", r.Setting, r.Path, r.Text) }

// A Context holds the keys and certificates from the last successful load of all configured files.
type Context struct {
	settings Settings
	host     string                // host name that other nodes verify in the certificate; empty if there are no other nodes
	files    platform.WatchedFiles // state of the files at the first load
	material atomic.Pointer[material]
	peers    sync.Map // the keys are *peer; see track
}

// Open reads the files. An error is a *FileError.
func Open(s Settings) (*Context, error) {
	c := &Context{settings: s}
	c.files.Changed(s.paths())
	c.files.Take()
	m, err := load(&s)
	if err != nil {
		return nil, err
	}
	c.material.Store(m)
	return c, nil
}

// Settings returns the settings that the context was opened with.
func (c *Context) Settings() Settings { return c.settings }

// Own returns the certificates that this node presents, without their chains.
func (c *Context) Own() []*x509.Certificate { return c.material.Load().own() }

// Remarks returns the warnings about the files at the given time.
func (c *Context) Remarks(now time.Time) []Remark {
	m := c.material.Load()
	all := append(m.expiryWarnings(&c.settings, now), m.skipped...)
	if c.host == "" {
		return all
	}
	if err := c.CheckAsPeer(c.host); err != nil {
		all = append(all, Remark{Setting: KeyStore, Path: c.settings.KeyStore.Path, Text: "other nodes with the same trustStore will reject this node's certificate: " + err.Error()})
	}
	return all
}

// Config returns the TLS configuration of a connector. Each handshake uses the most recently loaded
// certificates.
func (c *Context) Config(t Terms) *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS12, // overridden by the configuration that GetConfigForClient returns
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) { return c.config(&t, hello.Conn), nil },
	}
}

func (c *Context) config(t *Terms, conn net.Conn) *tls.Config {
	m := c.material.Load()
	cfg := &tls.Config{
		Certificates: m.certificates, CipherSuites: t.Ciphers, ClientCAs: m.pool,
		DynamicRecordSizingDisabled: true, // small initial records help only web pages, which are rendered incrementally
	}
	cfg.MinVersion, cfg.MaxVersion = t.versions()
	if !t.Need && !t.Want {
		return cfg
	}
	cfg.ClientAuth = tls.RequestClientCert
	if t.Need {
		cfg.ClientAuth = tls.RequireAnyClientCert
	}
	cfg.SessionTicketsDisabled = true // a resumed session could outlive the client's certificate
	cfg.VerifyConnection = func(s tls.ConnectionState) error {
		if len(s.PeerCertificates) == 0 {
			return nil
		}
		chain, err := m.verify(s.PeerCertificates, time.Now())
		if err != nil {
			return err
		}
		return c.track(cfg, &peer{conn: conn, chain: chain, needsTrust: true})
	}
	return cfg
}

// verify verifies a client's certificate chain. The result is that of trustedChain.
func (m *material) verify(chain []*x509.Certificate, now time.Time) ([]*x509.Certificate, error) {
	if leaf := chain[0]; !m.trusts(leaf) && !forClients(leaf) {
		return nil, fmt.Errorf("the certificate of %s is not for TLS clients: its keyUsage lacks digitalSignature, or its nsCertType lacks client", leaf.Subject)
	}
	return m.trustedChain(chain, m.pool, now, x509.ExtKeyUsageClientAuth)
}

// forClients checks the extensions that Java enforces and crypto/x509 ignores [RFC 8446 4.4.2.3].
// In both, the first bit permits a client's login.
func forClients(c *x509.Certificate) bool {
	const keyUsage, nsCertType = "2.5.29.15", "2.16.840.1.113730.1.1"
	for _, e := range c.Extensions {
		if id := e.Id.String(); id == keyUsage || id == nsCertType {
			var bits asn1.BitString
			if _, err := asn1.Unmarshal(e.Value, &bits); err == nil && bits.At(0) == 0 {
				return false
			}
		}
	}
	return true
}

// trustedChain verifies that a certificate chain is trusted, not revoked, and valid for at least one of uses. It
// returns the certificates from the leaf to the trusted one. If roots is nil, the system CAs are used.
func (m *material) trustedChain(chain []*x509.Certificate, roots *x509.CertPool, now time.Time, uses ...x509.ExtKeyUsage) ([]*x509.Certificate, error) {
	leaf := chain[0]
	if m.trusts(leaf) {
		return chain[:1], m.revoked.listed(leaf)
	}
	others := x509.NewCertPool()
	for _, c := range chain[1:] {
		others.AddCert(c)
	}
	chains, err := leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: others, CurrentTime: now, KeyUsages: uses})
	if err != nil {
		return nil, fmt.Errorf("the certificate of %s: %w", leaf.Subject, withoutCurrentTime(err))
	}
	if m.revoked == nil {
		return chains[0], nil
	}
	for _, c := range chains {
		if err = m.revoked.check(c, now); err == nil {
			return c, nil
		}
	}
	return nil, err
}

// withoutCurrentTime removes the current time from an expiry error. Logs suppress repeated errors
// by comparing their text, which would otherwise differ on every attempt.
func withoutCurrentTime(err error) error {
	e, ok := errors.AsType[x509.CertificateInvalidError](err)
	if !ok || e.Reason != x509.Expired {
		return err
	}
	e.Detail = fmt.Sprintf("the certificate of %s is valid from %s to %s", subjectName(e.Cert), e.Cert.NotBefore.Format(time.DateTime), e.Cert.NotAfter.Format(time.DateTime))
	return e
}
