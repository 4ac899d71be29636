package edge_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
)

// eachChange runs a test with a failover and with a planned transfer.
func eachChange(t *testing.T, cfg master.Config, test func(t *testing.T, k *cluster, change func())) {
	simulate(t, "crash", func(t *testing.T) { k := newCluster(t, cfg); test(t, k, k.Crash) })
	simulate(t, "transfer", func(t *testing.T) { k := newCluster(t, cfg); test(t, k, k.Transfer) })
}

func inGroup(m *message.Message, seq int32) *message.Message {
	m.GroupID, m.GroupSeq = m.ID, seq
	return m
}

// receives sends a message, and checks that c receives it with the given JMSXGroupFirstForConsumer.
func (c *client) receives(m *message.Message, first bool) *broker.Delivery {
	c.t.Helper()
	c.send(nil, m)
	synctest.Wait()
	if len(c.got) == 0 {
		c.t.Fatalf("the consumer has not received %s", m.ID)
	}
	d := c.expect(m.ID)[0]
	if d.First != first {
		c.t.Fatalf("%s has First %v", m.ID, d.First)
	}
	return d
}

// preferred adds a consumer that gets every group without an owner.
func (k *cluster) preferred() *client {
	c := k.connect(k.b, "")
	c.subscribe(broker.Spec{Destination: q, Priority: 9})
	return c
}

func TestGroupsKeepTheirConsumer(t *testing.T) {
	eachChange(t, master.Config{}, func(t *testing.T, k *cluster, change func()) {
		c, long := k.connect(k.a, ""), strings.Repeat("x", 300)
		c.consume("*")
		c.ack(nil, c.receives(inGroup(stored(q, "idle"), 0), true), c.receives(inGroup(volatile(q, long), 0), true))
		held := c.receives(inGroup(stored(q, "held"), 0), true)
		c.receives(inGroup(volatile(q, "volatile"), 0), true)
		k.preferred()
		change()
		change()
		check(t, finish(t, func(done func(error)) {
			held.Sub.Settle(held.ID, held.ID, broker.Outcome{Result: broker.Failed}, nil, done)
		}))
		if !c.expect("held")[0].First {
			t.Error("the redelivery of the first message lacks First")
		}
		for _, name := range []string{"idle", long, "held", "volatile"} {
			c.receives(inGroup(stored(q, name), 0), false)
		}
	})
}

func TestGroupsOfATemporaryQueueKeepTheirConsumer(t *testing.T) {
	eachChange(t, master.Config{}, func(t *testing.T, k *cluster, change func()) {
		c := k.connect(k.a, "")
		temp, err := c.TempDestination(message.TempQueue, "")
		check(t, err)
		c.subscribe(broker.Spec{Destination: temp})
		c.ack(nil, c.receives(inGroup(volatile(temp, "g"), 0), true))
		c.subscribe(broker.Spec{Destination: temp, Priority: 9})
		change()
		c.receives(inGroup(volatile(temp, "g"), 0), false)
	})
}

func TestEndedGroupsStayEnded(t *testing.T) {
	eachChange(t, master.Config{}, func(t *testing.T, k *cluster, change func()) {
		c := k.connect(k.a, "")
		c.consume(q.Name)
		c.ack(nil, c.receives(inGroup(stored(q, "closed"), -1), true))
		held := []*broker.Delivery{c.receives(inGroup(stored(q, "closing"), -1), true), c.receives(inGroup(stored(q, "dropped"), 0), true)}
		_, err := k.Broker.DropGroup(t.Context(), q.Name, "dropped")
		check(t, err)
		next := k.preferred()
		synctest.Wait()
		change()
		c.ack(nil, held...)
		for _, name := range []string{"closed", "closing", "dropped"} {
			next.receives(inGroup(stored(q, name), 0), true)
		}
	})
}

func TestGroupsAfterLostFrames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		c := k.connect(k.a, "")
		c.consume(q.Name)
		c.ack(nil, c.receives(inGroup(stored(q, "moved"), 0), true), c.receives(inGroup(stored(q, "closing"), 0), true))
		next := k.preferred()
		k.a.LoseAnswers()
		_, err := k.Broker.DropGroup(t.Context(), q.Name, "moved")
		check(t, err)
		next.ack(nil, next.receives(inGroup(stored(q, "moved"), 0), true))
		next.send(nil, inGroup(stored(q, "closing"), -1))
		synctest.Wait()
		k.Crash()
		c.expect("closing")
		next.receives(inGroup(stored(q, "moved"), 0), false)
		if n := k.a.KnownGroups(); n != 0 {
			t.Errorf("the edge of the former owner still has %d groups", n)
		}
	})
}

// withObjectMemory returns limits under which objects may take the given bytes.
func withObjectMemory(bytes int) master.Limits {
	return master.Limits{Budget: budget.NewOfSize(limits.BaseMemory, int64(bytes)*4/3+1)}
}

func TestMemoryBoundsGroups(t *testing.T) {
	for name, c := range map[string]struct{ objectBytes, sent, kept int }{"plenty": {240 << 20, 1100, 1100}, "scarce": {4 << 20, 1100, 1024}, "exhausted": {4 * 100 * 520, 150, 100}} {
		simulate(t, name, func(t *testing.T) {
			k := newCluster(t, master.Config{Limits: withObjectMemory(c.objectBytes)})
			owner := k.connect(k.a, "")
			s := owner.consume(q.Name)
			for i := range c.sent {
				owner.ack(nil, owner.receives(inGroup(volatile(q, fmt.Sprintf("%04d", i)), 0), true))
			}
			k.Crash()
			groups, err := k.Broker.Groups(t.Context(), q.Name)
			check(t, err)
			if len(groups) != c.kept || k.a.KnownGroups() != c.kept || groups[0].Name != fmt.Sprintf("%04d", c.sent-c.kept) {
				t.Errorf("the master has %d groups and the edge %d, want the last %d", len(groups), k.a.KnownGroups(), c.kept)
			}
			check(t, finish(t, s.Close))
			until(t, "the memory is released", func() bool { return k.Broker.GroupBytes() == 0 })
		})
	}
}

func TestDeletedQueueLeavesNoGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		c := k.connect(k.a, "")
		temp, err := c.TempDestination(message.TempQueue, "")
		check(t, err)
		c.subscribe(broker.Spec{Destination: temp})
		c.ack(nil, c.receives(inGroup(volatile(temp, "g"), 0), true))
		check(t, c.ForceDeleteTemp(temp))
		until(t, "both ends forget the group", func() bool { return k.Broker.GroupBytes() == 0 && k.a.KnownGroups() == 0 })
	})
}

// Consumers that join a new queue together do not join it in the order of their age.
func TestActiveExclusiveConsumerStaysActive(t *testing.T) {
	eachChange(t, master.Config{}, func(t *testing.T, k *cluster, change func()) {
		c := k.connect(k.a, "")
		for _, pattern := range []string{"x.*", "*.*", "x.>", "*.>"} {
			c.subscribe(broker.Spec{Destination: queue(pattern), Exclusive: true})
		}
		active := func() (all []broker.Subscription) {
			for i := range 8 {
				d := c.receives(stored(queue("x."+numbered(i)), "m"), false)
				c.ack(nil, d)
				all = append(all, d.Sub)
			}
			return all
		}
		before := active()
		if change(); !slices.Equal(active(), before) {
			t.Error("a queue has changed its exclusive consumer")
		}
	})
}

func TestQueueWaitsForConsumersOnlyOnce(t *testing.T) {
	eachChange(t, withPolicy(func(p *policy.Policy) { p.ConsumersBeforeDispatch = 2 }), func(t *testing.T, k *cluster, change func()) {
		c := k.connect(k.a, "")
		c.consume("waiting")
		c.send(nil, stored(queue("waiting"), "early"))
		c.consume(q.Name)
		second := c.consume(q.Name)
		synctest.Wait()
		check(t, finish(t, second.Close))
		change()
		c.receives(stored(q, "m"), false)
	})
}

func TestDeclineMovesOnlyItsGroup(t *testing.T) {
	eachChange(t, master.Config{}, func(t *testing.T, k *cluster, change func()) {
		c := k.connect(k.a, "")
		c.subscribe(broker.Spec{Destination: q, Prefetch: 1})
		c.ack(nil, c.receives(inGroup(stored(q, "idle"), 0), true))
		c.ack(nil, c.receives(inGroup(stored(q, "parked"), 0), true))
		large := c.receives(inGroup(stored(q, "large"), 0), true)
		other := k.preferred()
		c.send(nil, inGroup(stored(q, "parked"), 0))
		synctest.Wait()
		large.Sub.Decline(large, "too large")
		other.expect("large")
		if synctest.Wait(); len(c.got) == 0 {
			t.Fatal("the consumer has lost another group")
		}
		c.ack(nil, c.expect("parked")...)
		change()
		c.receives(inGroup(stored(q, "idle"), 0), false)
	})
}

func TestIdleQueueGivesUpGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{Limits: withObjectMemory(4 * 100 * 520)})
		c := k.connect(k.a, "")
		c.consume("*")
		send := func(name string, groups int, first bool) {
			for i := range groups {
				c.ack(nil, c.receives(inGroup(volatile(queue(name), fmt.Sprintf("%04d", i)), 0), first))
			}
		}
		send("idle", 100, true)
		send("busy", 30, true)
		<-time.After(time.Minute)
		send("busy", 30, false)
		if n := k.a.KnownGroups(); n != 100 {
			t.Errorf("%d groups remain, want 100", n)
		}
	})
}
