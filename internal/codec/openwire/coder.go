package openwire

import (
	"encoding/binary"
	"slices"
)

// A coder encodes or decodes the fields of a frame. When it is reading, its methods set the fields
// that are passed to them. When it is writing, they leave the fields unchanged. The first error is
// recorded in err, and further reads return no data.
type coder struct {
	Options
	writing bool
	err     error

	// In the tight encoding, the booleans precede all other fields.
	bits []byte
	bit  int // index of the next boolean

	out        []byte     // output so far
	writeCache writeCache // structures that the peer has cached

	in        []byte           // input
	pos       int              // read position in the input
	ownsInput bool             // the decoded command may keep references to the input
	readMore  func(int) []byte // supplies more input if the frame is read in pieces
	drop      func(int)        // skips the body and properties of an oversized frame
	inString  string           // if not empty, a copy of the input that decoded strings may share
	objects   int              // number of objects that the frame may still contain
	depth     int              // nesting depth
	readCache []Data           // structures cached for the peer, by slot
	cacheText int              // their textBytes
	reused    int              // the textBytes that the frame has taken from readCache
	free      freeList         // structures available for reuse

	lenient      bool // accept application text in any encoding
	verbatim     bool // collect non-canonical properties in out; see DecodeProperties
	nonCanonical bool // the last property may encode to different bytes

	gap gap // see Encoder.AppendAround
}

// since reports whether the negotiated version is at least version.
func (c *coder) since(version int32) bool { return c.Version >= version }

func (c *coder) fail(err error) {
	if c.err == nil {
		c.err = err
	}
}

// remaining returns the number of unread bytes.
func (c *coder) remaining() int { return len(c.in) - c.pos }

// take returns the next n bytes, or nil after an error. Unless c.ownsInput is set, the bytes are
// valid only until the next call.
func (c *coder) take(n int) []byte {
	if n > c.remaining() && c.readMore != nil && c.err == nil {
		c.in, c.pos = c.readMore(n), 0
	}
	if c.err != nil {
		return nil
	}
	if uint(n) > uint(c.remaining()) {
		c.fail(malformed("need %d bytes, but only %d remain", n, c.remaining()))
		return nil
	}
	c.pos += n
	return c.in[c.pos-n : c.pos : c.pos]
}

// flag encodes or decodes a boolean that is not stored in a field. It returns v when writing, and
// the decoded value when reading.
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
			c.fail(malformed("the frame has too few booleans for its fields"))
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

// short encodes or decodes a 16-bit length or index.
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

// long encodes or decodes a 64-bit integer. The tight encoding uses 0, 2, 4 or 8 bytes, and two
// booleans give the size.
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

// bytes encodes or decodes an optional byte array. nil means absent.
func (c *coder) bytes(p *[]byte) {
	if c.flag(*p != nil) {
		c.data(p)
	}
}

// data encodes or decodes a byte array that is always present.
func (c *coder) data(p *[]byte) {
	n := int32(len(*p))
	if p == c.gap.field {
		n += int32(c.gap.size)
	}
	c.int(&n)
	if c.writing {
		if c.out = append(c.out, *p...); p == c.gap.field {
			c.gap.at = len(c.out)
		}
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
	case c.ownsInput && len(b) > len(c.in)/2: // a smaller part would keep memory that no limit counts
		*p = b
	default:
		*p = slices.Clone(b)
	}
}

// binary encodes or decodes a byte array that is stored as a string to keep its structure
// comparable.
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
