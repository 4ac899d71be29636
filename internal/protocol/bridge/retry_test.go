package bridge

import (
	"slices"
	"testing"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/seed"
)

func (s *testBroker) awaitReplacement(old Durable) Durable {
	s.t.Helper()
	s.await("the replacement", func() bool { all := s.durables(); return len(all) == 1 && !slices.Contains(all, old) })
	return s.durables()[0]
}

func (s *testBroker) retry(want int) {
	s.t.Helper()
	if moved, err := s.Broker.SendBack(s.ctx(), "ActiveMQ.DLQ", master.Selection{}); moved.Done != want || err != nil {
		s.t.Fatalf("retried %d, want %d: %v", moved.Done, want, err)
	}
}

func TestRetryAfterAReplacement(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		first, sub := start(t, "first"), l.target.resume("ann", "t.>")
		l.up(twoHops)
		first.connect(l.source, twoHops)
		first.awaitBridgeTopics("t.>")
		l.down()
		old := l.source.durables()[0]
		first.send(first.client(), "/topic/t.a", "distant")
		l.source.awaitPending(old.Client, 1)
		l.outage("t.b", []string{"excluded"}, func(t *Terms) { t.Excluded = topics("t.b") })
		old = l.source.awaitReplacement(old)
		l.source.retry(1) // the excluded message is dead-lettered again
		l.source.awaitPending(old.Client, 0)
		l.outage("t.a", nil, func(t *Terms) { t.MessageTTL = 3 })
		l.source.awaitReplacement(old)
		l.owner().await("a clean status", func() bool { return l.owner().network.Bridges()[0].Trouble == "" })
		l.source.retry(2)
		l.target.receive(sub, "distant", "excluded")
	})
}

func TestRetryOfADistantMessageStaysOwed(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		first := start(t, "first")
		l.target.resume("ann", "t.>")
		l.up(twoHops)
		first.connect(l.source, twoHops)
		first.awaitBridgeTopics("t.>")
		l.down()
		old := l.source.durables()[0]
		first.sendNames("t.b")
		l.source.awaitPending(old.Client, 1)
		l.up(twoHops, func(t *Terms) { t.Excluded = topics("t.b") })
		l.source.awaitReplacement(old)
		l.source.retry(1)
		l.source.expectDeadLetters(old, "t.b")
	})
}

func TestRetryIsNotOwedAtTheNextHop(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		first, sub := link{start(t, "first"), l.source, false}, l.target.resume("ann", "t.>")
		exclude := func(t *Terms) { t.Excluded = topics("t.b") }
		l.source.subscribe("bob", "t.>", wire.ConsumerInfo{})
		l.up(twoHops, exclude)
		first.up()
		l.source.awaitBridgeTopics("t.>")
		first.source.awaitBridgeTopics("t.>")
		old := first.source.durables()[0]
		first.outage("t.b", []string{"retried"}, exclude)
		first.source.awaitReplacement(old)
		first.down()
		first.source.retry(1)
		first.outage("t.a", []string{"last"})
		l.target.receive(sub, "last")
		l.source.awaitPending("bob", 2)
		l.down()
		l.source.expectDeadLetters(Durable{})
	})
}

// orphan leaves a message without a subscriber in the backlog. The target will store it, but only for the opposite bridge.
func (l link) orphan(topic string) {
	l.source.subscribe("bob", "t.>", wire.ConsumerInfo{})
	l.target.subscribe("ann", "t.>", wire.ConsumerInfo{})
	l.up(duplex)
	l.source.awaitBridgeTopics("t.>")
	l.target.awaitBridgeTopics("t.>")
	l.down()
	l.target.unsubscribe("ann", "ann")
	l.source.send(l.source.client(), "/topic/"+topic, "orphan")
}

func (l link) hasForwarded() bool {
	return slices.ContainsFunc(l.owner().network.Bridges(), func(s State) bool { return s.Forwarded+s.Fetched > 0 })
}

func (l link) awaitForwarded() { l.owner().await("a confirmation", l.hasForwarded) }

func TestRetryOfAnOrphanIsNoResend(t *testing.T) {
	t.Parallel()
	for _, topic := range []string{"t.a", "t.a,t.b"} {
		t.Run(topic, func(t *testing.T) {
			forEachDirection(t, func(t *testing.T, l link) {
				l.orphan(topic)
				l.up(duplex, func(t *Terms) { t.Excluded = topics("t.b") })
				l.source.awaitBridgeTopics()
				sub := l.target.resume("ann", "t.>")
				l.source.awaitBridgeTopics("t.>")
				l.source.retry(1)
				l.source.sendNames("t.a")
				l.target.receive(sub, "orphan", "t.a")
			})
		})
	}
}

// A failover of the source loses the move to the dead letter queue.
func TestResendOfAnOrphan(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		l.orphan("t.a")
		l.source.Hold(true, false)
		l.up(duplex)
		l.source.awaitWithMarks("a confirmation", l.hasForwarded)
		sub := l.target.resume("ann", "t.>")
		l.source.Failover()
		l.source.sendNames("t.a")
		l.target.receiveFlagged(sub, "orphan", true)
		l.target.receive(sub, "t.a")
	})
}

// The full dead letter queue leaves the message in the backlog, and a second connector keeps the dedup alive.
func TestRedeliveryOfAnOrphan(t *testing.T) {
	t.Parallel()
	for _, topic := range []string{"t.a", "t.a,t.b"} {
		t.Run(topic, func(t *testing.T) { redeliverOrphan(t, topic) })
	}
}

func redeliverOrphan(t *testing.T, topic string) {
	cfg, p := master.Config{Name: "source"}, policy.Default()
	p.QueueMessages = 1
	cfg.Policies.Entries = []policy.Entry{{Pattern: "ActiveMQ.DLQ", Policy: p}}
	l := link{startWith(t, cfg, 0), start(t, "target"), false}
	l.source.post(queue("ActiveMQ.DLQ"), "", "full")
	l.orphan(topic)
	l.target.resume("other", "u")
	both := []Connector{connector(l.target, func(t *Terms) { t.Excluded = topics("u") }), connector(l.target, func(t *Terms) { t.Name, t.Included = "other", topics("u") })}
	l.source.network.Update(both[1:])
	l.source.awaitBridgeTopics("t.>", "u")
	l.source.network.Update(both)
	l.awaitForwarded()
	l.source.network.Update(both[1:])
	sub := l.target.resume("ann", "t.>")
	l.source.network.Update(both)
	l.source.awaitPending("NC_target_inbound_source", 0)
	l.source.sendNames("t.a")
	l.target.receive(sub, "orphan")
}

// A rule routes a forwarded message to two topics, and each connector forwards one of them.
func TestPartsOfAListAreNoResends(t *testing.T) {
	t.Parallel()
	rule := policy.Composite{Destination: topics("in")[0], Forward: []policy.Forward{{Destination: topics("t.a")[0]}, {Destination: topics("t.b")[0]}}}
	first, target := start(t, "first"), start(t, "target")
	source := startWith(t, master.Config{Name: "source", Virtual: policy.Virtual{Composites: []policy.Composite{rule}}}, 0)
	target.subscribe("ann", "t.>", wire.ConsumerInfo{})
	for _, name := range []string{"t.a", "t.b"} {
		source.connect(target, twoHops, func(t *Terms) { t.Name, t.Excluded = name, topics(name) })
	}
	source.awaitBridgeTopics("t.>", "t.>")
	a, b, in := target.resume("a", "t.a"), target.resume("b", "t.b"), source.resume("bob", "in")
	first.connect(source)
	first.awaitBridgeTopics("in")
	first.sendNames("in")
	source.receive(in, "in")
	source.sendNames("t.a", "t.b")
	target.receive(a, "in", "t.a")
	target.receive(b, "in", "t.b")
}

// A full dead letter queue returns an orphan to the open subscription every 30 seconds. After a crash, ActiveMQ
// returns it without the flag. A later bridge needs one more copy, when there is a subscriber again.
func TestRepeatedOrphan(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		topic       string
		redelivered int32
	}{"topic": {"t.a", 1}, "list": {"t.a,t.b", 1}, "unflagged": {"t.a", 0}} {
		t.Run(name, func(t *testing.T) {
			source, target := start(t, "source"), start(t, "target")
			target.subscribe(nextClient, "t.>", wire.ConsumerInfo{SubscriptionName: nextName}) // beyond consumerTTL
			target.consume(target.client(), client.Spec{Destination: "/queue/q"})
			source.connect(target)
			source.awaitConsumers("queue://q", 1)
			f := source.network.near.registry.all()[0].lastFlow()
			source.await("the list", func() bool { f.mu.Lock(); defer f.mu.Unlock(); return f.mu.informed && f.mu.lists > 0 })

			// The test delivers the messages of this subscription, and nothing reopens it.
			d := &demand{info: wire.ConsumerInfo{Destination: new(protocolDestination(topics("t.>")[0])), SubscriptionName: "held"}}
			f.update(d, func() { d.phase, d.needed, f.mu.byNumber[0] = open, true, d })
			deliver := func(redelivered int32, want uint64) {
				t.Helper()
				to := new(protocolDestination(topics(c.topic)[0]))
				m := &wire.Message{Kind: wire.TypeTextMessage, Destination: to, Persistent: true, MessageID: &wire.MessageID{ProducerID: f.from.Producer(1), ProducerSequenceID: 1}}
				f.forward(&wire.MessageDispatch{ConsumerID: f.consumer(d), Destination: to, Message: m, RedeliveryCounter: redelivered})
				source.await("the confirmation", func() bool { return source.network.Bridges()[0].UnderWay == 0 })
				for _, s := range target.Broker.Destinations() {
					if s.Durable != nil && s.Pending != want {
						t.Fatalf("the later bridge has %d copies, want %d", s.Pending, want)
					}
				}
			}
			deliver(0, 1)
			deliver(c.redelivered, 1)
			f.dedup.mu.Lock()
			f.dedup.recent, f.dedup.rejected = history{}, history{} // as after a reconnect
			f.dedup.mu.Unlock()
			deliver(c.redelivered, 1)
			f.update(d, func() { d.subscribed = "t.>" })
			deliver(c.redelivered, 2)
		})
	}
}

// The dead letter queue is full, so the backlog returns whenever the subscription reopens. It exceeds the target's duplicate detection,
// and the two subscriptions together exceed the history that they share.
func TestRepeatedBacklogOfOrphans(t *testing.T) {
	if !seed.Long() {
		t.Skip("make suite NAME=store runs this")
	}
	const backlog = 40_000
	cfg, p := master.Config{Name: "source"}, policy.Default()
	p.QueueMessages = 1
	cfg.Policies.Entries = []policy.Entry{{Pattern: "ActiveMQ.DLQ", Policy: p}}
	l := link{startWith(t, cfg, 0), start(t, "target"), false}
	l.source.post(queue("ActiveMQ.DLQ"), "", "full")
	l.target.subscribe(nextClient, "t.>", wire.ConsumerInfo{SubscriptionName: nextName}) // beyond consumerTTL
	names := []string{"t.a", "t.b"}
	for _, name := range names {
		l.target.subscribe(name, name, wire.ConsumerInfo{})
	}
	l.up()
	l.source.awaitBridgeTopics(names...)
	l.down()
	for _, name := range names {
		l.target.unsubscribe(name, name)
	}
	c, ctx := l.source.client(), l.source.ctx()
	for i := range backlog {
		if err := c.SendAsync(ctx, &client.Message{Destination: "/topic/" + names[i%2], Persistent: true}, func(error) {}); err != nil {
			t.Fatal(err)
		}
	}
	l.source.send(c, "/queue/q", "confirmed after the backlog")
	l.up()
	l.awaitForwarded()
	l.source.await("the second attempt to delete the subscription", func() bool {
		return l.source.anyDemand(func(d *demand) bool { return d.number > firstDemand+6 })
	})
	if got := l.source.network.Bridges()[0].Forwarded; got != backlog {
		t.Errorf("the bridge has forwarded %d messages, want %d", got, backlog)
	}
}
