package wire

import (
	"encoding/binary"
	"slices"
)

// A coder goes over the fields of a frame. When it reads, the methods below set
// the fields that they are given; when it writes, they only look at them. After
// the first error they do nothing.
type coder struct {
	Options
	writing bool
	err     error

	// The booleans of the tight encoding stand before all other fields.
	bits []byte
	bit  int // the next one to read

	out        []byte     // written so far
	writeCache writeCache // what the peer keeps

	in        []byte           // what is read
	pos       int              // how much of it was
	ownsInput bool             // in belongs to the command that is read
	readMore  func(int) []byte // reads on where a frame comes in pieces
	drop      func(int)        // passes over bodies and properties, where a frame is too long
	inString  string           // in, of which texts may be parts; or empty
	objects   int              // that the frame may still have
	depth     int              // of nested structures
	readCache []Data           // what the peer told us to keep
	free      freeList         // what is read into again

	lenient      bool // text may be in any encoding: it is an application's
	verbatim     bool // out collects properties, see DecodeProperties
	nonCanonical bool // the last property may encode to other bytes
}

// since reports whether the agreed version has the fields that follow.
func (c *coder) since(version int32) bool { return c.Version >= version }

func (c *coder) fail(err error) {
	if c.err == nil {
		c.err = err
	}
}

// left returns how many bytes are left to read.
func (c *coder) remaining() int { return len(c.in) - c.pos }

// take returns the next n bytes, or nil after an error. Unless c.mine they are
// valid until the next call only.
func (c *coder) take(n int) []byte {
	if n > c.remaining() && c.readMore != nil && c.err == nil {
		c.in, c.pos = c.readMore(n), 0
	}
	if c.err != nil {
		return nil
	}
	if uint(n) > uint(c.remaining()) {
		c.fail(malformed("%d bytes wanted, %d left", n, c.remaining()))
		return nil
	}
	c.pos += n
	return c.in[c.pos-n : c.pos : c.pos]
}

// flag goes over a boolean that is no field of its own. It returns v when
// writing, and what the peer wrote when reading.
func (c *coder) flag(v bool) bool {
	switch {
	case c.writing && c.Tight:
		if c.bit&7 == 0 {
			c.bits = append(c.bits, 0)
		}
		if v {
			c.bits[c.bit>>3] |= 1 << (c.bit & 7)
		}
		c.bit++
	case c.writing:
		if v {
			c.out = append(c.out, 1)
		} else {
			c.out = append(c.out, 0)
		}
	case c.Tight:
		if c.bit>>3 >= len(c.bits) {
			c.fail(malformed("it has more booleans than announced"))
			return false
		}
		v = c.bits[c.bit>>3]>>(c.bit&7)&1 != 0
		c.bit++
	default:
		b := c.take(1)
		v = b != nil && b[0] != 0
	}
	return v
}

func (c *coder) bool(p *bool) {
	if v := c.flag(*p); !c.writing {
		*p = v
	}
}

func (c *coder) byte(p *uint8) {
	if c.writing {
		c.out = append(c.out, *p)
	} else if b := c.take(1); b != nil {
		*p = b[0]
	}
}

func (c *coder) signed(p *int8) {
	v := uint8(*p)
	if c.byte(&v); !c.writing {
		*p = int8(v)
	}
}

// short goes over a length or an index.
func (c *coder) short(v uint16) uint16 {
	if c.writing {
		c.out = binary.BigEndian.AppendUint16(c.out, v)
		return v
	}
	if b := c.take(2); b != nil {
		return binary.BigEndian.Uint16(b)
	}
	return 0
}

func (c *coder) int(p *int32) {
	if c.writing {
		c.out = binary.BigEndian.AppendUint32(c.out, uint32(*p))
	} else if b := c.take(4); b != nil {
		*p = int32(binary.BigEndian.Uint32(b))
	}
}

// long goes over a number that the tight encoding writes with 0, 2, 4 or 8
// bytes, as two booleans tell.
func (c *coder) long(p *int64) {
	v, size := uint64(*p), 8
	if c.Tight {
		if c.flag(v > 0xffff) {
			if !c.flag(v > 0xffffffff) {
				size = 4
			}
		} else if size = 0; c.flag(v != 0) {
			size = 2
		}
	}
	if c.writing {
		for i := size - 1; i >= 0; i-- {
			c.out = append(c.out, byte(v>>(8*i)))
		}
	} else {
		*p = int64(c.number(size))
	}
}

// number reads an unsigned number of size bytes.
func (c *coder) number(size int) uint64 {
	v := uint64(0)
	for _, x := range c.take(size) {
		v = v<<8 | uint64(x)
	}
	return v
}

// bytes goes over bytes that may be absent, which is nil.
func (c *coder) bytes(p *[]byte) {
	if c.flag(*p != nil) {
		c.data(p)
	}
}

// data goes over bytes that are always there.
func (c *coder) data(p *[]byte) {
	n := int32(len(*p))
	c.int(&n)
	if c.writing {
		c.out = append(c.out, *p...)
		return
	}
	if c.drop != nil && c.err == nil {
		c.drop(int(n))
		return
	}
	b := c.take(int(n))
	switch {
	case c.err != nil:
	case n == 0:
		*p = []byte{}
	case c.ownsInput:
		*p = b
	default:
		*p = slices.Clone(b)
	}
}

// binary goes over bytes that a comparable structure holds as a string.
func (c *coder) binary(p *string) {
	if !c.flag(true) {
		return
	}
	n := int32(len(*p))
	c.int(&n)
	if c.writing {
		c.out = append(c.out, *p...)
	} else {
		*p = string(c.take(int(n)))
	}
}

// readBits reads the booleans of a frame in the tight encoding.
func (c *coder) readBits() {
	n := 0
	if b := c.take(1); b != nil {
		n = int(b[0])
	}
	switch n {
	case 0xc0:
		if b := c.take(1); b != nil {
			n = int(b[0])
		}
	case 0x80:
		n = int(c.short(0))
	}
	c.bits, c.bit = append(c.bits[:0], c.take(n)...), 0
}
