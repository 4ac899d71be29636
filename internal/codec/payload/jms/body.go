package jms

import (
	"slices"
	"unicode/utf8"

	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
)

// The values of PropEncoding. Each identifies the AMQP section type that the body came from.
const (
	EncodedNull int16 = iota + 1
	EncodedData
	EncodedSequence
	EncodedValueNull
	EncodedValueString
	EncodedValueBinary
	EncodedValueMap
	EncodedValueList
)

// JavaObject is the content type of a serialized Java object.
const JavaObject = "application/x-java-serialized-object"

const octetStream = "application/octet-stream"

// SetBody sets the body of m to the JMS equivalent of the body of w, and returns the value for
// PropEncoding. If there is no JMS equivalent, ok is false and the body of m is undefined.
func SetBody(m *message.Message, w *wire.Message) (origin int16, ok bool) {
	c := converter{m: m, w: w}
	ok = c.body()
	return c.origin, ok
}

// CheckBody returns the results of SetBody without copying the body.
func CheckBody(w *wire.Message) (origin int16, ok bool) {
	c := converter{m: new(message.Message), w: w, checkOnly: true}
	ok = c.body()
	return c.origin, ok
}

// A bodySize measures a decoded body.
type bodySize struct {
	bytes  int // upper bound of the JMS encoding
	values int
}

func sizeOf(body any) (s bodySize) {
	s.add(body)
	return s
}

func (s *bodySize) add(v any) {
	s.values++
	s.bytes += 9 // a type code with a number, a length, or a surrogate pair and its length
	switch v := v.(type) {
	case string:
		s.bytes += len(v)
		for i := range len(v) { // Java's encoding is longer for NUL and for four-byte sequences
			if v[i] == 0 {
				s.bytes++
			} else if v[i] >= 0xf0 {
				s.bytes += 2
			}
		}
	case []byte:
		s.bytes += len(v)
	case wire.Value:
		s.add(v.Value)
	case wire.Data:
		addEach(s, v)
	case wire.Sequence:
		addEach(s, v)
	case []any:
		addEach(s, v)
	case wire.Map:
		for _, p := range v {
			s.add(p.Key)
			s.add(p.Value)
		}
	}
}

func addEach[T any](s *bodySize, all []T) {
	for _, v := range all {
		s.add(v)
	}
}

// A converter fills the body of m from w.
type converter struct {
	m         *message.Message
	w         *wire.Message
	origin    int16
	checkOnly bool
}

// body sets the JMS format and body from the AMQP body sections. It returns false if there is no
// JMS equivalent.
func (c *converter) body() bool {
	switch b := c.w.Body.(type) {
	case nil:
		c.noBody()
		return true
	case wire.Data:
		c.origin = EncodedData
		c.data(b)
		return true
	case wire.Sequence:
		c.origin = EncodedSequence
		return c.stream(slices.Concat(b...))
	case wire.Value:
		return c.value(b.Value)
	}
	return false
}

func (c *converter) contentType() string {
	if c.w.Properties == nil {
		return ""
	}
	return string(c.w.Properties.ContentType.Value)
}

func (c *converter) noBody() {
	c.origin = EncodedNull
	switch t := c.contentType(); {
	case t == JavaObject:
		c.m.Format, c.m.Encoding = message.Object, message.OpenWire
	case t == "" || t == octetStream:
		c.m.Format = message.Bytes
	case isText(t):
		c.m.Format, c.m.Encoding = message.Text, message.OpenWire // a null text
	}
}

func (c *converter) data(sections wire.Data) {
	b := sections[0]
	if len(sections) > 1 && !c.checkOnly {
		b = slices.Concat(sections...)
	}
	c.m.Body = b
	switch t := c.contentType(); {
	case t == JavaObject:
		c.m.Format, c.m.Encoding = message.Object, message.OpenWire
	case isText(t) && utf8.Valid(b):
		c.m.Format = message.Text
	default:
		c.m.Format = message.Bytes
	}
}

func (c *converter) value(v any) bool {
	switch v := v.(type) {
	case nil:
		c.origin = EncodedValueNull
		c.m.Format, c.m.Encoding = message.Text, message.OpenWire
		return true
	case string:
		c.origin = EncodedValueString
		if !c.checkOnly {
			c.m.Format, c.m.Body = message.Text, []byte(v)
		}
		return true
	case []byte:
		c.origin = EncodedValueBinary
		c.m.Format, c.m.Body = message.Bytes, v
		if c.contentType() == JavaObject {
			c.m.Format, c.m.Encoding = message.Object, message.OpenWire
		}
		return true
	case []any:
		c.origin = EncodedValueList
		return c.stream(v)
	case wire.Map:
		c.origin = EncodedValueMap
		return c.mapping(v)
	}
	return false
}

func (c *converter) stream(l []any) bool {
	for _, v := range l {
		switch v.(type) {
		case []any, wire.Map:
			return false // a stream body cannot contain lists or maps
		}
	}
	values, ok := list(l, 0)
	if !ok || c.checkOnly {
		return ok
	}
	b, err := openwire.AppendStream(make([]byte, 0, sizeOf(l).bytes), ToOpenWire(values).([]any))
	c.m.Format, c.m.Encoding, c.m.Body = message.Stream, message.OpenWire, b
	return err == nil
}

func (c *converter) mapping(m wire.Map) bool {
	values, ok := pairs(m, 0)
	if !ok || c.checkOnly {
		return ok
	}
	b, err := openwire.AppendMap(make([]byte, 0, sizeOf(m).bytes), ToOpenWire(values).([]openwire.Property))
	c.m.Format, c.m.Encoding, c.m.Body = message.Map, message.OpenWire, b
	return err == nil
}

// ToOpenWire converts a value to the types of the OpenWire codec. Only chars and maps have
// different types there.
func ToOpenWire(v any) any {
	switch v := v.(type) {
	case message.Char:
		return openwire.Char(v)
	case []any:
		out := make([]any, len(v))
		for i := range v {
			out[i] = ToOpenWire(v[i])
		}
		return out
	case []message.Property:
		out := make([]openwire.Property, len(v))
		for i, p := range v {
			out[i] = openwire.Property{Name: p.Name, Value: ToOpenWire(p.Value)}
		}
		return out
	}
	return v
}
