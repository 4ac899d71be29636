package messagejson

import (
	"encoding/base64"
	"encoding/json/jsontext"
	"fmt"
	"math"
	"strconv"
	"unicode/utf8"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
)

// Values are the properties of a message or the entries of a map, as a JSON object in the sender's order.
//
// A value is plain JSON if that implies its type, even after a program has read all numbers as doubles. Any other value is an
// object with its type as the only name, such as {"short":1}. A name that is repeated or not UTF-8 cannot be the name of a member.
// The member then gets a spare name, and the value {"name":…,"value":…}.
type Values []message.Property

// A List is the body of a stream message, as a JSON array of values.
type List []any

// Get returns the first value with a name, or nil.
func (v Values) Get(name string) any {
	value, _ := (&message.Message{Properties: v}).Property(name)
	return value
}

// MarshalJSONTo implements json.MarshalerTo.
func (v Values) MarshalJSONTo(to *jsontext.Encoder) error {
	e := encoder{to: to}
	writeMembers(&e, v)
	return e.err
}

// MarshalJSONTo implements json.MarshalerTo.
func (l List) MarshalJSONTo(to *jsontext.Encoder) error {
	e := encoder{to: to}
	e.value([]any(l))
	return e.err
}

// The bits of the NaN that Java uses, and the largest integer that JavaScript reads exactly.
const (
	doubleNaN    = 0x7ff8000000000000
	floatNaN     = 0x7fc00000
	exactInteger = 1<<53 - 1
)

// An encoder writes values, and keeps the first error.
type encoder struct {
	to  *jsontext.Encoder
	err error
}

func (e *encoder) write(tokens ...jsontext.Token) {
	for _, t := range tokens {
		if e.err == nil {
			e.err = e.to.WriteToken(t)
		}
	}
}

func (e *encoder) typed(kind string, value jsontext.Token) {
	e.write(jsontext.BeginObject, jsontext.String(kind), value, jsontext.EndObject)
}

func writeMembers[P message.Property | wire.Property](e *encoder, all []P) {
	written := make(map[string]bool, len(all))
	for i := range all {
		written[message.Property(all[i]).Name] = false
	}
	e.write(jsontext.BeginObject)
	for i := range all {
		p := message.Property(all[i])
		if !written[p.Name] && utf8.ValidString(p.Name) {
			written[p.Name] = true
			e.write(jsontext.String(p.Name))
			e.value(p.Value)
			continue
		}
		spare := validText([]byte(p.Name)) + "#" + strconv.Itoa(i+1)
		for _, taken := written[spare]; taken; _, taken = written[spare] {
			spare += "#"
		}
		written[spare] = true
		e.write(jsontext.String(spare), jsontext.BeginObject, jsontext.String("name"))
		e.value(p.Name)
		e.write(jsontext.String("value"))
		e.value(p.Value)
		e.write(jsontext.EndObject)
	}
	e.write(jsontext.EndObject)
}

func writeMap[P message.Property | wire.Property](e *encoder, all []P) {
	e.write(jsontext.BeginObject, jsontext.String("map"))
	writeMembers(e, all)
	e.write(jsontext.EndObject)
}

func (e *encoder) value(v any) {
	switch v := v.(type) {
	case nil:
		e.write(jsontext.Null)
	case bool:
		e.write(jsontext.Bool(v))
	case string:
		if utf8.ValidString(v) {
			e.write(jsontext.String(v))
		} else {
			e.typed("rawString", jsontext.String(base64.StdEncoding.EncodeToString([]byte(v))))
		}
	case []byte:
		e.typed("bytes", jsontext.String(base64.StdEncoding.EncodeToString(v)))
	case int8:
		e.typed("byte", jsontext.Int(int64(v)))
	case int16:
		e.typed("short", jsontext.Int(int64(v)))
	case int32:
		e.write(jsontext.Int(int64(v)))
	case int64:
		e.long(v)
	case float32:
		e.float(v)
	case float64:
		e.double(v)
	case wire.Char:
		e.value(message.Char(v))
	case message.Char:
		if utf8.ValidRune(rune(v)) {
			e.typed("char", jsontext.String(string(rune(v))))
		} else { // half of a surrogate pair
			e.typed("char", jsontext.Int(int64(v)))
		}
	case []any:
		e.write(jsontext.BeginArray)
		for _, element := range v {
			e.value(element)
		}
		e.write(jsontext.EndArray)
	case []message.Property:
		writeMap(e, v)
	case []wire.Property:
		writeMap(e, v)
	default:
		e.err = fmt.Errorf("a property cannot hold a %T", v)
	}
}

func (e *encoder) long(v int64) {
	switch {
	case v == int64(int32(v)):
		e.typed("long", jsontext.Int(v))
	case v < -exactInteger || v > exactInteger:
		e.typed("long", jsontext.String(strconv.FormatInt(v, 10)))
	default:
		e.write(jsontext.Int(v))
	}
}

func (e *encoder) float(v float32) {
	if text := specialFloat(float64(v), uint64(math.Float32bits(v)), floatNaN); text != "" {
		e.typed("float", jsontext.String(text))
	} else {
		e.typed("float", jsontext.Float32(v))
	}
}

func (e *encoder) double(v float64) {
	switch text := specialFloat(v, math.Float64bits(v), doubleNaN); {
	case text != "":
		e.typed("double", jsontext.String(text))
	case v == math.Trunc(v):
		e.typed("double", jsontext.Float(v))
	default:
		e.write(jsontext.Float(v))
	}
}

// specialFloat returns the text for a number that JSON lacks or that programs change, and otherwise "".
func specialFloat(v float64, bits, usualNaN uint64) string {
	switch {
	case bits == usualNaN:
		return "NaN"
	case math.IsNaN(v):
		return "NaN:" + strconv.FormatUint(bits, 16)
	case math.IsInf(v, 1):
		return "Infinity"
	case math.IsInf(v, -1):
		return "-Infinity"
	case v == 0 && math.Signbit(v):
		return "-0"
	}
	return ""
}

// countValues returns the number of values in a decoded map or stream.
func countValues(v any) (n int) {
	switch v := v.(type) {
	case []any:
		for _, element := range v {
			n += countValues(element)
		}
	case []message.Property:
		for _, p := range v {
			n += countValues(p.Value)
		}
	case []wire.Property:
		for _, p := range v {
			n += countValues(p.Value)
		}
	}
	return n + 1
}
