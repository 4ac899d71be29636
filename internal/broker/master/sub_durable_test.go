package master

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
)

// A client removes its durable subscription and disconnects before the removal is applied. Its next
// subscribe must create a new subscription, because the deleted one receives no messages.
func TestRemoveDurableThenDisconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		d := topicNamed("t")
		spec := broker.Spec{Destination: d, DurableName: "sub"}
		b := r.connect("B")
		if err := wait(t, b.subscribe(spec).Close); err != nil {
			t.Fatal(err)
		}
		resume := r.log.pause()
		removed := make(chan error, 1)
		go b.c.RemoveDurable("B", "sub", func(err error) { removed <- err })
		synctest.Wait()
		b.c.Close()
		await(t, removed)
		resume()
		synctest.Wait() // the name is in use until the removal is applied
		b = r.connect("B")
		s := b.subscribe(spec)
		r.connect("").send(persistent(d, "1"), nil)
		ack(t, b.expect("1")[0], false)
		if err := wait(t, s.Close); err != nil {
			t.Fatal(err)
		}
	})
}

// A message that enters the log right after a purge is delivered, even if the purge's context was
// canceled. If the purge reached the queue's state machine out of log order, the state machine
// would drop a message that the store still has.
func TestCancelledPurge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		d := queueNamed("q")
		a := r.connect("")
		a.send(persistent(d, "old"), nil)
		resume := r.log.pause()
		ctx, cancel := context.WithCancel(context.Background())
		purged := make(chan error, 1)
		go func() { purged <- r.b.Purge(ctx, "q") }()
		synctest.Wait()
		cancel()
		if err := await(t, purged); !errors.Is(err, broker.ErrUnknown) {
			t.Fatal(err)
		}
		sent := make(chan error, 1)
		if err := a.c.Send(broker.Producer{}, persistent(d, "new"), nil, func(err error) { sent <- err }); err != nil {
			t.Fatal(err)
		}
		resume()
		if err := await(t, sent); err != nil {
			t.Fatal(err)
		}
		a.subscribe(broker.Spec{Destination: message.Destination{Kind: message.Queue, Name: "q"}})
		a.expect("new")
	})
}

// A durable subscription with a consumer cannot be removed from any connection or session.
func TestRemoveDurableInUseElsewhere(t *testing.T) {
	r := newRig(t, nil)
	a, b := r.connect("A"), r.connect("B")
	d := topicNamed("t")
	a.subscribe(broker.Spec{Destination: d, DurableName: "s"})
	for _, line := range []broker.FullConn{b.c, b.c.Session(), a.c.Session()} {
		wantKind(t, wait(t, func(done func(error)) { line.RemoveDurable("A", "s", done) }), broker.KindInUse)
	}
	b.send(persistent(d, "1"), nil)
	a.expect("1")
}

// A durable subscription to several topics stores the messages of each, also after a failover. The
// order of the topic names does not matter.
func TestDurableToSeveralTopics(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("A")
	if err := wait(t, a.subscribe(broker.Spec{Destination: topicNamed("t,u.>"), DurableName: "s"}).Close); err != nil {
		t.Fatal(err)
	}
	a.send(persistent(topicNamed("t"), "1"), nil)
	r.failover()
	p := r.connect("")
	p.send(persistent(topicNamed("other"), "2"), nil)
	p.send(persistent(topicNamed("u.v"), "3"), nil)
	b := r.connect("A")
	b.subscribe(broker.Spec{Destination: topicNamed("u.>,t"), DurableName: "s"})
	b.expect("1", "3")
	b.c.Close()
	b = r.connect("A") // a different topic replaces the subscription
	b.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "s"})
	p.send(persistent(topicNamed("u.v"), "4"), nil)
	p.send(persistent(topicNamed("t"), "5"), nil)
	b.expect("5")
}

func TestDurablesAreRefused(t *testing.T) {
	r := newRig(t, func(c *Config) { c.NoDurables = true })
	_, err := r.connect("c").c.Subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "d"})
	wantKind(t, err, broker.KindInvalidArgument)
	r.connect("d").joinShared("t", "d", "", false) // ends with its last consumer
}

// joinShared opens a consumer of a shared subscription. owner is the subscription's client id, or
// "" for a global one.
func (o *client) joinShared(topic, name, owner string, lasts bool) broker.Subscription {
	o.t.Helper()
	return o.subscribe(broker.Spec{Destination: topicNamed(topic), DurableName: name, Group: broker.SharedBy(owner, lasts), Prefetch: 1})
}

// hasShared reports whether the store has a global shared subscription of that name.
func (r *rig) hasShared(name string, lasts bool) bool {
	for _, q := range r.st.Queues() {
		if q.Subscription != nil && q.Subscription.Client == broker.SharedBy("", lasts) && q.Subscription.Name == name {
			return true
		}
	}
	return false
}

// Each message of a shared subscription goes to one consumer. Unacknowledged messages wait for the
// next consumer, also after a failover. An unshared subscription with the same name has its own
// copies.
func TestSharedSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		a, b, own := r.connect("a"), r.connect("b"), r.connect("own")
		a.joinShared("t", "s", "", true)
		own.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "s"})
		own.sends(topicNamed("t"), 1, 1)
		one := a.expect("1")[0]
		b.joinShared("t", "s", "", true)
		own.sends(topicNamed("t"), 2, 3)
		b.expect("2")
		ack(t, one, false)
		a.expect("3")
		own.expect("1", "2", "3")
		r.failover()
		c := r.connect("c")
		first := c.joinShared("t", "s", "", true)
		ack(t, c.expect("2")[0], false)
		c.expect("3")
		wantKind(t, wait(t, func(done func(error)) { c.c.RemoveDurable(broker.SharedBy("", true), "s", done) }), broker.KindInUse)
		if err := wait(t, first.Close); err != nil {
			t.Fatal(err)
		}
		if err := wait(t, func(done func(error)) { c.c.RemoveDurable(broker.SharedBy("", true), "s", done) }); err != nil || r.hasShared("s", true) {
			t.Errorf("the removal returned %v, or the subscription still exists", err)
		}
	})
}

// A non-durable shared subscription ends with its last consumer. The next consumer creates a new
// one.
func TestSharedWhileUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		a, b := r.connect("a"), r.connect("b")
		first := a.joinShared("t", "s", "", false)
		a.sends(topicNamed("t"), 1, 2)
		a.expect("1")
		b.joinShared("t", "s", "", false)
		b.expect("2")
		b.c.Close()
		resume := r.log.pause()
		if err := wait(t, first.Close); err != nil {
			t.Fatal(err)
		}
		c, began := r.connect("c"), make(chan error)
		go func() {
			_, err := c.c.Subscribe(broker.Spec{Destination: topicNamed("u"), DurableName: "s", Group: broker.SharedBy("", false)})
			began <- err
		}()
		synctest.Wait() // Subscribe waits until the first subscription is deleted
		resume()
		if err := <-began; err != nil {
			t.Fatal(err)
		}
		a.sends(topicNamed("u"), 3, 3)
		c.expect("3")
		c.c.Close()
		synctest.Wait()
		if r.hasShared("s", false) {
			t.Error("the subscription still exists without a consumer")
		}
	})
}

// After a failover, consumers have one minute to return to a non-durable shared subscription.
func TestSharedWhileUsedAfterFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		a := r.connect("a")
		a.joinShared("t", "back", "", false)
		a.joinShared("t", "gone", "", false)
		r.connect("").sends(topicNamed("t"), 1, 1)
		a.expect("1", "1")
		r.b.PrepareStop()
		a.c.Close() // as in a shutdown, the connections close first
		synctest.Wait()
		r.failover()
		b := r.connect("a")
		b.joinShared("t", "back", "", false)
		b.expect("1")
		time.Sleep(nonDurableSharedGrace + time.Second)
		synctest.Wait()
		if !r.hasShared("back", false) || r.hasShared("gone", false) {
			t.Errorf("back exists: %v, gone exists: %v; want true and false", r.hasShared("back", false), r.hasShared("gone", false))
		}
	})
}

// A non-durable shared subscription is deleted if its only consumer disconnected during its
// creation.
func TestSharedWithoutConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		time.Sleep(nonDurableSharedGrace * 3 / 2) // past the grace period for consumers of the previous master
		a, resume, began := r.connect("a"), r.log.pause(), make(chan error)
		go func() {
			_, err := a.c.Subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "s", Group: broker.SharedBy("", false)})
			began <- err
		}()
		synctest.Wait()
		a.c.Close()
		if err := <-began; err == nil {
			t.Error("Subscribe succeeded on a closed connection")
		}
		resume()
		synctest.Wait()
		if !r.hasShared("s", false) {
			t.Fatal("the log did not create the subscription")
		}
		time.Sleep(nonDurableSharedGrace)
		synctest.Wait()
		if r.hasShared("s", false) {
			t.Error("the subscription still exists without a consumer")
		}
	})
}

// Consumers that concurrently change the selector of a shared subscription end up sharing one new
// subscription.
func TestSharedIsReplacedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		if err := wait(t, r.connect("old").joinShared("t", "s", "", true).Close); err != nil {
			t.Fatal(err)
		}
		resume, began := r.log.pause(), make(chan error)
		for _, id := range []string{"a", "b"} {
			c := r.connect(id).c
			go func() {
				_, err := c.Subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "s", Group: broker.SharedBy("", true), Selector: "x = 1"})
				began <- err
			}()
		}
		synctest.Wait() // both wait until the old subscription is deleted
		resume()
		for range 2 {
			if err := <-began; err != nil {
				t.Error(err)
			}
		}
	})
}

// TestSharedRefusals covers the subscriptions that JMS 2.0 forbids.
func TestSharedRefusals(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("a")
	a.joinShared("t", "shared", "a", true)
	a.joinShared("t", "live", "a", false)
	a.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "own"})
	for name, spec := range map[string]broker.Spec{
		"unshared with the name of a shared one":  {DurableName: "shared"},
		"shared with the name of an unshared one": {DurableName: "own", Group: broker.SharedBy("a", true)},
		"another selector while in use":           {DurableName: "shared", Group: broker.SharedBy("a", true), Selector: "x = 1"},
		"another selector, non-durable":           {DurableName: "live", Group: broker.SharedBy("a", false), Selector: "x = 1"},
		"exclusive with other consumers":          {DurableName: "shared", Group: broker.SharedBy("a", true), Exclusive: true},
	} {
		t.Run(name, func(t *testing.T) {
			spec.Destination = topicNamed("t")
			_, err := a.c.Subscribe(spec)
			wantKind(t, err, broker.KindInUse)
		})
	}
	a.joinShared("t", "own", "a", false) // a non-durable shared subscription has its own namespace
	a.joinShared("t", "own", "", true)
}

// A user who may not read a durable subscription does not see its backlog. Backlogs reports only
// that a subscription is hidden.
func TestBacklogsNeedPermission(t *testing.T) {
	r := newRig(t, withPermissions)
	if _, err := r.login("root").c.Subscribe(broker.Spec{Destination: topicNamed("t.t"), DurableName: "s"}); err != nil {
		t.Fatal(err)
	}
	for user, visible := range map[string]int{"r": 1, "w": 0} {
		if pending, hidden := r.login(user).c.Backlogs(); len(pending) != visible || hidden != (visible == 0) {
			t.Errorf("%s sees %v, hidden: %v", user, pending, hidden)
		}
	}
}

// quorate migrate must learn of a job that its BROWSE request does not list.
func TestBacklogsReportHiddenJobs(t *testing.T) {
	r := newRig(t, withPermissions)
	r.login("root").send(persistent(topicNamed("t.t"), "1").With(propDelay, int64(3_600_000)), nil)
	for user, want := range map[string]bool{"r": false, "w": true} {
		if _, hidden := r.login(user).c.Backlogs(); hidden != want {
			t.Errorf("hidden from %s: %v, want %v", user, hidden, want)
		}
	}
	r.cfg.NoScheduler = true
	r.failover()
	if _, hidden := r.login("root").c.Backlogs(); !hidden {
		t.Error("the scheduler is off and lists no job, but nothing is reported as hidden")
	}
}

func TestRetroactiveDurableStartsWithOtherBacklogs(t *testing.T) {
	large := strings.Repeat("x", 2*backfillBytes)
	for name, c := range map[string]struct {
		spec broker.Spec
		want []string
	}{
		"one topic":     {broker.Spec{Destination: topicNamed("a.1"), Backfill: true}, []string{"0", "1", "3", large}},
		"wildcard":      {broker.Spec{Destination: topicNamed("a.*"), Backfill: true}, []string{"0", "1", "2", "3", large}},
		"selector":      {broker.Spec{Destination: topicNamed("a.1"), Backfill: true, Selector: "JMSPriority <> 1"}, []string{"0", "3", large}},
		"not requested": {broker.Spec{Destination: topicNamed("a.1"), Retroactive: true}, nil},
	} {
		for _, failover := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, failover %v", name, failover), func(t *testing.T) {
				r := newRig(t, nil)
				other := r.connect("other")
				// No subscription has all messages, and some messages are in two of them.
				for name, selector := range map[string]string{"a.1": "JMSPriority <> 1", "a.>": "JMSPriority > 0", "b": ""} {
					other.subscribe(broker.Spec{Destination: topicNamed(name), DurableName: name, Selector: selector}).Close(nil)
				}
				for i, m := range [][2]string{{"a.1", "0"}, {"a.1", "1"}, {"a.2", "2"}, {"a.1", "3"}, {"b", "4"}, {"a.1", large}} {
					sent := persistent(topicNamed(m[0]), m[1])
					sent.ID, sent.Priority = fmt.Sprint("ID:", i), uint8(i)
					other.send(sent, nil)
				}
				c.spec.DurableName = "new"
				first := r.connect("c")
				first.subscribe(c.spec)
				other.send(persistent(topicNamed("a.1"), "live"), nil)
				first.c.Close()
				if failover {
					r.failover()
				}
				again := r.connect("c")
				again.subscribe(c.spec) // the subscription exists, so no message is copied again
				again.expect(c.want...)
				again.expect("live")
				again.nothing(r)
			})
		}
	}
}

func TestBackfillOfSeveralBatches(t *testing.T) {
	r := newRig(t, nil)
	c, topic := r.connect("c"), topicNamed("t")
	for _, name := range []string{"a", "b"} {
		c.subscribe(broker.Spec{Destination: topic, DurableName: name}).Close(nil)
	}
	const last = 2*backfillMessages + 1
	c.sends(topic, 1, last)
	c.subscribe(broker.Spec{Destination: topic, DurableName: "new", Backfill: true, Prefetch: 2 * last})
	for i := 1; i <= last; i++ {
		c.expect(fmt.Sprint(i))
	}
	c.nothing(r)
}

// A second backfill delivers each message once, although the copies from the first backfill have
// different log indexes than their originals.
func TestBackfillAfterAnotherBackfill(t *testing.T) {
	r := newRig(t, nil)
	c, topic := r.connect("c"), topicNamed("t")
	c.subscribe(broker.Spec{Destination: topic, DurableName: "first"}).Close(nil)
	for _, body := range []string{"1", "2", "3"} {
		m := persistent(topic, body)
		m.ID = "ID:" + body
		c.send(m, nil)
	}
	for _, name := range []string{"second", "third", "fourth"} {
		late := r.connect(name)
		late.subscribe(broker.Spec{Destination: topic, DurableName: name, Backfill: true})
		late.expect("1", "2", "3")
		late.nothing(r)
	}
}

func TestBackfillLeavesSpaceForProducers(t *testing.T) {
	var free atomic.Int64
	free.Store(1 << 30)
	r := newRig(t, func(c *Config) { c.Room = func() FreeSpace { return FreeSpace{Store: free.Load(), Temp: 1 << 30} } })
	a, topic := r.connect("a"), topicNamed("t")
	a.subscribe(broker.Spec{Destination: topic, DurableName: "old"}).Close(nil)
	for range 100 {
		a.send(persistent(topic, strings.Repeat("x", 20_000)), nil)
	}
	free.Store(100_000) // a twentieth of the backlog
	r.failover()
	b := r.connect("b")
	if _, err := b.c.Subscribe(broker.Spec{Destination: topic, DurableName: "new", Backfill: true}); broker.KindOf(err) != broker.KindResourceLimit {
		t.Fatalf("got %v, want a refusal", err)
	}
	other := topicNamed("other") // the large backlog blocks the publishers of its own topic
	b.subscribe(broker.Spec{Destination: other, DurableName: "other"})
	b.send(persistent(other, "live"), nil)
	b.expect("live")
}

func TestBackfillTakesWhatTheSubscriptionWouldHaveReceived(t *testing.T) {
	late := func(name string) broker.Spec {
		return broker.Spec{Destination: topicNamed(name), DurableName: "d", Retroactive: true, Backfill: true}
	}
	for retried := range 2 {
		simulate(t, fmt.Sprint(retried+1, " retried dead letters once"), func(t *testing.T) {
			r := newRig(t, nil)
			spec, ids := broker.Spec{Destination: topicNamed("t"), DurableName: "s"}, []string{"a", "b"}
			for _, id := range ids {
				o := r.connect(id)
				o.subscribe(spec)
				o.c.Close()
			}
			c := r.connect("c")
			c.sends(topicNamed("t"), 1, 1)
			for _, id := range ids[:retried+1] {
				r.makeDeadLetters(spec, id, 1)
			}
			r.retry(dlq, retried+1)
			c.subscribe(late("t"))
			c.wantSettled("1")
		})
	}
	simulate(t, "a retry before a later copy of its original", func(t *testing.T) {
		r := newRig(t, nil)
		spec := broker.Spec{Destination: topicNamed("t"), DurableName: "s"}
		a, b, c := r.connect("a"), r.connect("b"), r.connect("c")
		a.subscribe(spec)
		a.c.Close()
		b.subscribe(spec)
		c.sends(spec.Destination, 1, 1)
		r.makeDeadLetters(spec, "a", 1)
		r.retry(dlq, 1)
		r.connect("earlier").subscribe(late("t"))
		ack(t, b.expect("1")[0], false)
		c.subscribe(late("t"))
		c.wantSettled("1")
	})
	simulate(t, "both messages with one id", func(t *testing.T) {
		r := newRig(t, nil)
		c := r.connect("c")
		r.connect("a").subscribe(late("t")).Close(nil)
		for _, body := range []string{"1", "2"} {
			m := persistent(topicNamed("t"), body)
			m.ID = "ID:p:1:1:1"
			r.must(wait(t, func(done func(error)) {
				r.must(r.connect("").c.Send(broker.Producer{Name: "ID:p:1:1", Sequence: 1, New: true}, m, nil, done))
			}))
		}
		c.subscribe(late("t"))
		c.wantSettled("1 2")
	})
	simulate(t, "any topic of a list", func(t *testing.T) {
		r := newRig(t, nil)
		a, c := r.connect("a"), r.connect("c")
		a.subscribe(late("t.*")).Close(nil)
		a.sends(topicNamed("t.1,t.2"), 1, 1)
		c.subscribe(late("t.2"))
		c.wantSettled("1")
	})
	simulate(t, "no local message", func(t *testing.T) {
		r := newRig(t, nil)
		r.connect("a").subscribe(late("t")).Close(nil)
		c := r.connectAs(broker.ConnInfo{ID: "ID:c", ClientID: "c"})
		own := persistent(topicNamed("t"), "own")
		own.ID = "ID:c:1:1:1"
		c.send(own, nil)
		r.connect("p").sends(topicNamed("t"), 1, 1)
		spec := late("t")
		spec.NoLocal = true
		c.subscribe(spec)
		c.wantSettled("1")
	})
}

// A bridge replaces a subscription while messages arrive. Only one event loop keeps the old one ahead of the new one.
func TestSubscriptionsOfABridgeShareAShard(t *testing.T) {
	r := newRig(t, func(c *Config) { c.Shards = 4 })
	a, shards := r.connect("NC_east_inbound_west"), map[*shard]bool{}
	for _, name := range strings.Split("abcdefghijklmnop", "") {
		a.subscribe(broker.Spec{Destination: topicNamed(name), DurableName: bridgePrefix + name})
	}
	for _, box := range r.b.current().registry.boxes() {
		if box.ofBridge() {
			shards[box.shard] = true
		}
	}
	if len(shards) != 1 {
		t.Errorf("the subscriptions are on %d shards, want 1", len(shards))
	}
}
