package broker_test

import (
	"testing"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// The subscriber gets each earlier message once, whichever entry of its backfill is the master's last.
func TestInterruptedBackfill(t *testing.T) {
	body := make([]byte, 1<<20)
	solo.InterruptEverywhere(t, broker.Config{}, func(t *testing.T, n *solo.Interruption) {
		connect := func(b *broker.Broker, id string) *client {
			c, err := dial(t, b, broker.ConnInfo{ClientID: id})
			check(t, err)
			return c
		}
		old, c := connect(n.Broker, "old"), connect(n.Clients(), "new")
		old.subscribe(broker.Spec{Destination: topic("t.a"), DurableName: "d", Pull: true})
		full := stored(topic("t.a"), "full")
		full.Body = body // ends the first batch
		old.send(nil, stored(topic("t.b"), "retained").With("ActiveMQ.Retain", true), full, stored(topic("t.a"), "last"))

		spec := broker.Spec{Destination: topic("t.*"), DurableName: "d", Retroactive: true, Backfill: true}
		var err error
		n.Interrupt(func() { _, err = c.Subscribe(spec) })
		if n.ThroughEdge() {
			check(t, err)
		} else {
			c = connect(n.Clients(), "new")
			c.subscribe(spec)
		}
		c.expectOnly(topic("t.a"), "retained", "full", "last")
	})
}
