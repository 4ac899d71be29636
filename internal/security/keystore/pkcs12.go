package keystore

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/text/encoding/unicode"
)

// pfx is a PKCS #12 file [RFC 7292]. It consists of a list of safes, each of which may be
// encrypted, and a password-based MAC:
//
//	PFX{version, authSafe, mac}
//	  authSafe: safe{bag, bag}, safe{bag}
//	    bag{kind, value, attributes}   a certificate, or a separately encrypted key
//
// One attribute holds the alias, and another links a key to its certificate. Java adds an attribute
// to trusted certificates.

type pfx struct {
	Version int
	Safes   contentInfo
	Mac     macData `asn1:"optional"`
}

type contentInfo struct {
	Type    asn1.ObjectIdentifier
	Content asn1.RawValue `asn1:"optional"` // wrapped in an explicit [0] tag
}

type encryptedSafe struct {
	Version int
	Content struct {
		Type      asn1.ObjectIdentifier
		Algorithm pkix.AlgorithmIdentifier
		Data      asn1.RawValue `asn1:"tag:0,optional"`
	}
}

type bag struct {
	Kind       asn1.ObjectIdentifier
	Value      asn1.RawValue // wrapped in an explicit [0] tag
	Attributes []attribute   `asn1:"set,optional"`
}

type attribute struct {
	Name   asn1.ObjectIdentifier
	Values asn1.RawValue
}

type certificateBag struct {
	Kind asn1.ObjectIdentifier
	Data []byte `asn1:"explicit,tag:0"`
}

var (
	oidData      = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 1}
	oidEncrypted = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 6}

	oidKey          = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 1}
	oidEncryptedKey = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 2}
	oidCertificate  = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 3}

	oidAlias   = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 20}
	oidKeyID   = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 21}
	oidTrusted = asn1.ObjectIdentifier{2, 16, 840, 1, 113894, 746875, 1, 1}
)

func readPKCS12(data []byte, password string) (*store, error) {
	var file pfx
	if err := unmarshal(data, &file); err != nil || file.Version != 3 || !file.Safes.Type.Equal(oidData) {
		return nil, errors.New("the file is not in JKS, PKCS #12 or PEM format")
	}
	var content []byte
	if err := unmarshal(file.Safes.Content.Bytes, &content); err != nil {
		return nil, err
	}
	if len(file.Mac.Digest.Algorithm.Algorithm) > 0 {
		if err := file.Mac.check(content, password); err != nil {
			return nil, err
		}
	}
	var safes []contentInfo
	if err := unmarshal(content, &safes); err != nil {
		return nil, err
	}
	var bags []bag
	for _, s := range safes {
		b, err := s.bags(password)
		if err != nil {
			return nil, err
		}
		bags = append(bags, b...)
	}
	return unpack(bags)
}

// bags returns the bags of a safe, and decrypts the safe if necessary.
func (c *contentInfo) bags(password string) (bags []bag, err error) {
	var data []byte
	switch {
	case c.Type.Equal(oidData):
		err = unmarshal(c.Content.Bytes, &data)
	case c.Type.Equal(oidEncrypted):
		data, err = decryptSafe(c.Content.Bytes, password)
	default:
		err = fmt.Errorf("part of the file is encrypted with a certificate (%v), which is not supported", c.Type)
	}
	if err != nil {
		return nil, err
	}
	err = unmarshal(data, &bags)
	return bags, err
}

func decryptSafe(der []byte, password string) ([]byte, error) {
	var safe encryptedSafe
	if err := unmarshal(der, &safe); err != nil {
		return nil, err
	}
	data, err := implicitOctets(safe.Content.Data)
	if err != nil {
		return nil, err
	}
	return decrypt(safe.Content.Algorithm, data, password)
}

// A bagEntry is a certificate or key with the attributes of its bag.
type bagEntry struct {
	entry
	id      []byte
	trusted bool
}

// unpack converts bags to entries. If a store has no keys and no certificate has Java's trust
// attribute, it is a trust store made by openssl, and all its certificates are trusted.
func unpack(bags []bag) (*store, error) {
	s := &store{}
	var keys, certs []bagEntry
	for i := range bags {
		b := &bags[i]
		f := b.parseAttributes()
		switch {
		case b.Kind.Equal(oidCertificate):
			var c certificateBag
			if err := unmarshal(b.Value.Bytes, &c); err != nil {
				return nil, err
			}
			if cert := s.certificate(f.alias, c.Data); cert != nil {
				f.chain = []*x509.Certificate{cert}
				s.certs = append(s.certs, cert)
				certs = append(certs, f)
			}
		case b.Kind.Equal(oidEncryptedKey):
			f.open = func(password string) (any, error) { return openEncrypted(b.Value.Bytes, password) }
			keys = append(keys, f)
		case b.Kind.Equal(oidKey):
			f.open = func(string) (any, error) { return parseKey(b.Value.Bytes) }
			keys = append(keys, f)
		}
	}
	marked := slices.ContainsFunc(certs, func(f bagEntry) bool { return f.trusted })
	for _, k := range keys {
		i := slices.IndexFunc(certs, func(c bagEntry) bool { return !c.trusted && len(k.id) > 0 && bytes.Equal(c.id, k.id) })
		if i >= 0 {
			k.chain = certs[i].chain
		}
		s.entries = append(s.entries, k.entry)
	}
	for _, c := range certs {
		if c.trusted || !marked && keys == nil {
			s.entries = append(s.entries, c.entry)
		}
	}
	return s, nil
}

// parseAttributes reads the alias, key ID and trust attributes of a bag, and ignores all others.
func (b *bag) parseAttributes() (f bagEntry) {
	for _, a := range b.Attributes {
		var value asn1.RawValue
		if _, err := asn1.Unmarshal(a.Values.Bytes, &value); err != nil {
			continue
		}
		switch {
		case a.Name.Equal(oidAlias):
			f.alias, _ = unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM).NewDecoder().String(string(value.Bytes)) // the decoder accepts any bytes
		case a.Name.Equal(oidKeyID):
			f.id = value.Bytes
		case a.Name.Equal(oidTrusted):
			f.trusted = true
		}
	}
	return f
}
