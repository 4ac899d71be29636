package jolokia

import (
	"math"
	"strconv"
	"strings"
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
// []name, name or scalar.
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
	for len(text) > part+utf8.UTFMax && a.client != nil {
		n := part
		for n < part+utf8.UTFMax && !utf8.RuneStart(text[n]) {
			n++
		}
		b, text = a.flushIfLarge(appendEscaped(b, text[:n])), text[n:]
	}
	return append(appendEscaped(b, text), '"')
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

// safeBytes marks the bytes that need no escaping in JSON and have no meaning in HTML.
var safeBytes = func() (set [256]bool) {
	for c := byte(' '); c < 0x7F; c++ {
		set[c] = !strings.ContainsRune(`"\&<>`, rune(c))
	}
	return set
}()

// appendString encodes a JSON string. It also escapes the characters that a browser could interpret
// as HTML.
func appendString(b []byte, s string) []byte { return append(appendEscaped(append(b, '"'), s), '"') }

func appendEscaped(b []byte, s string) []byte {
	for i := 0; i < len(s); {
		from := i
		for i < len(s) && safeBytes[s[i]] {
			i++
		}
		if b = append(b, s[from:i]...); i == len(s) {
			break
		}
		if s[i] < utf8.RuneSelf {
			b = appendEscape(b, rune(s[i]))
			i++
			continue
		}
		r, n := utf8.DecodeRuneInString(s[i:])
		if r == utf8.RuneError || r == '\u2028' || r == '\u2029' {
			b = appendEscape(b, r)
		} else {
			b = append(b, s[i:i+n]...)
		}
		i += n
	}
	return b
}

func appendEscape(b []byte, r rune) []byte {
	const digits = "0123456789abcdef"
	switch r {
	case '"', '\\':
		return append(b, '\\', byte(r))
	case '\n':
		return append(b, '\\', 'n')
	case '\r':
		return append(b, '\\', 'r')
	case '\t':
		return append(b, '\\', 't')
	}
	return append(b, '\\', 'u', digits[r>>12&15], digits[r>>8&15], digits[r>>4&15], digits[r&15])
}
