package sslcontext

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/quorate/quorate/keystore"
)

// maxFile bounds what is read of a file. All authorities of the world are 200 kB.
const maxFile = 64 << 20

// soon is how long before its end a certificate is spoken of.
const expiryWarning = 14 * 24 * time.Hour

// material is what the files said at one time. It does not change.
type material struct {
	certificates []tls.Certificate
	trusted      []*x509.Certificate
	pool         *x509.CertPool // of trusted
	revoked      revocations    // nil: nobody asks
	skipped      []Remark       // what could not be read and is not needed
}

// load reads the files, all or none.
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
		return nil, fmt.Errorf("it is larger than %d bytes", maxFile)
	}
	return data, nil
}

// unnamed returns an error without the name of the file, which a FileError has.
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

func (m *material) loadTrusted(data []byte, f File) error {
	trusted, left, err := keystore.Trusted(data, f.Password)
	if err != nil {
		return err
	}
	if trusted == nil {
		return errors.Join(append([]error{errors.New("it has no certificate to trust")}, left...)...)
	}
	for _, err := range left {
		m.skipped = append(m.skipped, Remark{TrustStore, f.Path, err.Error() + ": it is not trusted"})
	}
	m.trusted = trusted
	for _, c := range trusted {
		nonExpiring := *c // as in Java: who does not trust it any more takes it out of the store
		nonExpiring.NotBefore, nonExpiring.NotAfter = time.Time{}, time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)
		m.pool.AddCert(&nonExpiring)
	}
	return nil
}

func (m *material) trusts(c *x509.Certificate) bool { return slices.ContainsFunc(m.trusted, c.Equal) }

// aged tells of certificates and lists that have ended, or do so soon.
func (m *material) expiryWarnings(s *Settings, now time.Time) (out []Remark) {
	for i := range m.certificates {
		if text := validityWarning(m.certificates[i].Leaf, now); text != "" {
			out = append(out, Remark{KeyStore, s.KeyStore.Path, text})
		}
	}
	if m.revoked != nil {
		for _, text := range m.revoked.expiryWarnings(now) {
			out = append(out, Remark{CRLPath, s.Revoked, text})
		}
	}
	return out
}

func validityWarning(c *x509.Certificate, now time.Time) string {
	const day = "2006-01-02"
	switch {
	case now.After(c.NotAfter):
		return fmt.Sprintf("the certificate of %s expired on %s: clients refuse it", subjectName(c), c.NotAfter.Format(day))
	case now.Before(c.NotBefore):
		return fmt.Sprintf("the certificate of %s is valid from %s on: clients refuse it until then", subjectName(c), c.NotBefore.Format(day))
	case now.Add(expiryWarning).After(c.NotAfter):
		return fmt.Sprintf("the certificate of %s expires on %s", subjectName(c), c.NotAfter.Format(day))
	}
	return ""
}

// name returns what a certificate is for.
func subjectName(c *x509.Certificate) string {
	if text := c.Subject.String(); text != "" {
		return text
	}
	return fmt.Sprint(c.DNSNames)
}
