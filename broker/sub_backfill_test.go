package broker_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/access"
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

// The backfill skips the messages that its user may not read.
func TestBackfillFailsIfThePermissionsChange(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		users, all := access.NewUsers(), []string{"all"}
		users.Add("ann", "pw", "all")
		full := &access.Guard{Login: users, Permissions: &access.Permissions{Entries: []access.Entry{{Kind: access.Topic, Pattern: ">", Read: all, Write: all, Admin: all}}}}
		var guard atomic.Pointer[access.Guard]
		guard.Store(full)
		n := solo.Start(t, broker.Config{Access: guard.Load})
		connect := func(id string) *client {
			c, err := dial(t, n.Clients(), broker.ConnInfo{ClientID: id, User: "ann", Password: "pw"})
			check(t, err)
			return c
		}
		c, spec := connect("id"), broker.Spec{Destination: topic("t.*"), DurableName: "d", Retroactive: true}
		c.send(nil, stored(topic("t.a"), "retained").With("ActiveMQ.Retain", true))
		n.Hold(true, false)
		subscribed := make(chan error, 1)
		go func() { _, err := c.Subscribe(spec); subscribed <- err }()
		synctest.Wait()
		guard.Store(full.WithoutPermissions())
		n.Broker.AccessChanged()
		n.Hold(false, false)
		if await(t, subscribed) == nil {
			t.Error("the subscription is confirmed")
		}
		c.Conn.Close()
		guard.Store(full)
		c = connect("id")
		c.subscribe(spec)
		c.expectOnly(topic("t.a"), "retained")
	})
}
