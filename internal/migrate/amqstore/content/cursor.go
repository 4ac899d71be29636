package content

import "encoding/binary"

// A Cursor reads big-endian numbers and byte strings from Rest. A read beyond the end of Rest sets
// Short, and all later reads return zero.
type Cursor struct {
	Rest  []byte
	Short bool
}

// Take returns the next n bytes.
func (c *Cursor) Take(n int64) []byte {
	if n < 0 || n > int64(len(c.Rest)) {
		c.Rest, c.Short = nil, true
		return nil
	}
	b := c.Rest[:n]
	c.Rest = c.Rest[n:]
	return b
}

// Int returns a signed number of size bytes.
func (c *Cursor) Int(size int64) int64 {
	var v int64
	for _, b := range c.Take(size) {
		v = v<<8 | int64(b)
	}
	return v << (64 - 8*size) >> (64 - 8*size)
}

// Bool returns a flag of one byte.
func (c *Cursor) Bool() bool { return c.Int(1) != 0 }

// Varint returns an unsigned varint.
func (c *Cursor) Varint() int64 {
	v, n := binary.Uvarint(c.Rest)
	if n <= 0 {
		n = -1
	}
	c.Take(int64(n))
	return int64(v)
}

// Bytes returns a byte string that begins with its length as a varint.
func (c *Cursor) Bytes() []byte { return c.Take(c.Varint()) }
