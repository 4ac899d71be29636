package amqp

import (
	"math"
	"reflect"
	"sync"
)

// A coder visits the fields of a composite to decode or encode them. Each composite lists its
// fields once, in the order of the specification, and that list drives both directions.
type coder struct {
	typ  Type
	in   *decoder // nil when encoding
	left int      // decoding: received fields not visited yet

	out  []byte
	seen int // encoding: fields visited
	sent int // encoding: number of fields up to the last present field
	end  int // encoding: offset in out after the last present field
}

// coders is a pool of coders. A coder escapes through the Composite interface, so without the pool
// each composite would cost an allocation.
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

// required visits a mandatory field.
func (c *coder) required(name string, field any) {
	if c.in == nil {
		c.write(field, true)
	} else if c.present() {
		c.read(name, field)
	} else {
		c.in.fail("%v: %s is missing", c.typ, name)
	}
}

// optional visits an optional field. The zero value is encoded as absent.
func (c *coder) optional(name string, field any) {
	if c.in == nil {
		c.write(field, false)
	} else if c.present() {
		c.read(name, field)
	}
}

// present reports whether the next field has a value. It skips a null.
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
		d.fail("too many values in one frame")
	}
	if d.problem != "" {
		return
	}
	if !d.tolerate(func() { d.field(field) }) {
		reflect.ValueOf(field).Elem().SetZero()
	}
	if d.problem != "" {
		d.problem = c.typ.String() + ": " + name + ": " + d.problem
	}
}

// field decodes a non-null value into the variable that field points to.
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

// structure decodes a field that holds a nested composite.
func (d *decoder) structure(field any) {
	switch f := field.(type) {
	case **Error:
		*f = as[*Error](d, "an error")
	case **Source:
		*f = as[*Source](d, "a source")
	case *State:
		*f = as[State](d, "a delivery state")
	case targetField:
		switch v := d.value().(type) {
		case *Target:
			*f.target = v
		case *Coordinator:
			*f.coordinator = v
		default:
			d.fail("got %T, expected a target or a coordinator", v)
		}
	}
}

// as decodes a value that must have type T. want describes T in the error.
func as[T any](d *decoder, want string) T {
	v := d.value()
	t, ok := v.(T)
	if !ok {
		d.fail("got %T, expected %s", v, want)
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
		d.fail("got type code %#02x, expected a boolean", code)
		return false
	}
}

// number reads an unsigned number of any width.
func (d *decoder) number(limit uint64) uint64 {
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
		d.fail("got type code %#02x, expected an unsigned integer", code)
	}
	if n > limit {
		d.fail("%d is out of range (0 to %d)", n, limit)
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
		d.fail("got type code %#02x, expected a string or a symbol", code)
		return ""
	}
}

func (d *decoder) bytes() []byte {
	switch code := d.u8(); code {
	case codeBinary8, codeBinary32:
		return d.binary(code == codeBinary32)
	default:
		d.fail("got type code %#02x, expected binary", code)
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
				d.fail("got an array of %T, expected an array of symbols", e)
				return nil
			}
			all = append(all, s)
		}
		return all
	default:
		d.fail("got %T, expected a symbol or an array of symbols", v)
		return nil
	}
}

// write appends a field. An absent field is written as null, and trailing nulls are removed when
// the composite is finished.
func (c *coder) write(field any, required bool) {
	before := len(c.out)
	c.out = appendField(c.out, field, required)
	c.seen++
	if len(c.out) == before {
		c.out = append(c.out, codeNull)
		return
	}
	c.sent, c.end = c.seen, len(c.out)
}
