package content

import (
	"encoding/binary"
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// versions lists the OpenWire versions in the order in which Command tries them. The defaults of
// ActiveMQ come first: 11 from 5.12 on, and 6 before.
var versions = []int32{11, 6, 12, 10, 9, 2, 1}

// Command decodes a stored OpenWire command, which is a four-byte length followed by the loose
// encoding without a marshalling cache. The OpenWire version is unknown, because LevelDB does not
// record it and a KahaDB store may mix versions after an upgrade. Command therefore tries each
// version and uses the first that consumes the frame exactly. The result shares memory with b.
func Command[T wire.Data](b []byte) (T, error) {
	var none T
	if len(b) < 5 || int64(binary.BigEndian.Uint32(b)) != int64(len(b)-4) {
		return none, errors.New("the record is not an OpenWire frame")
	}
	var first error
	for _, v := range versions {
		d, err := wire.Decode(b[4:], wire.Options{Version: v}, wire.Default())
		if err == nil {
			if t, ok := d.(T); ok {
				return t, nil
			}
			return none, fmt.Errorf("the record holds an OpenWire command of the unexpected type %d", b[4])
		}
		if first == nil {
			first = err
		}
	}
	return none, first
}

// Message decodes a stored message.
func Message(b []byte) (*wire.Message, error) {
	m, err := Command[*wire.Message](b)
	if err != nil {
		return nil, err
	}
	if m.MessageID == nil || m.MessageID.ProducerID == nil || m.Destination == nil {
		return nil, errors.New("the message has no id or no destination")
	}
	if m.OriginalTransactionID == nil {
		m.OriginalTransactionID = m.TransactionID // for selectors
	}
	m.Head, m.TransactionID = wire.Head{}, nil
	return m, nil
}

// Fields holds the protobuf fields 1 to 9 of a record, by number. The stores use no others.
type Fields [10]Field

// A Field is a varint or a byte string.
type Field struct {
	Set   bool
	Int   int64
	Bytes []byte
}

// Text returns a byte string as text.
func (f *Field) Text() string { return string(f.Bytes) }

// Parse replaces the fields with those of the protobuf message b. The byte strings in the fields
// share memory with b.
func (f *Fields) Parse(b []byte) error {
	*f = Fields{}
	for len(b) > 0 {
		number, kind, n := protowire.ConsumeTag(b)
		if n < 0 {
			return protowire.ParseError(n)
		}
		b = b[n:]
		field := Field{Set: true}
		switch kind {
		case protowire.VarintType:
			var v uint64
			v, n = protowire.ConsumeVarint(b)
			field.Int = int64(v)
		case protowire.BytesType:
			field.Bytes, n = protowire.ConsumeBytes(b)
		default:
			n = protowire.ConsumeFieldValue(number, kind, b)
		}
		if n < 0 {
			return protowire.ParseError(n)
		}
		if b = b[n:]; int(number) < len(f) {
			f[number] = field
		}
	}
	return nil
}
