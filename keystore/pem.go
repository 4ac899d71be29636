package keystore

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"strings"
)

// readPEM reads certificates and keys in any order, with whatever text between them.
func readPEM(data []byte) *store {
	s := &store{}
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		switch {
		case strings.HasSuffix(block.Type, "PRIVATE KEY"):
			s.entries = append(s.entries, entry{open: func(password string) (any, error) { return openPEM(block, password) }})
		case strings.HasSuffix(block.Type, "CERTIFICATE"):
			der := block.Bytes
			var first asn1.RawValue
			if _, err := asn1.Unmarshal(der, &first); err == nil {
				der = first.FullBytes // what follows in a TRUSTED CERTIFICATE is for openssl
			}
			if c := s.certificate(fmt.Sprint("number ", len(s.certs)+len(s.unreadable)+1), der); c != nil {
				s.certs = append(s.certs, c)
				s.entries = append(s.entries, entry{chain: []*x509.Certificate{c}})
			}
		case strings.HasSuffix(block.Type, "CERTIFICATE REQUEST"):
			s.hint = ", only a certificate request: its answer has to be there, too"
		case block.Type == "PKCS7":
			s.hint = ", but certificates in PKCS #7: write them out with openssl pkcs7 -print_certs"
		}
	}
	return s
}

// openPEM reads a private key, which may need a password.
func openPEM(block *pem.Block, password string) (any, error) {
	if block.Type == "ENCRYPTED PRIVATE KEY" {
		var encrypted encryptedKey
		if _, err := asn1.Unmarshal(block.Bytes, &encrypted); err != nil {
			return nil, fmt.Errorf("it is damaged: %w", err)
		}
		return encrypted.open(password)
	}
	der := block.Bytes
	//lint:ignore SA1019 openssl wrote keys in this way for twenty years, and they are still there
	if x509.IsEncryptedPEMBlock(block) {
		var err error
		//lint:ignore SA1019 as above
		if der, err = x509.DecryptPEMBlock(block, []byte(password)); err != nil {
			return nil, ErrPassword
		}
	}
	return parseKey(der)
}

// A sealedKey is an encrypted key: PKCS #8's EncryptedPrivateKeyInfo.
type encryptedKey struct {
	Algorithm pkix.AlgorithmIdentifier
	Data      []byte
}

func (k *encryptedKey) open(password string) (any, error) {
	der, err := decrypt(k.Algorithm, k.Data, password)
	if err != nil {
		return nil, err
	}
	var whole asn1.RawValue
	if rest, err := asn1.Unmarshal(der, &whole); err != nil || len(rest) > 0 {
		return nil, ErrPassword // a wrong one can pass for the right one until here
	}
	return parseKey(der)
}

// parseKey reads a private key in any of the forms that there are.
func parseKey(der []byte) (any, error) {
	key, err := x509.ParsePKCS8PrivateKey(der)
	if err == nil {
		return key, nil
	}
	if key, err := x509.ParsePKCS1PrivateKey(der); err == nil {
		return key, nil
	}
	if key, err := x509.ParseECPrivateKey(der); err == nil {
		return key, nil
	}
	return nil, fmt.Errorf("it cannot be read: %w", err)
}
