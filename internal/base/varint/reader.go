// Package varint decodes formats that consist of varints, single bytes and length-prefixed strings.
package varint

import "encoding/binary"

// A Reader decodes values from B. After the first missing or invalid value, it sets Bad and returns
// only zero values. The caller therefore needs to check Bad only once, at the end.
type Reader struct {
	B   []byte // unread bytes
	Bad bool
}

func (r *Reader) fail() {
	r.Bad, r.B = true, nil
}

// Byte reads a byte.
func (r *Reader) Byte() byte {
	if len(r.B) == 0 {
		r.fail()
		return 0
	}
	v := r.B[0]
	r.B = r.B[1:]
	return v
}

// Uvarint reads an unsigned varint.
func (r *Reader) Uvarint() uint64 {
	v, n := binary.Uvarint(r.B)
	if n <= 0 {
		r.fail()
		return 0
	}
	r.B = r.B[n:]
	return v
}

// Varint reads a signed varint in zigzag encoding.
func (r *Reader) Varint() int64 {
	v := r.Uvarint()
	return int64(v>>1) ^ -int64(v&1)
}

// Count reads the number of elements that follow. It fails if the remaining bytes cannot hold that
// many elements of at least minSize bytes each.
func (r *Reader) Count(minSize int) int {
	n := r.Uvarint()
	if n > uint64(len(r.B)/minSize) {
		r.fail()
		return 0
	}
	return int(n)
}

// Take reads n bytes. The result aliases B.
func (r *Reader) Take(n uint64) []byte {
	if n > uint64(len(r.B)) {
		r.fail()
		return nil
	}
	v := r.B[:n:n]
	r.B = r.B[n:]
	return v
}

// Bytes reads a byte string that is prefixed with its length as a uvarint. The result aliases B.
func (r *Reader) Bytes() []byte { return r.Take(r.Uvarint()) }

// Text is Bytes for a string.
func (r *Reader) Text() string { return string(r.Bytes()) }
