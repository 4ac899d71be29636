package keystore

import (
	"bytes"
	"crypto/sha1"
	"crypto/subtle"
	"crypto/x509"
	"fmt"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"golang.org/x/text/encoding/charmap"
)

// readJKS reads a JKS store, which keytool creates by default before Java 9 and with -storetype
// JKS. The certificates can be read without a password.
func readJKS(data []byte, password string) (*store, error) {
	pw, ok := latin1(password)
	if !ok || len(data) < sha1.Size {
		return nil, ErrPassword
	}
	content, checksum := data[:len(data)-sha1.Size], data[len(data)-sha1.Size:]
	if password != "" && subtle.ConstantTimeCompare(checksum, jksChecksum(content, pw)) == 0 {
		return nil, ErrPassword
	}
	ks := keystore.New(keystore.WithOrderedAliases(), keystore.WithCaseExactAliases())
	if err := ks.Load(bytes.NewReader(append(bytes.Clone(content), jksChecksum(content, nil)...)), nil); err != nil {
		return nil, fmt.Errorf("the JKS store is incomplete or damaged: %w", err)
	}
	s := &store{}
	for _, alias := range ks.Aliases() {
		if ks.IsPrivateKeyEntry(alias) {
			chain, err := ks.GetPrivateKeyEntryCertificateChain(alias)
			if err != nil {
				return nil, fmt.Errorf("key %q: %w", alias, err)
			}
			s.entries = append(s.entries, entry{alias: alias, chain: s.chain(alias, chain), open: func(password string) (any, error) {
				return openJKS(&ks, alias, password)
			}})
			continue
		}
		trusted, err := ks.GetTrustedCertificateEntry(alias)
		if err != nil {
			return nil, fmt.Errorf("certificate %q: %w", alias, err)
		}
		s.entries = append(s.entries, entry{alias: alias, chain: s.chain(alias, []keystore.Certificate{trusted.Certificate})})
	}
	return s, nil
}

// chain parses the certificates of an entry and stops at the first invalid one.
func (s *store) chain(alias string, from []keystore.Certificate) (chain []*x509.Certificate) {
	for _, c := range from {
		cert := s.certificate(alias, c.Content)
		if cert == nil {
			break
		}
		chain = append(chain, cert)
	}
	return chain
}

func openJKS(ks *keystore.KeyStore, alias, password string) (any, error) {
	pw, ok := latin1(password)
	if !ok {
		return nil, ErrPassword
	}
	e, err := ks.GetPrivateKeyEntry(alias, pw)
	if err != nil { // the key's checksum detects a wrong password
		return nil, ErrPassword
	}
	return parseKey(e.PrivateKey)
}

// jksChecksum returns the checksum at the end of a JKS store, which depends on the password.
func jksChecksum(content, password []byte) []byte {
	h := sha1.New()
	for _, b := range password {
		h.Write([]byte{0, b})
	}
	h.Write([]byte("Mighty Aphrodite")) // a constant of the JKS format
	h.Write(content)
	return h.Sum(nil)
}

// latin1 encodes a password in ISO 8859-1, because the library takes one byte for each character.
// It reports false if the password has other characters.
func latin1(password string) ([]byte, bool) {
	encoded, err := charmap.ISO8859_1.NewEncoder().Bytes([]byte(password))
	return encoded, err == nil
}
