// Package sslcontext has the TLS of the connectors: the keys and certificates that the
// <sslContext> of an activemq.xml names, and what a connector asks of its clients. The
// files are read again when they change.
package sslcontext

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/filewatch"
)

// A File is a store, or PEM. See package keystore.
type File struct {
	Path     string // "": there is none
	Password string // "": none
}

// Settings are what an <sslContext> says.
type Settings struct {
	KeyStore    File
	KeyPassword string // of the keys in it; "": the store's
	TrustStore  File   // whose certificates clients may have; without one nobody's
	Revoked     string // path of lists of revoked certificates; "": none is revoked
}

// What a [FileError] or a [Remark] is about, in the words of the <sslContext>.
const (
	KeyStore   = "keyStore"
	TrustStore = "trustStore"
	CRLPath    = "crlPath"
)

// A FileError is why a file of the settings cannot be used.
type FileError struct {
	Setting string
	Path    string
	Err     error
}

// Error names the file.
func (e *FileError) Error() string { return fmt.Sprintf("%s %s: %v", e.Setting, e.Path, e.Err) }

// Unwrap returns the cause.
func (e *FileError) Unwrap() error { return e.Err }

// A Remark is what an operator should know of a file that can be used.
type Remark struct{ Setting, Path, Text string }

// String names the file.
func (r Remark) String() string { return fmt.Sprintf("%s %s: %s", r.Setting, r.Path, r.Text) }

// A Context holds what the files of its settings said when they were last read as a whole.
type Context struct {
	settings Settings
	host     string          // that other nodes look for in the certificate; "": there are none
	files    filewatch.Files // as they were read first
	material atomic.Pointer[material]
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

// Own returns the certificates that others are shown, without their chains.
func (c *Context) Own() []*x509.Certificate { return c.material.Load().own() }

// Remarks returns what should be known of the files at a time.
func (c *Context) Remarks(now time.Time) []Remark {
	m := c.material.Load()
	all := append(m.expiryWarnings(&c.settings, now), m.skipped...)
	if c.host == "" {
		return all
	}
	if err := c.Alike(c.host); err != nil {
		all = append(all, Remark{KeyStore, c.settings.KeyStore.Path, "other nodes with the same trustStore will refuse this one: " + err.Error()})
	}
	return all
}

// Config returns the configuration of a connector's TLS. Each handshake takes the
// certificates that hold at its time.
func (c *Context) Config(t Terms) *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS12, // what counts is the configuration of each client
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return c.material.Load().config(&t), nil },
	}
}

func (m *material) config(t *Terms) *tls.Config {
	cfg := &tls.Config{
		Certificates: m.certificates, CipherSuites: t.Ciphers, ClientCAs: m.pool,
		DynamicRecordSizingDisabled: true, // messages are no web pages: nobody waits for their beginning
	}
	cfg.MinVersion, cfg.MaxVersion = t.versions()
	if !t.Need && !t.Want {
		return cfg
	}
	cfg.ClientAuth = tls.RequestClientCert
	if t.Need {
		cfg.ClientAuth = tls.RequireAnyClientCert
	}
	cfg.SessionTicketsDisabled = true // a ticket would outlive the certificate
	cfg.VerifyConnection = func(s tls.ConnectionState) error {
		if len(s.PeerCertificates) == 0 {
			return nil
		}
		return m.verify(s.PeerCertificates, time.Now())
	}
	return cfg
}

// verify returns why a client's certificates are not enough, nil if they are.
func (m *material) verify(chain []*x509.Certificate, now time.Time) error {
	return m.verifyChain(chain, m.pool, now, x509.ExtKeyUsageClientAuth)
}

// vouch returns why certificates do not count for any of these uses, nil if they do. Nil roots
// are this machine's authorities.
func (m *material) verifyChain(chain []*x509.Certificate, roots *x509.CertPool, now time.Time, uses ...x509.ExtKeyUsage) error {
	leaf := chain[0]
	if m.trusts(leaf) {
		return m.revoked.listed(leaf)
	}
	others := x509.NewCertPool()
	for _, c := range chain[1:] {
		others.AddCert(c)
	}
	chains, err := leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: others, CurrentTime: now, KeyUsages: uses})
	if err != nil {
		return fmt.Errorf("the certificate of %s: %w", leaf.Subject, withoutCurrentTime(err))
	}
	if m.revoked == nil {
		return nil
	}
	for _, c := range chains {
		if err = m.revoked.check(c, now); err == nil {
			return nil
		}
	}
	return err
}

// timeless takes the present time out of an error: the logs tell the same reason once, and it would be another
// one with each attempt.
func withoutCurrentTime(err error) error {
	e, ok := errors.AsType[x509.CertificateInvalidError](err)
	if !ok || e.Reason != x509.Expired {
		return err
	}
	e.Detail = fmt.Sprintf("that of %s is valid from %s to %s", subjectName(e.Cert), e.Cert.NotBefore.Format(time.DateTime), e.Cert.NotAfter.Format(time.DateTime))
	return e
}
