package wire

import (
	"math"
	"reflect"
	"sync"
)

// A coder visits the fields of a composite, to read or to write them. Each composite names its fields once, in the
// order of the specification, and both directions follow from that.
type coder struct {
	of   Type
	in   *decoder // nil: writing
	left int      // reading: fields that the peer sent and that were not visited yet

	out  []byte
	seen int // writing: fields visited
	sent int // writing: fields up to the last that is there
	end  int // writing: where that one ends in out
}

// coders are lent to composites while they are read or written: through the interface each would be an allocation.
var coders = sync.Pool{New: func() any { return new(coder) }}

func newCoder(as coder) *coder {
	c := coders.Get().(*coder)
	*c = as
	return c
}

func (c *coder) free() {
	*c = coder{}
	coders.Put(c)
}

// must visits a field that has to be there.
func (c *coder) must(name string, field any) {
	if c.in == nil {
		c.write(field, true)
	} else if c.present() {
		c.read(name, field)
	} else {
		c.in.fail("%v: %s is missing", c.of, name)
	}
}

// may visits a field that may be absent, which is how its zero value is written.
func (c *coder) may(name string, field any) {
	if c.in == nil {
		c.write(field, false)
	} else if c.present() {
		c.read(name, field)
	}
}

// present reports whether the next field is there, and passes it over if it is null.
func (c *coder) present() bool {
	d := c.in
	if c.left == 0 || d.problem != "" {
		return false
	}
	c.left--
	if len(d.in) > 0 && d.in[0] == codeNull {
		d.in = d.in[1:]
		return false
	}
	return true
}

func (c *coder) read(name string, field any) {
	d := c.in
	if d.values--; d.values < 0 {
		d.fail("more values than a frame may have")
	}
	if d.problem != "" {
		return
	}
	if !d.tolerate(func() { d.field(field) }) {
		reflect.ValueOf(field).Elem().SetZero()
	}
	if d.problem != "" {
		d.problem = c.of.String() + ": " + name + ": " + d.problem
	}
}

// field reads a value that is not null into what field points to.
func (d *decoder) field(field any) {
	switch f := field.(type) {
	case *bool:
		*f = d.boolean()
	case *Opt[bool]:
		*f = Some(d.boolean())
	case *uint8:
		*f = uint8(d.number(math.MaxUint8))
	case *Opt[uint8]:
		*f = Some(uint8(d.number(math.MaxUint8)))
	case *Opt[uint16]:
		*f = Some(uint16(d.number(math.MaxUint16)))
	case *uint32:
		*f = uint32(d.number(math.MaxUint32))
	case *Opt[uint32]:
		*f = Some(uint32(d.number(math.MaxUint32)))
	case *uint64:
		*f = d.number(math.MaxUint64)
	case *Opt[uint64]:
		*f = Some(d.number(math.MaxUint64))
	case *string:
		*f = d.string()
	case *Opt[string]:
		*f = Some(d.string())
	case *Symbol:
		*f = Symbol(d.string())
	case *Opt[Symbol]:
		*f = Some(Symbol(d.string()))
	case *Opt[Timestamp]:
		*f = Some(as[Timestamp](d, "a timestamp"))
	case *[]byte:
		*f = d.bytes()
	case *Map:
		*f = as[Map](d, "a map")
	case *[]Symbol:
		*f = d.symbols()
	case *any:
		*f = d.value()
	default:
		d.structure(field)
	}
}

// structure reads a composite within another.
func (d *decoder) structure(field any) {
	switch f := field.(type) {
	case **Error:
		*f = as[*Error](d, "an error")
	case **Source:
		*f = as[*Source](d, "a source")
	case *State:
		*f = as[State](d, "the state of a delivery")
	case aim:
		switch v := d.value().(type) {
		case *Target:
			*f.target = v
		case *Coordinator:
			*f.coordinator = v
		default:
			d.fail("%T, a target or a coordinator was expected", v)
		}
	}
}

// as reads a value that has to be of type T.
func as[T any](d *decoder, what string) T {
	v := d.value()
	t, ok := v.(T)
	if !ok {
		d.fail("%T, %s was expected", v, what)
	}
	return t
}

func (d *decoder) boolean() bool {
	switch code := d.u8(); code {
	case codeTrue:
		return true
	case codeFalse:
		return false
	case codeBoolean:
		return d.u8() != 0
	default:
		d.fail("type code %#02x, a boolean was expected", code)
		return false
	}
}

// number reads an unsigned number of any width.
func (d *decoder) number(most uint64) uint64 {
	var n uint64
	switch code := d.u8(); code {
	case codeUint0, codeUlong0:
	case codeUbyte, codeSmallUint, codeSmallUlong:
		n = uint64(d.u8())
	case codeUshort:
		n = uint64(d.u16())
	case codeUint:
		n = uint64(d.u32())
	case codeUlong:
		n = d.u64()
	default:
		d.fail("type code %#02x, an unsigned number was expected", code)
	}
	if n > most {
		d.fail("%d, allowed are 0 to %d", n, most)
	}
	return n
}

// string reads a string or a symbol.
func (d *decoder) string() string {
	switch code := d.u8(); code {
	case codeString8, codeSymbol8:
		return d.text(false)
	case codeString32, codeSymbol32:
		return d.text(true)
	default:
		d.fail("type code %#02x, a text was expected", code)
		return ""
	}
}

func (d *decoder) bytes() []byte {
	switch code := d.u8(); code {
	case codeBinary8, codeBinary32:
		return d.binary(code == codeBinary32)
	default:
		d.fail("type code %#02x, binary was expected", code)
		return nil
	}
}

// symbols reads a field that may have several values: an array, or a single symbol [AMQP 1.4].
func (d *decoder) symbols() []Symbol {
	switch v := d.value().(type) {
	case Symbol:
		return []Symbol{v}
	case Array:
		all := make([]Symbol, 0, len(v))
		for _, e := range v {
			s, ok := e.(Symbol)
			if !ok {
				d.fail("an array of %T, one of symbols was expected", e)
				return nil
			}
			all = append(all, s)
		}
		return all
	default:
		d.fail("%T, symbols were expected", v)
		return nil
	}
}

// write appends a field. One that is absent becomes null, which is left away at the end of a composite.
func (c *coder) write(field any, must bool) {
	before := len(c.out)
	c.out = appendField(c.out, field, must)
	c.seen++
	if len(c.out) == before {
		c.out = append(c.out, codeNull)
		return
	}
	c.sent, c.end = c.seen, len(c.out)
}
