package amqp

import (
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"
)

// encodings has a sample of every AMQP type constructor [AMQP 1.6].
var encodings = []struct {
	bytes string
	value any
}{
	{"\x40", nil},
	{"\x41", true}, {"\x42", false}, {"\x56\x01", true}, {"\x56\x00", false},
	{"\x50\xff", uint8(255)}, {"\x60\x01\x02", uint16(258)},
	{"\x70\x00\x00\x00\x05", uint32(5)}, {"\x52\x05", uint32(5)}, {"\x43", uint32(0)},
	{"\x80\x00\x00\x00\x00\x00\x00\x00\x05", uint64(5)}, {"\x53\x05", uint64(5)}, {"\x44", uint64(0)},
	{"\x51\xff", int8(-1)}, {"\x61\xff\xfe", int16(-2)},
	{"\x71\xff\xff\xff\xff", int32(-1)}, {"\x54\xff", int32(-1)},
	{"\x81\xff\xff\xff\xff\xff\xff\xff\xff", int64(-1)}, {"\x55\xff", int64(-1)},
	{"\x72\x3f\xc0\x00\x00", float32(1.5)}, {"\x82\x3f\xf8\x00\x00\x00\x00\x00\x00", 1.5},
	{"\x74\x01\x02\x03\x04", Decimal32{1, 2, 3, 4}}, {"\x84\x01\x00\x00\x00\x00\x00\x00\x02", Decimal64{1, 7: 2}},
	{"\x94" + strings.Repeat("\x07", 16), Decimal128{7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7}},
	{"\x73\x00\x01\xf6\x00", Char('😀')}, {"\x83\x00\x00\x00\x00\x00\x00\x00\x05", Timestamp(5)},
	{"\x98" + strings.Repeat("\x07", 16), UUID{7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7}},
	{"\xa0\x01x", []byte("x")}, {"\xb0\x00\x00\x00\x01x", []byte("x")}, {"\xa0\x00", []byte{}},
	{"\xa1\x02ä", "ä"}, {"\xb1\x00\x00\x00\x02ä", "ä"},
	{"\xa3\x01x", Symbol("x")}, {"\xb3\x00\x00\x00\x01x", Symbol("x")},
	{"\x45", []any{}}, {"\xc0\x03\x02\x41\x40", []any{true, nil}}, {"\xd0\x00\x00\x00\x06\x00\x00\x00\x02\x41\x40", []any{true, nil}},
	{"\xc1\x05\x02\xa1\x01k\x41", Map{{"k", true}}}, {"\xd1\x00\x00\x00\x08\x00\x00\x00\x02\xa1\x01k\x41", Map{{"k", true}}},
	{"\xe0\x04\x02\x50\x01\x02", Array{uint8(1), uint8(2)}}, {"\xf0\x00\x00\x00\x07\x00\x00\x00\x02\x50\x01\x02", Array{uint8(1), uint8(2)}},
	{"\xe0\x02\x03\x41", Array{true, true, true}}, {"\xe0\x02\x00\x40", Array{}},
	{"\xe0\x07\x02\x00\x53\x99\x50\x01\x02", Array{Described{uint64(0x99), uint8(1)}, Described{uint64(0x99), uint8(2)}}},
	{"\x00\xa3\x01d\x41", Described{Symbol("d"), true}}, {"\x00\x53\x24\x45", &Accepted{}}, {"\x00\xa3\x12amqp:accepted:list\xc0\x01\x00", &Accepted{}},
}

func TestEncodings(t *testing.T) {
	for _, e := range encodings {
		d := newDecoder([]byte(e.bytes), false)
		got := d.value()
		if err := d.err(); err != nil || !reflect.DeepEqual(got, e.value) || len(d.in) > 0 {
			t.Errorf("%x is read as %#v, %v; want %#v", e.bytes, got, err, e.value)
		}
	}
}

// TestHostile checks that malformed input is refused, and that false lengths, false counts and deep
// nesting cause only a few allocations.
func TestHostile(t *testing.T) {
	for name, b := range map[string]string{
		"a long text":                "\xb1\x7f\xff\xff\xff",
		"a longer text":              "\xb1\xff\xff\xff\xff",
		"a list that ends early":     "\xd0\x7f\xff\xff\xff\x00\x00\x00\x01",
		"more elements than bytes":   "\xd0\x00\x00\x00\x05\x7f\xff\xff\xff\x41",
		"an array of nothing":        "\xf0\x00\x00\x00\x05\x7f\xff\xff\xff\x40",
		"arrays of nothing":          "\xc0\xff\x20" + strings.Repeat("\xe0\x02\xff\x40", 32),
		"deep lists":                 strings.Repeat("\xc0\xff\x01", 100),
		"deep descriptions":          strings.Repeat("\x00", 1000),
		"bytes behind a list":        "\xc0\x03\x01\x41\x41",
		"half a map":                 "\xc1\x02\x01\x41",
		"an unknown type":            "\x99",
		"a text in Latin-1":          "\xa1\x01\xe4",
		"nothing":                    "",
		"a mandatory field":          "\x00\x53\x10\x45",
		"a field of another type":    "\x00\x53\x10\xc0\x02\x01\x41",
		"a number that is too large": "\x00\x53\x11\xc0\x06\x01\x70\x00\x01\x00\x00",
		"a list that is none":        "\x00\x53\x10\x41",
	} {
		d := newDecoder([]byte(b), false)
		allocated := testing.AllocsPerRun(1, func() {
			d = newDecoder([]byte(b), false)
			d.value()
		})
		if err := d.err(); !errors.Is(err, ErrMalformed) || allocated > 200 {
			t.Errorf("%s: %v, %v allocations", name, err, allocated)
		}
	}
}

func TestFrames(t *testing.T) {
	for name, c := range map[string]struct {
		bytes string
		want  error
	}{
		"too long":               {"\x00\x00\x02\x01\x02\x00\x00\x00", ErrTooBig},
		"negative":               {"\xff\xff\xff\xff\x02\x00\x00\x00", ErrTooBig},
		"shorter than itself":    {"\x00\x00\x00\x04\x02\x00\x00\x00", ErrMalformed},
		"data before it":         {"\x00\x00\x00\x08\x01\x00\x00\x00", ErrMalformed},
		"of another type":        {"\x00\x00\x00\x08\x02\x07\x00\x00", ErrMalformed},
		"without a performative": {"\x00\x00\x00\x09\x02\x00\x00\x00\x41", ErrMalformed},
		"bytes behind":           {string(AppendFrame(nil, 0, &Close{}, []byte("x"))), ErrMalformed},
		"cut":                    {"\x00\x00\x00\x09\x02", io.ErrUnexpectedEOF},
		"none":                   {"", io.EOF},
		"empty":                  {string(AppendFrame(nil, 0, nil, nil)), nil},
		"with a longer header":   {"\x00\x00\x00\x0c\x03\x00\x00\x00\x01\x02\x03\x04", nil},
	} {
		if f, err := NewReader(strings.NewReader(c.bytes)).Read(); !errors.Is(err, c.want) {
			t.Errorf("%s: %+v, %v, want %v", name, f, err, c.want)
		}
	}
}

// A message that exceeds the frame size is split into several frames, each within the peer's limit.
func TestTransfers(t *testing.T) {
	message := []byte(strings.Repeat("0123456789", 500))
	for _, limit := range []uint32{MinMaxFrameSize, 1000, 5021, 5022, 5023, 1 << 20} {
		var frames, got, rest []byte = nil, nil, message
		for rest != nil {
			before := len(frames)
			frames, rest = AppendTransfer(frames, 1, &Transfer{DeliveryID: Some(uint32(1)), DeliveryTag: []byte("t")}, rest, limit)
			if size := len(frames) - before; size > int(limit) {
				t.Fatalf("got a frame of %d bytes, want at most %d", size, limit)
			}
		}
		c, err := read(frames)
		for i, f := range c.frames {
			got = append(got, f.Payload...)
			if more := i < len(c.frames)-1; f.Body.(*Transfer).More != more {
				t.Errorf("frame %d of %d has more=%v", i, len(c.frames), !more)
			}
		}
		if err != nil || string(got) != string(message) {
			t.Errorf("limit %d: %d bytes in %d frames, %v", limit, len(got), len(c.frames), err)
		}
	}
}
