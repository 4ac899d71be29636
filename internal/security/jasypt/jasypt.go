// Package jasypt encrypts and decrypts the ENC(…) values in ActiveMQ's configuration files. It
// uses the format of the Jasypt library: the key is derived from a password, and the salt precedes
// the ciphertext.
//
//	PBEWithMD5AndDES             base64( salt 8 | DES-CBC )
//	PBEWithMD5AndTripleDES       base64( salt 8 | triple DES-CBC )
//	PBEWithSHA1AndDESede         base64( salt 8 | triple DES-CBC )
//	PBEWITHHMACSHA256ANDAES_256  base64( salt 16 | initialization vector 16 | AES-CBC )
//
// The first algorithm is the default of ActiveMQ's commands. It only hides passwords from casual
// view and does not resist a determined attacker.
package jasypt

import (
	"bytes"
	"cmp"
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"crypto/md5"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"regexp"
	"strings"

	"github.com/quorate/quorate/internal/security/keystore"
)

// Standard is ActiveMQ's default algorithm.
const Standard = "PBEWithMD5AndDES"

// Algorithms lists the common algorithms as text. New also accepts the two algorithms that use
// triple DES.
const Algorithms = Standard + " or PBEWITHHMACSHA256ANDAES_256, also with SHA1, 224, 384 and 512, and AES_128"

const (
	md5TripleDES  = "PBEWithMD5AndTripleDES"
	sha1TripleDES = "PBEWithSHA1AndDESede"
)

// ErrPassword means that a value cannot be decrypted, most likely because it was encrypted with a
// different password or algorithm.
var ErrPassword = errors.New("cannot decrypt the value: wrong password or algorithm")

// rounds is the iteration count of the key derivation.
const rounds = 1000

// A Cipher encrypts and decrypts with one password.
type Cipher struct {
	password string
	name     string           // algorithm name
	hash     func() hash.Hash // hash of an AES algorithm; nil for the DES algorithms
	keySize  int              // AES key size in bytes
}

var aesAlgorithm = regexp.MustCompile(`^PBEWITHHMACSHA(1|224|256|384|512)ANDAES_(128|256)$`)

// New returns a Cipher. The algorithm name is case-insensitive, and an empty name selects Standard.
func New(algorithm, password string) (*Cipher, error) {
	c := &Cipher{password: password, name: algorithm}
	m := aesAlgorithm.FindStringSubmatch(strings.ToUpper(algorithm))
	switch {
	case password == "":
		return nil, errors.New("no encryption password is set")
	case m != nil:
		c.hash = map[string]func() hash.Hash{"1": sha1.New, "224": sha256.New224, "256": sha256.New, "384": sha512.New384, "512": sha512.New}[m[1]]
		c.keySize = map[string]int{"128": 16, "256": 32}[m[2]]
	case algorithm != "" && !c.is(Standard) && !c.is(md5TripleDES) && !c.is(sha1TripleDES):
		return nil, fmt.Errorf("unknown algorithm %q: use %s; or %s or %s", algorithm, Algorithms, md5TripleDES, sha1TripleDES)
	case strings.ContainsFunc(password, func(r rune) bool { return r < ' ' || r > '~' }):
		return nil, fmt.Errorf("the password contains characters outside printable ASCII, which %s does not support", cmp.Or(algorithm, Standard))
	}
	return c, nil
}

func (c *Cipher) is(algorithm string) bool { return strings.EqualFold(c.name, algorithm) }

// Unwrap returns the text inside ENC(…). encrypted is false if value does not have that form.
func Unwrap(value string) (text string, encrypted bool) {
	text, ok := strings.CutPrefix(strings.TrimSpace(value), "ENC(")
	text, end := strings.CutSuffix(text, ")")
	return text, ok && end
}

// Encrypt encrypts text and returns it in base64. The salt is random, so each call returns a
// different result.
func (c *Cipher) Encrypt(text string) (string, error) {
	salt := make([]byte, c.saltSize())
	rand.Read(salt)
	block, iv, err := c.block(salt)
	if err != nil {
		return "", err
	}
	out := salt
	if iv == nil {
		iv = make([]byte, block.BlockSize())
		rand.Read(iv)
		out = append(out, iv...)
	}
	n := block.BlockSize() - len(text)%block.BlockSize()
	padded := append([]byte(text), bytes.Repeat([]byte{byte(n)}, n)...)
	cipher.NewCBCEncrypter(block, iv).CryptBlocks(padded, padded)
	return base64.StdEncoding.EncodeToString(append(out, padded...)), nil
}

// Decrypt is the reverse of Encrypt.
func (c *Cipher) Decrypt(text string) (string, error) {
	data, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(text), ""))
	if err != nil {
		return "", errors.New("the encrypted value is not valid base64")
	}
	if len(data) < c.saltSize() {
		return "", ErrPassword
	}
	block, iv, err := c.block(data[:c.saltSize()])
	if err != nil {
		return "", err
	}
	data = data[c.saltSize():]
	size := block.BlockSize()
	if iv == nil && len(data) >= size {
		iv, data = data[:size], data[size:]
	}
	if len(data) == 0 || len(data)%size != 0 {
		return "", ErrPassword
	}
	cipher.NewCBCDecrypter(block, iv).CryptBlocks(data, data)
	n := int(data[len(data)-1])
	if n == 0 || n > size || !bytes.Equal(data[len(data)-n:], bytes.Repeat([]byte{byte(n)}, n)) {
		return "", ErrPassword
	}
	return string(data[:len(data)-n]), nil
}

func (c *Cipher) saltSize() int {
	if c.hash != nil {
		return aes.BlockSize
	}
	return des.BlockSize
}

// block returns the block cipher for a salt. It also returns the initialization vector if the
// algorithm derives it from the salt.
func (c *Cipher) block(salt []byte) (b cipher.Block, iv []byte, err error) {
	if c.hash != nil {
		key, err := pbkdf2.Key(c.hash, c.password, salt, rounds, c.keySize)
		if err != nil {
			return nil, nil, err
		}
		b, err = aes.NewCipher(key)
		return b, nil, err
	}
	if c.is(sha1TripleDES) {
		password := keystore.PKCS12Password(c.password)
		b, err = des.NewTripleDESCipher(keystore.DerivePKCS12(sha1.New, 1, password, salt, rounds, 24))
		return b, keystore.DerivePKCS12(sha1.New, 2, password, salt, rounds, des.BlockSize), err
	}
	if c.is(md5TripleDES) {
		material := append(c.hashHalf(salt[:4]), c.hashHalf(salt[4:])...)
		b, err = des.NewTripleDESCipher(material[:24])
		return b, material[24:], err
	}
	sum := md5.Sum(append([]byte(c.password), salt...)) // [PKCS #5 PBKDF1]
	for range rounds - 1 {
		sum = md5.Sum(sum[:])
	}
	b, err = des.NewCipher(sum[:8])
	return b, sum[8:], err
}

// hashHalf derives 16 bytes from one half of the salt, as Java's PBEWithMD5AndTripleDES does.
func (c *Cipher) hashHalf(half []byte) []byte {
	out := bytes.Clone(half)
	for range rounds {
		sum := md5.Sum(append(out, c.password...))
		out = sum[:]
	}
	return out
}
