package setup

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"
)

const day = 24 * time.Hour

// The lifetimes of the certificates. A new CA would have to reach every client, so it lasts long. Apple's systems refuse
// a server certificate that is valid for more than 825 days.
const (
	authorityLifetime   = 20 * 365 * day
	certificateLifetime = 820 * day
	backdating          = day // for machines whose clocks are behind
)

// A keyPair is a certificate with its private key.
type keyPair struct {
	cert   *x509.Certificate
	key    crypto.Signer
	keyPEM []byte
}

func (p *keyPair) certPEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: p.cert.Raw})
}

// newKeyPair generates a key, and has issuer sign its certificate. A nil issuer makes it self-signed.
func newKeyPair(template *x509.Certificate, issuer *keyPair) (*keyPair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	if issuer == nil {
		issuer = &keyPair{cert: template, key: key}
	}
	certDER, certErr := x509.CreateCertificate(rand.Reader, template, issuer.cert, key.Public(), issuer.key)
	keyDER, keyErr := x509.MarshalPKCS8PrivateKey(key)
	if err := errors.Join(certErr, keyErr); err != nil {
		return nil, err
	}
	cert, err := x509.ParseCertificate(certDER)
	return &keyPair{cert, key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})}, err
}

// newAuthority returns a CA. Its name has a random part, so that one trust store can tell the CAs of two clusters apart.
func newAuthority(broker string, now time.Time) (*keyPair, error) {
	return newKeyPair(&x509.Certificate{
		Subject:   pkix.Name{CommonName: broker + " CA " + rand.Text()[:8]},
		NotBefore: now.Add(-backdating), NotAfter: now.Add(authorityLifetime),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}, nil)
}

// issue returns a certificate for hosts. A node can also present it as a client, to a bridge's broker or another node.
func (p *keyPair) issue(commonName string, hosts []string, now time.Time) (*keyPair, error) {
	if !now.Before(p.cert.NotAfter) {
		return nil, fmt.Errorf("the CA expired on %s", p.cert.NotAfter.Format(time.DateOnly))
	}
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: commonName},
		NotBefore: now.Add(-backdating), NotAfter: now.Add(min(certificateLifetime, p.cert.NotAfter.Sub(now))),
		BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, host := range slices.Compact(slices.Sorted(slices.Values(hosts))) {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	return newKeyPair(template, p)
}

// Names returns the names and addresses for which a certificate is valid.
func Names(cert *x509.Certificate) []string {
	names := slices.Clone(cert.DNSNames)
	for _, ip := range cert.IPAddresses {
		names = append(names, ip.String())
	}
	return names
}

// Renew replaces the nodes' certificate and key in the directory of a cluster. The new certificate has the names of the
// previous one, and those in add.
func Renew(dir string, add []string, now time.Time) (*x509.Certificate, error) {
	path := filepath.Join(dir, NodeDir, CertificateFile)
	ca, caErr := readKeyPair(filepath.Join(dir, NodeDir, nodeCAFile), filepath.Join(dir, CAKeyFile))
	old, oldErr := readKeyPair(path, path)
	if err := errors.Join(caErr, oldErr); errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%w\nspecify the directory that quorate init has written with --dir", err)
	} else if err != nil {
		return nil, err
	}
	if old.cert.CheckSignatureFrom(ca.cert) != nil {
		return nil, fmt.Errorf("%s comes from another CA, so the clients would not trust a certificate from this one", path)
	}
	next, err := ca.issue(old.cert.Subject.CommonName, append(Names(old.cert), add...), now)
	if err != nil {
		return nil, err
	}
	w := writer{uid: -1, gid: -1}
	return next.cert, w.replace(path, slices.Concat(next.keyPEM, next.certPEM()), secret)
}

func readKeyPair(certFile, keyFile string) (*keyPair, error) {
	pair, err := tls.LoadX509KeyPair(certFile, keyFile)
	if err != nil {
		return nil, fmt.Errorf("read the key pair of %s: %w", certFile, err)
	}
	return &keyPair{cert: pair.Leaf, key: pair.PrivateKey.(crypto.Signer)}, nil // package tls returns only signers
}
