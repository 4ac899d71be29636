package openwire

import (
	"bytes"
	"errors"
	"io"
	"reflect"
	"testing"
	"testing/iotest"
)

// TestExcess reads oversized messages between normal ones. The oversized messages must still update
// the cache, and the commands after them must be readable.
func TestExcess(t *testing.T) {
	const big = 2 * maxBuffer
	zeros := make([]byte, big)
	var stream []byte
	producer := &ProducerID{ConnectionID: "c", SessionID: 1, Value: 2}
	long := func(content, properties int) *Message {
		m := &Message{Kind: TypeBytesMessage, ProducerID: producer, Destination: &Destination{Kind: TypeQueue, Name: "q"}, MessageID: &MessageID{ProducerID: producer, ProducerSequenceID: 7},
			TargetConsumerID: &ConsumerID{ConnectionID: "behind the body"}, Content: zeros[:content], Properties: zeros[:properties], JMSType: "kept"}
		m.CommandID, m.ResponseRequired = 5, true
		return m
	}
	for b := range 256 {
		o := fuzzOptions(uint8(b))
		if o.SizePrefixDisabled {
			continue // the size of such a frame is not known in advance
		}
		e := NewEncoder()
		e.Use(o)
		stream = stream[:0]
		sent := []*Message{long(10, 10), long(big, 10), long(10, big), long(big, big), long(20, 20)}
		for _, m := range sent {
			var err error
			if stream, err = e.Append(stream, m); err != nil {
				t.Fatal(err)
			}
		}
		r := NewReader(iotest.HalfReader(bytes.NewReader(stream)))
		r.SetLimits(Limits{Frame: 100 << 10, Objects: 100, Excess: true})
		r.Use(o)
		for i, want := range sent {
			d, err := r.Read()
			if err != nil {
				t.Fatalf("%+v, message %d: %v", o, i, err)
			}
			got := d.(*Message)
			if (got.Excess > big) != (i > 0 && i < 4) {
				t.Errorf("message %d has Excess %d", i, got.Excess)
			}
			if want.Excess = got.Excess; got.Excess > 0 {
				want.Content, want.Properties = nil, nil
			}
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("%+v, message %d:\n got %+v\nwant %+v", o, i, got, want)
			}
		}
		if _, err := r.Read(); err != io.EOF {
			t.Errorf("at the end: %v", err)
		}
	}
}

// An oversized frame is an error if it is not a message or if its fields do not match its size.
func TestExcessErrors(t *testing.T) {
	limits := Limits{Frame: 100, Objects: 100, Excess: true}
	part := append([]byte{byte(TypePartialCommand), 0, 0, 0, 0, 1, 0, 2, 0, 0}, make([]byte, 2<<16)...)
	for _, tt := range []struct {
		name string
		in   []byte
		want error
	}{
		{"another command", frame(len(part), part...), ErrTooBig},
		{"trailing bytes", frame(1<<30, byte(TypeKeepAliveInfo), 0, 0, 0, 0, 0), ErrMalformed},
		{"EOF in the body", frame(len(part), part[:1000]...), io.ErrUnexpectedEOF},
		{"EOF before the body", frame(1000, byte(TypeKeepAliveInfo)), io.ErrUnexpectedEOF},
		{"a field longer than the frame", frame(200, part...), ErrMalformed},
	} {
		if d, err := read(tt.in, Options{Version: Newest}, limits); !errors.Is(err, tt.want) {
			t.Errorf("%s: %v, %v, want %v", tt.name, d, err, tt.want)
		}
	}
}

// The cache outlasts a frame, so its slots must not hold values that are as large as one.
func TestCacheKeepsNoLargeValues(t *testing.T) {
	for _, tt := range []struct {
		value Data
		want  error
	}{
		{nil, nil},
		{&XATransactionID{GlobalTransactionID: "short"}, nil},
		{&XATransactionID{GlobalTransactionID: string(make([]byte, 1<<17))}, ErrTooBig},
		{&Message{Kind: TypeBytesMessage, Content: make([]byte, 1<<17)}, ErrTooBig},
	} {
		c := coder{Version: Newest, Cache: true, in: []byte{0, 0, 0}} // a reference to slot 0
		c.cacheStore(0, tt.value)
		var got Data
		if cached(&c, &got); !errors.Is(c.err, tt.want) || (c.readCache[0] == tt.value) != (tt.want == nil) {
			t.Errorf("%T: %v, want %v", tt.value, c.err, tt.want)
		}
	}
}
