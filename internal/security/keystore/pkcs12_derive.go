package keystore

import (
	"hash"

	"golang.org/x/text/encoding/unicode"
)

// This file derives keys from passwords as PKCS #12 does [RFC 7292 B.2].

// bmpString is the encoding of passwords and aliases.
var bmpString = unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)

// PKCS12Password encodes a password as UTF-16 with a terminating zero.
func PKCS12Password(password string) []byte {
	encoded, _ := bmpString.NewEncoder().Bytes([]byte(password + "\x00")) // UTF-16 has every character
	return encoded
}

// DerivePKCS12 returns size bytes of key material: a key for purpose 1, an initialization vector for 2,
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
