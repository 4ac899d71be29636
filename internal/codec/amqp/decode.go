package amqp

import (
	"encoding/binary"
	"fmt"
	"math"
	"strings"
	"unicode/utf8"
	"unsafe"
)

const (
	// maxDepth limits the nesting of lists, maps, arrays and described values.
	maxDepth = 32
	// maxValues limits the total number of values in a frame or message, at all depths. Elements of
	// lists, maps and arrays count twice: once when space is allocated for them, and once when they
	// are read.
	maxValues = 2 << 20
	// spareValues is the allowance for values that take no bytes, such as the elements of an array
	// of nulls.
	spareValues = 256
	// maxRefills limits how often a lenient decoder gets spareValues again after an unreadable value.
	maxRefills = maxValues / spareValues
)

// A decoder reads values from in. After the first error it returns only zero values.
type decoder struct {
	in      []byte
	problem string // the first error, or ""
	share   bool   // decoded byte slices may alias in, which must not change afterwards
	values  int    // remaining budget of values
	refills int
	depth   int
	lenient bool // see tolerate
	repair  bool // invalid UTF-8 is replaced

	shareText bool // decoded strings alias in
}

// newDecoder returns a decoder whose allocations are bounded by the length of in.
func newDecoder(in []byte, share bool) decoder {
	return decoder{in: in, share: share, values: min(2*len(in)+spareValues, maxValues)}
}

func (d *decoder) fail(format string, args ...any) {
	if d.problem == "" {
		d.problem = fmt.Sprintf(format, args...)
		d.in = nil
	}
}

// err returns the first error, wrapped in ErrMalformed, or nil.
func (d *decoder) err() error {
	if d.problem == "" {
		return nil
	}
	return fmt.Errorf("%w: %s", ErrMalformed, d.problem)
}

func (d *decoder) take(n int) []byte {
	if n < 0 || n > len(d.in) {
		d.fail("expected %d bytes, but only %d remain", uint32(n), len(d.in))
		return nil
	}
	b := d.in[:n:n]
	d.in = d.in[n:]
	return b
}

func (d *decoder) u8() byte {
	if b := d.take(1); b != nil {
		return b[0]
	}
	return 0
}

func (d *decoder) u16() uint16 {
	if b := d.take(2); b != nil {
		return binary.BigEndian.Uint16(b)
	}
	return 0
}

func (d *decoder) u32() uint32 {
	if b := d.take(4); b != nil {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

func (d *decoder) u64() uint64 {
	if b := d.take(8); b != nil {
		return binary.BigEndian.Uint64(b)
	}
	return 0
}

// length reads a length or count: four bytes if wide is set, and one byte otherwise.
func (d *decoder) length(wide bool) int {
	if !wide {
		return int(d.u8())
	}
	n := d.u32()
	if n > math.MaxInt32 {
		d.fail("length %d is too large", n)
		return 0
	}
	return int(n)
}

func (d *decoder) text(wide bool) string {
	b := d.take(d.length(wide))
	switch {
	case utf8.Valid(b):
		if d.shareText {
			return unsafe.String(unsafe.SliceData(b), len(b))
		}
	case d.repair:
		return repaired(b)
	default:
		d.fail("a string or symbol is not valid UTF-8")
	}
	return string(b)
}

// repaired replaces each run of invalid UTF-8 with U+FFFD. Unlike strings.ToValidUTF8, it allocates only the result.
func repaired(b []byte) string {
	size := 0
	repairRunes(b, func(r rune) { size += utf8.RuneLen(r) })
	var s strings.Builder
	s.Grow(size)
	repairRunes(b, func(r rune) { s.WriteRune(r) })
	return s.String()
}

func repairRunes(b []byte, emit func(rune)) {
	for inRun := false; len(b) > 0; {
		r, n := utf8.DecodeRune(b)
		invalid := r == utf8.RuneError && n == 1
		if !invalid || !inRun {
			emit(r)
		}
		b, inRun = b[n:], invalid
	}
}

func (d *decoder) binary(wide bool) []byte {
	b := d.take(d.length(wide))
	if d.share && b != nil {
		return b
	}
	return append([]byte{}, b...)
}

// value reads a value of any type.
func (d *decoder) value() any { return d.coded(d.u8()) }

// coded reads a value whose constructor has already been read.
func (d *decoder) coded(code byte) any {
	if d.values--; d.values < 0 {
		d.fail("too many values in one message")
	}
	if d.problem != "" { // after an error, code is 0 (a described value), which would recurse endlessly
		return nil
	}
	switch code >> 4 {
	case 0x0, 0xc, 0xd, 0xe, 0xf:
		return d.compound(code)
	case 0x4, 0x5:
		return d.small(code)
	}
	switch code {
	case codeUshort:
		return d.u16()
	case codeShort:
		return int16(d.u16())
	case codeUint:
		return d.u32()
	case codeInt:
		return int32(d.u32())
	case codeFloat:
		return math.Float32frombits(d.u32())
	case codeChar:
		return Char(d.u32())
	case codeUlong:
		return d.u64()
	case codeLong:
		return int64(d.u64())
	case codeDouble:
		return math.Float64frombits(d.u64())
	case codeTimestamp:
		return Timestamp(d.u64())
	case codeDecimal32:
		return fixed[Decimal32](d.take(4))
	case codeDecimal64:
		return fixed[Decimal64](d.take(8))
	case codeDecimal128:
		return fixed[Decimal128](d.take(16))
	case codeUUID:
		return fixed[UUID](d.take(16))
	case codeBinary8, codeBinary32:
		return d.binary(code == codeBinary32)
	case codeString8, codeString32:
		return d.text(code == codeString32)
	case codeSymbol8, codeSymbol32:
		return Symbol(d.text(code == codeSymbol32))
	}
	d.unknown(code)
	return nil
}

func (d *decoder) unknown(code byte) { d.fail("unknown type code %#02x", code) }

// fixed copies b into a value of type T. It returns the zero value if b is nil.
func fixed[T Decimal32 | Decimal64 | Decimal128 | UUID](b []byte) (v T) {
	switch p := any(&v).(type) {
	case *Decimal32:
		copy(p[:], b)
	case *Decimal64:
		copy(p[:], b)
	case *Decimal128:
		copy(p[:], b)
	case *UUID:
		copy(p[:], b)
	}
	return v
}

// small reads a value of at most one byte.
func (d *decoder) small(code byte) any {
	switch code {
	case codeNull:
		return nil
	case codeTrue:
		return true
	case codeFalse:
		return false
	case codeUint0:
		return uint32(0)
	case codeUlong0:
		return uint64(0)
	case codeList0:
		return []any{}
	case codeUbyte:
		return d.u8()
	case codeByte:
		return int8(d.u8())
	case codeSmallUint:
		return uint32(d.u8())
	case codeSmallUlong:
		return uint64(d.u8())
	case codeSmallInt:
		return int32(int8(d.u8()))
	case codeSmallLong:
		return int64(int8(d.u8()))
	case codeBoolean:
		return d.u8() != 0
	}
	d.unknown(code)
	return nil
}
