// Package ca creates valid and deliberately invalid certificates for tests.
package ca

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"software.sslmate.com/src/go-pkcs12"
)

// A Pair is a private key with its certificate and its issuer.
type Pair struct {
	Cert   *x509.Certificate
	Key    crypto.Signer
	Issuer *Pair // nil if the certificate is self-signed
}

// New creates a self-signed CA.
func New(t testing.TB, name string) *Pair {
	return (*Pair)(nil).Issue(t, name, func(c *x509.Certificate) {
		c.IsCA, c.BasicConstraintsValid, c.KeyUsage = true, true, x509.KeyUsageCertSign|x509.KeyUsageCRLSign
	})
}

// Issue creates a key and a certificate for localhost that is valid for an hour. The change
// functions can modify the certificate before it is signed. If p is nil, the certificate is
// self-signed.
func (p *Pair) Issue(t testing.TB, name string, change ...func(*x509.Certificate)) *Pair {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return p.For(t, key, name, change...)
}

// For is like Issue but uses an existing key.
func (p *Pair) For(t testing.TB, key crypto.Signer, name string, change ...func(*x509.Certificate)) *Pair {
	t.Helper()
	serial, err := rand.Int(rand.Reader, big.NewInt(1<<62))
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: serial, Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		DNSNames: []string{"localhost"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	for _, f := range change {
		f(template)
	}
	pair := &Pair{Key: key, Issuer: p}
	signer, parent := key, template
	if p != nil {
		signer, parent = p.Key, p.Cert
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), signer)
	if err != nil {
		t.Fatal(err)
	}
	if pair.Cert, err = x509.ParseCertificate(der); err != nil {
		t.Fatal(err)
	}
	return pair
}

// Expired is a change function for Issue. It sets the certificate's expiry to one minute ago.
func Expired(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }

// Chain returns the certificate and those of its issuers.
func (p *Pair) Chain() (chain []*x509.Certificate) {
	for ; p != nil; p = p.Issuer {
		chain = append(chain, p.Cert)
	}
	return chain
}

// PEM returns the key and its certificate chain in PEM format.
func (p *Pair) PEM(t testing.TB) []byte {
	t.Helper()
	der, err := x509.MarshalPKCS8PrivateKey(p.Key)
	if err != nil {
		t.Fatal(err)
	}
	return append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), Certificates(p.Chain()...)...)
}

// Certificates returns certificates as PEM.
func Certificates(all ...*x509.Certificate) []byte {
	var b bytes.Buffer
	for _, c := range all {
		b.Write(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw}))
	}
	return b.Bytes()
}

// Revoke returns a certificate revocation list in PEM format that expires at end.
func (p *Pair) Revoke(t testing.TB, end time.Time, revoked ...*Pair) []byte {
	t.Helper()
	list := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: end.Add(-time.Hour), NextUpdate: end}
	for _, r := range revoked {
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, x509.RevocationListEntry{SerialNumber: r.Cert.SerialNumber, RevocationTime: list.ThisUpdate})
	}
	der, err := x509.CreateRevocationList(rand.Reader, list, p.Cert, p.Key)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der})
}

// File writes data to the file name in dir and returns the file's path.
func File(t testing.TB, dir, name string, data []byte) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Store returns the key and its chain as a PKCS #12 store.
func (p *Pair) Store(t testing.TB, password string) []byte {
	t.Helper()
	data, err := pkcs12.Modern.Encode(p.Key, p.Cert, p.Chain()[1:], password)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// TrustStore returns a PKCS #12 trust store for Java that contains the certificate.
func (p *Pair) TrustStore(t testing.TB, password string) []byte {
	t.Helper()
	data, err := pkcs12.Modern.EncodeTrustStore([]*x509.Certificate{p.Cert}, password)
	if err != nil {
		t.Fatal(err)
	}
	return data
}
