package client

import (
	"reflect"
	"testing"

	"github.com/quorate/quorate/internal/client/endpoint"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

func TestPropertiesDoNotPassForHeaders(t *testing.T) {
	const text, mapped = wire.TypeTextMessage, wire.TypeMapMessage
	for _, c := range []struct {
		kind        wire.Type
		name, value string
		kept        bool
	}{
		{mapped, "content-length", "0", false},
		{text, "JMSReplyTo", "/queue/other", false},
		{text, "duplicate-id", "1", false},
		{text, "JMSXUserID", "admin", false},
		{text, "redelivered", "true", false},
		{text, "original-destination", "/queue/other", true},
		{text, "transformation", "jms-byte", true},
		{mapped, "transformation", "jms-map-json", true},
		{text, "type", "order", true},
		{text, "transaction", "7", true},
	} {
		encoded, err := wire.AppendMap(nil, []wire.Property{{Name: c.name, Value: c.value}})
		if err != nil {
			t.Fatal(err)
		}
		p := newOpenwire(&Options{}, &endpoint.Target{})
		codec := &openwireCodec{conn: &connection{c: &Client{}}, protocol: p}
		in, err := codec.dispatched(&wire.MessageDispatch{ConsumerID: &wire.ConsumerID{},
			Message: &wire.Message{Kind: c.kind, MessageID: &wire.MessageID{ProducerID: p.producer}, Properties: encoded}})
		if err != nil {
			t.Fatal(err)
		}
		if got := in.delivery.Header(c.name); (got == c.value) != c.kept {
			t.Errorf("%+v: the header is %q", c, got)
		}
	}
}

func TestCompressedContentLength(t *testing.T) {
	compressed, err := wire.Deflate(wire.TypeBytesMessage, make([]byte, 500))
	if err != nil {
		t.Fatal(err)
	}
	p := newOpenwire(&Options{}, &endpoint.Target{})
	for want, content := range map[string][]byte{"500": compressed, "5": compressed[:5]} {
		m := &wire.Message{Kind: wire.TypeBytesMessage, MessageID: &wire.MessageID{ProducerID: p.producer}, Compressed: true, Content: content}
		kind, content := body(m)
		d := Delivery{Headers: p.headers(&wire.MessageDispatch{Message: m}, kind, content)}
		if got := d.Header("content-length"); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestForwardedPropertyChangesNoField(t *testing.T) {
	p := newOpenwire(&Options{}, &endpoint.Target{})
	want := wire.Message{MessageID: &wire.MessageID{ProducerID: p.producer}, Priority: 4, CorrelationID: "c", JMSType: "t", GroupID: "g",
		ReplyTo: &wire.Destination{Kind: wire.TypeQueue, Name: "r"}}
	for _, name := range []string{"expires", "priority", "JMSDeliveryMode", "JMSXGroupSeq", "JMSXGroupID", "correlation-id", "type", "reply-to"} {
		received, got := want, wire.Message{MessageID: want.MessageID}
		received.Properties, _ = wire.AppendMap(nil, []wire.Property{{Name: name, Value: "2"}})
		if err := p.setHeaders(&got, p.headers(&wire.MessageDispatch{Message: &received}, NoBody, nil), nil); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("the property %s has changed the message (%v)", name, err)
		}
	}
}

func TestEveryKindOfMessageHasItsBody(t *testing.T) {
	entries, _ := wire.AppendMap(nil, []wire.Property{{Name: "n", Value: int32(1)}})
	values, _ := wire.AppendStream(nil, []any{"a"})
	for want, m := range map[string]*wire.Message{
		`{"map":{"entry":{"string":"n","int":1}}}`: {Kind: wire.TypeMapMessage, Content: entries},
		`{"stream":{"item":[{"string":"a"}]}}`:     {Kind: wire.TypeStreamMessage, Content: values},
		"\xac\xed":                                 {Kind: wire.TypeObjectMessage, Content: []byte("\xac\xed")},
	} {
		if _, got := body(m); string(got) != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
