package pbe

import (
	"crypto/cipher"
	"hash"

	"golang.org/x/text/encoding/unicode"
)

// PKCS12 returns a scheme that derives a key of size bytes, and the initialization vector, as PKCS #12 does.
func PKCS12(h func() hash.Hash, size int, block func(key []byte) (cipher.Block, error)) Scheme {
	return func(password string, salt []byte, rounds int) (Key, error) {
		pw := UTF16(password + "\x00")
		b, err := block(DerivePKCS12(h, 1, pw, salt, rounds, size))
		if err != nil {
			return Key{}, err
		}
		return Key{b, DerivePKCS12(h, 2, pw, salt, rounds, b.BlockSize())}, nil
	}
}

// UTF16 encodes a password as Java's characters. PKCS #12 needs a terminating zero in addition.
func UTF16(password string) []byte {
	encoded, _ := unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM).NewEncoder().Bytes([]byte(password)) // UTF-16 has every character
	return encoded
}

// DerivePKCS12 returns size bytes of key material [RFC 7292 B.2]: a key for purpose 1, an initialization vector for 2,
// and a MAC key for 3.
func DerivePKCS12(h func() hash.Hash, purpose byte, password, salt []byte, rounds, size int) []byte {
	v := h().BlockSize()
	diversifier := make([]byte, v)
	for i := range diversifier {
		diversifier[i] = purpose
	}
	input := append(filled(salt, v), filled(password, v)...)
	var out []byte
	for {
		sum := digest(h, diversifier, input)
		for range rounds - 1 {
			sum = digest(h, sum)
		}
		if out = append(out, sum...); len(out) >= size {
			return out[:size]
		}
		addend := filled(sum, v)[:v]
		for i := 0; i < len(input); i += v {
			carry := 1
			for j := v - 1; j >= 0; j-- {
				carry += int(input[i+j]) + int(addend[j])
				input[i+j] = byte(carry)
				carry >>= 8
			}
		}
	}
}

// filled repeats b until it fills whole blocks of v bytes.
func filled(b []byte, v int) []byte {
	if len(b) == 0 {
		return nil
	}
	out := make([]byte, (len(b)+v-1)/v*v)
	for i := range out {
		out[i] = b[i%len(b)]
	}
	return out
}

func digest(h func() hash.Hash, parts ...[]byte) []byte {
	d := h()
	for _, p := range parts {
		d.Write(p)
	}
	return d.Sum(nil)
}
