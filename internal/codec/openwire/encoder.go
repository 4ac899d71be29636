package openwire

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
)

// An Encoder encodes the commands for one direction of a connection. The peer must receive all
// encoded commands, in the order of encoding. An Encoder is not safe for concurrent use.
type Encoder struct {
	c         coder
	prefixLen int // number of bytes before the fields of the last command
}

// NewEncoder returns an Encoder that is ready for the initial WireFormatInfo. Call Use after the
// negotiation.
func NewEncoder() *Encoder {
	e := new(Encoder)
	e.Use(Options{Version: 1})
	return e
}

// Use sets the negotiated options. They apply from the next command.
func (e *Encoder) Use(o Options) { e.c = coder{Options: o, writing: true} }

// Append appends an encoded command to b. On error it returns b unchanged, and the Encoder remains
// usable. ErrTooBig and ErrVersion mean that the peer cannot receive this command. The IDs and
// destinations in the command must not be modified afterwards.
func (e *Encoder) Append(b []byte, d Data) ([]byte, error) {
	c, start, t := &e.c, len(b), d.Type()
	if since := kinds[t].since; !c.since(since) {
		return b, fmt.Errorf("%w: %v requires version %d, but the peer uses version %d", ErrVersion, t, since, c.Version)
	}
	// The size and the booleans precede the fields, but are known only at the end. Reserve as many
	// bytes as the previous command needed, which is usually right.
	c.out = slices.Grow(b, e.prefixLen)[:start+e.prefixLen]
	c.bits, c.bit, c.depth = c.bits[:0], 0, 0
	d.fields(c)
	e.resizePrefix(start)
	e.writePrefix(c.out[start:], t)
	out, err := c.out, c.err
	c.out, c.err = nil, nil
	if err != nil {
		c.writeCache = writeCache{} // reset the cache, because the peer will never receive the structures of this command
		return b, fmt.Errorf("write %v: %w", t, err)
	}
	return out, nil
}

// A gap is the end of a byte array, which the encoder counts and does not copy.
type gap struct {
	field    *[]byte
	size, at int
}

// AppendAround is like Append for a message whose Content continues with size further bytes. The caller
// must write those bytes between head and tail. The Content must not be nil.
func (e *Encoder) AppendAround(b []byte, d *MessageDispatch, size int) (head, tail []byte, err error) {
	e.c.gap = gap{field: &d.Message.Content, size: size}
	reserved := e.prefixLen
	b, err = e.Append(b, d)
	at := e.c.gap.at + e.prefixLen - reserved
	if e.c.gap = (gap{}); err != nil {
		return b, nil, err
	}
	return b[:at], slices.Clone(b[at:]), nil
}

// resizePrefix moves the fields so that the frame prefix fits exactly before them.
func (e *Encoder) resizePrefix(start int) {
	c := &e.c
	prefixLen := 1
	if !c.SizePrefixDisabled {
		prefixLen += 4
	}
	if c.Tight {
		n := len(c.bits)
		prefixLen += 1 + n
		if n >= 64 {
			prefixLen++
		}
		if n >= 256 {
			prefixLen++
		}
		if n > math.MaxInt16 {
			c.fail(tooBig("bytes of booleans", n, math.MaxInt16))
		}
	}
	if grow := prefixLen - e.prefixLen; grow > 0 {
		c.out = slices.Insert(c.out, start, make([]byte, grow)...)
	} else if grow < 0 {
		c.out = slices.Delete(c.out, start, start-grow)
	}
	e.prefixLen = prefixLen
}

// writePrefix writes the size, the type and the booleans of a frame.
func (e *Encoder) writePrefix(frame []byte, t Type) {
	c := &e.c
	size := len(frame) + c.gap.size
	b := frame[:0]
	if !c.SizePrefixDisabled {
		size -= 4
		b = binary.BigEndian.AppendUint32(b, uint32(size))
	}
	limit := c.MaxFrameSize
	if limit <= 0 || limit > math.MaxInt32 {
		limit = math.MaxInt32
	}
	if int64(size) > limit {
		c.fail(tooBig("bytes", size, int(limit)))
	}
	b = append(b, byte(t))
	if !c.Tight {
		return
	}
	switch n := len(c.bits); {
	case n < 64:
		b = append(b, byte(n))
	case n < 256:
		b = append(b, 0xc0, byte(n))
	default:
		b = binary.BigEndian.AppendUint16(append(b, 0x80), uint16(n))
	}
	copy(b[len(b):len(b)+len(c.bits)], c.bits)
}
