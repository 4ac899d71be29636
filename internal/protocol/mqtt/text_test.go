package mqtt

import (
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func topicNamed(name string) message.Destination {
	return message.Destination{Kind: message.Topic, Name: name}
}

// post sends a persistent message directly to the broker, as if it came from a protocol other than
// MQTT.
func (s *fixture) post(m message.Message) {
	s.Helper()
	m.Persistent = true
	if _, err := s.Broker.Post(s.Context(), &m); err != nil {
		s.Fatal(err)
	}
}

func TestTextFromOtherProtocols(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		s := newFixture(t, wire.V5, Options{})
		sub, long := s.subscriber("sub", 1, "#", persistent), strings.Repeat("ä", 40_000)
		s.post(message.Message{
			Destination: topicNamed("a*b.c>\n\xff"), ReplyTo: topicNamed("r.>"), CorrelationID: long,
			Properties: []message.Property{
				{Name: "trace\t", Value: "one\r\ntwo"}, {Name: "long", Value: long}, {Name: "bad", Value: "\x00\xed\xa0\x80\u0085\uFFFE"},
				{Name: "grows", Value: strings.Repeat("\x01", 30_000)}, {Name: contentType, Value: "text\x7f"}, {Name: "n", Value: int32(1)},
			},
		})
		expected := userProperties("trace ", "one  two", "bad", "\uFFFD\uFFFD\uFFFD\uFFFD \uFFFD", "n", "1").Set(wire.ContentType, wire.ResponseTopic)
		expected.ContentType, expected.ResponseTopic = "text\uFFFD", "r/>"
		s.equal("properties", sub.receive("a*b/c> \uFFFD", "").Properties, expected)
	})
}

func TestControlCharactersAreRefused(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		s := newFixture(t, wire.V5, Options{})
		pub := s.client("pub")
		for _, p := range []*wire.Properties{
			userProperties("a", "\t"), userProperties("\u009f", "a"),
			(&wire.Properties{ContentType: "\n"}).Set(wire.ContentType), (&wire.Properties{ResponseTopic: "\uFDD0"}).Set(wire.ResponseTopic),
		} {
			pub.send(&wire.Publish{Topic: "t", QoS: 1, ID: 1, Properties: p})
			s.equal("PUBACK", want[*wire.Ack](pub).Code, wire.ImplementationSpecific)
			c := dial(t, s.address, s.v)
			c.send(&wire.Connect{Version: s.v, Will: &wire.Publish{Topic: "t", Properties: p}})
			s.equal("CONNACK", want[*wire.Connack](c).Code, wire.ImplementationSpecific)
		}
		pub.send(&wire.Publish{Topic: "$reserved", QoS: 1, ID: 1})
		s.equal("PUBACK for a reserved topic", want[*wire.Ack](pub).Code, wire.NotAuthorized)
	})
}

func TestAdvisoryTopicHasNoWildcard(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		sub, _ := login(t, address, "sub")
		sub.subscribe(0, "ActiveMQ/Advisory/Consumer/Topic/a/#")
		other, _ := login(t, address, "other")
		other.subscribe(0, "a/+/#")
		sub.receive("ActiveMQ/Advisory/Consumer/Topic/a/*/>", "")
	})
}

// TestCommaInNames checks topics and client IDs that contain a comma. It uses a persistent session
// because, with virtual topics, the client ID of such a session becomes part of a queue name.
func TestCommaInNames(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		const topic, client = "geo/52.5,13.4", "hall/1,a.b"
		for _, virtual := range []bool{false, true} {
			s := newFixture(t, wire.V311, Options{VirtualTopics: virtual})
			s.subscriber(client, 1, topic, persistent).disconnect()
			s.send(wire.Publish{Topic: topic, QoS: 1, Retain: true}, "x")
			s.Failover()
			sub := s.client(client, persistent)
			sub.receive(topic, "x")
			sub.sync()
			s.subscriber("later", 1, "#").receive(topic, "x")
		}
	})
}

// TestStoredSubscriptionWithComma covers a filter with a comma that was stored as a
// subscription to two topics.
func TestStoredSubscriptionWithComma(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		s := newFixture(t, wire.V311, Options{})
		c, err := s.Broker.Connect(broker.ConnInfo{ClientID: "sub", Protocol: "mqtt"}, solo.Idle{})
		if err == nil {
			_, err = c.Subscribe(broker.Spec{Destination: topicNamed("a,b"), DurableName: "AT_LEAST_ONCE:a,b"})
		}
		if err != nil {
			t.Fatal(err)
		}
		c.Close()
		s.post(message.Message{Destination: topicNamed("a"), Body: []byte("old")})
		sub := s.client("sub", persistent)
		sub.receive("a", "old")
		sub.sync()
		s.Failover()
		s.send(wire.Publish{Topic: "a,b", QoS: 1}, "new")
		sub = s.client("sub", persistent)
		sub.receive("a,b", "new")
		sub.send(&wire.Unsubscribe{ID: 1, Filters: []string{"a,b"}})
		want[*wire.Suback](sub)
		s.equal("durable subscriptions and notes", []int{durables(s.Node, "sub"), len(s.Broker.Noted(subscriptionNote))}, []int{0, 0})
	})
}

// FuzzText checks that toText returns only text that is valid in MQTT, and that every topic that a
// client may publish to is unchanged by conversion.
func FuzzText(f *testing.F) {
	for _, s := range []string{"a/b.c", "*,>", "\uFE50,\uFDD0", "\x00\xff\n", "\U0010FFFF+#"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		if text, ok := toText(s); ok && (!utf8.ValidString(text) || strings.ContainsFunc(text, func(r rune) bool {
			return unicode.IsControl(r) || unicode.Is(unicode.Noncharacter_Code_Point, r)
		})) {
			t.Errorf("%q becomes %q", s, text)
		}
		if name := brokerName(s); checkTopic(s) == nil && (topicName(name) != s || strings.Contains(name, ",")) {
			t.Errorf("topic %q is %q in the broker and arrives as %q", s, name, topicName(name))
		}
	})
}
