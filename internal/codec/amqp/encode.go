package amqp

import (
	"encoding/binary"
	"fmt"
	"math"
)

// AppendComposite appends a composite with its descriptor, in the most compact encoding.
func AppendComposite(b []byte, x Composite) []byte {
	b = append(b, codeDescribed, codeSmallUlong, byte(x.Type()))
	at := len(b)
	c := newCoder(coder{typ: x.Type(), out: append(b, 0, 0, 0), end: at + 3})
	defer c.free()
	x.fields(c)
	if c.sent == 0 {
		return append(c.out[:at], codeList0)
	}
	return finish(c.out[:c.end], at, codeList8, c.sent)
}

// finish writes the constructor, size and count of a list, map or array into the three bytes
// reserved at b[at:]. The elements follow those bytes. finish moves the elements if the wide
// encoding is needed.
func finish(b []byte, at int, code byte, count int) []byte {
	size := len(b) - at - 3
	if size+1 <= math.MaxUint8 && count <= math.MaxUint8 {
		b[at], b[at+1], b[at+2] = code, byte(size+1), byte(count)
		return b
	}
	b = append(b, 0, 0, 0, 0, 0, 0)
	copy(b[at+9:], b[at+3:at+3+size])
	b[at] = code | 0x10
	binary.BigEndian.PutUint32(b[at+1:], uint32(size+4))
	binary.BigEndian.PutUint32(b[at+5:], uint32(count))
	return b
}

// appendSymbols appends an array of symbols.
func appendSymbols(b []byte, all []Symbol) []byte {
	code := codeSymbol8
	for _, s := range all {
		if len(s) > math.MaxUint8 {
			code = codeSymbol32
		}
	}
	at := len(b)
	b = append(b, 0, 0, 0, code)
	for _, s := range all {
		b = appendText(b, string(s), code == codeSymbol32)
	}
	return finish(b, at, codeArray8, len(all))
}

func appendText[T string | []byte](b []byte, s T, wide bool) []byte {
	if wide {
		b = binary.BigEndian.AppendUint32(b, uint32(len(s)))
	} else {
		b = append(b, byte(len(s)))
	}
	return append(b, s...)
}

// appendUint and appendBytes are typed variants of AppendValue for fields that occur in every
// frame. They avoid the allocation of an interface value.
func appendUint(b []byte, v uint32) []byte {
	switch {
	case v == 0:
		return append(b, codeUint0)
	case v <= math.MaxUint8:
		return append(b, codeSmallUint, byte(v))
	}
	return binary.BigEndian.AppendUint32(append(b, codeUint), v)
}

func appendBytes(b, v []byte) []byte {
	if len(v) <= math.MaxUint8 {
		return appendText(append(b, codeBinary8), v, false)
	}
	return appendText(append(b, codeBinary32), v, true)
}

// AppendValue appends a value in the most compact encoding of its type. It panics if the type of v
// has no AMQP equivalent.
func AppendValue(b []byte, v any) []byte {
	switch v := v.(type) {
	case nil:
		return append(b, codeNull)
	case bool:
		if v {
			return append(b, codeTrue)
		}
		return append(b, codeFalse)
	case uint32:
		return appendUint(b, v)
	case uint64:
		if v == 0 {
			return append(b, codeUlong0)
		} else if v <= math.MaxUint8 {
			return append(b, codeSmallUlong, byte(v))
		}
	case int32:
		if v == int32(int8(v)) {
			return append(b, codeSmallInt, byte(v))
		}
	case int64:
		if v == int64(int8(v)) {
			return append(b, codeSmallLong, byte(v))
		}
	case string:
		if len(v) <= math.MaxUint8 {
			return appendText(append(b, codeString8), v, false)
		}
	case Symbol:
		if len(v) <= math.MaxUint8 {
			return appendText(append(b, codeSymbol8), string(v), false)
		}
	case []byte:
		return appendBytes(b, v)
	case []any, Map, Array:
		return appendCompound(b, v)
	case Described:
		return AppendValue(AppendValue(append(b, codeDescribed), v.Descriptor), v.Value)
	case Composite:
		return AppendComposite(b, v)
	}
	return appendBare(append(b, wideCode(v)), v)
}

// appendCompound appends a list, a map or an array.
func appendCompound(b []byte, v any) []byte {
	at := len(b)
	b = append(b, 0, 0, 0)
	switch v := v.(type) {
	case []any:
		if len(v) == 0 {
			return append(b[:at], codeList0)
		}
		return finish(appendElements(b, v), at, codeList8, len(v))
	case Map:
		return finish(appendElements(b, v), at, codeMap8, 2*len(v))
	default:
		return finish(appendElements(b, v), at, codeArray8, len(v.(Array)))
	}
}

// appendElements appends the elements of a list, map or array.
func appendElements(b []byte, v any) []byte {
	switch v := v.(type) {
	case []any:
		for _, e := range v {
			b = AppendValue(b, e)
		}
	case Map:
		for _, p := range v {
			b = AppendValue(AppendValue(b, p.Key), p.Value)
		}
	case Array:
		if len(v) == 0 {
			return append(b, codeNull)
		}
		first, described := v[0].(Described)
		if described {
			b = AppendValue(append(b, codeDescribed), first.Descriptor)
		}
		b = append(b, wideCode(undescribed(v[0])))
		for _, e := range v {
			b = appendBare(b, undescribed(e))
		}
	}
	return b
}

func undescribed(v any) any {
	if d, ok := v.(Described); ok {
		return d.Value
	}
	return v
}

// wideCode returns the constructor that can encode every value of v's type.
func wideCode(v any) byte {
	switch v.(type) {
	case nil:
		return codeNull
	case bool:
		return codeBoolean
	case uint8:
		return codeUbyte
	case int8:
		return codeByte
	case uint16:
		return codeUshort
	case int16:
		return codeShort
	case uint32:
		return codeUint
	case int32:
		return codeInt
	case float32:
		return codeFloat
	case Char:
		return codeChar
	case Decimal32:
		return codeDecimal32
	case uint64:
		return codeUlong
	case int64:
		return codeLong
	case float64:
		return codeDouble
	case Timestamp:
		return codeTimestamp
	case Decimal64:
		return codeDecimal64
	case Decimal128:
		return codeDecimal128
	case UUID:
		return codeUUID
	case []byte:
		return codeBinary32
	case string:
		return codeString32
	case Symbol:
		return codeSymbol32
	case []any:
		return codeList32
	case Map:
		return codeMap32
	case Array:
		return codeArray32
	}
	panic(fmt.Sprintf("wire: AMQP has no type for a %T", v))
}

// appendBare appends the data of v in the encoding of wideCode(v), without the constructor.
func appendBare(b []byte, v any) []byte {
	be := binary.BigEndian
	switch v := v.(type) {
	case bool:
		if v {
			return append(b, 1)
		}
		return append(b, 0)
	case uint8:
		return append(b, v)
	case int8:
		return append(b, byte(v))
	case uint16:
		return be.AppendUint16(b, v)
	case int16:
		return be.AppendUint16(b, uint16(v))
	case uint32:
		return be.AppendUint32(b, v)
	case int32:
		return be.AppendUint32(b, uint32(v))
	case float32:
		return be.AppendUint32(b, math.Float32bits(v))
	case Char:
		return be.AppendUint32(b, uint32(v))
	case uint64:
		return be.AppendUint64(b, v)
	case int64:
		return be.AppendUint64(b, uint64(v))
	case float64:
		return be.AppendUint64(b, math.Float64bits(v))
	case Timestamp:
		return be.AppendUint64(b, uint64(v))
	case Decimal32:
		return append(b, v[:]...)
	case Decimal64:
		return append(b, v[:]...)
	case Decimal128:
		return append(b, v[:]...)
	case UUID:
		return append(b, v[:]...)
	case []byte:
		return appendText(b, v, true)
	case string:
		return appendText(b, v, true)
	case Symbol:
		return appendText(b, string(v), true)
	case []any:
		return appendSized(b, v, len(v))
	case Map:
		return appendSized(b, v, 2*len(v))
	case Array:
		return appendSized(b, v, len(v))
	}
	return b // null has no data
}

// appendSized appends a list, map or array with a size and a count of four bytes.
func appendSized(b []byte, v any, count int) []byte {
	at := len(b)
	b = appendElements(binary.BigEndian.AppendUint32(append(b, 0, 0, 0, 0), uint32(count)), v)
	binary.BigEndian.PutUint32(b[at:], uint32(len(b)-at-4))
	return b
}
