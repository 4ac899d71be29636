package selector

import (
	"math"
	"strconv"

	"github.com/quorate/quorate/internal/base/java"
)

// kind is the type of a value.
type kind uint8

const (
	unset   kind = iota // no such property, or an unknown result
	boolean             // n is 0 or 1
	integer             // n holds a 32-bit value: Java's byte, short and int
	long                // n holds the value
	real                // n holds the bits of a float64: Java's float and double
	text                // s holds the value
	other               // set, but not equal to any value: bytes, lists, maps
)

// A value is the value of a property or an operand. The zero value is unset.
type value struct {
	kind kind
	n    int64
	s    string
}

func double(f float64) value { return value{kind: real, n: int64(math.Float64bits(f))} }
func str(s string) value     { return value{kind: text, s: s} }

func boolValue(b bool) value {
	if b {
		return value{kind: boolean, n: 1}
	}
	return value{kind: boolean}
}

// valueOf converts a result of the get function passed to Match.
func valueOf(v any) value {
	switch v := v.(type) {
	case nil:
		return value{}
	case string:
		return str(v)
	case bool:
		return boolValue(v)
	case int32:
		return value{kind: integer, n: int64(v)}
	case int64:
		return value{kind: long, n: v}
	case float64:
		return double(v)
	case int8:
		return value{kind: integer, n: int64(v)}
	case int16:
		return value{kind: integer, n: int64(v)}
	case float32:
		return double(float64(v))
	case *string:
		if v != nil {
			return str(*v)
		}
		return value{}
	case *int64:
		if v != nil {
			return value{kind: long, n: *v}
		}
		return value{}
	}
	return value{kind: other}
}

func (v value) isNumber() bool { return v.kind == integer || v.kind == long || v.kind == real }

// float returns a numeric value as a float64.
func (v value) float() float64 {
	if v.kind == real {
		return math.Float64frombits(uint64(v.n))
	}
	return float64(v.n)
}

// string formats v as Java would. It returns false if v has no string form.
func (v value) string() (string, bool) {
	switch v.kind {
	case boolean:
		return strconv.FormatBool(v.n != 0), true
	case integer, long:
		return strconv.FormatInt(v.n, 10), true
	case real:
		return java.FormatFloat(v.float(), 64), true
	case text:
		return v.s, true
	}
	return "", false
}
