package client_test

import (
	"errors"
	"math"
	"net"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/client"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
)

func (u *user) next(s *client.Subscription) *client.Delivery {
	u.t.Helper()
	d, err := s.Receive(u.ctx)
	u.must(err)
	return d
}

func TestDestinationSpellings(t *testing.T) {
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		for spelling, want := range map[string]string{"topic://a": "/topic/a", "TOPIC:b": "/topic/b", "queue://c": "/queue/c", "d": "/queue/d",
			"queue://queue/e": "/queue/queue/e", "temp-queue://f": "/temp-queue/f"} {
			s := u.subscribe(client.Spec{Destination: spelling})
			u.must(u.Send(u.ctx, &client.Message{Destination: spelling, Headers: []client.Header{{Name: "JMSReplyTo", Value: spelling}}}))
			if d := u.next(s); d.Header("destination") != want || d.Header("reply-to") != want {
				t.Errorf("%s has become %v", spelling, d.Headers)
			}
		}
		for _, mistake := range []string{"", "tpoic://a", "/topics/a", "topic/a", "a,queue/b"} {
			_, err := u.Subscribe(u.ctx, client.Spec{Destination: mistake})
			if err == nil || u.Send(u.ctx, &client.Message{Destination: mistake}) == nil {
				t.Errorf("%q was accepted", mistake)
			}
		}
	})
}

func scalars() map[string]any {
	return map[string]any{"bool": true, "byte": int8(-1), "short": int16(2), "int": int32(500), "long": int64(math.MaxInt64), "float": float32(0.1),
		"double": 2.0, "huge": math.Inf(1), "char": client.Char('é'), "type": "a\x00\U0001f600", "empty": "", "bytes": []byte{0, 255}, "null": nil}
}

func TestPropertiesKeepTheirTypes(t *testing.T) {
	h := open(t)
	u := h.dial(t, "tcp", client.Options{})
	sent, want := scalars(), scalars()
	sent["small"], want["small"] = 7, int32(7)
	sent["large"], want["large"] = 1<<40, int64(1<<40)
	want["header"] = "1"
	headers := []client.Header{{Name: "int", Value: "replaced"}, {Name: "header", Value: "1"}, {Name: "header", Value: "2"}}
	u.must(u.Send(u.ctx, &client.Message{Destination: "q", Properties: sent, Headers: headers}))
	d := u.next(u.subscribe(client.Spec{Destination: "q", Selector: "no_convert_string_expressions:int > 100 AND small = 7 AND bool"}))
	if got, err := d.Properties(); err != nil || !reflect.DeepEqual(got, want) || d.Header("int") != "500" {
		t.Errorf("got %#v (%v) and the headers %v", got, err, d.Headers)
	}
}

func TestMapsKeepTheirTypes(t *testing.T) {
	h := open(t)
	nested := scalars()
	nested["map"] = scalars()
	for _, from := range []string{"stomp", "tcp"} {
		for _, to := range []string{"stomp", "tcp"} {
			sender, receiver := h.dial(t, from, client.Options{}), h.dial(t, to, client.Options{})
			s := receiver.subscribe(client.Spec{Destination: from + to})
			for _, want := range []map[string]any{nested, {}, {"one": "entry"}} {
				sender.must(sender.Send(sender.ctx, &client.Message{Destination: from + to, Map: want}))
				if got, err := receiver.next(s).Map(); err != nil || !reflect.DeepEqual(got, want) {
					t.Errorf("from %s to %s: got %#v (%v), want %#v", from, to, got, err, want)
				}
			}
		}
	}
}

func TestSTOMPRefusesWhatItCannotCarry(t *testing.T) {
	h := open(t)
	stomp, openwire := h.dial(t, "stomp", client.Options{}), h.dial(t, "tcp", client.Options{})
	list := map[string]any{"list": []any{int32(1), "a", int32(2)}}
	for _, m := range []client.Message{
		{Properties: map[string]any{"amount": 500}}, {Properties: map[string]any{"type": "order"}},
		{Properties: map[string]any{"text": "a\x00"}}, {Map: list},
	} {
		m.Destination = "topic://t"
		if err := stomp.Send(stomp.ctx, &m); !errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("%+v: got %v", m, err)
		}
		openwire.must(openwire.Send(openwire.ctx, &m))
	}

	overSTOMP, overOpenWire := stomp.subscribe(client.Spec{Destination: "topic://u"}), openwire.subscribe(client.Spec{Destination: "topic://u"})
	openwire.must(openwire.Send(openwire.ctx, &client.Message{Destination: "topic://u", Map: list}))
	if got, err := openwire.next(overOpenWire).Map(); err != nil || !reflect.DeepEqual(got, list) {
		t.Errorf("OpenWire delivers %#v, %v", got, err)
	}
	d := stomp.next(overSTOMP)
	if _, err := d.Map(); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("Map returns %v", err)
	}
	if _, err := d.Properties(); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("Properties returns %v", err)
	}

	deep := map[string]any{}
	for range 15 { // too deep for the broker's JSON parser, which would leave it a text
		deep = map[string]any{"a": deep, "b": true}
	}
	if _, refused := errors.AsType[*client.ServerError](stomp.Send(stomp.ctx, &client.Message{Destination: "q", Map: deep})); !refused {
		t.Error("the broker has accepted a map that it cannot convert")
	}
}

func TestInvalidMessages(t *testing.T) {
	cyclic := map[string]any{}
	cyclic["self"] = cyclic
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		for want, m := range map[string]client.Message{
			`"when": JMS has no type for time.Duration`: {Properties: map[string]any{"when": time.Second}},
			"belongs in Headers":                        {Properties: map[string]any{"JMSXGroupID": "g"}},
			"has no name":                               {Properties: map[string]any{"": "a"}},
			"a string is not valid UTF-8":               {Map: map[string]any{"a": "\xff"}},
			"send it as bytes":                          {Text: true, Body: []byte("\xff")},
			"cannot have a Body":                        {Map: map[string]any{}, Body: []byte("a")},
			"levels deep":                               {Map: cyclic},
		} {
			m.Destination = "q"
			if err := u.Send(u.ctx, &m); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want an error with %q", err, want)
			}
		}
	})
}

// TestKindsOfBody sends each kind of JMS message as the Java client would.
func TestKindsOfBody(t *testing.T) {
	values, _ := wire.AppendStream(nil, []any{"a"})
	cases := []struct {
		sent wire.Message
		kind client.BodyKind
		body string
	}{
		{wire.Message{Kind: wire.TypeMessage}, client.NoBody, ""},
		{wire.Message{Kind: wire.TypeTextMessage}, client.TextBody, ""},
		{wire.Message{Kind: wire.TypeTextMessage, Content: wire.AppendText(nil, []byte("a\x00"))}, client.TextBody, "a\x00"},
		{wire.Message{Kind: wire.TypeBytesMessage}, client.BytesBody, ""},
		{wire.Message{Kind: wire.TypeMapMessage}, client.MapBody, `{"map":""}`},
		{wire.Message{Kind: wire.TypeStreamMessage, Content: values}, client.StreamBody, `{"stream":{"item":[{"string":"a"}]}}`},
		{wire.Message{Kind: wire.TypeObjectMessage, Content: []byte("\xac\xed")}, client.ObjectBody, "\xac\xed"},
		{wire.Message{Kind: wire.TypeBlobMessage, RemoteBlobURL: "file:/a"}, client.OmittedBody, ""},
	}
	forEachProtocol(t, func(t *testing.T, h *testBroker, u *user) {
		socket, err := net.Dial("tcp", strings.TrimPrefix(h.urls["tcp"], "tcp://"))
		u.must(err)
		java, err := peer.Open(u.ctx, socket, peer.Options{Inactivity: -1, Login: wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: "ID:java"}, ClientID: "java"}})
		u.must(err)
		defer java.Close()
		producer := java.Producer(1)
		u.must(java.Ask(u.ctx, &wire.ProducerInfo{ProducerID: producer}))
		s := u.subscribe(client.Spec{Destination: "q"})
		for i, c := range cases {
			m := c.sent
			m.ProducerID, m.Destination = producer, &wire.Destination{Kind: wire.TypeQueue, Name: "q"}
			m.MessageID = &wire.MessageID{ProducerID: producer, ProducerSequenceID: int64(i + 1)}
			u.must(java.Ask(u.ctx, &m))
			d := u.next(s)
			if d.Kind != c.kind || string(d.Body) != c.body || d.Header("remoteBlobUrl") != m.RemoteBlobURL {
				t.Errorf("%v arrives as %s with the body %q and the headers %v", m.Kind, d.Kind, d.Body, d.Headers)
			}
			if _, err := d.Map(); (err == nil) != (c.kind == client.MapBody) {
				t.Errorf("Map of %v returns %v", m.Kind, err)
			}
		}
		u.send("q", "a\x00")
		if d := u.next(s); d.Kind != client.TextBody {
			t.Errorf("a text with NUL arrives as %s", d.Kind)
		}
	})
}
