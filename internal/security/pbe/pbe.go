// Package pbe implements the password-based ciphers that Java uses for key stores and for encrypted values.
// All of them run a block cipher in CBC mode, with the padding of PKCS #5.
package pbe

import (
	"bytes"
	"crypto/cipher"
	"crypto/des"
	"crypto/md5"
	"crypto/pbkdf2"
	"crypto/sha1"
	"hash"
)

// MaxRounds limits the iteration count of a key derivation. Java's key stores have the same limit.
const MaxRounds = 5_000_000

// A Scheme derives a Key from a password, a salt and an iteration count.
type Scheme func(password string, salt []byte, rounds int) (Key, error)

// A Key is a block cipher with its initialization vector.
type Key struct {
	cipher.Block
	IV []byte // nil if the scheme derives none, so that the caller must set it
}

// The schemes of PKCS #12 [RFC 7292 C].
var (
	SHA1TripleDES = PKCS12(sha1.New, 24, des.NewTripleDESCipher)
	SHA1RC2       = PKCS12(sha1.New, 16, newRC2)
	SHA1ShortRC2  = PKCS12(sha1.New, 5, newRC2)
)

// PBKDF2 returns the scheme PBES2 [RFC 8018 6.2] for a key of size bytes. It derives no initialization vector.
func PBKDF2(h func() hash.Hash, size int, block func(key []byte) (cipher.Block, error)) Scheme {
	return func(password string, salt []byte, rounds int) (Key, error) {
		key, err := pbkdf2.Key(h, password, salt, rounds, size)
		if err != nil {
			return Key{}, err
		}
		b, err := block(key)
		return Key{Block: b}, err
	}
}

// MD5DES is the scheme PBEWithMD5AndDES [RFC 8018 6.1].
func MD5DES(password string, salt []byte, rounds int) (Key, error) {
	sum := md5.Sum(append([]byte(password), salt...))
	for range rounds - 1 {
		sum = md5.Sum(sum[:])
	}
	b, err := des.NewCipher(sum[:8])
	return Key{b, sum[8:]}, err
}

// MD5TripleDES is Java's own scheme PBEWithMD5AndTripleDES, which hashes each half of the salt separately.
func MD5TripleDES(password string, salt []byte, rounds int) (Key, error) {
	var material []byte
	for _, half := range [][]byte{salt[:len(salt)/2], salt[len(salt)/2:]} {
		for range rounds {
			half = digest(md5.New, half, []byte(password))
		}
		material = append(material, half...)
	}
	b, err := des.NewTripleDESCipher(material[:24])
	return Key{b, material[24:]}, err
}

// Seal pads and encrypts data.
func (k Key) Seal(data []byte) []byte {
	out := append(bytes.Clone(data), padding(k.BlockSize()-len(data)%k.BlockSize())...)
	cipher.NewCBCEncrypter(k.Block, k.IV).CryptBlocks(out, out)
	return out
}

// Open is the reverse of Seal. For a wrong key it usually reports false, but about one time in 256 it returns garbage.
func (k Key) Open(data []byte) ([]byte, bool) {
	size := k.BlockSize()
	if len(data) == 0 || len(data)%size != 0 || len(k.IV) != size {
		return nil, false
	}
	out := make([]byte, len(data))
	cipher.NewCBCDecrypter(k.Block, k.IV).CryptBlocks(out, data)
	n := int(out[len(out)-1])
	if n == 0 || n > size {
		return nil, false
	}
	return bytes.CutSuffix(out, padding(n))
}

func padding(n int) []byte { return bytes.Repeat([]byte{byte(n)}, n) }
