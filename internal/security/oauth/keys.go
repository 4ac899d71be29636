package oauth

import (
	"bytes"
	"cmp"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

const (
	maxKeys    = 100  // keys that are tried for one token, which may lack a key ID
	minRSABits = 2048 // [RFC 7518 3.3]
)

// Keys are the public keys with which an issuer signs.
type Keys []jose.JSONWebKey

// ParseKeys reads a JSON Web Key Set [RFC 7517 5], or public keys and certificates in PEM. It skips
// keys that cannot verify a signature. A valid set may have no key left, which withdraws all keys.
func ParseKeys(data []byte) (Keys, error) {
	parse, isSet := parseSet, bytes.HasPrefix(bytes.TrimSpace(data), []byte("{"))
	if !isSet {
		parse = parsePEM
	}
	all, err := parse(data)
	if err != nil {
		return nil, err
	}
	var keys Keys
	for _, k := range all {
		if k = k.Public(); signs(&k) {
			keys = append(keys, k)
		}
	}
	if len(keys) == 0 && !isSet {
		return nil, fmt.Errorf("no signing key found: expected a JWK set or PEM with public keys for RSA (at least %d bits), ECDSA or Ed25519", minRSABits)
	}
	return keys, nil
}

func parseSet(data []byte) (Keys, error) {
	var set struct{ Keys []json.RawMessage }
	if err := json.Unmarshal(data, &set); err != nil {
		return nil, fmt.Errorf("invalid JWK set: %w", err)
	}
	if set.Keys == nil {
		return nil, errors.New(`invalid JWK set: it has no list "keys"`)
	}
	var keys Keys
	for _, raw := range set.Keys {
		var purpose struct {
			Operations []string `json:"key_ops"` // [RFC 7517 4.3]
		}
		if json.Unmarshal(raw, &purpose) != nil || purpose.Operations != nil && !slices.Contains(purpose.Operations, "verify") {
			continue
		}
		var k jose.JSONWebKey
		if k.UnmarshalJSON(raw) == nil { // a key of an unknown type is ignored [RFC 7517 5]
			keys = append(keys, k)
		}
	}
	return keys, nil
}

func parsePEM(data []byte) (Keys, error) {
	var keys Keys
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		var key any
		var err error
		switch block.Type {
		case "PUBLIC KEY":
			key, err = x509.ParsePKIXPublicKey(block.Bytes)
		case "RSA PUBLIC KEY":
			key, err = x509.ParsePKCS1PublicKey(block.Bytes)
		case "CERTIFICATE":
			var c *x509.Certificate
			if c, err = x509.ParseCertificate(block.Bytes); err == nil {
				key = c.PublicKey
			}
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", block.Type, err)
		}
		keys = append(keys, jose.JSONWebKey{Key: key})
	}
	return keys, nil
}

// signs reports whether a key is meant for signatures and is strong enough.
func signs(k *jose.JSONWebKey) bool {
	if k.Use != "" && k.Use != "sig" {
		return false
	}
	switch key := k.Key.(type) {
	case *rsa.PublicKey:
		return key.N.BitLen() >= minRSABits
	case *ecdsa.PublicKey, ed25519.PublicKey:
		return true
	}
	return false
}

// algorithmOf returns the only algorithm that a key verifies [RFC 8725 3.1].
func algorithmOf(k *jose.JSONWebKey, forRSA string) string {
	if k.Algorithm != "" {
		return k.Algorithm
	}
	switch key := k.Key.(type) {
	case *rsa.PublicKey:
		return cmp.Or(forRSA, string(jose.RS256))
	case *ecdsa.PublicKey:
		return fmt.Sprint("ES", min(key.Params().BitSize, 512)) // ES512 uses P-521
	}
	return string(jose.EdDSA)
}

var errSignature = errors.New("the signature of the token is invalid")

// verify tries every key that fits the token's key id and algorithm. Keys and key URLs in the
// token's own header are never used.
func (keys Keys) verify(signed *jwt.JSONWebToken, forRSA string) error {
	h := &signed.Headers[0]
	tried := 0
	for i := 0; i < len(keys) && tried < maxKeys; i++ {
		k := &keys[i]
		if k.KeyID != "" && h.KeyID != "" && k.KeyID != h.KeyID || algorithmOf(k, forRSA) != h.Algorithm {
			continue
		}
		if tried++; signed.Claims(k.Key) == nil {
			return nil
		}
	}
	if tried > 0 {
		return errSignature
	}
	return fmt.Errorf("the issuer has no key %.80q for %s", h.KeyID, h.Algorithm)
}
