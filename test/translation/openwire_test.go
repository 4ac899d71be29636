package translation

import (
	"slices"
	"strings"
	"testing"
	"time"

	amqpwire "github.com/quorate/quorate/internal/codec/amqp"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
)

// openwire is the address of a broker's OpenWire port. Its send method takes a value of type jms.
type openwire string

func (openwire) name() string { return "OpenWire" }

// A jms is a message of a JMS client. Its properties replace those of the embedded Message.
type jms struct {
	wire.Message
	properties []wire.Property
}

func (o openwire) connect(t *testing.T, handle func(wire.Data)) *peer.Peer {
	t.Helper()
	p, err := peer.Open(t.Context(), dial(t, string(o)), peer.Options{Handle: handle})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	return p
}

func (o openwire) send(t *testing.T, topic string, m any) {
	t.Helper()
	p := o.connect(t, nil)
	producer := p.Producer(1)
	to := &wire.Destination{Kind: wire.TypeTopic, Name: topic}
	if err := p.Ask(t.Context(), &wire.ProducerInfo{ProducerID: producer, Destination: to}); err != nil {
		t.Fatal(err)
	}
	j := m.(jms)
	w := j.Message
	w.Destination, w.ProducerID, w.MessageID = to, producer, &wire.MessageID{ProducerID: producer, ProducerSequenceID: 1}
	if j.properties != nil {
		w.Properties = must(wire.AppendMap(nil, j.properties))
	}
	if err := p.Ask(t.Context(), &w); err != nil {
		t.Fatal(err)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// messages subscribes to a topic and returns the received messages.
func (o openwire) messages(t *testing.T, topic string) <-chan *wire.Message {
	t.Helper()
	got := make(chan *wire.Message, 1)
	p := o.connect(t, func(d wire.Data) {
		if m, ok := d.(*wire.MessageDispatch); ok {
			got <- m.Message
		}
	})
	consumer := &wire.ConsumerInfo{ConsumerID: p.Consumer(1), Destination: &wire.Destination{Kind: wire.TypeTopic, Name: topic}, PrefetchSize: 10}
	if err := p.Ask(t.Context(), consumer); err != nil {
		t.Fatal(err)
	}
	return got
}

func (o openwire) subscribe(t *testing.T, topic string) func(time.Duration) string {
	t.Helper()
	got := o.messages(t, topic)
	return func(wait time.Duration) string {
		select {
		case m := <-got:
			return printJMS(m)
		case <-time.After(wait):
			return nothing
		}
	}
}

// printJMS prints a message as a JMS client sees it.
func printJMS(m *wire.Message) string {
	var x text
	x.line("JMSMessageID", m.MessageID.String())
	x.line("JMSDestination", destination(m.Destination))
	for _, f := range []struct {
		name, value string
		blank       wire.Blank
	}{
		{"JMSCorrelationID", m.CorrelationID, wire.BlankCorrelationID}, {"JMSType", m.JMSType, wire.BlankJMSType},
		{"JMSXGroupID", m.GroupID, wire.BlankGroupID}, {"JMSXUserID", m.UserID, wire.BlankUserID}, {"JMSReplyTo", destination(m.ReplyTo), 0},
	} {
		if f.value != "" || m.Blank&f.blank != 0 {
			x.line(f.name, f.value)
		}
	}
	if m.GroupSequence != 0 {
		x.line("JMSXGroupSeq", m.GroupSequence)
	}
	x.line("JMSDeliveryMode", map[bool]string{true: "PERSISTENT", false: "NON_PERSISTENT"}[m.Persistent])
	x.line("JMSPriority", m.Priority)
	x.line("JMSExpiration", moment(m.Expiration))
	x.line("JMSTimestamp", moment(m.Timestamp))
	properties, err := wire.DecodeMap(m.Properties)
	if err != nil {
		x.line("properties", err.Error())
	}
	slices.SortFunc(properties, func(a, b wire.Property) int { return strings.Compare(a.Name, b.Name) })
	for _, p := range properties {
		x.line("property "+p.Name, p.Value)
	}
	x.line("body", jmsBody(m))
	return x.String()
}

func destination(d *wire.Destination) string {
	if d == nil {
		return ""
	}
	return map[wire.Type]string{wire.TypeQueue: "queue", wire.TypeTopic: "topic", wire.TypeTempQueue: "temp-queue", wire.TypeTempTopic: "temp-topic"}[d.Kind] + "://" + d.Name
}

func jmsBody(m *wire.Message) any {
	b := body{kind: map[wire.Type]string{
		wire.TypeMessage: "Message", wire.TypeTextMessage: "TextMessage", wire.TypeBytesMessage: "BytesMessage",
		wire.TypeMapMessage: "MapMessage", wire.TypeStreamMessage: "StreamMessage", wire.TypeObjectMessage: "ObjectMessage",
	}[m.Kind]}
	var err error
	switch {
	case m.Kind == wire.TypeBytesMessage:
		b.value = m.Content
	case m.Content == nil:
	case m.Kind == wire.TypeTextMessage:
		var s []byte
		s, err = wire.DecodeText(m.Content)
		b.value = string(s)
	case m.Kind == wire.TypeMapMessage:
		var all []wire.Property
		all, err = wire.DecodeMap(m.Content)
		slices.SortFunc(all, func(a, b wire.Property) int { return strings.Compare(a.Name, b.Name) })
		b.value = all
	case m.Kind == wire.TypeStreamMessage:
		b.value, err = wire.DecodeStream(m.Content)
	default:
		b.value = m.Content
	}
	if err != nil {
		b.value = err.Error()
	}
	return b
}

// TestSameIdentifier checks that two AMQP messages with the same message-id get different OpenWire
// sequence numbers. A Java client discards a message whose producer and sequence number it has
// seen.
func TestSameIdentifier(t *testing.T) {
	protocols := serve(t)
	got := protocols[0].(openwire).messages(t, "T")
	var before *wire.MessageID
	for range 2 {
		protocols[2].send(t, "T", &amqpwire.Message{Properties: &amqpwire.Properties{MessageID: "m"}, Body: amqpwire.Value{Value: "x"}})
		var id *wire.MessageID
		select {
		case m := <-got:
			id = m.MessageID
		case <-time.After(patience):
			t.Fatal("no message was received")
		}
		if id.String() != "ID:m" {
			t.Errorf("JMSMessageID is %s", id)
		}
		if before != nil && *before.ProducerID == *id.ProducerID && before.ProducerSequenceID == id.ProducerSequenceID {
			t.Errorf("%+v was received twice", id)
		}
		before = id
	}
}
