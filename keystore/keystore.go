// Package keystore reads the files that have keys and certificates: the stores of Java,
// which are JKS or PKCS #12, PKCS #12 as openssl writes it, and PEM. The content tells
// which of them a file is, not its name.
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

// ErrPassword is for a file that a password does not open.
var ErrPassword = errors.New("the password is wrong, or the file is damaged")

// ErrNoKey is for a file that has no private key.
var ErrNoKey = errors.New("it has no private key")

// Passwords open a store.
type Passwords struct {
	Store string // "": none was given
	Key   string // of the keys in the store; "": the same
}

// A Key is a private key and the certificates that go with it.
type Key struct {
	Alias   string // its name in the store, "" in PEM
	Private crypto.Signer
	Chain   []*x509.Certificate // the key's own, then its issuer and so on, as far as the file has them
}

// Keys returns the private keys of a file, by their aliases.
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

// Trusted returns the certificates that a file says are to be trusted. As in Java those
// are the ones that stand for themselves, and the own certificate of each key, but not its
// issuers. In PEM all are. Certificates that cannot be read are left out, with the reason.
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

// A store is what a file has.
type store struct {
	entries    []entry
	certs      []*x509.Certificate // of which chains are made, where the entries have none
	unreadable []error             // certificates that cannot be read
	hint       string              // what the file has in place of what is looked for
}

// An entry is a certificate that is trusted, or a key.
type entry struct {
	alias string
	chain []*x509.Certificate                // of a key: as far as the file says so
	open  func(password string) (any, error) // the private key; nil: there is none
}

// read finds out what a file is, and reads it.
func read(data []byte, password string) (*store, error) {
	switch {
	case len(data) == 0:
		return nil, errors.New("it is empty")
	case bytes.HasPrefix(data, []byte{0xfe, 0xed, 0xfe, 0xed}):
		return readJKS(data, password)
	case bytes.HasPrefix(data, []byte{0xce, 0xce, 0xce, 0xce}):
		return nil, errors.New("it is a JCEKS store, which is not supported: convert it with keytool -importkeystore -deststoretype PKCS12")
	case bytes.Contains(data, []byte("-----BEGIN ")):
		return readPEM(data), nil
	}
	if c, err := x509.ParseCertificate(data); err == nil {
		return &store{entries: []entry{{chain: []*x509.Certificate{c}}}}, nil
	}
	return readPKCS12(data, password)
}

// A uselessError is why TLS cannot do with a key.
type unusableKeyError struct{ alias, reason string }

func (e *unusableKeyError) Error() string { return fmt.Sprintf("key %q %s", e.alias, e.reason) }

// key opens the key of an entry, and finds its certificates.
func (s *store) key(e *entry, p Passwords) (Key, error) {
	k := Key{Alias: e.alias, Chain: e.chain}
	if len(k.Chain) > 0 {
		if k.Chain[0].PublicKeyAlgorithm == x509.DSA {
			return k, &unusableKeyError{e.alias, "is one of DSA, which TLS has given up: make one with keytool -genkeypair -keyalg RSA"}
		}
	}
	private, err := e.open(p.Key)
	if err != nil && (p.Key == "" || p.Store != "" && errors.Is(err, ErrPassword)) {
		private, err = e.open(p.Store)
	}
	if err != nil {
		return k, fmt.Errorf("key %q: %w", e.alias, err)
	}
	signer, ok := private.(crypto.Signer)
	if !ok {
		return k, &unusableKeyError{e.alias, "cannot sign, and so it is not one for TLS"}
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

// belongs reports whether a certificate is that of a private key.
func matchesKey(c *x509.Certificate, private crypto.Signer) bool {
	public, ok := private.Public().(interface{ Equal(crypto.PublicKey) bool })
	return ok && public.Equal(c.PublicKey)
}

// issuers adds to a chain who has issued its last certificate, and so on, as far as they
// are among certs.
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

// certificate reads one of a store, or notes why that does not work.
func (s *store) certificate(alias string, der []byte) *x509.Certificate {
	c, err := x509.ParseCertificate(der)
	if err != nil {
		s.unreadable = append(s.unreadable, fmt.Errorf("certificate %q cannot be read: %w", alias, err))
		return nil
	}
	return c
}
