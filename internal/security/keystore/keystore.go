// Package keystore reads keys and certificates from Java key stores (JKS, JCEKS and PKCS #12), from
// PKCS #12 files written by openssl, and from PEM files. It detects the format from the content, not
// from the file name.
package keystore

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// ErrPassword means that a password does not decrypt or verify a file.
var ErrPassword = errors.New("the password is wrong, or the file is damaged")

// ErrNoKey means that a file contains no private key.
var ErrNoKey = errors.New("the file contains no private key")

// Passwords holds the passwords of a key store.
type Passwords struct {
	Store string // password of the store; empty if there is none
	Key   string // password of the keys; empty means the same as Store
}

// A Key is a private key with its certificate chain.
type Key struct {
	Alias   string // name in the store; empty for PEM
	Private crypto.Signer
	Chain   []*x509.Certificate // the key's certificate, followed by the issuers that the file contains
}

// Keys returns the private keys in a file, each with its alias.
func Keys(data []byte, p Passwords) ([]Key, error) {
	s, err := read(data, p.Store)
	if err != nil {
		return nil, err
	}
	var keys []Key
	var unusable []string
	for _, e := range s.entries {
		if e.open == nil {
			continue
		}
		k, err := s.key(&e, p)
		if _, ok := errors.AsType[*unusableKeyError](err); ok {
			unusable = append(unusable, err.Error())
			continue
		}
		if err != nil {
			return nil, err
		}
		keys = append(keys, k)
	}
	switch {
	case len(keys) > 0:
		return keys, nil
	case unusable != nil:
		return nil, errors.New(strings.Join(unusable, "; "))
	case s.hint == "" && len(s.entries) > 0:
		return nil, fmt.Errorf("%w, only certificates", ErrNoKey)
	}
	return nil, fmt.Errorf("%w%s", ErrNoKey, s.hint)
}

// Trusted returns the trusted certificates in a file. As in Java, these are the standalone
// certificate entries and each key's own certificate, but not the key's issuers. In a PEM file, all
// certificates are trusted, unless openssl has marked them as rejected. A certificate that cannot be
// parsed is skipped, and its error is returned in unreadable.
func Trusted(data []byte, password string) (trusted []*x509.Certificate, unreadable []error, err error) {
	s, err := read(data, password)
	if err != nil {
		return nil, nil, err
	}
	for _, e := range s.entries {
		if len(e.chain) > 0 && !slices.ContainsFunc(trusted, e.chain[0].Equal) {
			trusted = append(trusted, e.chain[0])
		}
	}
	return trusted, s.unreadable, nil
}

// A store is the parsed content of a file.
type store struct {
	entries    []entry
	certs      []*x509.Certificate // certificates for building the chains that entries lack
	unreadable []error             // errors of the certificates that cannot be parsed
	hint       string              // error suffix that describes what the file contains instead of a key or certificate
}

// An entry is a trusted certificate or a private key.
type entry struct {
	alias string
	chain []*x509.Certificate                // for a key, the certificates that the file associates with it
	open  func(password string) (any, error) // decrypts the private key; nil for a certificate entry
}

// read detects the format of a file and parses it.
func read(data []byte, password string) (*store, error) {
	switch {
	case len(data) == 0:
		return nil, errors.New("the file is empty")
	case bytes.HasPrefix(data, []byte(jksMagic)), bytes.HasPrefix(data, []byte(jceksMagic)):
		return readJKS(data, password)
	case bytes.Contains(data, []byte("-----BEGIN ")):
		return readPEM(data), nil
	}
	if c, err := x509.ParseCertificate(data); err == nil {
		return &store{entries: []entry{{chain: []*x509.Certificate{c}}}}, nil
	}
	return readPKCS12(data, password)
}

// An unusableKeyError reports why a key cannot be used for TLS.
type unusableKeyError struct{ alias, reason string }

func (e *unusableKeyError) Error() string { return fmt.Sprintf("key %q %s", e.alias, e.reason) }

// key decrypts the key of an entry and builds its certificate chain.
func (s *store) key(e *entry, p Passwords) (Key, error) {
	k := Key{Alias: e.alias, Chain: e.chain}
	private, err := e.open(p.Key)
	if err != nil && (p.Key == "" || p.Store != "" && errors.Is(err, ErrPassword)) {
		private, err = e.open(p.Store)
	}
	if len(k.Chain) > 0 && k.Chain[0].PublicKeyAlgorithm == x509.DSA {
		return k, &unusableKeyError{e.alias, "is a DSA key and " + errKeyType.Error()}
	}
	if errors.Is(err, errKeyType) {
		return k, &unusableKeyError{e.alias, err.Error()}
	}
	if err != nil {
		return k, fmt.Errorf("key %q: %w", e.alias, err)
	}
	signer, ok := private.(crypto.Signer)
	if !ok {
		return k, &unusableKeyError{e.alias, "is not a signing key and cannot be used for TLS"}
	}
	k.Private = signer
	if len(k.Chain) == 0 || !matchesKey(k.Chain[0], signer) {
		i := slices.IndexFunc(s.certs, func(c *x509.Certificate) bool { return matchesKey(c, signer) })
		if i < 0 {
			return k, &unusableKeyError{e.alias, "has no certificate in the file" + s.hint}
		}
		k.Chain = s.certs[i : i+1]
	}
	k.Chain = appendIssuers(k.Chain, s.certs)
	return k, nil
}

// matchesKey reports whether a certificate contains the public key of a private key.
func matchesKey(c *x509.Certificate, private crypto.Signer) bool {
	public, ok := private.Public().(interface{ Equal(crypto.PublicKey) bool })
	return ok && public.Equal(c.PublicKey)
}

// appendIssuers extends a chain with the issuers that certs contains.
func appendIssuers(chain, certs []*x509.Certificate) []*x509.Certificate {
	const maxChain = 10
	chain = slices.Clone(chain)
	for len(chain) < maxChain {
		last := chain[len(chain)-1]
		i := slices.IndexFunc(certs, func(c *x509.Certificate) bool {
			return bytes.Equal(c.RawSubject, last.RawIssuer) && !slices.ContainsFunc(chain, c.Equal) &&
				(len(last.AuthorityKeyId) == 0 || len(c.SubjectKeyId) == 0 || bytes.Equal(last.AuthorityKeyId, c.SubjectKeyId))
		})
		if i < 0 || bytes.Equal(last.RawSubject, last.RawIssuer) {
			break
		}
		chain = append(chain, certs[i])
	}
	return chain
}

// certificate parses a certificate. On failure it records the error in s.unreadable and returns
// nil.
func (s *store) certificate(alias string, der []byte) *x509.Certificate {
	c, err := x509.ParseCertificate(der)
	if err != nil {
		s.unreadable = append(s.unreadable, fmt.Errorf("certificate %q cannot be read: %w", alias, err))
		return nil
	}
	return c
}
