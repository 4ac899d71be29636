package openwire

import "fmt"

// Data is a structure of the protocol: a command or a part of a command. Its fields method lists
// each field once, in protocol order, with its type and the version that introduced it.
type Data interface {
	Type() Type
	fields(*coder)
}

// object encodes or decodes an optional structure of any type.
func (c *coder) object(d Data) Data {
	if !c.flag(d != nil) || c.err != nil {
		return nil
	}
	t := uint8(0)
	if c.writing {
		t = uint8(d.Type())
	}
	c.byte(&t)
	if !c.writing {
		d = c.newData(Type(t))
	} else if since := kinds[t].since; !c.since(since) {
		c.fail(fmt.Errorf("%w: %v requires version %d, but the peer uses version %d", ErrVersion, Type(t), since, c.Version))
	}
	if c.err != nil {
		return nil
	}
	if c.depth++; c.depth > maxDepth {
		c.fail(malformed("structures are nested more than %d levels deep", maxDepth))
	}
	if c.Tight && Type(t).marshallAware() && c.flag(false) {
		c.nestedFrame(d)
	} else {
		d.fields(c)
	}
	c.depth--
	return d
}

// marshallAware reports whether a nested structure of this type is preceded by a boolean that marks
// it as a complete frame with its own booleans. ActiveMQ never writes such a frame.
func (t Type) marshallAware() bool {
	return t == TypeWireFormatInfo || t >= TypeMessage && t <= TypeBlobMessage
}

func (c *coder) nestedFrame(d Data) {
	bits, bit := c.bits, c.bit
	c.take(5) // skip the size and the type
	c.bits = nil
	c.readBits()
	d.fields(c)
	c.bits, c.bit = bits, bit
}

// newData returns a zeroed structure of type t to decode into.
func (c *coder) newData(t Type) Data {
	k := &kinds[t]
	if k.empty == nil || !c.since(k.since) {
		c.fail(malformed("%v is unknown in version %d", t, c.Version))
		return nil
	}
	c.charge(1)
	if d := c.free.take(t); d != nil {
		return d
	}
	return k.empty()
}

// charge counts n objects against the frame's limit.
func (c *coder) charge(n int) {
	if c.objects -= n; c.objects < 0 {
		c.fail(fmt.Errorf("%w: too many structures in one command", ErrTooBig))
	}
}

// field is the constraint for a field that holds a structure: a pointer, or an interface if several
// types are allowed.
type field interface {
	comparable
	Data
}

// nested encodes or decodes a field that holds a structure or nil.
func nested[D field](c *coder, p *D) {
	var none D
	if c.writing {
		if *p == none {
			c.flag(false)
		} else {
			c.object(*p)
		}
		return
	}
	assign(c, p, c.object(nil))
}

func assign[D field](c *coder, p *D, d Data) {
	if d == nil {
		return
	}
	v, ok := d.(D)
	if !ok {
		c.fail(malformed("%v is not allowed in this field", d.Type()))
	}
	*p = v
}

// list encodes or decodes a list of structures. A nil list is encoded as absent, which differs from
// an empty list.
func list[D field](c *coder, p *[]D) {
	if !c.flag(*p != nil) {
		return
	}
	if c.writing && len(*p) > 0xffff {
		c.fail(tooBig("elements in a list", len(*p), 0xffff))
		return
	}
	n := int(c.short(uint16(len(*p))))
	if !c.writing {
		if c.checkListLength(n); c.err != nil {
			return
		}
		*p = make([]D, n)
	}
	for i := range *p {
		if nested(c, &(*p)[i]); c.err != nil {
			return
		}
	}
}

// checkListLength checks that the frame can hold n list elements. Each element needs at least one
// boolean.
func (c *coder) checkListLength(n int) {
	left := c.remaining()
	if c.Tight {
		left = 8*len(c.bits) - c.bit
	}
	if n > left && c.readMore == nil {
		c.fail(malformed("a list announces %d elements, but the frame can hold only %d", n, left))
	}
	c.charge(n)
}
