// Package jasypt encrypts and decrypts the ENC(…) values in ActiveMQ's configuration files. It
// uses the format of the Jasypt library, in which the key is derived from a password:
//
//	base64( salt | initialization vector | ciphertext )
//
// The salt and the vector have the size of one block. Each is present only if it is random. By default, the salt is
// random, and only the algorithms that do not derive their vector have a random one.
//
// The algorithm Standard only hides passwords from casual view and does not resist a determined attacker.
package jasypt

import (
	"cmp"
	"crypto/aes"
	"crypto/des"
	"crypto/rand"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/quorate/quorate/internal/security/pbe"
)

// Standard is ActiveMQ's default algorithm.
const Standard = "PBEWithMD5AndDES"

// Algorithms lists the common algorithms as text. New also accepts those with triple DES or RC2, and
// Bouncy Castle's with AES.
const Algorithms = Standard + " or PBEWITHHMACSHA256ANDAES_256, also with SHA1, 224, 384 and 512, and AES_128"

// ErrPassword means that a value cannot be decrypted, most likely because it was encrypted with a
// different password or algorithm.
var ErrPassword = errors.New("cannot decrypt the value: wrong password or algorithm")

type algorithm struct {
	derive    pbe.Scheme
	blockSize int
	needsIV   bool // derive returns no initialization vector
}

// algorithms has the algorithms by their names in upper case.
var algorithms = func() map[string]algorithm {
	all := map[string]algorithm{}
	for name, scheme := range map[string]pbe.Scheme{
		"MD5ANDDES": pbe.MD5DES, "MD5ANDTRIPLEDES": pbe.MD5TripleDES, "SHA1ANDDESEDE": pbe.SHA1TripleDES,
		"SHA1ANDRC2_128": pbe.SHA1RC2, "SHA1ANDRC2_40": pbe.SHA1ShortRC2,
	} {
		all["PBEWITH"+name] = algorithm{scheme, des.BlockSize, false}
	}
	for _, bits := range []int{128, 192, 256} {
		for name, h := range map[string]func() hash.Hash{
			"1": sha1.New, "224": sha256.New224, "256": sha256.New, "384": sha512.New384, "512": sha512.New,
			"512/224": sha512.New512_224, "512/256": sha512.New512_256,
		} {
			all[fmt.Sprintf("PBEWITHHMACSHA%sANDAES_%d", name, bits)] = algorithm{pbe.PBKDF2(h, bits/8, aes.NewCipher), aes.BlockSize, true}
		}
		for name, h := range map[string]func() hash.Hash{"": sha1.New, "256": sha256.New} {
			all[fmt.Sprintf("PBEWITHSHA%sAND%dBITAES-CBC-BC", name, bits)] = algorithm{pbe.PKCS12(h, bits/8, aes.NewCipher), aes.BlockSize, false}
		}
	}
	return all
}()

// Settings are the properties of a Jasypt encryptor. All except Password may be zero.
type Settings struct {
	Algorithm string // case-insensitive; empty selects Standard
	Password  string
	Rounds    int    // keyObtentionIterations; 0 selects 1000
	Hex       bool   // values are hexadecimal instead of base64
	Salt      []byte // a fixed salt, of which the first block is used; nil means a random salt
	IV        []byte // a fixed initialization vector, likewise
	RandomIV  bool   // values have a random vector, even if the algorithm does not use it
}

// A Cipher encrypts and decrypts with one password.
type Cipher struct {
	settings Settings
	algorithm
}

// New returns a Cipher with the settings of ActiveMQ's commands and login modules.
func New(algorithm, password string) (*Cipher, error) {
	return Settings{Algorithm: algorithm, Password: password}.Cipher()
}

// Cipher checks the settings and returns their Cipher.
func (s Settings) Cipher() (*Cipher, error) {
	s.Algorithm, s.Rounds, s.Password = cmp.Or(s.Algorithm, Standard), cmp.Or(s.Rounds, 1000), norm.NFC.String(s.Password)
	a, known := algorithms[strings.ToUpper(s.Algorithm)]
	tooShort := func(fixed []byte) bool { return fixed != nil && len(fixed) < a.blockSize }
	switch {
	case s.Password == "":
		return nil, errors.New("no encryption password is set")
	case !known:
		return nil, fmt.Errorf("unknown algorithm %q: use %s", s.Algorithm, Algorithms)
	case s.Rounds < 0 || s.Rounds > pbe.MaxRounds:
		return nil, fmt.Errorf("keyObtentionIterations is %d: expected 1 to %d", s.Rounds, pbe.MaxRounds)
	case tooShort(s.Salt), tooShort(s.IV):
		return nil, fmt.Errorf("a fixed salt or initialization vector needs %d bytes with %s", a.blockSize, s.Algorithm)
	}
	s.RandomIV = s.IV == nil && (s.RandomIV || a.needsIV)
	return &Cipher{s, a}, nil
}

// Unwrap returns the text inside ENC(…). encrypted is false if value does not have that form.
func Unwrap(value string) (text string, encrypted bool) {
	text, ok := strings.CutPrefix(strings.TrimSpace(value), "ENC(")
	text, end := strings.CutSuffix(text, ")")
	return text, ok && end
}

// Encrypt encrypts text. With a random salt, each call returns a different result.
func (c *Cipher) Encrypt(text string) (string, error) {
	prefix := make([]byte, c.prefixSize())
	rand.Read(prefix)
	key, err := c.key(prefix)
	if err != nil {
		return "", err
	}
	data := slices.Concat(prefix, key.Seal([]byte(text)))
	if c.settings.Hex {
		return fmt.Sprintf("%X", data), nil
	}
	return base64.StdEncoding.EncodeToString(data), nil
}

// Decrypt is the reverse of Encrypt.
func (c *Cipher) Decrypt(text string) (string, error) {
	decode, encoding := base64.StdEncoding.DecodeString, "base64"
	if c.settings.Hex {
		decode, encoding = hex.DecodeString, "hexadecimal"
	}
	data, err := decode(strings.Join(strings.Fields(text), ""))
	if err != nil {
		return "", errors.New("the encrypted value is not valid " + encoding)
	}
	if len(data) < c.prefixSize() {
		return "", ErrPassword
	}
	key, err := c.key(data[:c.prefixSize()])
	if err != nil {
		return "", err
	}
	plain, ok := key.Open(data[c.prefixSize():])
	if !ok || !utf8.Valid(plain) { // a wrong vector or key can leave the padding intact
		return "", ErrPassword
	}
	return string(plain), nil
}

// prefixSize returns the number of random bytes before the ciphertext.
func (c *Cipher) prefixSize() (n int) {
	if c.settings.Salt == nil {
		n += c.blockSize
	}
	if c.settings.RandomIV {
		n += c.blockSize
	}
	return n
}

// key derives the key of the value that begins with prefix.
func (c *Cipher) key(prefix []byte) (pbe.Key, error) {
	salt, iv := c.settings.Salt, c.settings.IV
	if salt == nil {
		salt = prefix
	}
	if c.settings.RandomIV {
		iv = prefix[len(prefix)-c.blockSize:]
	}
	key, err := c.derive(c.settings.Password, salt[:c.blockSize], c.settings.Rounds)
	if iv != nil && c.blockSize == aes.BlockSize { // the older ciphers always use the derived vector
		key.IV = iv[:c.blockSize]
	}
	return key, err
}
