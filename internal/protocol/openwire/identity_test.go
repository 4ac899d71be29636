package openwire

import (
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// copies checks that deliveries share one JMSMessageID but have distinct identities (producer ID
// and sequence number), so that a Java client does not treat them as duplicates.
type copies struct {
	t     *testing.T
	shown string
	seen  map[string]bool
}

func copiesOf(t *testing.T, m *wire.Message) *copies {
	return &copies{t, m.MessageID.String(), map[string]bool{}}
}

func (c *copies) check(all ...*wire.MessageDispatch) {
	c.t.Helper()
	for _, d := range all {
		id := d.Message.MessageID
		if id.String() != c.shown || c.seen[id.Identity()] {
			c.t.Fatalf("received %s with the identity %s, want %s with none of %v", id, id.Identity(), c.shown, c.seen)
		}
		c.seen[id.Identity()] = true
	}
}

func TestDeadLettersHaveTheirOwnIdentity(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "ID:c")
		m := p.message("a,b,c", "order")
		p.mustSucceed(m)
		seen := copiesOf(t, m)
		for i, queue := range []string{"a", "b", "c"} {
			p.consume(queue, int64(i+1), 10)
			p.mustSucceed(ack(wire.AckPoison, p.next()))
		}
		p.consume("ActiveMQ.DLQ", 4, 10)
		before := []*wire.MessageDispatch{p.next(), p.next(), p.next()}
		seen.check(before...)

		n.Failover()
		p = login(t, address, "ID:d")
		p.consume("ActiveMQ.DLQ", 1, 10)
		for _, d := range before {
			if got, want := p.next().Message.MessageID, d.Message.MessageID; got.Identity() != want.Identity() || got.String() != want.String() {
				t.Errorf("%s (%s) is %s (%s) after a failover", want, want.Identity(), got, got.Identity())
			}
		}
	})
}

func TestOperatorCopiesHaveTheirOwnIdentity(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "ID:c")
		m := p.message("archive", "order")
		p.mustSucceed(m)
		seen, work := copiesOf(t, m), message.Destination{Kind: message.Queue, Name: "work"}
		seen.seen[m.MessageID.Identity()] = true
		p.consume("work", 1, 10)
		for range 2 {
			if done, err := n.Broker.Copy(t.Context(), "archive", master.Selection{ID: seen.shown}, work); done != 1 || err != nil {
				t.Fatalf("copied %d, %v", done, err)
			}
			seen.check(p.next())
		}
		if c, err := n.Broker.Move(t.Context(), "archive", master.Selection{ID: seen.shown}, work); c.Done != 1 || err != nil {
			t.Fatalf("moved %+v, %v", c, err)
		}
		moved := p.next()
		seen.check(moved)

		dlq := p.consume("ActiveMQ.DLQ", 2, 10)
		p.mustSucceed(ack(wire.AckPoison, moved))
		seen.check(p.next())
		p.mustSucceed(&wire.RemoveInfo{ObjectID: dlq, LastDeliveredSequenceID: wire.NothingDelivered})
		if done, err := n.Broker.SendBack(t.Context(), "ActiveMQ.DLQ", master.Selection{}); done.Done != 1 || err != nil {
			t.Fatalf("retried %d, %v", done, err)
		}
		seen.check(p.next())
	})
}

func TestFanOutToOneConsumer(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		for _, kind := range []wire.Type{wire.TypeQueue, wire.TypeTopic} {
			_, address := serve(t, master.Config{}, Options{})
			p := login(t, address, "ID:c")
			p.mustSucceed(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: p.id, SessionID: 1, Value: 1}, Destination: &wire.Destination{Kind: kind, Name: "to.*"}, PrefetchSize: 10})
			m := p.message("to.a,to.b", "order")
			m.Destination.Kind = kind
			p.mustSucceed(m)
			if first, second := p.next(), p.next(); kind == wire.TypeQueue {
				copiesOf(t, m).check(first, second)
			} else if a, b := first.Message.MessageID.Identity(), second.Message.MessageID.Identity(); a != b {
				t.Errorf("the identities are %s and %s, so a failover: client would not drop the second copy", a, b)
			}
		}
	})
}

// If a new client reuses the message IDs of an earlier client, the broker gives its messages
// distinct identities, so that downstream brokers do not discard them as duplicates.
func TestReusedProducerID(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		var m *wire.Message
		for range 2 {
			p := login(t, address, "ID:c", func(i *wire.ConnectionInfo) { i.FaultTolerant = true })
			m = p.message("q", "order")
			p.mustSucceed(m)
			p.mustSucceed(&wire.RemoveInfo{ObjectID: &wire.ConnectionID{Value: p.id}})
		}
		p := login(t, address, "ID:reader")
		p.consume("q", 1, 10)
		copiesOf(t, m).check(p.next(), p.next())
	})
}

func TestDeadLettersOfThePreviousRelease(t *testing.T) {
	seen := &copies{t, "ID:c:1:1:1", map[string]bool{}}
	for _, from := range []struct{ name, subscription string }{{"a", ""}, {"b", ""}, {"b", "client:one"}, {"b", "client:two"}} {
		m := &message.Message{ID: seen.shown, Original: message.Destination{Kind: message.Topic, Name: from.name},
			Properties: []message.Property{{Name: "dlqDeliveryFailureCause", Value: ""}, {Name: "originalSubscription", Value: from.subscription}}}
		seen.check(new(outgoing).dispatch(&consumer{}, &broker.Delivery{Message: m, Destination: message.Destination{Kind: message.Queue, Name: "dlq"}}, 0))
	}
}

// A client of an old protocol version receives no text form of the message ID, so it derives the
// JMSMessageID from the identity (producer ID and sequence number).
func TestCopyWithoutTextView(t *testing.T) {
	o := &outgoing{noTextView: true}
	o.setID((&message.Message{ID: "ID:c:1:1:1"}).WithIdentity("ID:copy:1:1:1"), 0)
	if got := o.id.Identity(); got != "ID:c:1:1:1" {
		t.Errorf("the client sees %s", got)
	}
}

// An origin names a queue. A client that could choose it would make the next broker drop the
// messages of a queue for which the client has no permission.
func TestClientCannotChooseAnOrigin(t *testing.T) {
	own, other := message.Destination{Kind: message.Queue, Name: "own"}, message.Destination{Kind: message.Queue, Name: "other"}
	victim := &message.Message{ID: "ID:app:1:1:1:1", Destination: other}
	record := victim.WithIdentity("ID:x").Succeeding(victim, message.Holder{Destination: other}, message.Holder{Destination: own}).Identity
	c := &connection{id: wire.ConnectionID{Value: record}}
	w := &wire.Message{MessageID: &wire.MessageID{TextView: "ID:shown", ProducerID: &wire.ProducerID{ConnectionID: record}, ProducerSequenceID: 1}}
	m := &message.Message{ID: "ID:shown", Identity: c.identityOf(w), Destination: own}
	if got := m.OriginIn(own); got.Destination != own {
		t.Errorf("the message is forwarded with the origin %v", got)
	}
}

// A message with the ID of another connection keeps its JMSMessageID.
func TestForeignMessageID(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		p.consume("q", 1, 10)
		for owner, separated := range map[string]bool{"ID:other-1": true, "other": false} {
			m := p.message("q", "1")
			m.MessageID.ProducerID = &wire.ProducerID{ConnectionID: owner, SessionID: 1, Value: 1}
			p.mustSucceed(m)
			got, sent := p.receive("1")[0].Message.MessageID, m.MessageID
			if got.String() != sent.String() || (got.Identity() != sent.Identity()) != separated {
				t.Errorf("sent %s, received %s with the identity %s", sent, got, got.Identity())
			}
		}
	})
}
