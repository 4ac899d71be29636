package message

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/quorate/quorate/internal/base/varint"
)

// headerVersion is the version of the header encoding shown below. Integers are unsigned varints
// unless noted.
//
//	byte    version, 1
//	uvarint present, a bit for each optional field below; a redundant final zero byte means ReachedKnown
//	byte    destination kind, string destination name
//	string  Identity if it is set, else ID (see storedNative)
//	varint  timestamp, milliseconds
//	byte    format<<4 | encoding
//	byte    priority | 0x80 if persistent
//	…       the optional fields whose bits are set, in the order of the bits
//
// A string is a length followed by its bytes. An optional string may be present but empty, which
// JMS distinguishes from null. A property is a name, a type byte and a value. The fields of Native
// are stored as a list in a property with an empty name.
// The decoder checks every length against the remaining bytes before it allocates.
const headerVersion = 1

const (
	hasOriginal = 1 << iota
	hasReplyTo
	hasCorrelationID
	hasType
	hasGroupID
	hasGroupSeq
	hasUserID
	hasExpiration
	hasProperties
	hasEssentialWire // a flag without data; see Wire.Essential
	hasNoHistory     // a flag without data; see NoHistory
	knownFields      = 1<<iota - 1
)

const (
	typeNil byte = iota
	typeFalse
	typeTrue
	typeInt8
	typeInt16
	typeChar
	typeInt32
	typeInt64
	typeFloat32
	typeFloat64
	typeString
	typeBytes
	typeList
	typeMap
)

// maxDepth limits the nesting of maps and lists in a property value.
const maxDepth = 16

// ErrVersion is returned for a header that a later version wrote.
var ErrVersion = errors.New("unsupported message header version")

// ErrMalformed is returned for bytes that are not a header.
var ErrMalformed = errors.New("malformed message header")

// AppendHeader appends the canonical encoding of everything but the body.
func (m *Message) AppendHeader(b []byte) []byte {
	present := m.present()
	extension, extended := m.extension()
	if extended {
		present |= hasProperties
	}
	b = append(b, headerVersion)
	b = binary.AppendUvarint(b, present)
	if m.Blank&ReachedKnown != 0 {
		b[len(b)-1] |= 0x80
		b = append(b, 0)
	}
	b = appendDestination(b, m.Destination)
	b = appendString(b, cmp.Or(m.Identity, m.ID))
	b = binary.AppendVarint(b, m.Timestamp)
	b = append(b, byte(m.Format)<<4|byte(m.Encoding))
	prio := m.Priority & 0x7f
	if m.Persistent {
		prio |= 0x80
	}
	b = append(b, prio)
	if present&hasOriginal != 0 {
		b = appendDestination(b, m.Original)
	}
	if present&hasReplyTo != 0 {
		b = appendDestination(b, m.ReplyTo)
	}
	for _, f := range []struct {
		bit uint64
		s   string
	}{{hasCorrelationID, m.CorrelationID}, {hasType, m.Type}, {hasGroupID, m.GroupID}} {
		if present&f.bit != 0 {
			b = appendString(b, f.s)
		}
	}
	if present&hasGroupSeq != 0 {
		b = binary.AppendVarint(b, int64(m.GroupSeq))
	}
	if present&hasUserID != 0 {
		b = appendString(b, m.UserID)
	}
	if present&hasExpiration != 0 {
		b = binary.AppendVarint(b, m.Expiration)
	}
	if present&hasProperties != 0 {
		b = m.appendProperties(b, extension, extended)
	}
	return b
}

// appendProperties appends the message's properties. If necessary, it adds an unnamed property that
// holds Native and the header extension (see extensionMark).
func (m *Message) appendProperties(b []byte, extension uint64, extended bool) []byte {
	if m.Native == nil && m.Identity == "" && !extended {
		return appendProperties(b, m.Properties)
	}
	b = binary.AppendUvarint(b, uint64(len(m.Properties)+1))
	first := m.hasUnnamed() // takeNative reads the first unnamed property, so Native must precede any unnamed property of the sender
	if first {
		b = m.appendNative(b, extension, extended)
	}
	for _, p := range m.Properties {
		b = appendValue(appendString(b, p.Name), p.Value)
	}
	if !first {
		b = m.appendNative(b, extension, extended)
	}
	return b
}

// appendNative appends the property without a name. It does not use appendValue, which would allocate.
func (m *Message) appendNative(b []byte, extension uint64, extended bool) []byte {
	n := Native{Form: Lost}
	if stored := m.storedNative(); stored != nil {
		n = *stored
	}
	if n.Form != Lost && extension&extResent != 0 {
		n.Properties ^= nativeResent // storedNative may have complemented the number
	}
	after := n.After
	if extended {
		after = m.appendExtension(make([]byte, 0, 128), extension)
	}
	b = appendString(append(b, 0, typeList, 6, typeString), n.ID)
	b = append(binary.AppendUvarint(append(b, typeInt8, byte(n.Form), typeBytes), uint64(len(n.Before))), n.Before...)
	b = append(binary.AppendUvarint(append(b, typeBytes), uint64(len(after))), after...)
	b = binary.AppendVarint(append(b, typeInt64), n.Expiration)
	return binary.AppendVarint(append(b, typeInt32), int64(int32(n.Properties)))
}

// takeNative moves the unnamed property written by appendProperties into m.Native. The property
// need not be last, because a stored header can have others after it.
func (m *Message) takeNative() {
	at := slices.IndexFunc(m.Properties, func(p Property) bool { return p.Name == "" })
	if at < 0 {
		return
	}
	l, _ := m.Properties[at].Value.([]any)
	if len(l) != 6 {
		return
	}
	id, ok0 := l[0].(string)
	form, ok1 := l[1].(int8)
	before, ok2 := l[2].([]byte)
	after, ok3 := l[3].([]byte)
	expiration, ok4 := l[4].(int64)
	count, ok5 := l[5].(int32)
	if !ok0 || !ok1 || !ok2 || !ok3 || !ok4 || !ok5 {
		return
	}
	m.Native = &Native{ID: id, Form: Form(form), Before: before, After: after, Expiration: expiration, Properties: int(count)}
	if m.Properties = slices.Delete(m.Properties, at, at+1); len(m.Properties) == 0 {
		m.Properties = nil
	}
}

func (m *Message) present() uint64 {
	var p uint64
	for _, f := range []struct {
		bit uint64
		set bool
	}{
		{hasOriginal, !m.Original.IsZero()},
		{hasReplyTo, !m.ReplyTo.IsZero()},
		{hasCorrelationID, m.CorrelationID != "" || m.Blank&BlankCorrelationID != 0},
		{hasType, m.Type != "" || m.Blank&BlankType != 0},
		{hasGroupID, m.GroupID != "" || m.Blank&BlankGroupID != 0},
		{hasGroupSeq, m.GroupSeq != 0},
		{hasUserID, m.UserID != ""},
		{hasExpiration, m.Expiration != 0},
		{hasProperties, len(m.Properties) > 0 || m.Native != nil || m.Identity != ""},
		{hasEssentialWire, m.Wire.Essential()},
		{hasNoHistory, m.Blank&NoHistory != 0},
	} {
		if f.set {
			p |= f.bit
		}
	}
	return p
}

func appendString(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

func appendDestination(b []byte, d Destination) []byte {
	return appendString(append(b, byte(d.Kind)), d.Name)
}

func appendProperties(b []byte, ps []Property) []byte {
	b = binary.AppendUvarint(b, uint64(len(ps)))
	for _, p := range ps {
		b = appendValue(appendString(b, p.Name), p.Value)
	}
	return b
}

func appendValue(b []byte, v any) []byte {
	switch v := v.(type) {
	case nil:
		return append(b, typeNil)
	case bool:
		if v {
			return append(b, typeTrue)
		}
		return append(b, typeFalse)
	case int8:
		return append(b, typeInt8, byte(v))
	case int16:
		return binary.AppendVarint(append(b, typeInt16), int64(v))
	case Char:
		return binary.AppendUvarint(append(b, typeChar), uint64(v))
	case int32:
		return binary.AppendVarint(append(b, typeInt32), int64(v))
	case int64:
		return binary.AppendVarint(append(b, typeInt64), v)
	case float32:
		return binary.LittleEndian.AppendUint32(append(b, typeFloat32), math.Float32bits(v))
	case float64:
		return binary.LittleEndian.AppendUint64(append(b, typeFloat64), math.Float64bits(v))
	case string:
		return appendString(append(b, typeString), v)
	case []byte:
		return append(binary.AppendUvarint(append(b, typeBytes), uint64(len(v))), v...)
	case []any:
		b = binary.AppendUvarint(append(b, typeList), uint64(len(v)))
		for _, e := range v {
			b = appendValue(b, e)
		}
		return b
	case []Property:
		return appendProperties(append(b, typeMap), v)
	}
	panic(fmt.Sprintf("message: a property cannot hold a %T", v))
}

// DecodeHeader decodes a header written by AppendHeader. The strings and byte slices of the message
// are copies, so b may be reused. The body is left empty.
func DecodeHeader(b []byte) (*Message, error) {
	d, m := decoder{B: b}, &Message{}
	if err := d.header(m); err != nil {
		return nil, err
	}
	return m, nil
}

// header decodes the whole input into m, which must be empty.
func (d *decoder) header(m *Message) error {
	if v := d.Byte(); !d.Bad && v != headerVersion {
		return fmt.Errorf("%w: found version %d, this release supports version %d", ErrVersion, v, headerVersion)
	}
	start := d.B
	present := d.Uvarint()
	if n := len(start) - len(d.B); !d.Bad && n > 1 && start[n-1] == 0 {
		m.Blank |= ReachedKnown
	}
	if !d.Bad && present&^uint64(knownFields) != 0 {
		return fmt.Errorf("%w: unknown field bits in %#x", ErrVersion, present)
	}
	if present&hasNoHistory != 0 {
		m.Blank |= NoHistory
	}
	m.Destination = d.destination()
	m.ID = d.string()
	m.Timestamp = d.Varint()
	layout := d.Byte()
	m.Format, m.Encoding = Format(layout>>4), Encoding(layout&0xf)
	prio := d.Byte()
	m.Priority, m.Persistent = prio&0x7f, prio&0x80 != 0
	if present&hasOriginal != 0 {
		m.Original = d.destination()
	}
	if present&hasReplyTo != 0 {
		m.ReplyTo = d.destination()
	}
	if present&hasCorrelationID != 0 {
		m.CorrelationID = d.text(m, BlankCorrelationID)
	}
	if present&hasType != 0 {
		m.Type = d.text(m, BlankType)
	}
	if present&hasGroupID != 0 {
		m.GroupID = d.text(m, BlankGroupID)
	}
	if present&hasGroupSeq != 0 {
		m.GroupSeq = int32(d.bounded(math.MinInt32, math.MaxInt32))
	}
	if present&hasUserID != 0 {
		m.UserID = d.string()
	}
	if present&hasExpiration != 0 {
		m.Expiration = d.Varint()
	}
	if present&hasProperties != 0 {
		m.Properties = d.properties(0)
		m.takeNative()
		if err := m.takeExtension(); err != nil {
			return err
		}
		m.takeIdentity()
		m.takeResent()
	}
	if !d.Bad && len(d.B) != 0 {
		d.fail("%d unexpected trailing bytes", len(d.B))
	}
	return d.err()
}

// A decoder reads from b. After the first error it returns only zero values.
type decoder struct {
	varint.Reader
	cause error // why Bad is set, unless varint.Reader has set it

	whole string     // if set, a copy of the input from which strings are cut without allocation
	spare []Property // memory for the message's properties, or nil
}

func (d *decoder) fail(format string, args ...any) {
	if !d.Bad {
		d.B, d.Bad, d.cause = nil, true, fmt.Errorf("%w: "+format, append([]any{ErrMalformed}, args...)...)
	}
}

// err returns the first error.
func (d *decoder) err() error {
	if d.Bad && d.cause == nil {
		return errTruncated
	}
	return d.cause
}

var errTruncated = fmt.Errorf("%w: unexpected end of data, or an invalid varint", ErrMalformed)

func (d *decoder) bounded(lo, hi int64) int64 {
	v := d.Varint()
	if v < lo || v > hi {
		d.fail("%d is out of range (%d to %d)", v, lo, hi)
		return 0
	}
	return v
}

func (d *decoder) string() string {
	v := d.Take(d.Uvarint())
	if d.whole == "" {
		return string(v)
	}
	end := len(d.whole) - len(d.B)
	return d.whole[end-len(v) : end]
}

// text reads an optional string field. If the string is empty, it sets the bit blank in m.Blank.
func (d *decoder) text(m *Message, blank Blank) string {
	s := d.string()
	if s == "" {
		m.Blank |= blank
	}
	return s
}

func (d *decoder) destination() Destination {
	k := Kind(d.Byte())
	if !d.Bad && (k < Queue || k > TempTopic) {
		d.fail("unknown destination kind %d", k)
	}
	return Destination{k, d.string()}
}

// count reads an element count, and checks that the remaining bytes can hold that many elements of
// at least min bytes.
func (d *decoder) count(min int) int {
	n := d.Uvarint()
	if n > uint64(len(d.B)/min) {
		d.fail("element count %d is too large for the remaining %d bytes", n, len(d.B))
		return 0
	}
	return int(n)
}

func (d *decoder) properties(depth int) []Property {
	n := d.count(2)
	ps := d.spare[:0]
	if d.spare = nil; ps == nil || cap(ps) < n {
		ps = make([]Property, 0, n)
	}
	for i := 0; i < n && !d.Bad; i++ {
		name := d.string()
		ps = append(ps, Property{name, d.value(depth)})
	}
	return ps
}

func (d *decoder) value(depth int) any {
	if depth > maxDepth {
		d.fail("maps and lists are nested more than %d levels deep", maxDepth)
		return nil
	}
	switch t := d.Byte(); t {
	case typeNil:
		return nil
	case typeFalse, typeTrue:
		return t == typeTrue
	case typeInt8:
		return int8(d.Byte())
	case typeInt16:
		return int16(d.bounded(math.MinInt16, math.MaxInt16))
	case typeChar:
		v := d.Uvarint()
		if v > math.MaxUint16 {
			d.fail("char value %d is out of range", v)
		}
		return Char(v)
	case typeInt32:
		return int32(d.bounded(math.MinInt32, math.MaxInt32))
	case typeInt64:
		return d.Varint()
	case typeFloat32:
		if v := d.Take(4); v != nil {
			return math.Float32frombits(binary.LittleEndian.Uint32(v))
		}
	case typeFloat64:
		if v := d.Take(8); v != nil {
			return math.Float64frombits(binary.LittleEndian.Uint64(v))
		}
	case typeString:
		return d.string()
	case typeBytes:
		return append([]byte{}, d.Take(d.Uvarint())...)
	case typeList:
		n := d.count(1)
		list := make([]any, 0, n)
		for i := 0; i < n && !d.Bad; i++ {
			list = append(list, d.value(depth+1))
		}
		return list
	case typeMap:
		return d.properties(depth + 1)
	default:
		d.fail("unknown property type %d", t)
	}
	return nil
}
