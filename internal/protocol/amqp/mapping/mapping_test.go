package mapping

import (
	"bytes"
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/message"
)

var now = time.UnixMilli(1_800_000_000_000)

// stored returns m after a round trip through the stored header encoding.
func stored(t *testing.T, m *message.Message) *message.Message {
	t.Helper()
	m.Destination = message.Destination{Kind: message.Queue, Name: "q"}
	s, err := message.DecodeHeader(m.AppendHeader(nil))
	if err != nil {
		t.Fatal(err)
	}
	s.Body = m.Body
	return s
}

func deliver(m *message.Message, count uint32) []byte {
	b, _ := Append(nil, &broker.Delivery{Message: m, Destination: m.Destination, Count: count}, now)
	return b
}

// wide is a list in a longer encoding than AppendValue would choose. Some clients encode lists this
// way.
var wide = []byte("\x00\x53\x77\xd0\x00\x00\x00\x05\x00\x00\x00\x01\x41")

var bodyEncodings = map[string][]byte{
	"text":         []byte("\x00\x53\x77\xa1\x01x"),
	"long text":    []byte("\x00\x53\x77\xb1\x00\x00\x00\x01x"),
	"data":         []byte("\x00\x53\x75\xa0\x01x"),
	"more data":    []byte("\x00\x53\x75\xa0\x01x\x00\x53\x75\xa0\x01y"),
	"list":         wide,
	"no body":      nil,
	"number":       []byte("\x00\x53\x77\x54\x05"),
	"a null":       []byte("\x00\x53\x77\x40"),
	"by symbol":    []byte("\x00\xa3\x11amqp:amqp-value:*\x41"),
	"empty text":   []byte("\x00\x53\x77\xa1\x00"),
	"large map":    wire.AppendMessage(nil, &wire.Message{Body: wire.Value{Value: wire.Map{{Key: "k", Value: strings.Repeat("x", 100_000)}}}}),
	"large binary": wire.AppendMessage(nil, &wire.Message{Body: wire.Data{bytes.Repeat([]byte{1}, 100_000)}}),
}

// Between two AMQP clients, a message keeps its encoding except for the header section.
func TestKeepsBytes(t *testing.T) {
	around := wire.AppendMessage(nil, &wire.Message{
		MessageAnnotations:    wire.Map{{Key: wire.Symbol("a"), Value: uint32(5)}},
		Properties:            &wire.Properties{MessageID: uint64(7), GroupSequence: wire.Some(uint32(1 << 31))},
		ApplicationProperties: wire.Map{{Key: "p", Value: uint8(1)}, {Key: "p", Value: wire.Decimal64{1}}},
	})
	footer := wire.AppendMessage(nil, &wire.Message{Footer: wire.Map{{Key: wire.Symbol("f"), Value: []byte{1}}}})
	for name, body := range bodyEncodings {
		for _, tr := range []Transformer{JMS, Native, Raw} {
			want := append(append(bytes.Clone(around), body...), footer...)
			m := stored(t, tr.Message(bytes.Clone(want), 0, now))
			if got := deliver(m, 0); !bytes.Equal(got, want) {
				t.Errorf("%s, transformer %d:\ngot  %q\nwant %q", name, tr, got, want)
			}
			w, err := wire.DecodeMessage(deliver(m, 2))
			if err != nil || w.Header.DeliveryCount != 2 || !bytes.HasSuffix(deliver(m, 2), want) {
				t.Errorf("%s, transformer %d, again: %+v, %v", name, tr, w, err)
			}
		}
	}
}

// Properties added by the broker are delivered, and all other values keep their types.
func TestUpdates(t *testing.T) {
	sent := &wire.Message{
		Header:                &wire.Header{Durable: wire.Some(true), TTL: wire.Some(uint32(1000))},
		Properties:            &wire.Properties{AbsoluteExpiryTime: wire.Some(wire.Timestamp(now.UnixMilli() + 1000)), CorrelationID: uint64(3)},
		ApplicationProperties: wire.Map{{Key: "p", Value: uint8(1)}}, Body: wire.Value{Value: "x"},
	}
	m := stored(t, JMS.Message(wire.AppendMessage(nil, sent), 0, now))
	deadLettered := m.With("dlqDeliveryFailureCause", "expired")
	deadLettered.Expiration = 0
	got, err := wire.DecodeMessage(deliver(deadLettered, 0))
	if err != nil {
		t.Fatal(err)
	}
	got.Sections = nil
	sent.Header.TTL, sent.Properties.AbsoluteExpiryTime = wire.Opt[uint32]{}, wire.Opt[wire.Timestamp]{}
	sent.ApplicationProperties = append(sent.ApplicationProperties, wire.Pair{Key: "dlqDeliveryFailureCause", Value: "expired"})
	if !reflect.DeepEqual(got, sent) {
		t.Errorf("got  %+v\nwant %+v", got, sent)
	}
}

func TestReplayCanReplaceTheSendersID(t *testing.T) {
	sent := wire.AppendMessage(nil, &wire.Message{Properties: &wire.Properties{MessageID: uint64(7)}, Body: wire.Value{Value: "x"}})
	kept := stored(t, JMS.Message(sent, 0, now)).With(propReplay, "r")
	renamed, native := *kept, *kept.Native
	renamed.ID, renamed.Native, native.ID = "ID:new", &native, ""
	for m, want := range map[*message.Message]any{kept: uint64(7), &renamed: "ID:new"} {
		got, err := wire.DecodeMessage(deliver(stored(t, m.WithIdentity("ID:copy-1")), 0))
		if err != nil || got.Properties.MessageID != want {
			t.Errorf("got %+v and %v, want the id %v", got, err, want)
		}
	}
}

func TestIdentifiers(t *testing.T) {
	for _, id := range []any{"", "x", "AMQP_ULONG:7", "AMQP_STRING:x", uint64(1 << 63), []byte{0xab}, []byte{}, wire.UUID{1, 0xff}} {
		text, ok := idText(id)
		if got := idValue(text); !ok || !reflect.DeepEqual(got, id) {
			t.Errorf("%#v is written as %q and read as %#v", id, text, got)
		}
	}
	for _, text := range []string{"AMQP_ULONG:x", "AMQP_BINARY:1", "AMQP_UUID:1-2", "AMQP_UUID:0123456789abcdef0123456789abcdef0123"} {
		if got := idValue(text); got != text {
			t.Errorf("%q is read as %#v", text, got)
		}
	}
}

// Any payload can be stored and delivered, and AMQP consumers receive the bytes that were sent.
func FuzzMessage(f *testing.F) {
	for _, b := range bodyEncodings {
		if len(b) < 1000 {
			f.Add(b, uint8(0))
		}
	}
	f.Fuzz(func(t *testing.T, b []byte, transformer uint8) {
		m := stored(t, (Transformer(transformer%3)).Message(bytes.Clone(b), 0, now))
		sent, err := wire.DecodeMessage(b)
		if err != nil {
			if !bytes.HasSuffix(deliver(m, 0), wire.WithoutHeader(b)) {
				t.Error("the bytes of an invalid message have changed")
			}
			return
		}
		got, err := wire.DecodeMessage(deliver(m, 1))
		if err != nil || got.Header == nil || got.Header.DeliveryCount != 1 {
			t.Fatalf("%+v, %v", got, err)
		}
		m.Native = nil // as if another broker had forwarded the message
		if _, err := wire.DecodeMessage(deliver(m, 0)); err != nil {
			t.Fatalf("%+v is written as a message that cannot be read: %v", sent, err)
		}
	})
}

// The property JMSDeliveryMode can make a message persistent, but cannot override a durable header.
func TestDeliveryModeProperty(t *testing.T) {
	for _, c := range []struct {
		durable, want bool
		mode          any
	}{{true, true, int32(1)}, {true, true, false}, {false, true, int32(2)}, {false, false, int32(1)}} {
		payload := wire.AppendMessage(nil, &wire.Message{
			Header: &wire.Header{Durable: wire.Some(c.durable)}, ApplicationProperties: wire.Map{{Key: "JMSDeliveryMode", Value: c.mode}}, Body: wire.Value{Value: "x"},
		})
		for _, transformer := range []Transformer{JMS, Native} {
			if got := transformer.Message(payload, 0, now).Persistent; got != c.want {
				t.Errorf("transformer %d, durable %v, JMSDeliveryMode %v: persistent is %v, want %v", transformer, c.durable, c.mode, got, c.want)
			}
		}
	}
}

func TestBodyWithTooManyValuesArrivesAsBytes(t *testing.T) {
	values := make([]any, openwire.Default().Objects+10)
	stream, _ := openwire.AppendStream(nil, values)
	entries, _ := openwire.AppendMap(nil, []openwire.Property{{Name: "k", Value: values}})
	for format, body := range map[message.Format][]byte{message.Stream: stream, message.Map: entries} {
		w, err := wire.DecodeMessage(deliver(stored(t, &message.Message{Format: format, Encoding: message.OpenWire, Body: body}), 0))
		if err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(w.Body, wire.Data{body}) || lookUp(w.ApplicationProperties, payload.PropError) == nil {
			t.Errorf("format %v: got a %T with the properties %v", format, w.Body, w.ApplicationProperties)
		}
	}
}

func TestOverflowedExpiryNeverExpires(t *testing.T) {
	sent := &wire.Message{Properties: &wire.Properties{AbsoluteExpiryTime: wire.Some(wire.Timestamp(now.UnixMilli() + (1<<63 - 1)))}}
	for _, tr := range []Transformer{JMS, Native, Raw} {
		if m := tr.Message(wire.AppendMessage(nil, sent), 0, now); m.Expiration != 0 {
			t.Errorf("transformer %d: the message expires at %d", tr, m.Expiration)
		}
	}
}

func TestSenderSetsNoBrokerPath(t *testing.T) {
	payload := wire.AppendMessage(nil, &wire.Message{ApplicationProperties: wire.Map{{Key: message.BrokerPath, Value: "[a]"}}, Body: wire.Value{Value: "x"}})
	if path, found := JMS.Message(payload, 0, now).Property(message.BrokerPath); found {
		t.Errorf("the message has the path %v", path)
	}
}

// Message is Accept without a limit on the header.
func (t Transformer) Message(payload []byte, format uint32, now time.Time) *message.Message {
	m, _ := t.Accept(payload, format, now, math.MaxInt64) // the message is complete enough for these tests even with an error
	return m
}
