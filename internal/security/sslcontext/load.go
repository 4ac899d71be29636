package sslcontext

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/security/keystore"
)

// maxFile is the maximum size of a file. A bundle of all public CAs is about 200 kB.
const maxFile = 64 << 20

// expiryWarning is how long before a certificate expires the warning starts.
const expiryWarning = 14 * 24 * time.Hour

// material is an immutable snapshot of the contents of the files.
type material struct {
	certificates []tls.Certificate
	trusted      []*x509.Certificate
	pool         *x509.CertPool // built from trusted
	revoked      revocations    // nil disables revocation checks
	skipped      []Remark       // warnings about an empty trust store, or its unreadable certificates
}

// load reads all files. It fails if any of them is unusable.
func load(s *Settings) (*material, error) {
	m := &material{pool: x509.NewCertPool()}
	for _, f := range []struct {
		setting, path string
		take          func(data []byte) error
	}{
		{KeyStore, s.KeyStore.Path, func(data []byte) error {
			return m.loadKeys(data, keystore.Passwords{Store: s.KeyStore.Password, Key: s.KeyPassword})
		}},
		{TrustStore, s.TrustStore.Path, func(data []byte) error { return m.loadTrusted(data, s.TrustStore) }},
		{CRLPath, s.Revoked, func(data []byte) (err error) { m.revoked, err = readLists(data); return err }},
	} {
		if f.path == "" {
			continue
		}
		data, err := readFile(f.path)
		if err == nil {
			err = f.take(data)
		}
		if err != nil {
			return nil, &FileError{f.setting, f.path, err}
		}
	}
	return m, nil
}

func readFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, withoutPath(err)
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if err != nil {
		return nil, withoutPath(err)
	}
	if len(data) > maxFile {
		return nil, fmt.Errorf("the file is larger than %d bytes", maxFile)
	}
	return data, nil
}

// withoutPath strips the file name from an error, because FileError adds it.
func withoutPath(err error) error {
	if p, ok := errors.AsType[*fs.PathError](err); ok {
		return p.Err
	}
	return err
}

func (m *material) loadKeys(data []byte, p keystore.Passwords) error {
	keys, err := keystore.Keys(data, p)
	if err != nil {
		return err
	}
	for _, k := range keys {
		c := tls.Certificate{PrivateKey: k.Private, Leaf: k.Chain[0]}
		for _, cert := range k.Chain {
			c.Certificate = append(c.Certificate, cert.Raw)
		}
		m.certificates = append(m.certificates, c)
	}
	return nil
}

// pemRemark matches a comment in a PEM file, or an attribute that openssl prints.
var pemRemark = regexp.MustCompile(`(?m)^([ \t]*#|subject=|issuer=|Bag Attributes|[ \t]+[\w.]+: ).*`)

// loadTrusted reads a trust store. An empty one is valid, so that an operator can remove the last certificate.
func (m *material) loadTrusted(data []byte, f File) error {
	trusted, left, err := keystore.Trusted(data, f.Password)
	data = bytes.TrimSpace(pemRemark.ReplaceAll(bytes.TrimPrefix(data, []byte("\uFEFF")), nil))
	if err != nil && len(data) > 0 {
		return err
	}
	if trusted == nil {
		const none = "the file contains no trusted certificate"
		truncatedOrOther := bytes.Count(data, []byte("-----BEGIN ")) > bytes.Count(data, []byte("-----END TRUSTED CERTIFICATE-----"))
		if left != nil || truncatedOrOther {
			return errors.Join(append([]error{errors.New(none)}, left...)...)
		}
		m.skipped = append(m.skipped, Remark{Setting: TrustStore, Path: f.Path, Text: none + ", so every certificate is rejected"})
	}
	for _, err := range left {
		m.skipped = append(m.skipped, Remark{Setting: TrustStore, Path: f.Path, Text: err.Error() + "; the certificate is ignored"})
	}
	m.trusted = trusted
	for _, c := range trusted {
		nonExpiring := *c // as in Java, a certificate in the trust store stays trusted until it is removed
		nonExpiring.NotBefore, nonExpiring.NotAfter = time.Time{}, time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)
		m.pool.AddCert(&nonExpiring)
	}
	return nil
}

func (m *material) trusts(c *x509.Certificate) bool { return slices.ContainsFunc(m.trusted, c.Equal) }

// expiryWarnings returns warnings about certificates that are invalid or expire soon, and about
// expired revocation lists.
func (m *material) expiryWarnings(s *Settings, now time.Time) (out []Remark) {
	for i := range m.certificates {
		leaf := m.certificates[i].Leaf
		if text := validityWarning(leaf, now); text != "" {
			out = append(out, Remark{Setting: KeyStore, Path: s.KeyStore.Path, Text: text, Expiry: !now.Before(leaf.NotBefore)})
		}
	}
	if m.revoked != nil {
		for _, text := range m.revoked.expiryWarnings(now) {
			out = append(out, Remark{Setting: CRLPath, Path: s.Revoked, Text: text})
		}
	}
	return out
}

func validityWarning(c *x509.Certificate, now time.Time) string {
	const day = "2006-01-02"
	switch {
	case now.After(c.NotAfter):
		return fmt.Sprintf("the certificate of %s expired on %s: clients will reject it", subjectName(c), c.NotAfter.Format(day))
	case now.Before(c.NotBefore):
		return fmt.Sprintf("the certificate of %s is not valid before %s: clients will reject it until then", subjectName(c), c.NotBefore.Format(day))
	case now.Add(expiryWarning).After(c.NotAfter):
		return fmt.Sprintf("the certificate of %s expires on %s", subjectName(c), c.NotAfter.Format(day))
	}
	return ""
}

// subjectName returns the subject of a certificate, or its DNS names if the subject is empty.
func subjectName(c *x509.Certificate) string {
	if text := c.Subject.String(); text != "" {
		return text
	}
	return fmt.Sprint(c.DNSNames)
}
