package keystore

import (
	"crypto/sha1"
	"crypto/subtle"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/crypto/cryptobyte"

	"github.com/quorate/quorate/internal/security/pbe"
)

// JKS is the format that keytool creates by default before Java 9. JCEKS differs in its magic number and in the
// cipher of its keys. Numbers are big-endian, and a text has a length of two bytes.
//
//	magic 4 | version 4 | count 4 | entries | checksum 20
//	entry:       1 (4) | alias | date 8 | length 4 | encrypted key | count 4 | certificates
//	             2 (4) | alias | date 8 | certificate
//	             3 (4) | alias | date 8 | a serialized Java object, which has no length
//	certificate: type (from version 2) | length 4 | DER
const (
	jksMagic   = "\xfe\xed\xfe\xed"
	jceksMagic = "\xce\xce\xce\xce"

	jksKey, jksCertificate, jksSecret = 1, 2, 3
)

var errJKS = errors.New("the JKS store is incomplete or damaged")

// readJKS reads a JKS or JCEKS store. The certificates can be read without a password.
func readJKS(data []byte, password string) (*store, error) {
	if len(data) < sha1.Size {
		return nil, errJKS
	}
	content, checksum := data[:len(data)-sha1.Size], data[len(data)-sha1.Size:]
	const constant = "Mighty Aphrodite"
	if want := sha1.Sum(slices.Concat(pbe.UTF16(password), []byte(constant), content)); password != "" && subtle.ConstantTimeCompare(checksum, want[:]) == 0 {
		return nil, ErrPassword
	}
	r := &jksReader{in: content, store: &store{}}
	r.take(4)
	r.version = r.number()
	for n := r.number(); n > 0 && r.err == nil; n-- {
		r.entry()
	}
	return r.store, r.err
}

// A jksReader adds the entries of a file to a store. After an error, it reads only empty values.
type jksReader struct {
	in      cryptobyte.String
	version uint32
	store   *store
	err     error
}

func (r *jksReader) check(ok bool) {
	if !ok && r.err == nil {
		r.in, r.err = nil, errJKS
	}
}

func (r *jksReader) number() (n uint32) {
	r.check(r.in.ReadUint32(&n))
	return n
}

func (r *jksReader) take(n uint32) (b []byte) {
	r.check(r.in.ReadBytes(&b, int(n)))
	return b
}

func (r *jksReader) text() string {
	var s cryptobyte.String
	r.check(r.in.ReadUint16LengthPrefixed(&s))
	return string(s)
}

func (r *jksReader) entry() {
	kind, e := r.number(), entry{alias: r.text()}
	r.take(8)
	switch kind {
	case jksKey:
		der := r.take(r.number())
		e.open = func(password string) (any, error) { return openEncrypted(der, password) }
		e.chain = r.chain(e.alias, r.number())
	case jksCertificate:
		e.chain = r.chain(e.alias, 1)
	case jksSecret:
		r.err = fmt.Errorf("the JCEKS store has the secret key %q, which is not supported: convert the file with keytool -importkeystore -deststoretype PKCS12", e.alias)
	default:
		r.check(false)
	}
	r.store.entries = append(r.store.entries, e)
}

// chain reads n certificates, and returns those before the first invalid one.
func (r *jksReader) chain(alias string, n uint32) (chain []*x509.Certificate) {
	for valid := true; n > 0 && r.err == nil; n-- {
		if r.version > 1 {
			r.text()
		}
		if der := r.take(r.number()); valid {
			cert := r.store.certificate(alias, der)
			if valid = cert != nil; valid {
				chain = append(chain, cert)
			}
		}
	}
	return chain
}

// decryptJKS decrypts a key of a JKS store. The data is a salt, the key combined with a chain of hashes, and a checksum.
func decryptJKS(data []byte, password string) ([]byte, error) {
	if len(data) < 2*sha1.Size {
		return nil, errJKS
	}
	pw, sum, checksum := pbe.UTF16(password), [sha1.Size]byte(data), data[len(data)-sha1.Size:]
	key := slices.Clone(data[sha1.Size : len(data)-sha1.Size])
	for part := range slices.Chunk(key, sha1.Size) {
		sum = sha1.Sum(slices.Concat(pw, sum[:]))
		subtle.XORBytes(part, part, sum[:])
	}
	if sum = sha1.Sum(slices.Concat(pw, key)); subtle.ConstantTimeCompare(sum[:], checksum) == 0 {
		return nil, ErrPassword
	}
	return key, nil
}
