package bridge

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
)

// startWithReplay starts a broker with replayWhenNoConsumers, so messages may return to their
// origin.
func startWithReplay(t *testing.T, name string, delay time.Duration) *testBroker {
	t.Helper()
	p := policy.Default()
	p.Replay, p.ReplayDelay = policy.ReplayAlways, delay
	return startWith(t, master.Config{Name: name, Policies: policy.Set{Default: &policy.Entry{Policy: p}}}, 0)
}

// A consumer that moves between brokers receives each message exactly once, including those already
// forwarded to its previous broker.
func TestReplay(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		reads  string
		static []message.Destination
		delay  time.Duration
	}{"dynamic": {reads: "a.b"}, "wildcards": {reads: "a.>"}, "static": {reads: "a.b", static: []message.Destination{queue("a.b")}}, "later": {reads: "a.b", delay: 20 * time.Millisecond}} {
		t.Run(name, func(t *testing.T) {
			near, far := startWithReplay(t, "near", c.delay), startWithReplay(t, "far", c.delay)
			near.connect(far, duplex, func(t *Terms) { t.Static = c.static })
			here, there := near.client(), far.client()
			near.send(here, "/queue/a.b", numbers(1, 50)...)
			near.await("the messages for the static destination", func() bool { return c.static == nil || near.network.Bridges()[0].Forwarded == 50 })
			got := map[string]bool{}
			for i := 1; i <= 50; i += 10 {
				s, consumer := far, there
				if i%20 == 1 {
					s, consumer = near, here
				}
				sub := s.consume(consumer, client.Spec{Destination: "/queue/" + c.reads, Prefetch: 1})
				for range 10 {
					d, err := sub.Receive(s.ctx())
					if err != nil || got[string(d.Body)] {
						t.Fatalf("received %+v, %v after %d messages", d, err, len(got))
					}
					got[string(d.Body)] = true
					if err := d.Ack(s.ctx()); err != nil {
						t.Fatal(err)
					}
				}
				if err := sub.Unsubscribe(s.ctx()); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// A forwarded message does not return with replayWhenNoConsumers="false", nor by default to a broker without a lineage.
func TestNoReplay(t *testing.T) {
	t.Parallel()
	p := policy.Default()
	p.Replay = policy.ReplayNever
	testNoReplay(t, start(t, "near"), startWith(t, master.Config{Name: "far", Policies: policy.Set{Default: &policy.Entry{Policy: p}}}, 0))
	testNoReplay(t, startOld(t, "near"), start(t, "far"))
	testNoReplay(t, start(t, "near"), startOld(t, "far"))
}

func testNoReplay(t *testing.T, near, far *testBroker) {
	near.connect(far, duplex)
	here, there := near.client(), far.client()
	near.send(here, "/queue/q", numbers(1, 5)...)
	sub := far.consume(there, client.Spec{Destination: "/queue/q", Prefetch: 1})
	far.receive(sub, "1")
	far.await("all messages", func() bool { return near.network.Bridges()[0].Forwarded == 5 })
	if err := sub.Unsubscribe(far.ctx()); err != nil {
		t.Fatal(err)
	}
	moved := near.consume(here, client.Spec{Destination: "/queue/q"})
	far.awaitConsumers("queue://q", 1)
	far.send(there, "/queue/q", "6")
	near.receive(moved, "6")
	far.receive(far.consume(there, client.Spec{Destination: "/queue/q"}), numbers(2, 5)...)
}

// The message goes to b and returns, which uses up its hops. It must still reach a consumer at c.
func TestReturnedMessageFollowsItsConsumer(t *testing.T) {
	t.Parallel()
	a, b, c := startWithReplay(t, "a", 0), startWithReplay(t, "b", 0), startWithReplay(t, "c", 0)
	a.connect(b, duplex, twoHops)
	b.connect(c, duplex, twoHops)
	a.send(a.client(), "/queue/q", "m")
	for _, s := range []*testBroker{b, a} {
		sub := s.consume(s.client(), client.Spec{Destination: "/queue/q"})
		if _, err := sub.Receive(s.ctx()); err != nil {
			t.Fatal(err)
		}
		if err := sub.Unsubscribe(s.ctx()); err != nil {
			t.Fatal(err)
		}
	}
	c.receive(c.consume(c.client(), client.Spec{Destination: "/queue/q"}), "m")
}

// fetchBacklog moves messages from b to a, and returns the consumer at a that keeps them there.
func fetchBacklog(a, b *testBroker, texts []string) *client.Subscription {
	sub := a.consume(a.client(), client.Spec{Destination: "/queue/q", Prefetch: 1})
	b.send(b.client(), "/queue/q", texts...)
	a.await("the backlog", func() bool { return a.network.Bridges()[0].Fetched == uint64(len(texts)) })
	return sub
}

// The older route through b is the exclusive consumer at a, so the direct route receives nothing.
func TestReplayToAnExclusiveConsumer(t *testing.T) {
	t.Parallel()
	a, b, c := startWithReplay(t, "a", 0), startWithReplay(t, "b", 0), startWithReplay(t, "c", 0)
	far := func(t *Terms) { t.MessageTTL, t.ConsumerTTL = -1, 2 }
	a.connect(b, duplex, far)
	b.connect(c, duplex, far)
	old := fetchBacklog(a, b, []string{"m"})
	sub := c.consume(c.client(), client.Spec{Destination: "/queue/q", Headers: headers("activemq.exclusive", "true")})
	a.awaitConsumers("queue://q", 2)
	a.connect(c, duplex, far)
	a.awaitConsumers("queue://q", 3)
	if err := old.Unsubscribe(a.ctx()); err != nil {
		t.Fatal(err)
	}
	c.receive(sub, "m")
}

// The routes between a and b are older than those to d. If they kept their precedence, each would pass the message to the other.
func TestSharedRouteEndsWithItsExclusiveConsumer(t *testing.T) {
	t.Parallel()
	for _, by := range []string{"consumer", "policy"} {
		for _, replay := range []policy.Replay{policy.ReplayNever, policy.ReplayNegotiated, policy.ReplayAlways} {
			t.Run(fmt.Sprint(by, ", replay ", replay), func(t *testing.T) {
				p := policy.Default()
				p.Replay, p.AllExclusive = replay, by == "policy"
				testSharedRouteEnds(t, p)
			})
		}
	}
}

func testSharedRouteEnds(t *testing.T, p policy.Policy) {
	start := func(name string) *testBroker {
		return startWith(t, master.Config{Name: name, Policies: policy.Set{Default: &policy.Entry{Policy: p}}}, 0)
	}
	a, b, c, d := start("a"), start("b"), start("c"), start("d")
	shared := func(t *Terms) { t.ConduitQueue = true }
	a.connect(b, duplex, twoHops, shared)
	for _, hub := range []*testBroker{a, b} {
		hub.connect(c, duplex, twoHops, shared)
		hub.connect(d, duplex, twoHops, shared)
	}
	spec := client.Spec{Destination: "/queue/q", Headers: headers("activemq.exclusive", fmt.Sprint(!p.AllExclusive))}
	active := c.consume(c.client(), spec)
	a.awaitConsumers("queue://q", 2)
	b.awaitConsumers("queue://q", 2)
	d.awaitConsumers("queue://q", 2)
	standby := d.consume(d.client(), spec)
	a.awaitConsumers("queue://q", 3)
	b.awaitConsumers("queue://q", 3)
	if err := active.Unsubscribe(c.ctx()); err != nil {
		t.Fatal(err)
	}
	for _, s := range []*testBroker{a, b, d} { // a message that d passed on would have no hops left
		s.await("the end of the routes to c", func() bool {
			return !slices.ContainsFunc(s.Broker.ConsumersOf(queue("q")), func(r master.ConsumerStats) bool { return strings.HasPrefix(r.Spec.Via, "[c") })
		})
	}
	a.send(a.client(), "/queue/q", "m")
	d.receive(standby, "m")
}

// Without conduitSubscriptions, each bridge passes on the consumer's selector, but not the hop filter of the previous bridge.
func TestReplayWithASelectorCrossesTwoBridges(t *testing.T) {
	t.Parallel()
	for _, selector := range []string{"", "JMSType IS NULL"} {
		a, b, c := startWithReplay(t, "a", 0), startWithReplay(t, "b", 0), startWithReplay(t, "c", 0)
		separate := func(t *Terms) { t.Conduit = false }
		a.connect(b, duplex, twoHops, separate)
		b.connect(c, duplex, twoHops, separate)
		old := a.consume(a.client(), client.Spec{Destination: "/queue/q"})
		c.send(c.client(), "/queue/q", "m")
		if _, err := old.Receive(a.ctx()); err != nil {
			t.Fatal(err)
		}
		if err := old.Unsubscribe(a.ctx()); err != nil {
			t.Fatal(err)
		}
		c.receive(c.consume(c.client(), client.Spec{Destination: "/queue/q", Selector: selector}), "m")
	}
}

// Both consumers at b share one subscription at a, but the second one is younger than the standby at a. If that
// subscription kept its precedence, each broker would pass its messages to the other.
func TestStandbyBetweenTwoConsumersOfOneBroker(t *testing.T) {
	t.Parallel()
	for _, by := range []string{"consumer", "policy", "reload", "wildcard", "static"} {
		t.Run(by, func(t *testing.T) {
			rules := func(exclusive bool) master.Rules {
				p := policy.Default()
				p.AllExclusive = exclusive
				return master.Rules{Policies: policy.Set{Entries: []policy.Entry{{Kind: message.Queue, Pattern: "q", Policy: p}}}}
			}
			policies := rules(by != "consumer" && by != "reload").Policies
			a, b := startWith(t, master.Config{Name: "a", Policies: policies}, 0), startWith(t, master.Config{Name: "b", Policies: policies}, 0)
			spec := client.Spec{Destination: "/queue/q", Headers: headers("activemq.exclusive", fmt.Sprint(by == "consumer"))}
			if by == "wildcard" {
				spec.Destination = "/queue/*"
				for _, s := range []*testBroker{a, b} {
					s.send(s.client(), "/queue/q", "creates the queue")
					sub := s.consume(s.client(), client.Spec{Destination: "/queue/q"})
					s.receive(sub, "creates the queue")
					if err := sub.Unsubscribe(s.ctx()); err != nil {
						t.Fatal(err)
					}
				}
			}
			if by == "static" {
				a.connect(b, func(t *Terms) { t.Static = []message.Destination{queue("q")} })
				b.connect(a)
			} else {
				a.connect(b, duplex)
			}
			active := b.consume(b.client(), spec)
			var old string
			a.await("a subscription for the consumer", func() bool {
				return slices.ContainsFunc(a.Broker.ConsumersOf(queue("q")), func(s master.ConsumerStats) bool {
					old = s.Spec.ID
					return s.Spec.Replay != ""
				})
			})
			standby := a.consume(a.client(), spec)
			b.awaitConsumers("queue://q", 2)
			// The bridge subscribes in order, so b has announced the first subscription once it has the second.
			a.consume(a.client(), client.Spec{Destination: "/queue/next"})
			b.awaitConsumers("queue://next", 1)
			b.consume(b.client(), spec)
			if err := active.Unsubscribe(b.ctx()); err != nil {
				t.Fatal(err)
			}
			if by == "reload" {
				if err := errors.Join(a.Broker.Reload(rules(true)), b.Broker.Reload(rules(true))); err != nil {
					t.Fatal(err)
				}
				a.network.Update([]Connector{connector(b, duplex)})
			}
			a.await("the end of the old subscription", func() bool {
				return !slices.ContainsFunc(a.Broker.ConsumersOf(queue("q")), func(s master.ConsumerStats) bool { return s.Spec.ID == old })
			})
			a.send(a.client(), "/queue/q", "m")
			a.receive(standby, "m")
		})
	}
}

// A local consumer that waits behind the exclusive consumer of another broker must not hold back the replay.
func TestReplayPassesALocalStandby(t *testing.T) {
	t.Parallel()
	a, b := startWithReplay(t, "a", 0), startWithReplay(t, "b", 0)
	a.connect(b, duplex)
	old := fetchBacklog(a, b, []string{"m"})
	active := b.consume(b.client(), client.Spec{Destination: "/queue/q", Headers: headers("activemq.exclusive", "true")})
	a.awaitConsumers("queue://q", 2)
	a.consume(a.client(), client.Spec{Destination: "/queue/q"})
	if err := old.Unsubscribe(a.ctx()); err != nil {
		t.Fatal(err)
	}
	b.receive(active, "m")
}

// If the bridge's subscriptions outranked both standbys, each broker would pass its messages to the other.
func TestStandbysWithALowPriority(t *testing.T) {
	t.Parallel()
	a, b := start(t, "a"), start(t, "b")
	a.connect(b, duplex)
	spec := func(priority string) client.Spec {
		return client.Spec{Destination: "/queue/q", Headers: headers("activemq.exclusive", "true", "activemq.priority", priority)}
	}
	active := b.consume(b.client(), spec("0"))
	b.consume(b.client(), spec("-2"))
	a.awaitConsumers("queue://q", 1)
	standby := a.consume(a.client(), spec("-1"))
	if err := active.Unsubscribe(b.ctx()); err != nil {
		t.Fatal(err)
	}
	a.await("a subscription with the priority of its consumer", func() bool {
		return slices.ContainsFunc(a.Broker.ConsumersOf(queue("q")), func(s master.ConsumerStats) bool { return s.Spec.Priority == -2 })
	})
	a.send(a.client(), "/queue/q", "m")
	a.receive(standby, "m")
}

// If the two brokers ranked the wildcard consumers of a new queue differently, each could pass its messages to the other.
func TestWildcardConsumersKeepTheirOrderAtANewQueue(t *testing.T) {
	t.Parallel()
	p := policy.Default()
	p.AllExclusive = true
	policies := policy.Set{Default: &policy.Entry{Policy: p}}
	a, b := startWith(t, master.Config{Name: "a", Policies: policies}, 0), startWith(t, master.Config{Name: "b", Policies: policies}, 0)
	a.connect(b, duplex)
	here, spec := a.client(), client.Spec{Destination: "/queue/q.>"}
	active := b.consume(b.client(), spec)
	a.send(here, "/queue/q.first", "first")
	b.receive(active, "first")
	a.consume(here, spec)
	b.awaitConsumers("queue://q.first", 2)
	for _, n := range numbers(1, 30) {
		a.send(here, "/queue/q."+n, n)
		b.receive(active, n)
	}
}
