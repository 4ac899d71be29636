package mapping

import (
	"bytes"
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

func with(change func(*wire.Message)) *wire.Message {
	w := routed()
	change(w)
	return w
}

func withValue(v any) *wire.Message {
	return with(func(w *wire.Message) { w.Body = wire.Value{Value: v} })
}

func traced(size int) *wire.Message {
	return with(func(w *wire.Message) {
		w.ApplicationProperties = append(w.ApplicationProperties,
			wire.Pair{Key: "count", Value: uint32(5)}, wire.Pair{Key: "digest", Value: []byte{1}}, wire.Pair{Key: "trace", Value: strings.Repeat("x", size)})
	})
}

func sections(size int) *wire.Message {
	return with(func(w *wire.Message) {
		w.Body = wire.Data{bytes.Repeat([]byte("a"), size), bytes.Repeat([]byte("b"), size)}
	})
}

// large lists messages whose AMQP encoding cannot be rebuilt from a JMS body and a small stored
// header.
var large = map[string]struct {
	sent   *wire.Message
	format message.Format
	body   int // body size that other protocols see
	trace  int // length of the "trace" property
}{
	"data sections":      {sections(10_000), message.Bytes, 20_000, 0},
	"huge data sections": {sections(store.MaxHeader), message.Bytes, 2 * store.MaxHeader, 0},
	"sequences":          {with(func(w *wire.Message) { w.Body = wire.Sequence{{make([]byte, 20_000)}, {true}} }), message.Stream, 20_007, 0},
	"invalid text":       {with(func(w *wire.Message) { w.Body = wire.Value{Value: strings.Repeat("x", 20_000) + "\xff"} }), message.Text, 20_003, 0},
	"huge map":           {withValue(wire.Map{{Key: "k", Value: make([]byte, 5<<20)}}), message.Map, 5<<20 + 12, 0},
	"properties":         {traced(70_000), message.Text, 1, 70_000},
	"more properties":    {traced(200_000), message.Text, 1, 200_000},
	"huge properties":    {traced(2 * store.MaxHeader), message.Text, 1, 2 * store.MaxHeader},
}

func wantJMSForm(t *testing.T, m *message.Message, format message.Format, body, trace int) {
	t.Helper()
	v, _ := m.Property("trace")
	text, _ := v.(string)
	if _, native := m.Property(propNative); native || m.Format != format || len(m.Body) != body || len(text) != trace {
		t.Errorf("other protocols get format %d (native: %t) with %d bytes and a trace of %d", m.Format, native, len(m.Body), len(text))
	}
}

func TestLargeMessageKeepsBytesAndJMSForm(t *testing.T) {
	for name, c := range large {
		t.Run(name, func(t *testing.T) {
			m := stored(t, transformRouted(t, JMS, c.sent, c.format))
			if size := len(m.AppendHeader(nil)); size > maxHeader+100 {
				t.Errorf("the header has %d bytes", size)
			}
			wantJMSForm(t, payload.Portable(m), c.format, c.body, c.trace)
		})
	}
}

// A dead-lettered message gains a failure cause and loses its expiration. Its body keeps its
// encoding.
func TestDeadLetterKeepsOtherBytes(t *testing.T) {
	all := map[string]*wire.Message{
		"number":           with(func(w *wire.Message) { w.Body = wire.Value{Value: int32(5)} }),
		"invalid property": with(func(w *wire.Message) { w.ApplicationProperties[0].Value = "\xff" }),
		"data sections":    sections(10_000), "properties": traced(70_000),
	}
	for name, w := range all {
		t.Run(name, func(t *testing.T) {
			w.Properties.AbsoluteExpiryTime = wire.Some(wire.Timestamp(now.UnixMilli()))
			deadLettered := stored(t, JMS.Message(wire.AppendMessage(nil, w), 0, now)).With("cause", "expired")
			deadLettered.Expiration = 0
			delivered := deliver(deadLettered, 0)
			got, err := wire.DecodeLeniently(delivered)
			if err != nil {
				t.Fatal(err)
			}
			if cause, _ := got.ApplicationProperties.Get("cause"); cause != "expired" || got.Properties.AbsoluteExpiryTime.Set || got.Header != nil && got.Header.TTL.Set {
				t.Errorf("cause %v, expiry %v, header %+v", cause, got.Properties.AbsoluteExpiryTime, got.Header)
			}
			if !bytes.HasSuffix(delivered, wire.AppendMessage(nil, &wire.Message{Body: w.Body})) || !bytes.Contains(delivered, wire.AppendValue(nil, w.ApplicationProperties[0].Value)) {
				t.Error("the body or a property has changed")
			}
		})
	}
}

func TestUndecodableValueAffectsNoOtherValue(t *testing.T) {
	var deep any
	for range 100 {
		deep = []any{deep}
	}
	for name, c := range map[string]struct{ sent, mapped any }{
		"invalid text":    {"a\xffb", "a\uFFFDb"},
		"invalid runs":    {"é\xff\xc3\uFFFD\xf0\x9f", "é\uFFFD\uFFFD\uFFFD"},
		"invalid symbol":  {wire.Symbol("\xff"), "\uFFFD"},
		"deep list":       {deep, nil},
		"wrong composite": {wire.Described{Descriptor: uint64(wire.TypeHeader), Value: "x"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			m := transformRouted(t, JMS, with(func(w *wire.Message) {
				w.ApplicationProperties = slices.Insert(w.ApplicationProperties, 0, wire.Pair{Key: "p", Value: c.sent}, wire.Pair{Key: "\xfe", Value: true})
				w.Properties.Subject = wire.Some("\xff")
			}), message.Text)
			if got, _ := m.Property("p"); !reflect.DeepEqual(got, c.mapped) {
				t.Errorf("the property is %#v, want %#v", got, c.mapped)
			}
		})
	}
	transformRouted(t, JMS, with(func(w *wire.Message) { w.Body = wire.Value{Value: deep} }), message.Bytes)
}

// Stores can have large messages in forms that Accept does not choose. They must remain readable.
func TestOtherStoredFormsOfLargeMessages(t *testing.T) {
	before := wire.AppendMessage(nil, &wire.Message{ApplicationProperties: wire.Map{{Key: "p", Value: uint32(1)}}})
	data := wire.AppendMessage(nil, &wire.Message{Body: wire.Data{[]byte("ab")}})
	properties := []message.Property{{Name: propEncoding, Value: int16(2)}, {Name: "p", Value: int32(1)}}
	for name, m := range map[string]*message.Message{
		"parted": {Body: []byte("ab"), Properties: properties, Native: &message.Native{Form: message.Parted, Before: before, Properties: 2}},
		"packed": {Body: slices.Concat(before, data), Properties: append(properties[:2:2], message.Property{Name: propNative, Value: true})},
	} {
		m.Format, m.Priority = message.Bytes, defaultPriority
		m = stored(t, m)
		if got := deliver(m, 0); !bytes.Equal(got, slices.Concat(before, data)) || payload.Portable(m) != m {
			t.Errorf("%s: an AMQP consumer gets %q, or the message is converted", name, got)
		}
	}
}

func TestPropertiesBeyondTheHeader(t *testing.T) {
	many := routed()
	for i := range 30_000 {
		many.ApplicationProperties = append(many.ApplicationProperties, wire.Pair{Key: fmt.Sprint("key", i), Value: int32(1)})
	}
	for want, w := range map[string]*wire.Message{"<nil>": traced(2 * store.MaxHeader), "broker.memory": traced(1 << 20), "short properties": many} {
		for _, transformer := range []Transformer{JMS, Native} {
			_, err := transformer.Accept(wire.AppendMessage(nil, w), 0, now, 1<<20)
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("transformer %d: got %v, want %q", transformer, err, want)
			}
		}
	}
}

func TestAcceptAllocatesOnlyRepairedText(t *testing.T) {
	const size = 6 << 20
	text, binary := strings.Repeat("a", size), make([]byte, size)
	for name, c := range map[string]struct {
		sent    *wire.Message
		copies  uint64
		refused bool
	}{
		"map":            {withValue(wire.Map{{Key: "k", Value: text}}), 0, false},
		"list":           {withValue([]any{string(binary)}), 0, false},
		"invalid text":   {withValue(strings.Repeat("a\xff", size/2)), 2, false},
		"data sections":  {sections(size / 2), 0, false},
		"correlation id": {with(func(w *wire.Message) { w.Properties.CorrelationID = binary }), 0, true},
		"footer":         {with(func(w *wire.Message) { w.Footer = wire.Map{{Key: wire.Symbol("k"), Value: binary}} }), 0, true},
	} {
		sent := wire.AppendMessage(nil, c.sent)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		m, err := JMS.Accept(sent, 0, now, 512<<10)
		runtime.ReadMemStats(&after)
		if n := after.TotalAlloc - before.TotalAlloc; n > c.copies*size+size/2 || (err != nil) != c.refused {
			t.Errorf("%s: allocated %d bytes, error %v", name, n, err)
		}
		if err == nil && !bytes.Equal(deliver(stored(t, m), 0), sent) {
			t.Errorf("%s: the message has changed", name)
		}
	}
}

func TestLargestMapIsConverted(t *testing.T) {
	const size = 99 << 20
	m := JMS.Message(wire.AppendMessage(nil, withValue(wire.Map{{Key: "k", Value: make([]byte, size)}})), 0, now)
	wantJMSForm(t, payload.Portable(m), message.Map, size+12, 0)
}

// A broker drops delivery annotations, and its limits do not count them.
func TestMessageKeepsNoDroppedSection(t *testing.T) {
	now := time.Now()
	accept := func(note string) *message.Message {
		encoded := wire.AppendMessage(nil, &wire.Message{Header: &wire.Header{Durable: wire.Some(true)},
			DeliveryAnnotations: wire.Map{{Key: wire.Symbol("x-opt-note"), Value: note}}, Body: wire.Data{[]byte("body")}})
		m := JMS.Message(encoded, 0, now)
		if note != "" {
			clear(encoded)
		}
		return m
	}
	got, want := accept(strings.Repeat("x", 100_000)), accept("")
	if !bytes.Equal(got.AppendHeader(nil), want.AppendHeader(nil)) || string(got.Body) != "body" {
		t.Errorf("the message is %+v, want %+v", got, want)
	}
}
