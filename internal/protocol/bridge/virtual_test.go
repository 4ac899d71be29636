package bridge

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// virtualDemand configures a connector to forward messages for virtual destinations, and to exclude
// the queues that their consumers read.
func virtualDemand(t *Terms) {
	t.VirtualDemand, t.Excluded = true, []message.Destination{queue("Consumer.>"), queue("target")}
}

// startVirtual starts a broker with the default virtual topic and two composite destinations that forward to the queue "target".
func startVirtual(t *testing.T, onCreation bool) *testBroker {
	to := []policy.Forward{{Destination: queue("target")}}
	return startWith(t, master.Config{Name: "far", Virtual: policy.Virtual{ConsumerDemand: true, QueueDemand: onCreation, Composites: []policy.Composite{
		{Destination: queue("orders"), Forward: to, ForwardOnly: true},
		{Destination: message.Destination{Kind: message.Topic, Name: "news"}, Forward: to, ForwardOnly: true},
	}}}, 0)
}

func TestVirtualDestinationsAreForwardedForConsumers(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), startVirtual(t, false)
	here, there := near.client(), far.client()
	near.send(here, "/topic/VirtualTopic.T", "without demand")
	// This consumer exists before the bridge connects. Its selector must not limit the messages
	// that the bridge forwards to its queue.
	early := far.consume(there, client.Spec{Destination: "/queue/Consumer.A.VirtualTopic.T", Selector: "color = 'red'"})
	near.connect(far, virtualDemand, func(t *Terms) { t.Conduit = false })
	near.awaitBridgeTopics("VirtualTopic.>")
	late := far.consume(there, client.Spec{Destination: "/queue/target"})
	near.awaitBridgeTopics("VirtualTopic.>", "news")

	near.send(here, "/topic/VirtualTopic.T", "1", "2")
	all := far.consume(there, client.Spec{Destination: "/queue/Consumer.A.VirtualTopic.T"})
	far.receive(all, "1", "2")
	near.send(here, "/topic/news", "3")
	far.receive(late, "3")
	near.send(here, "/queue/orders", "4")
	far.receive(late, "4")

	for _, sub := range []*client.Subscription{early, all, late} {
		if err := sub.Unsubscribe(far.ctx()); err != nil {
			t.Fatal(err)
		}
	}
	near.awaitBridgeTopics()
	near.awaitConsumers("queue://orders", 0)
}

func TestVirtualDestinationsAreForwardedForQueues(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), startVirtual(t, true)
	here := near.client()
	far.send(far.client(), "/queue/target", "1")
	far.Failover() // the new master knows the queue only from the store
	near.connect(far, virtualDemand)
	near.awaitBridgeTopics("news")
	near.send(here, "/topic/news", "2")
	there := far.client()
	far.receive(far.consume(there, client.Spec{Destination: "/queue/target"}), "1", "2")

	const name = "Consumer.A.VirtualTopic.T"
	near.send(here, "/topic/VirtualTopic.T", "without demand")
	far.send(there, "/queue/"+name, "3")
	near.awaitBridgeTopics("VirtualTopic.>", "news")
	if err := far.Broker.Delete(far.ctx(), name); err != nil {
		t.Fatal(err)
	}
	near.awaitBridgeTopics("news")
}

func TestVirtualTopicSurvivesAnOutage(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		const name, topic = "/queue/Consumer.A.VirtualTopic.T", "VirtualTopic.T"
		l.target = startVirtual(t, true)
		l.target.send(l.target.client(), name, "0")
		l.up(virtualDemand)
		l.source.awaitBridgeTopics("VirtualTopic.>")
		l.outage(topic, []string{"1", "2"}, virtualDemand)
		sub := l.target.consume(l.target.client(), client.Spec{Destination: name})
		l.target.receive(sub, "0", "1", "2")

		old := l.source.durables()[0]
		l.outage(topic, []string{"3"}, virtualDemand, func(t *Terms) { t.Name = "renamed" })
		l.target.receive(sub, "3")
		l.source.expectDeadLetters(old)
	})
}

func TestForwardingATopicAndItsQueueLogsAWarning(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), startOld(t, "far")
	var log strings.Builder
	near.network.near.Logger = slog.New(slog.NewTextHandler(&log, nil))
	there := far.client()
	far.consume(there, client.Spec{Destination: "/topic/VirtualTopic.T"})
	sub := far.consume(there, client.Spec{Destination: "/queue/Consumer.A.VirtualTopic.T"})
	near.connect(far)
	near.awaitConsumers("topic://VirtualTopic.T", 1)
	near.awaitConsumers("queue://Consumer.A.VirtualTopic.T", 1)
	near.send(near.client(), "/topic/VirtualTopic.T", "1")
	far.receive(sub, "1", "1")
	near.network.Stop()
	if !strings.Contains(log.String(), "A bridge forwards both a topic and a queue that the topic feeds") {
		t.Errorf("the log has no warning:\n%s", &log)
	}
}

func TestForwardingATopicAndItsDeadLettersLogsNoWarning(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), startOld(t, "far")
	var log strings.Builder
	near.network.near.Logger = slog.New(slog.NewTextHandler(&log, nil))
	there := far.client()
	far.consume(there, client.Spec{Destination: "/topic/t"})
	letters := far.consume(there, client.Spec{Destination: "/queue/ActiveMQ.DLQ"})
	near.connect(far)
	near.awaitConsumers("topic://t", 1)
	sub := near.consume(near.client(func(o *client.Options) { o.ClientID = "a" }), client.Spec{Destination: "/topic/t", Durable: "s"})
	near.send(near.client(), "/topic/t", "1")
	d, err := sub.Receive(near.ctx())
	if err == nil {
		err = d.Nack(near.ctx())
	}
	if err != nil {
		t.Fatal(err)
	}
	far.receive(letters, "1")
	near.network.Stop()
	if strings.Contains(log.String(), "A bridge forwards both") {
		t.Errorf("the log has a warning:\n%s", &log)
	}
}

// A consumer queue gets a message from the forwarded topic and from the forwarded queue, in either order.
func TestSecondCopyInAConsumerQueueIsFlagged(t *testing.T) {
	t.Parallel()
	const name = "Consumer.A.VirtualTopic.T"
	static := func(all ...message.Destination) func(*Terms) {
		return func(t *Terms) { t.Static, t.ForceDurable, t.Included = all, all, all }
	}
	topic := topics("VirtualTopic.T")[0]
	for _, c := range []struct{ topicFirst, persistent bool }{{true, true}, {true, false}, {false, true}, {false, false}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			t.Parallel()
			near, far := startOld(t, "near"), start(t, "far")
			both := []Connector{connector(far, static(queue(name))), connector(far, static(topic), func(t *Terms) { t.Name = "topics" })}
			there := far.client()
			sub := far.consume(there, client.Spec{Destination: "/queue/" + name})
			near.network.Update(both)
			near.awaitConsumers("queue://"+name, 1)
			near.awaitBridgeTopics(topic.Name)
			if c.topicFirst {
				slices.Reverse(both)
			}
			near.network.Update([]Connector{both[0], {Terms: both[1].Terms}})
			if err := near.client().Send(near.ctx(), &client.Message{Destination: "/topic/" + topic.Name, Headers: headers("persistent", fmt.Sprint(c.persistent)), Body: []byte("m")}); err != nil {
				t.Fatal(err)
			}
			first := far.receive(sub, "m").Redelivered()
			if c.persistent {
				near.network.Update(nil)
				there.Close()
				far.Failover()
				sub = far.consume(far.client(), client.Spec{Destination: "/queue/" + name})
			}
			near.network.Update(both)
			if second := far.receive(sub, "m").Redelivered(); first || !second {
				t.Errorf("the redelivered flags are %v and %v", first, second)
			}
		})
	}
}

// A wider subscription stores the backlog of a forceDurable topic, and has lost its purpose during the outage.
func TestForcedTopicOfAWiderSubscriptionNeedsNoSubscriber(t *testing.T) {
	t.Parallel()
	forced := func(name string) func(*Terms) {
		return func(t *Terms) { t.Static, t.ForceDurable = topics(name), topics(name) }
	}
	for _, change := range []string{"unsubscribed", "narrowed"} {
		t.Run(change, func(t *testing.T) {
			forEachDirection(t, func(t *testing.T, l link) {
				only := func(t *Terms) { t.Included = t.Static }
				if change == "narrowed" {
					l.up(forced("t.>"), only)
				} else {
					l.target.subscribe("ann", "t.>", wire.ConsumerInfo{})
					l.up(forced("t.a"))
				}
				l.source.awaitBridgeTopics("t.>")
				l.down()
				old := l.source.durables()[0]
				l.source.sendNames("t.a", "t.b")
				if change == "narrowed" {
					l.up(forced("t.a"), only)
				} else {
					l.target.unsubscribe("ann", "ann")
					l.up(forced("t.a"))
				}
				l.owner().await("the bridge", func() bool { return l.owner().network.Bridges()[0].Connected })
				l.target.receive(l.target.consume(l.target.client(), client.Spec{Destination: "/topic/t.a"}), "t.a")
				l.source.expectDeadLetters(old, "t.b")
			})
		})
	}
}

// startComposite starts a broker whose topic "in" keeps its messages, and leads to the topic "out" through a queue.
func startComposite(t *testing.T, name string) *testBroker {
	return startWith(t, master.Config{Name: name, Virtual: policy.Virtual{ConsumerDemand: true, Composites: []policy.Composite{
		{Destination: topics("in")[0], Forward: []policy.Forward{{Destination: queue("link")}}},
		{Destination: queue("link"), ForwardOnly: true, Forward: []policy.Forward{{Destination: topics("out")[0]}}},
	}}}, 0)
}

func TestCompositeTopicFeedsAnOfflineSubscriber(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		l.target = startComposite(t, "far")
		l.up(virtualDemand)
		if err := l.target.Broker.CreateDurable(t.Context(), store.Subscription{Client: "ann", Name: "ann", Topic: "out"}); err != nil {
			t.Fatal(err)
		}
		l.source.awaitBridgeTopics("in", "out")
		l.outage("in", []string{"1", "2"}, virtualDemand)
		l.target.await("the backlog", func() bool {
			return slices.ContainsFunc(l.target.Store.Queues(), func(q store.QueueInfo) bool { return q.Name == "ann:ann" && q.Depth == 2 })
		})
		l.target.unsubscribe("ann", "ann")
		l.source.awaitBridgeTopics()
	})
}

func TestSecondCopyBehindACompositeTopicIsFlagged(t *testing.T) {
	t.Parallel()
	near, far := startComposite(t, "near"), startComposite(t, "far")
	sub := far.resume("ann", "out")
	near.connect(far, virtualDemand)
	near.awaitBridgeTopics("in", "out")
	near.sendNames("in")
	if far.receive(sub, "in"); !far.receive(sub, "in").Redelivered() {
		t.Error("the second copy lacks the redelivered flag")
	}
}

func TestSourceWithoutDurableSubscriptionsStillForwards(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		l.source, l.target = startWith(t, master.Config{Name: "near", NoDurables: true}, 0), startComposite(t, "far")
		sub := l.target.resume("ann", "out")
		l.up(virtualDemand)
		for _, topic := range []string{"in", "out"} {
			l.source.awaitConsumers("topic://"+topic, 1)
			l.source.sendNames(topic)
			l.target.receive(sub, topic)
		}
	})
}

func TestCyclicRulesDoNotKeepVirtualDemand(t *testing.T) {
	t.Parallel()
	node := func(name, from, to string) *testBroker {
		return startWith(t, master.Config{Name: name, Virtual: policy.Virtual{ConsumerDemand: true, Composites: []policy.Composite{
			{Destination: topics(from)[0], Forward: []policy.Forward{{Destination: topics(to)[0]}}},
		}}}, 0)
	}
	ring := []*testBroker{node("a", "x", "y"), node("b", "y", "z"), node("c", "z", "x")}
	ring[2].subscribe("ann", "x", wire.ConsumerInfo{})
	for i, b := range ring {
		b.connect(ring[(i+1)%3], virtualDemand, twoHops)
	}
	ring[0].awaitBridgeTopics("x", "y", "z")
	ring[2].unsubscribe("ann", "ann")
	for _, b := range ring {
		b.awaitBridgeTopics()
	}
}

func TestVanishedVirtualConsumerLeavesOrphans(t *testing.T) {
	f := newFlow(&Near{}, &Terms{ConsumerTTL: -1}, true)
	f.mu.demands = newTable(f.terms, "near", "far", func(*wire.ConsumerInfo, message.Destination) bool { return true })
	in := wire.Destination{Kind: wire.TypeTopic, Name: "in"}
	for _, last := range []*wire.BrokerID{unknownBroker, vanished} {
		info := &wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "v"}, Destination: &in, BrokerPath: []*wire.BrokerID{last}}
		f.noteVirtual(info)
		f.mu.demands.add(info)
		if got := f.orphaned(f.mu.demands.byName[in][0], "in"); got != (last == vanished) {
			t.Errorf("with the path %s, orphaned is %v", last.Value, got)
		}
	}
}

func TestRestoredSubscriptionOutlastsALongReplay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var opened, probed atomic.Bool
		f := fakeActiveMQ(t, func(c wire.Data) {
			if info, ok := c.(*wire.ConsumerInfo); ok && isDurable(info) {
				opened.Store(true)
			} else if _, ok := c.(*wire.MessagePull); ok {
				probed.Store(true)
			}
		})
		f.to, f.terms.VirtualDemand, f.dedup, f.near.claims = f.from, true, new(dedup), newClaims()
		f.mu.Lock()
		f.awaitConsumers(f.mu.demands.restore(&wire.ConsumerInfo{SubscriptionName: "NC-DS_near_t", Destination: &wire.Destination{Kind: wire.TypeTopic, Name: "t"}}))
		f.mu.demands.markComplete()
		f.mu.Unlock()
		f.watchConsumers(0)
		for _, churn := range []bool{false, true} {
			for range 60 * consumerWait / probeInterval {
				time.Sleep(probeInterval * 3 / 70) // simulated time
				if f.applyAdvisory(&wire.ConsumerInfo{}); churn {
					f.applyAdvisory(&wire.RemoveInfo{})
				}
			}
			if !opened.Load() || probed.Load() != churn {
				t.Errorf("the replay has ended: %v, the subscription is read: %v, and probed: %v", churn, opened.Load(), probed.Load())
			}
		}
	})
}

func TestActiveMQsVirtualConsumerLeavesTheRealOneUnchanged(t *testing.T) {
	f := newFlow(&Near{}, &Terms{ConsumerTTL: 1}, false)
	f.mu.demands = newTable(f.terms, "near", "near", func(*wire.ConsumerInfo, message.Destination) bool { return true })
	f.mu.demands.foreignTarget = true
	id, target := &wire.ConsumerID{ConnectionID: "shared"}, protocolDestination(queue("q"))
	virtual := &wire.ConsumerInfo{ConsumerID: id, Destination: &wire.Destination{Kind: wire.TypeTopic, Name: "in"}}
	f.noteVirtual(virtual)
	f.mu.demands.add(&wire.ConsumerInfo{ConsumerID: id, Destination: &target})
	f.noteVirtual(virtual)
	if d := f.mu.demands.byName[target][0]; d.durable() || !d.wanted() {
		t.Errorf("the queue's demand is durable: %v, and wanted: %v", d.durable(), d.wanted())
	}
}

func TestRefusedRuleJoinsStoredSubscriptions(t *testing.T) {
	terms := &Terms{ConsumerTTL: 2, Excluded: []message.Destination{message.Topics("excluded.x")}}
	table := newTable(terms, "near", "near", func(*wire.ConsumerInfo, message.Destination) bool { return true })
	topic := func(name string) *wire.Destination { return &wire.Destination{Kind: wire.TypeTopic, Name: name} }
	stored := func(name string) *demand {
		return table.restore(&wire.ConsumerInfo{Destination: topic(name), SubscriptionName: "NC-DS_near_" + name})
	}
	wide, shared, excluded, outdated := stored("v.>"), stored("shared.>"), stored("excluded.x"), stored("outdated.x")
	outdated.superseded = true
	table.markComplete()
	table.add(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "far"}, Destination: topic("shared.>"), SubscriptionName: "s", BrokerPath: []*wire.BrokerID{unknownBroker}})
	rule := &wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "v"}, Destination: topic("*.x")}
	table.virtual[*rule.ConsumerID] = []wire.Destination{*rule.Destination}
	table.add(rule)
	refused := table.byName[*rule.Destination][0]
	refused.refused = true
	table.review(refused)
	later := stored("later.x")
	for _, d := range []*demand{wide, shared, excluded, outdated, later} {
		table.review(d)
		wrongRole := d.needed != (d == shared || d == later) || d.has(rule) == (d == excluded)
		if wrongRole || len(d.path) != 0 || table.awaitsSuccessor(d) {
			t.Errorf("%s: needed %v, serves the rule %v, path %v, waits %v", d.info.Destination.Name, d.needed, d.has(rule), d.path, table.awaitsSuccessor(d))
		}
	}
	table.evict(wide)
	successor := table.byName[*topic("v.x")][0]
	if successor.refused = true; !table.awaitsSuccessor(wide) {
		t.Error("the only subscription for v.x can be deleted")
	}
	if successor.exists = true; table.awaitsSuccessor(wide) {
		t.Error("the subscription stays although v.x has its own")
	}
}
