package edge_test

import (
	"crypto/rand"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// The subscriber gets each earlier message once, whichever entry of its backfill is the master's last.
func TestInterruptedBackfill(t *testing.T) {
	body := make([]byte, 1<<20)
	solo.InterruptEverywhere(t, master.Config{}, func(t *testing.T, n *solo.Interruption) {
		connect := func(b broker.Broker, id string) *client {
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
	t.Run("new subscription", func(t *testing.T) { checkRevocationDuringBackfill(t, false) })
	t.Run("replacement", func(t *testing.T) { checkRevocationDuringBackfill(t, true) })
}

func checkRevocationDuringBackfill(t *testing.T, replaces bool) {
	solo.Test(t, func(t *testing.T) {
		users, all := access.NewUsers(), []string{"all"}
		users.Add("ann", "pw", "all")
		full := &access.Guard{Login: users, Permissions: &access.Permissions{Entries: []access.Entry{{Kind: access.Topic, Pattern: ">", Read: all, Write: all, Admin: all}}}}
		var guard atomic.Pointer[access.Guard]
		guard.Store(full)
		n := solo.Start(t, master.Config{Access: guard.Load})
		connect := func(id string) *client {
			c, err := dial(t, n.Clients(), broker.ConnInfo{ClientID: id, User: "ann", Password: "pw"})
			check(t, err)
			return c
		}
		c, spec := connect("id"), broker.Spec{Destination: topic("t.*"), DurableName: "d", Retroactive: true}
		c.send(nil, stored(topic("t.a"), "retained").With("ActiveMQ.Retain", true))
		if replaces {
			check(t, finish(t, c.subscribe(broker.Spec{Destination: topic("old"), DurableName: "d"}).Close))
		}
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

func TestBackfillFlagsARetriedMessageThatHadAnExpiration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		c, m := k.connect(k.a, "id"), stored(topic("t"), "1")
		c.subscribe(broker.Spec{Destination: topic("t"), DurableName: "idle", Pull: true})
		s := c.subscribe(broker.Spec{Destination: topic("t"), DurableName: "rejects"})
		m.Expiration = time.Now().Add(time.Hour).UnixMilli()
		c.send(nil, m)
		c.reject(nil, c.expect("1")[0])
		check(t, finish(t, s.Close))
		_, err := k.Broker.SendBack(t.Context(), "ActiveMQ.DLQ", master.Selection{})
		check(t, err)
		c.subscribe(broker.Spec{Destination: topic("t"), DurableName: "new", Retroactive: true, Backfill: true})
		if !c.expect("1", "1")[1].Redelivered {
			t.Error("the second copy has no redelivered flag")
		}
	})
}

func TestSelectorsReadTheDestinationOfTheCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		forward := func(from, to string) policy.Composite {
			return policy.Composite{Destination: topic(from), ForwardOnly: true, Forward: []policy.Forward{{Destination: topic(to)}}}
		}
		aware := policy.DefaultVirtualTopic()
		aware.SelectorAware = true
		k := newCluster(t, master.Config{Virtual: policy.Virtual{Topics: []policy.VirtualTopic{aware}, Composites: []policy.Composite{forward("in", "eu"), forward("eu", "t")}}})
		c := k.connect(k.a, "id")
		c.subscribe(broker.Spec{Destination: topic("t"), DurableName: "idle", Pull: true})
		c.send(nil, stored(topic("in"), "backlog"))
		c.subscribe(broker.Spec{Destination: topic("t"), DurableName: "new", Retroactive: true, Backfill: true, Selector: "JMSDestination = 'topic://eu'"})
		c.expect("backlog")
		c.subscribe(broker.Spec{Destination: queue("Consumer.X.VirtualTopic.A"), Selector: "JMSDestination NOT LIKE '%,%'"})
		c.send(nil, stored(topic("VirtualTopic.A,audit"), "listed"))
		c.expect("listed")
	})
}

// No refresh of the usage happens between the batches, because the simulated clock stands still.
func TestBackfillLeavesATenthOfTheStore(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n := solo.Start(t, master.Config{Limits: master.Limits{Store: 13 << 20}})
		c, err := dial(t, n.Clients(), broker.ConnInfo{ClientID: "id"})
		check(t, err)
		spec := broker.Spec{Destination: topic("t"), DurableName: "old", Pull: true}
		c.subscribe(spec)
		for i := range 4 {
			m := stored(topic("t"), fmt.Sprint(i))
			m.Body = make([]byte, 1<<20)
			rand.Read(m.Body)
			c.send(nil, m)
		}
		spec.DurableName, spec.Retroactive, spec.Backfill = "fits", true, true
		c.subscribe(spec)
		spec.DurableName = "takes the store to 92%"
		if _, err := c.Subscribe(spec); broker.KindOf(err) != broker.KindResourceLimit {
			t.Errorf("got %v, want a refusal", err)
		}
		for _, spec.DurableName = range []string{"NC-DS_far_t", "AT_LEAST_ONCE:t"} { // these begin without the replay
			c.subscribe(spec)
		}
		if used := n.Store.Usage().Used; used > 13<<20*9/10 {
			t.Errorf("the store has %d bytes", used)
		}
	})
}

// One source has the message as it was sent, and the other has the copy from the topic's retroactive buffer.
func TestBackfillRecognizesABufferedCopy(t *testing.T) {
	for name, tc := range map[string]struct{ to, via string }{"list": {to: "t,u"}, "bridge": {to: "t", via: "[far]"}} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, withPolicy(func(p *policy.Policy) { p.Recovery, p.AlwaysRetroactive = policy.RecoverCount, true }))
			c := k.connect(k.a, "id")
			c.subscribe(broker.Spec{Destination: topic("t"), DurableName: "sent", Pull: true})
			c.send(nil, stored(topic(tc.to), "1"))
			c.subscribe(broker.Spec{Destination: topic("t"), DurableName: "buffered", Pull: true, Via: tc.via})
			c.subscribe(broker.Spec{Destination: topic("t"), DurableName: "new", Retroactive: true, Backfill: true})
			c.expectOnly(topic("t"), "1")
		})
	}
}

func TestBackfillKeepsMessagesWithAReusedID(t *testing.T) {
	for _, second := range []string{"t", "u"} {
		simulate(t, second, func(t *testing.T) {
			k := newCluster(t, master.Config{})
			c := k.connect(k.a, "id")
			for _, name := range []string{"t", "u"} {
				c.subscribe(broker.Spec{Destination: topic(name), DurableName: name, Pull: true})
			}
			one, two := stored(topic("t"), "1"), stored(topic(second), "2")
			two.ID = one.ID
			c.send(nil, one)
			c.send(nil, two)
			c.subscribe(broker.Spec{Destination: topic("t,u"), DurableName: "new", Retroactive: true, Backfill: true})
			for _, want := range []string{"1", "2"} {
				if got := string(c.expect(one.ID)[0].Message.Body); got != want {
					t.Fatalf("got %q, want %q", got, want)
				}
			}
		})
	}
}

func TestBackfillKeepsAReusedIDWithinOneLogEntry(t *testing.T) {
	for _, second := range []string{"t", "u"} {
		simulate(t, second, func(t *testing.T) {
			k := newCluster(t, master.Config{})
			c := k.connect(k.a, "id")
			for i, name := range []string{"t", "t", "u"} {
				c.subscribe(broker.Spec{Destination: topic(name), DurableName: numbered(i), Pull: true})
			}
			one, two, tx := stored(topic("t"), "1"), stored(topic(second), "2"), c.begin()
			two.ID = one.ID
			c.send(tx, one, two)
			check(t, finish(t, tx.Commit))
			c.subscribe(broker.Spec{Destination: topic("t,u"), DurableName: "new", Retroactive: true, Backfill: true})
			if got := c.expectOnly(topic("t"), one.ID, one.ID); string(got[0].Message.Body) == string(got[1].Message.Body) {
				t.Fatalf("got %q twice", got[0].Message.Body)
			}
		})
	}
}

func TestBackfillKeepsTheOrderWithinOneLogEntry(t *testing.T) {
	for _, ahead := range []string{"a", "b"} {
		simulate(t, ahead, func(t *testing.T) {
			k, to := newCluster(t, master.Config{}), topic("t")
			c, late := k.connect(k.a, "id"), k.connect(k.a, "late")
			for _, name := range []string{"a", "b"} {
				c.subscribe(broker.Spec{Destination: to, DurableName: name, Pull: name != ahead})
			}
			tx := c.begin()
			c.send(tx, stored(to, "1"), stored(to, "2"))
			check(t, finish(t, tx.Commit))
			c.ack(nil, c.expect("1", "2")[0])
			late.subscribe(broker.Spec{Destination: to, DurableName: "new", Retroactive: true, Backfill: true})
			late.expectOnly(to, "1", "2")
		})
	}
}
