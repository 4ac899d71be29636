package jms

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"uuid"

	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/message"
)

// LongestField is the maximum length in bytes of a header field or property name that is converted.
// OpenWire allows 65,535 bytes for each, and its text encoding takes up to twice as many bytes as
// UTF-8.
const LongestField = math.MaxInt16

// Text returns a string or a symbol as a string, and "" for a value of another type.
func Text(v any) string {
	if s, ok := v.(wire.Symbol); ok {
		return string(s)
	}
	s, _ := v.(string)
	return s
}

// maxDepth limits the nesting of lists and maps in a stored property.
const maxDepth = 16

// Property converts an AMQP property or annotation value to a JMS value. An unsigned integer becomes
// the signed type of the same width, or the next wider type if the value does not fit. A timestamp becomes
// milliseconds since 1970. A UUID, a decimal and a uint64 that exceeds an int64 become strings. Property
// returns false if JMS has no suitable type.
func Property(v any) (any, bool) {
	switch v := v.(type) {
	case uint8:
		if v > math.MaxInt8 {
			return int16(v), true
		}
		return int8(v), true
	case uint16:
		if v > math.MaxInt16 {
			return int32(v), true
		}
		return int16(v), true
	case uint32:
		if v > math.MaxInt32 {
			return int64(v), true
		}
		return int32(v), true
	case uint64:
		if v > math.MaxInt64 {
			return strconv.FormatUint(v, 10), true
		}
		return int64(v), true
	case wire.Symbol:
		return string(v), true
	case wire.Timestamp:
		return int64(v), true
	case wire.UUID:
		return uuid.UUID(v).String(), true
	case wire.Decimal32:
		return decimalText(v[:]), true
	case wire.Decimal64:
		return decimalText(v[:]), true
	case wire.Decimal128:
		return decimalText(v[:]), true
	case []byte:
		return quoted(v), true
	}
	return plain(v, 0)
}

// quoted formats bytes as a string, with \x escapes for backslashes and unprintable bytes.
func quoted(b []byte) string {
	var s strings.Builder
	for _, c := range b {
		if c >= ' ' && c <= '~' && c != '\\' {
			s.WriteByte(c)
		} else {
			fmt.Fprintf(&s, `\x%02x`, c)
		}
	}
	return s.String()
}

// plain converts a value whose type exists in both JMS and AMQP. It returns false for other types.
func plain(v any, depth int) (any, bool) {
	switch v := v.(type) {
	case nil, bool, int8, int16, int32, int64, float32, float64, string, []byte:
		return v, true
	case wire.Char:
		if v < 0 || v > math.MaxUint16 {
			return string(rune(v)), true // a Java char has 16 bits
		}
		return message.Char(v), true
	case []any:
		return list(v, depth)
	case wire.Map:
		return pairs(v, depth)
	}
	return nil, false
}

func list(l []any, depth int) ([]any, bool) {
	if depth >= maxDepth {
		return nil, false
	}
	out := make([]any, len(l))
	for i, v := range l {
		var ok bool
		if out[i], ok = plain(v, depth+1); !ok {
			return nil, false
		}
	}
	return out, true
}

func pairs(m wire.Map, depth int) ([]message.Property, bool) {
	if depth >= maxDepth {
		return nil, false
	}
	out := make([]message.Property, len(m))
	for i, p := range m {
		name, isText := p.Key.(string)
		v, ok := plain(p.Value, depth+1)
		if !isText || !ok || len(name) > LongestField {
			return nil, false
		}
		out[i] = message.Property{Name: name, Value: v}
	}
	return out, true
}
