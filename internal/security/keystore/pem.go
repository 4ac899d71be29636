package keystore

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// readPEM reads certificates and keys in any order, and ignores text between the blocks.
func readPEM(data []byte) *store {
	s := &store{}
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		switch {
		case strings.HasSuffix(block.Type, "PRIVATE KEY"):
			s.entries = append(s.entries, entry{open: func(password string) (any, error) { return openPEM(block, password) }})
		case strings.HasSuffix(block.Type, "CERTIFICATE"):
			der := block.Bytes
			var first asn1.RawValue
			uses, err := asn1.Unmarshal(der, &first)
			if err == nil {
				der = first.FullBytes
			}
			if c := s.certificate(fmt.Sprint("number ", len(s.certs)+len(s.unreadable)+1), der); c != nil {
				s.certs = append(s.certs, c)
				if !rejectsTLS(uses) {
					s.entries = append(s.entries, entry{chain: []*x509.Certificate{c}})
				}
			}
		case strings.HasSuffix(block.Type, "CERTIFICATE REQUEST"):
			s.hint = ", only a certificate request: add the signed certificate"
		case block.Type == "PKCS7":
			s.hint = ", but certificates in PKCS #7 format: convert them with openssl pkcs7 -print_certs"
		}
	}
	return s
}

// rejectsTLS reports whether the data that follows the certificate in openssl's TRUSTED CERTIFICATE block
// withdraws the trust, or limits it to other uses. A trust store serves both directions,
// so a certificate that is trusted for one stays.
func rejectsTLS(der []byte) bool {
	var uses struct {
		Trusted  []asn1.ObjectIdentifier `asn1:"optional"`
		Rejected []asn1.ObjectIdentifier `asn1:"optional,tag:0"`
	}
	_, _ = asn1.Unmarshal(der, &uses) // other blocks have no such data
	const anyUse, server, client = "2.5.29.37.0", "1.3.6.1.5.5.7.3.1", "1.3.6.1.5.5.7.3.2"
	has := func(list []asn1.ObjectIdentifier, use string) bool {
		return slices.ContainsFunc(list, func(id asn1.ObjectIdentifier) bool { return id.String() == use || id.String() == anyUse })
	}
	trusts := func(use string) bool { return has(uses.Trusted, use) && !has(uses.Rejected, use) }
	return (len(uses.Trusted) > 0 || has(uses.Rejected, server) || has(uses.Rejected, client)) && !trusts(server) && !trusts(client)
}

// openPEM parses a private key, and decrypts it if necessary.
func openPEM(block *pem.Block, password string) (any, error) {
	if block.Type == "ENCRYPTED PRIVATE KEY" {
		return openEncrypted(block.Bytes, password)
	}
	der := block.Bytes
	//lint:ignore SA1019 openssl used this encryption for twenty years, and such keys are still in use
	if x509.IsEncryptedPEMBlock(block) {
		var err error
		//lint:ignore SA1019 as above
		if der, err = x509.DecryptPEMBlock(block, []byte(password)); err != nil {
			return nil, ErrPassword
		}
	}
	return parseKey(der)
}

// openEncrypted decrypts and parses the EncryptedPrivateKeyInfo structure of PKCS #8.
func openEncrypted(data []byte, password string) (any, error) {
	var k struct {
		Algorithm pkix.AlgorithmIdentifier
		Data      []byte
	}
	if err := unmarshal(data, &k); err != nil {
		return nil, err
	}
	der, err := decrypt(k.Algorithm, k.Data, password)
	if err != nil {
		return nil, err
	}
	var whole asn1.RawValue
	if rest, err := asn1.Unmarshal(der, &whole); err != nil || len(rest) > 0 {
		return nil, ErrPassword // a wrong password can pass the padding check
	}
	return parseKey(der)
}

var errKeyType = errors.New("cannot be used for TLS: create an RSA or EC key with keytool -genkeypair -keyalg RSA")

// parseKey parses a private key in PKCS #8, PKCS #1 or SEC 1 format.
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
	return nil, fmt.Errorf("%w (%w)", errKeyType, err)
}
