package mqtt

import (
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// TestIdentifierWaitsForTheLog checks that a QoS 2 packet identifier is reused only after the
// stored record of its exchange (a broker note) is deleted. Other subscriptions continue meanwhile.
func TestIdentifierWaitsForTheLog(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		s := newFixture(t, wire.V311, Options{Prefetch: 2 * rangeSize})
		sub := s.subscriber("sub", 2, "t", persistent)
		sub.subscribe(1, "other")
		s.send(wire.Publish{Topic: "t", QoS: 2}, numbers(rangeSize+1)...)
		first := sub.receive("t", "0").ID
		for _, payload := range numbers(rangeSize)[1:] {
			sub.receive("t", payload)
		}
		s.send(wire.Publish{Topic: "other", QoS: 1}, "x")
		sub.receive("other", "x")

		s.Hold(true, false)
		sub.ack(wire.TypePubrec, first)
		sub.ack(wire.TypePubrec, first) // a duplicate PUBREC gets no PUBREL until the first is committed
		sub.ping()
		s.Hold(false, false)
		sub.wantAck(wire.TypePubrel)

		s.Hold(true, false)
		sub.ack(wire.TypePubcomp, first)
		sub.ping()
		s.Hold(false, false)
		s.equal("identifier", sub.receive("t", "256").ID, first)
	})
}

// TestRedeliveryKeepsItsQoS checks that a message is redelivered with the QoS of its first
// delivery, even if a later SUBSCRIBE has changed the QoS of the subscription.
func TestRedeliveryKeepsItsQoS(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		for _, c := range []struct{ before, after byte }{{1, 0}, {2, 0}, {2, 1}, {1, 2}} {
			for _, virtual := range []bool{false, true} {
				s := newFixture(t, wire.V5, Options{VirtualTopics: virtual})
				sub := s.subscriber("sub", c.before, "t", persistent)
				s.send(wire.Publish{Topic: "t", QoS: 2}, "sent")
				id := want[*wire.Publish](sub).ID
				sub.subscribe(c.after, "t")
				s.Failover()
				sub = s.client("sub", persistent)
				m := sub.receive("t", "sent")
				s.equal("QoS and identifier", []any{m.QoS, m.ID}, []any{c.before, id})
				s.send(wire.Publish{Topic: "t", QoS: 2}, "new")
				s.equal("QoS of a new message", sub.receive("t", "new").QoS, c.after)
				sub.send(&wire.Unsubscribe{ID: 1, Filters: []string{"t"}})
				want[*wire.Suback](sub)
				s.equal("notes after UNSUBSCRIBE", len(s.Broker.Noted(formerNote)), 0)
			}
		}
	})
}

// TestRefusedReplacement checks that an existing subscription continues if the broker refuses a
// SUBSCRIBE that would raise its QoS.
func TestRefusedReplacement(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		s := newFixture(t, wire.V311, Options{})
		const advisory = "ActiveMQ/Advisory/x" // advisory topics allow no durable subscriptions
		sub := s.subscriber("sub", 0, advisory, persistent)
		s.equal("SUBACK", sub.subscribe(1, advisory), []wire.Code{wire.SubscribeFailed})
		s.send(wire.Publish{Topic: advisory}, "x")
		sub.receive(advisory, "x")

		s = newFixture(t, wire.V311, Options{MaxConsumers: 1})
		sub = s.subscriber("sub", 0, "t", persistent)
		s.equal("SUBACK at the limit", sub.subscribe(1, "t"), []wire.Code{1})
		s.send(wire.Publish{Topic: "t", QoS: 1}, "x")
		s.equal("QoS", sub.receive("t", "x").QoS, 1)
	})
}

// A retried dead letter keeps its topic, even if it has failed before or its queue has wildcards.
func TestRetriedDeadLetterKeepsItsTopic(t *testing.T) {
	for _, filter := range []string{"shop/rj/a", "shop/rj/#", "shop/+/a"} {
		solo.Run(t, filter, func(t *testing.T) {
			n, address := serve(t, master.Config{}, Options{VirtualTopics: true})
			sub, _ := login(t, address, "sub", mqtt5(600), keepSession)
			sub.subscribe(1, filter)
			pub, _ := login(t, address, "pub")
			pub.publish("shop/rj/a", "one")
			for range 3 {
				p := want[*wire.Publish](sub)
				if p.Topic != "shop/rj/a" || p.Properties != nil && len(p.Properties.User) > 0 {
					t.Fatalf("the message has the topic %q and the properties %+v", p.Topic, p.Properties)
				}
				sub.send(&wire.Ack{Kind: wire.TypePuback, ID: p.ID, Code: 0x80})
				pass(time.Second)
				if change, err := n.Broker.SendBack(t.Context(), "ActiveMQ.DLQ", master.Selection{}); change.Done != 1 || err != nil {
					t.Fatal(change, err)
				}
			}
		})
	}
}
