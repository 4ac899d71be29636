package jolokia

import (
	"encoding/json/jsontext"
	"math"
	"strconv"
	"unicode/utf8"
)

// An object is a JSON object that keeps the order of its fields.
type object []field

type field struct {
	name  string
	value any
}

// rawJSON is already encoded JSON.
type rawJSON []byte

// A streamedJSON appends a large value to the response buffer, and may flush the buffer while doing
// so.
type streamedJSON func([]byte) []byte

func (o object) get(name string) (any, bool) {
	for i := range o {
		if o[i].name == name {
			return o[i].value, true
		}
	}
	return nil, false
}

// appendJSON encodes a value that an attribute or operation returned: an object, []any, []string,
// []name, []byte, name or scalar.
func (a *responder) appendJSON(b []byte, v any, depth int) []byte {
	if a.maxDepth > 0 && depth > a.maxDepth {
		if _, simple := v.(string); !simple {
			switch v.(type) {
			case object, []any, []string, []name:
				v = "[…]"
			}
		}
	}
	switch v := v.(type) {
	case nil:
		return append(b, "null"...)
	case bool:
		return strconv.AppendBool(b, v)
	case int:
		return strconv.AppendInt(b, int64(v), 10)
	case int32:
		return strconv.AppendInt(b, int64(v), 10)
	case int64:
		return strconv.AppendInt(b, v, 10)
	case uint64:
		return strconv.AppendUint(b, v, 10)
	case float64:
		return appendFloat(b, v)
	case string:
		return a.appendText(b, v)
	case rawJSON:
		return append(b, v...)
	case streamedJSON:
		return v(b)
	case []byte:
		return a.appendBytes(b, v)
	case name:
		return a.appendJSON(b, object{{"objectName", a.formatName(&v)}}, depth)
	case []name:
		return appendList(b, v, a.maxSize, func(b []byte, n name) []byte { return a.appendJSON(b, n, depth+1) })
	case []string:
		return appendList(b, v, a.maxSize, appendString)
	case []any:
		return appendList(b, v, a.maxSize, func(b []byte, e any) []byte { return a.appendJSON(b, e, depth+1) })
	case object:
		return a.appendObject(b, v, depth)
	}
	return append(b, "null"...)
}

// appendText is appendString for a text that may be a whole body, which it sends in parts.
func (a *responder) appendText(b []byte, text string) []byte {
	const part = 1 << 10
	b = append(b, '"')
	for len(text) > part+utf8.UTFMax {
		n := part
		for n < part+utf8.UTFMax && !utf8.RuneStart(text[n]) {
			n++
		}
		b, text = a.flushIfLarge(appendEscaped(b, text[:n])), text[n:]
	}
	return append(appendEscaped(b, text), '"')
}

// appendBytes encodes Java's signed bytes, from -128 to 127. They may be a whole body, which it sends in parts.
func (a *responder) appendBytes(b, raw []byte) []byte {
	return appendList(b, raw, a.maxSize, func(b []byte, c byte) []byte { return strconv.AppendInt(a.flushIfLarge(b), int64(int8(c)), 10) })
}

func (a *responder) appendObject(b []byte, o object, depth int) []byte {
	b = append(b, '{')
	for i := range o {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(appendString(b, o[i].name), ':')
		b = a.appendJSON(b, o[i].value, depth+1)
	}
	return append(b, '}')
}

func appendList[T any](b []byte, list []T, limit int, one func([]byte, T) []byte) []byte {
	if limit > 0 && len(list) > limit {
		list = list[:limit]
	}
	b = append(b, '[')
	for i, e := range list {
		if i > 0 {
			b = append(b, ',')
		}
		b = one(b, e)
	}
	return append(b, ']')
}

// appendFloat encodes a double. A whole number gets a decimal point, so that clients do not decode
// it as an integer.
func appendFloat(b []byte, f float64) []byte {
	switch {
	case math.IsNaN(f), math.IsInf(f, 0):
		return append(b, "null"...)
	case f == math.Trunc(f) && math.Abs(f) < 1e15:
		return strconv.AppendFloat(b, f, 'f', 1, 64)
	}
	return strconv.AppendFloat(b, f, 'g', -1, 64)
}

// appendString encodes a JSON string.
func appendString(b []byte, s string) []byte {
	b, _ = jsontext.AppendQuote(b, s) // the error only reports that invalid UTF-8 has become U+FFFD
	return b
}

// appendEscaped is appendString without the quotation marks.
func appendEscaped(b []byte, s string) []byte {
	quoted := appendString(b, s)
	return append(quoted[:len(b)], quoted[len(b)+1:len(quoted)-1]...)
}
