package wire

import "fmt"

// Data is a structure of the protocol: a command, or a part of one. Its fields
// method is the description of the structure. It names each field once, in the
// order of the protocol, with its kind and the version that brought it.
type Data interface {
	Type() Type
	fields(*coder)
}

// object goes over a structure of any type, or none.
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
		c.fail(fmt.Errorf("%w: %v came with version %d, the peer speaks %d", ErrVersion, Type(t), since, c.Version))
	}
	if c.err != nil {
		return nil
	}
	if c.depth++; c.depth > maxDepth {
		c.fail(malformed("structures nest deeper than %d", maxDepth))
	}
	if c.Tight && Type(t).marshallAware() && c.flag(false) {
		c.nestedFrame(d)
	} else {
		d.fields(c)
	}
	c.depth--
	return d
}

// aware reports whether a boolean before a nested structure tells if it is a
// whole frame with booleans of its own. ActiveMQ never writes one.
func (t Type) marshallAware() bool {
	return t == TypeWireFormatInfo || t >= TypeMessage && t <= TypeBlobMessage
}

func (c *coder) nestedFrame(d Data) {
	bits, bit := c.bits, c.bit
	c.take(5) // its size and its type
	c.bits = nil
	c.readBits()
	d.fields(c)
	c.bits, c.bit = bits, bit
}

// empty returns a new structure to read into.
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

// charge counts what takes memory in a frame.
func (c *coder) charge(n int) {
	if c.objects -= n; c.objects < 0 {
		c.fail(fmt.Errorf("%w: too many structures in one command", ErrTooBig))
	}
}

// A field of a structure is a pointer to another one, or an interface where
// several types can stand.
type field interface {
	comparable
	Data
}

// nested goes over a field that holds a structure or nil.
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
		c.fail(malformed("%v where it cannot stand", d.Type()))
	}
	*p = v
}

// list goes over a list of structures. A nil list is absent, an empty one is not.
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

// announced checks the length of a list, whose elements have a boolean at least.
func (c *coder) checkListLength(n int) {
	left := c.remaining()
	if c.Tight {
		left = 8*len(c.bits) - c.bit
	}
	if n > left && c.readMore == nil {
		c.fail(malformed("a list of %d, of which there can be %d", n, left))
	}
	c.charge(n)
}
