package mapping

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/payload/jms"
	"github.com/quorate/quorate/internal/message"
)

type ownBudget struct{}

func (ownBudget) Reserve(convert func(*budget.Hold) error) (*budget.Hold, error) {
	h := budget.New(0).Hold(budget.Convert, nil)
	return h, convert(h)
}

func TestLargeEncodingEqualsTheUsualOne(t *testing.T) {
	body, now := bytes.Repeat([]byte("é"), 70_000), time.Now()
	deflated, err := openwire.Deflate(openwire.TypeBytesMessage, body)
	if err != nil {
		t.Fatal(err)
	}
	all := []*message.Message{{Format: message.Text, Body: body[1:]}}
	for _, format := range []message.Format{message.Plain, message.Text, message.Bytes, message.Object, message.Map} {
		all = append(all, &message.Message{Format: format, Body: body})
	}
	for _, limit := range []int{1, len(body)} {
		all = append(all, &message.Message{Format: message.Bytes, Body: deflated, Wire: &message.Wire{Compressed: true, InflateLimit: limit}})
	}
	for _, name := range []string{"jms", "native", "raw"} {
		transformer, _ := ParseTransformer(name)
		for _, sent := range []any{wire.Data{body}, wire.Data{body, body}, wire.Value{Value: string(body)}, wire.Sequence{{body}}} {
			all = append(all, transformer.Message(wire.AppendMessage(nil, &wire.Message{Body: sent}), 7, now))
		}
	}
	for i, m := range all {
		for j, d := range []*broker.Delivery{{Message: m}, {Message: m, Count: 1}, {Message: m.With(prefixFooter+"f", "v").With("added", "v")}} {
			for _, user := range []string{"", "ann"} {
				d.Message.UserID = user
				want, format := Append(nil, d, now)
				got, err := EncodeLarge(ownBudget{}, d, now)
				if err != nil || got.Format != format || !bytes.Equal(slices.Concat(got.Parts...), want) {
					t.Errorf("message %d, delivery %d, user %q: the encodings differ (%v)", i, j, user, err)
				}
			}
		}
	}
}

// AMQP sections that have crossed a bridge are exempt from the size limit for conversions.
func TestForwardedSectionsNeedNoConversion(t *testing.T) {
	sections := wire.AppendMessage(nil, &wire.Message{Body: wire.Data{[]byte("x")}})
	for w, want := range map[*message.Wire]bool{nil: true, {Sender: "ann"}: true, {Resent: true}: true, {Compressed: true}: false} {
		m := &message.Message{Format: message.Bytes, Body: sections, Wire: w}
		if got := storedAsAMQP(m.With(propNative, true)); got != want {
			t.Errorf("with %+v: got %t, want %t", w, got, want)
		}
	}
}

// An application can copy the properties of a request without a body to its reply.
func TestCopiedPropertiesHideNoBody(t *testing.T) {
	now := time.Now()
	request := JMS.Message(wire.AppendMessage(nil, &wire.Message{MessageAnnotations: wire.Map{{Key: annotationType, Value: int8(0)}}}), 0, now)
	for _, format := range []message.Format{message.Text, message.Bytes} {
		for _, size := range []int{0, 10, 140_000} {
			reply := &message.Message{Format: format, Body: bytes.Repeat([]byte("x"), size), Properties: request.Properties}
			large, err := EncodeLarge(ownBudget{}, &broker.Delivery{Message: reply}, now)
			if err != nil {
				t.Fatal(err)
			}
			sections := slices.Concat(large.Parts...)
			w, err := wire.DecodeMessage(sections)
			if err != nil {
				t.Fatal(err)
			}
			kind, _ := w.MessageAnnotations.Get(string(annotationType))
			if empty := size == 0; (w.Body == nil) != empty || (kind == int8(0)) != empty || !bytes.HasSuffix(sections, reply.Body) {
				t.Errorf("%v of %d bytes: got the body %T and the message type %v", format, size, w.Body, kind)
			}
		}
	}
}

// Qpid JMS cannot read a reply as the type of its request.
func TestCopiedMessageTypeMustFitTheBody(t *testing.T) {
	entries, _ := openwire.AppendMap(nil, []openwire.Property{{Name: "a", Value: "b"}})
	items, _ := openwire.AppendStream(nil, []any{"a"})
	requests := map[int8]*wire.Message{
		1: {Body: wire.Data{{1}}, Properties: &wire.Properties{ContentType: wire.Some(wire.Symbol("application/x-java-serialized-object"))}},
		2: {Body: wire.Value{Value: wire.Map{}}}, 3: {Body: wire.Data{{1}}}, 4: {Body: wire.Sequence{{"a"}}}, 5: {Body: wire.Value{Value: "a"}},
	}
	for _, reply := range []struct {
		format message.Format
		body   []byte
		keeps  []int8
	}{
		{message.Text, []byte("x"), []int8{3, 5}},
		{message.Text, nil, []int8{3, 5}},
		{message.Bytes, nil, []int8{1, 3, 5}},
		{message.Bytes, bytes.Repeat([]byte("x"), 140_000), []int8{1, 3, 5}},
		{message.Bytes, bytes.Repeat([]byte{0xff}, 140_000), []int8{1, 3}},
		{message.Object, []byte{0xac, 0xed}, []int8{1, 3}},
		{message.Map, entries, []int8{2}},
		{message.Stream, items, []int8{4}},
	} {
		for kind, request := range requests {
			request.MessageAnnotations = wire.Map{{Key: annotationType, Value: kind}}
			m := &message.Message{Format: reply.format, Body: reply.body, Properties: JMS.Message(wire.AppendMessage(nil, request), 0, time.Now()).Properties}
			large, err := EncodeLarge(ownBudget{}, &broker.Delivery{Message: m}, time.Now())
			if err != nil {
				t.Fatal(err)
			}
			w, err := wire.DecodeMessage(slices.Concat(large.Parts...))
			if err != nil {
				t.Fatal(err)
			}
			got, _ := w.MessageAnnotations.Get(string(annotationType))
			if keeps := slices.Contains(reply.keeps, kind); (got == kind) != keeps || kind == 1 && w.Properties.ContentType.Set != keeps {
				t.Errorf("%v of %d bytes in reply to type %d: got the type %v and the content type %q", m.Format, len(m.Body), kind, got, w.Properties.ContentType.Value)
			}
		}
	}
}

// delivered returns a message as an AMQP consumer receives it.
func delivered(t *testing.T, m *message.Message) *wire.Message {
	t.Helper()
	large, err := EncodeLarge(ownBudget{}, &broker.Delivery{Message: m, Destination: m.Destination}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	w, err := wire.DecodeMessage(slices.Concat(large.Parts...))
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// Without the annotation, Qpid JMS sends its reply to the kind of destination that it consumes from.
func TestReplyAddressGetsItsType(t *testing.T) {
	big := make([]byte, 140_000)
	for addresses, want := range map[[2]string]any{
		{"q", "r"}: nil, {"topic://t", "r"}: int8(0), {"temp-queue://t", "queue://r"}: int8(0),
		{"q", "topic://r"}: int8(1), {"q", "temp-queue://r"}: int8(2), {"q", "temp-topic://r"}: int8(3),
	} {
		for i, body := range []any{nil, wire.Data{{1}}, wire.Data{big}, wire.Data{big, big}, wire.Value{Value: []any{uint8(1), big}}} {
			sent := wire.AppendMessage(nil, &wire.Message{Properties: &wire.Properties{To: wire.Some(addresses[0]), ReplyTo: wire.Some(addresses[1])}, Body: body})
			w := delivered(t, JMS.Message(sent, 0, time.Now()))
			got, _ := w.MessageAnnotations.Get(string(annotationReplyTo))
			if w.MessageAnnotations = nil; got != want || !bytes.Equal(wire.AppendMessage(nil, w), sent) {
				t.Errorf("%s with body %d: got the type %v, want %v and no other change", addresses, i, got, want)
			}
		}
	}
}

// A STOMP client forwards the annotations of Qpid JMS as strings, and may change the addresses.
func TestForwardedAnnotationsSuitQpidJMS(t *testing.T) {
	m := &message.Message{Destination: ParseAddress("q"), ReplyTo: ParseAddress("topic://r"), Format: message.Bytes, Body: []byte("x")}
	want := wire.Map{{Key: annotationDestination, Value: int8(0)}, {Key: annotationReplyTo, Value: int8(1)}, {Key: annotationType, Value: int8(3)},
		{Key: wire.Symbol("x-opt-delivery-time"), Value: int64(3)}}
	for _, p := range want {
		m = m.With(prefixAnnotation+keyText(p.Key), "3")
	}
	if got := delivered(t, m).MessageAnnotations; !slices.Equal(got, want) {
		t.Errorf("got %#v, want %#v", got, want)
	}
}

func TestConversionRestoresNoRemovedProperty(t *testing.T) {
	for _, name := range []string{"quorate-original-topic", "ActiveMQ.Retain", "duplicate-id"} {
		sent := &wire.Message{ApplicationProperties: wire.Map{{Key: name, Value: "true"}}, Body: wire.Data{make([]byte, maxDuplicated), {1}}}
		m := JMS.Message(wire.AppendMessage(nil, sent), 0, time.Now()).Without(name)
		if _, restored := jms.Convert(m).Property(name); restored {
			t.Errorf("%s has returned", name)
		}
	}
}

// The copies of a body near the size limit would exceed the node's memory.
func TestUpdatedMessageSharesItsBody(t *testing.T) {
	big, now := bytes.Repeat([]byte("x"), 140_000), time.Now()
	for id, shares := range map[string]bool{"id": true, "\x00Sw": false} { // the second resembles the start of a body
		for i, body := range []any{wire.Value{Value: string(big)}, wire.Data{big, big}, wire.Value{Value: []any{uint8(1), big}}} {
			sent := &wire.Message{Properties: &wire.Properties{MessageID: id, ReplyTo: wire.Some("topic://r")}, Body: body}
			d := &broker.Delivery{Message: JMS.Message(wire.AppendMessage(nil, sent), 0, now).With("added", "v")}
			want, _ := Append(nil, d, now)
			got, err := EncodeLarge(ownBudget{}, d, now)
			if err != nil || shares && got.Memory != nil || !bytes.Equal(slices.Concat(got.Parts...), want) {
				t.Errorf("body %d with the id %q is copied or changed (%v)", i, id, err)
			}
		}
	}
}
