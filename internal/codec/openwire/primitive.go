package openwire

import (
	"encoding/binary"
	"fmt"
	"math"
)

// A Property is a name with a value. Value is one of nil, bool, int8, int16,
// Char, int32, int64, float32, float64, string, []byte, []any (a list of such
// values) or []Property (a map).
type Property struct {
	Name  string
	Value any
}

// Char is a Java char, one UTF-16 code unit.
type Char uint16

// Type codes of property values, as defined by the protocol.
const (
	valueNull byte = iota
	valueBool
	valueByte
	valueChar
	valueShort
	valueInt
	valueLong
	valueDouble
	valueFloat
	valueString
	valueBytes
	valueMap
	valueList
	valueBigString
)

// bigString is the string length, in UTF-16 code units, from which ActiveMQ uses a 32-bit length
// prefix.
const bigString = 0x7fff / 4

// maxSharedString is the maximum size of an encoded map whose decoded strings share one allocation,
// instead of needing two allocations per property. The size is limited because each of those
// strings keeps the whole map in memory.
const maxSharedString = 1 << 10

// DecodeMap decodes the properties of a message, or the body of a map message. It returns nil for a
// null map or empty input. The result does not share memory with b. Strings may be in Java's
// modified UTF-8 or in standard UTF-8. Invalid bytes become U+FFFD.
func DecodeMap(b []byte) ([]Property, error) { return decodeMap(b, Default().Objects) }

func decodeMap(b []byte, objects int) ([]Property, error) {
	all, _, err := decodeEntries(b, objects, false)
	return all, err
}

func decodeEntries(b []byte, objects int, verbatim bool) ([]Property, string, error) {
	if len(b) == 0 {
		return nil, "", nil
	}
	c := coder{in: b, objects: objects, lenient: true, verbatim: verbatim}
	if len(b) <= maxSharedString {
		c.inString = string(b)
	}
	m := c.readMap()
	return m, string(c.out), c.finish("a map")
}

// AppendMap appends the encoding of m to b. It is the inverse of DecodeMap.
func AppendMap(b []byte, m []Property) ([]byte, error) {
	c := coder{writing: true, out: b}
	c.writeMap(m)
	return c.written(b)
}

// DecodeStream reads the body of a stream message.
func DecodeStream(b []byte) ([]any, error) {
	c := coder{in: b, objects: Default().Objects, lenient: true}
	var all []any
	for c.remaining() > 0 && c.err == nil {
		c.charge(1)
		all = append(all, c.readValue())
	}
	return all, c.finish("a stream")
}

// AppendStream appends the body of a stream message.
func AppendStream(b []byte, values []any) ([]byte, error) {
	c := coder{writing: true, out: b}
	for _, v := range values {
		c.writeValue(v)
	}
	return c.written(b)
}

func (c *coder) finish(kind string) error {
	if c.err == nil && c.remaining() > 0 {
		c.fail(malformed("%d extra bytes after %s", c.remaining(), kind))
	}
	return c.err
}

func (c *coder) written(b []byte) ([]byte, error) {
	if c.err != nil {
		return b, c.err
	}
	return c.out, nil
}

// enter checks the limits for a nested map or list with n elements of at least min bytes each.
func (c *coder) enter(n, min int) bool {
	if c.depth++; c.depth > maxDepth {
		c.fail(malformed("maps and lists are nested more than %d levels deep", maxDepth))
	}
	if n > c.remaining()/min {
		c.fail(malformed("%d elements announced, but only %d bytes remain", n, c.remaining()))
	}
	c.charge(n)
	return c.err == nil
}

func (c *coder) readMap() []Property {
	n := int32(0)
	if c.int(&n); n < 0 || !c.enter(int(n), 3) {
		return nil
	}
	m := make([]Property, 0, n)
	for range n {
		from := c.pos
		m = append(m, c.readProperty())
		if c.nonCanonical && c.verbatim && c.depth == 1 {
			c.keepVerbatim(m[len(m)-1], from)
			c.nonCanonical = false
		}
	}
	c.depth--
	return m
}

func (c *coder) readProperty() Property {
	name := c.readUTF(int(c.short(0)))
	return Property{name, c.readValue()}
}

func (c *coder) readList() []any {
	n := int32(0)
	c.int(&n)
	if n = max(n, 0); !c.enter(int(n), 1) {
		return nil
	}
	l := make([]any, 0, n)
	for range n {
		l = append(l, c.readValue())
	}
	c.depth--
	return l
}

func (c *coder) readValue() any {
	kind := c.take(1)
	if kind == nil {
		return nil
	}
	switch kind[0] {
	case valueNull:
		return nil
	case valueBool:
		n := c.number(1)
		c.nonCanonical = c.nonCanonical || n > 1
		return n != 0
	case valueByte:
		return int8(c.number(1))
	case valueChar:
		return Char(c.number(2))
	case valueShort:
		return int16(c.number(2))
	case valueInt:
		return int32(c.number(4))
	case valueLong:
		return int64(c.number(8))
	case valueDouble:
		return math.Float64frombits(c.number(8))
	case valueFloat:
		return math.Float32frombits(uint32(c.number(4)))
	case valueString:
		n := int(c.number(2))
		c.nonCanonical = c.nonCanonical || n >= bigString
		return c.readUTF(n)
	case valueBigString:
		c.nonCanonical = true
		return c.readUTF(int(int32(c.number(4))))
	case valueBytes:
		return append([]byte{}, c.take(int(int32(c.number(4))))...)
	case valueMap:
		return c.readMap()
	case valueList:
		return c.readList()
	}
	c.fail(malformed("unknown value type %d", kind[0]))
	return nil
}

func (c *coder) writeMap(m []Property) {
	if m == nil {
		c.out = binary.BigEndian.AppendUint32(c.out, math.MaxUint32)
		return
	}
	c.out = binary.BigEndian.AppendUint32(c.out, uint32(len(m)))
	for i := range m {
		c.writeName(m[i].Name)
		c.writeValue(m[i].Value)
	}
}

func (c *coder) writeName(s string) {
	n, _ := utfLen(s)
	if n > maxLooseString {
		c.fail(tooBig("bytes in the name of a property", n, maxLooseString))
		return
	}
	c.short(uint16(n))
	c.out = appendUTF(c.out, s)
}

func (c *coder) writeValue(v any) {
	put := binary.BigEndian
	switch v := v.(type) {
	case nil:
		c.out = append(c.out, valueNull)
	case bool:
		c.out = append(c.out, valueBool, 0)
		if v {
			c.out[len(c.out)-1] = 1
		}
	case int8:
		c.out = append(c.out, valueByte, byte(v))
	case Char:
		c.out = put.AppendUint16(append(c.out, valueChar), uint16(v))
	case int16:
		c.out = put.AppendUint16(append(c.out, valueShort), uint16(v))
	case int32:
		c.out = put.AppendUint32(append(c.out, valueInt), uint32(v))
	case int64:
		c.out = put.AppendUint64(append(c.out, valueLong), uint64(v))
	case float64:
		c.out = put.AppendUint64(append(c.out, valueDouble), math.Float64bits(v))
	case float32:
		c.out = put.AppendUint32(append(c.out, valueFloat), math.Float32bits(v))
	case string:
		c.writeString(v)
	case []byte:
		c.out = append(put.AppendUint32(append(c.out, valueBytes), uint32(len(v))), v...)
	case []Property:
		c.out = append(c.out, valueMap)
		c.writeMap(v)
	case []any:
		c.out = put.AppendUint32(append(c.out, valueList), uint32(len(v)))
		for _, e := range v {
			c.writeValue(e)
		}
	default:
		c.fail(fmt.Errorf("OpenWire cannot encode a value of type %T", v))
	}
}

func (c *coder) writeString(s string) {
	n, units := utfLen(s)
	if units < bigString {
		c.out = binary.BigEndian.AppendUint16(append(c.out, valueString), uint16(n))
	} else {
		c.out = binary.BigEndian.AppendUint32(append(c.out, valueBigString), uint32(n))
	}
	c.out = appendUTF(c.out, s)
}
