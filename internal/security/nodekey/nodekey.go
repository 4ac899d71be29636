// Package nodekey provides the keys by which nodes know each other. Each node has one Ed25519 key
// pair. No authority certifies it: other nodes pin the public key, whose text is its fingerprint.
package nodekey

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base32"
	"fmt"
	"math/big"
	"strings"
	"time"
)

// A Public is the public key of a node. The zero value stands for no key.
type Public [ed25519.PublicKeySize]byte

// A Signature is the result of Key.Sign.
type Signature [ed25519.SignatureSize]byte

// A Seed is the secret from which a Key is derived.
type Seed [ed25519.SeedSize]byte

// fingerprints has no character that a shell or a flag parser treats specially.
var fingerprints = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// String returns the fingerprint.
func (p Public) String() string { return fingerprints.EncodeToString(p[:]) }

// IsZero reports whether p stands for no key.
func (p Public) IsZero() bool { return p == Public{} }

// Parse returns the key that has the given fingerprint.
func Parse(fingerprint string) (Public, error) {
	b, err := fingerprints.DecodeString(strings.ToLower(strings.TrimSpace(fingerprint)))
	if err != nil || len(b) != len(Public{}) || Public(b).IsZero() {
		return Public{}, fmt.Errorf("%.80q is not the fingerprint of a node's key, which has %d letters and digits", fingerprint, len(Public{}.String()))
	}
	return Public(b), nil
}

// Verify reports whether the owner of p has signed message for the given purpose.
func (p Public) Verify(purpose string, message []byte, s Signature) bool {
	return !p.IsZero() && ed25519.Verify(p[:], signed(purpose, message), s[:])
}

// signed keeps a signature from being valid for another purpose, or in TLS.
func signed(purpose string, message []byte) []byte {
	return append([]byte("quorate "+purpose+"\x00"), message...)
}

// Of returns the key of a certificate from Key.Certificate, or the zero value for another kind of key.
func Of(c *x509.Certificate) Public {
	if key, ok := c.PublicKey.(ed25519.PublicKey); ok {
		return Public(key)
	}
	return Public{}
}

// A Key is a node's private key.
type Key struct {
	private     ed25519.PrivateKey
	certificate tls.Certificate
}

// NewSeed returns a random seed.
func NewSeed() (s Seed) {
	_, _ = rand.Read(s[:]) // never fails [crypto/rand]
	return s
}

// New returns the key that belongs to a seed.
func New(s Seed) *Key {
	k := &Key{private: ed25519.NewKeyFromSeed(s[:])}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1),
		Subject:      pkix.Name{CommonName: "Quorate node"},
		NotBefore:    time.Unix(0, 0),
		NotAfter:     time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC), // no expiry [RFC 5280 4.1.2.5]
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, k.private.Public(), k.private)
	if err != nil {
		panic(err) // cannot fail: the template is constant, and every seed is a valid key
	}
	k.certificate = tls.Certificate{Certificate: [][]byte{der}, PrivateKey: k.private}
	return k
}

// Public returns the public key.
func (k *Key) Public() Public { return Public(k.private.Public().(ed25519.PublicKey)) }

// Sign signs a message for one purpose.
func (k *Key) Sign(purpose string, message []byte) Signature {
	return Signature(ed25519.Sign(k.private, signed(purpose, message)))
}

// Certificate returns a self-signed TLS certificate for the key. A peer checks it with Of.
func (k *Key) Certificate() tls.Certificate { return k.certificate }
