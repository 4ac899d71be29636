package bridge

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A link carries messages from source to target, over a connector of the source or a duplex connector of the target.
type link struct {
	source, target *testBroker
	fetched        bool
}

// forEachDirection runs a test once with an outward link and once with an inward link.
func forEachDirection(t *testing.T, test func(t *testing.T, l link)) {
	t.Parallel()
	for name, fetched := range map[string]bool{"forwarded": false, "fetched": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, link{start(t, "source"), start(t, "target"), fetched})
		})
	}
}

func (l link) owner() *testBroker {
	if l.fetched {
		return l.target
	}
	return l.source
}

func (l link) up(change ...func(*Terms)) {
	if l.fetched {
		l.target.connect(l.source, slices.Concat([]func(*Terms){duplex}, change)...)
	} else {
		l.source.connect(l.target, change...)
	}
}

func (l link) down() {
	l.owner().network.Stop()
	l.owner().resetNetwork()
}

// outage publishes messages while the link is down.
func (l link) outage(topic string, texts []string, change ...func(*Terms)) {
	l.down()
	l.source.send(l.source.client(), "/topic/"+topic, texts...)
	l.up(change...)
}

// awaitBridgeTopics waits until the durable subscriptions of bridges at this broker are for exactly
// these topics.
func (s *testBroker) awaitBridgeTopics(topics ...string) {
	s.t.Helper()
	s.await(fmt.Sprintf("subscriptions of bridges to %q at %s", topics, s.name), func() bool {
		var got []string
		for _, d := range s.durables() {
			if isBridgeSubscription(d.Name) {
				got = append(got, d.Topic)
			}
		}
		slices.Sort(got)
		return slices.Equal(got, topics)
	})
}

// subscribe opens a subscription with the client id id and disconnects. A durable subscription is
// also named id, unless info has a name.
func (s *testBroker) subscribe(id, topic string, info wire.ConsumerInfo) {
	s.t.Helper()
	var p *peer.Peer
	s.await("a login", func() bool {
		conn, err := net.Dial("tcp", s.address)
		if err == nil {
			p, err = peer.Open(s.ctx(), conn, peer.Options{Login: wire.ConnectionInfo{ClientID: id}})
		}
		return err == nil
	})
	defer p.Close()
	if info.SubscriptionName == "" && !info.BlankSubscription {
		info.SubscriptionName = id
	}
	info.ConsumerID, info.Destination = p.Consumer(1), &wire.Destination{Kind: wire.TypeTopic, Name: topic}
	if err := p.Ask(s.ctx(), &info); err != nil {
		s.t.Fatal(err)
	}
}

// resume connects the subscriber that subscribe created.
func (s *testBroker) resume(id, topic string) *client.Subscription {
	s.t.Helper()
	return s.consume(s.client(func(o *client.Options) { o.ClientID = id }), client.Spec{Destination: "/topic/" + topic, Durable: id})
}

// awaitPending waits until a durable subscription of the client ID has n pending messages.
func (s *testBroker) awaitPending(id string, n uint64) {
	s.t.Helper()
	s.await(fmt.Sprintf("%d messages for %s at %s", n, id, s.name), func() bool { return s.hasPending(id, n) })
}

func (s *testBroker) hasPending(id string, n uint64) bool {
	return slices.ContainsFunc(s.Broker.Destinations(), func(d master.DestinationStats) bool {
		return d.Durable != nil && d.Durable.Client == id && d.Pending == n
	})
}

func topics(names ...string) (all []message.Destination) {
	for _, name := range names {
		all = append(all, message.Destination{Kind: message.Topic, Name: name})
	}
	return all
}

// A subscriber receives the backlog of an outage regardless of its subscription options.
func TestBacklogWithOptions(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		l.up()
		l.target.subscribe("nolocal", "a", wire.ConsumerInfo{NoLocal: true})
		l.target.subscribe("selector", "a", wire.ConsumerInfo{Selector: "x IS NULL"})
		l.target.subscribe("blank", "b", wire.ConsumerInfo{BlankSubscription: true})
		l.target.subscribe("two", "c,d", wire.ConsumerInfo{})
		l.source.awaitBridgeTopics("a", "b", "c", "d")
		for _, topic := range []string{"a", "b", "d"} {
			l.outage(topic, numbers(1, 5))
		}
		for _, id := range []string{"nolocal", "selector", "blank", "two"} {
			l.target.awaitPending(id, 5)
		}
	})
}

// A stored subscription of a bridge may have noLocal set. Its backlog is still forwarded.
func TestBacklogWithNoLocal(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		id := "NC_target_inbound_source"
		if l.fetched {
			id = "NC_target_inbound"
		}
		l.source.subscribe(id, "t", wire.ConsumerInfo{SubscriptionName: durablePrefix + l.owner().name + "_t", NoLocal: true})
		l.target.subscribe("ann", "t", wire.ConsumerInfo{})
		l.outage("t", numbers(1, 5))
		l.target.receive(l.target.resume("ann", "t"), numbers(1, 5)...)
	})
}

// A subscriber three hops away receives the backlog, even if the next link is also down. Deleting
// the subscriber deletes all bridge subscriptions.
func TestBacklogOverThreeHops(t *testing.T) {
	forEachDirection(t, func(t *testing.T, first link) {
		far := func(t *Terms) { t.MessageTTL, t.ConsumerTTL, t.Duplex = 3, 3, true }
		second := link{first.target, start(t, "third"), first.fetched}
		third := link{second.target, start(t, "fourth"), first.fetched}
		for _, l := range []link{first, second, third} {
			l.up(far)
		}
		third.target.subscribe("ann", "t", wire.ConsumerInfo{})
		first.source.awaitBridgeTopics("t")
		second.down()
		first.outage("t", numbers(1, 5), far)
		second.source.await("the backlog", func() bool {
			return slices.ContainsFunc(second.source.Broker.Destinations(), func(d master.DestinationStats) bool { return d.Durable != nil && d.Pending == 5 })
		})
		second.up(far)
		third.target.awaitPending("ann", 5)
		third.target.unsubscribe("ann", "ann")
		for _, l := range []link{third, second, first} {
			l.source.awaitBridgeTopics()
		}
	})
}

// In a ring of brokers, the bridge subscriptions do not keep each other alive after the subscriber
// is deleted during an outage.
func TestRingLeavesNothing(t *testing.T) {
	t.Parallel()
	ring := []*testBroker{start(t, "a"), start(t, "b"), start(t, "c")}
	restart := func(between func()) {
		for _, s := range ring {
			s.network.Stop()
			s.resetNetwork()
		}
		between()
		for i, s := range ring {
			s.connect(ring[(i+1)%3], func(t *Terms) { t.MessageTTL, t.ConsumerTTL = -1, -1 })
		}
	}
	restart(func() {
		ring[0].subscribe("ann", "t", wire.ConsumerInfo{})
		ring[1].subscribe("bob", "t", wire.ConsumerInfo{})
	})
	for _, s := range ring {
		s.awaitBridgeTopics("t")
	}
	restart(func() {
		ring[0].unsubscribe("ann", "ann")
		ring[1].unsubscribe("bob", "bob")
	})
	for _, s := range ring {
		s.awaitBridgeTopics()
	}
}

// When a wildcard subscriber appears, the bridge replaces its subscription to one topic with a
// wildcard subscription. When that subscriber leaves, the bridge subscribes to the single topic
// again. No message is lost or duplicated.
func TestWideAndNarrow(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		l.up()
		l.target.subscribe("eu", "prices.eu", wire.ConsumerInfo{})
		l.source.awaitBridgeTopics("prices.eu")
		l.down()
		l.target.subscribe("all", "prices.>", wire.ConsumerInfo{})
		l.outage("prices.eu", numbers(1, 5))
		l.source.awaitBridgeTopics("prices.>")
		l.down()
		l.target.unsubscribe("all", "all")
		l.outage("prices.eu", numbers(6, 10))
		l.source.awaitBridgeTopics("prices.eu")
		l.source.send(l.source.client(), "/topic/prices.eu", "11")
		l.target.receive(l.target.resume("eu", "prices.eu"), numbers(1, 11)...)
	})
}

// When a bridge's durable subscription has no remote subscriber left, the bridge forwards its
// backlog before deleting it, even while messages keep arriving.
func TestDrainBeforeDelete(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		small := func(t *Terms) { t.Prefetch = 2 }
		l.target.subscribe("ann", "t", wire.ConsumerInfo{})
		l.up(small)
		l.source.awaitBridgeTopics("t")
		l.down()
		l.target.unsubscribe("ann", "ann")
		live := l.target.consume(l.target.client(), client.Spec{Destination: "/topic/t"})
		l.outage("t", numbers(1, 50), small)
		l.target.receive(live, numbers(1, 50)...)
		here, next := l.source.client(), 51
		l.source.await("the deletion", func() bool {
			l.source.send(here, "/topic/t", numbers(next, next)...)
			l.target.receive(live, numbers(next, next)...)
			next++
			return len(l.source.durables()) == 0
		})
		l.source.send(here, "/topic/t", "last")
		l.target.receive(live, "last")
	})
}

// When a durable subscriber changes its topic, the bridge's subscription changes to the new topic
// too.
func TestSubscriberChangesTopic(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		l.up()
		l.target.subscribe("ann", "old", wire.ConsumerInfo{})
		l.source.awaitBridgeTopics("old")
		l.target.subscribe("ann", "new", wire.ConsumerInfo{})
		l.source.awaitBridgeTopics("new")
	})
}

// The far end of a duplex bridge in ActiveMQ 5.18.3 forgets an offline subscriber at a reconnect. It
// stops forwarding when another one unsubscribes, and the second message is lost.
func TestOfflineSubscriberOutlastsAnother(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		l.target.subscribe("ann", "t", wire.ConsumerInfo{})
		l.up()
		l.source.awaitBridgeTopics("t")
		l.outage("t", numbers(1, 1))
		l.target.awaitPending("ann", 1)
		l.target.subscribe("bob", "t", wire.ConsumerInfo{})
		l.target.unsubscribe("bob", "bob")
		l.target.subscribe("marker", "a", wire.ConsumerInfo{})
		l.source.awaitBridgeTopics("a", "t")
		l.source.send(l.source.client(), "/topic/t", "2")
		l.target.receive(l.target.resume("ann", "t"), "1", "2")
	})
}

// A shared subscription has the same identity in advisories and in the list of durable subscribers,
// so the bridge detects its deletion.
func TestSharedSubscription(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		l.up()
		l.target.subscribe("marker", "a", wire.ConsumerInfo{})
		l.source.awaitBridgeTopics("a")
		conn, err := l.target.Broker.Connect(broker.ConnInfo{ClientID: "member"}, solo.Idle{})
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		owner := broker.SharedBy("", true)
		sub, err := conn.Subscribe(broker.Spec{Destination: topics("t")[0], DurableName: "audit", Group: owner})
		if err != nil {
			t.Fatal(err)
		}
		l.source.awaitBridgeTopics("a", "t")
		l.outage("t", numbers(1, 5))
		l.target.awaitPending(owner, 5)
		sub.Close(nil)
		conn.RemoveDurable(owner, "audit", nil)
		l.source.awaitBridgeTopics("a")
	})
}

// Subscribers with the same client id and name at two brokers are two subscribers.
func TestSameSubscriberAtTwoBrokers(t *testing.T) {
	t.Parallel()
	source, targets := start(t, "source"), []*testBroker{start(t, "b"), start(t, "c")}
	for _, s := range targets {
		source.connect(s)
		s.subscribe("ann", "t", wire.ConsumerInfo{})
	}
	source.awaitBridgeTopics("t", "t")
	source.send(source.client(), "/topic/t", numbers(1, 5)...)
	for _, s := range targets {
		s.awaitPending("ann", 5)
	}
}

// With dynamicOnly, the bridge resumes a durable subscription only when the remote subscriber is
// active. The subscription is deleted if the subscriber no longer exists.
func TestDynamicOnly(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		dynamic := func(t *Terms) { t.DynamicOnly = true }
		l.target.subscribe("ann", "a", wire.ConsumerInfo{})
		l.target.subscribe("bob", "b", wire.ConsumerInfo{})
		l.up()
		l.source.awaitBridgeTopics("a", "b")
		l.down()
		l.target.unsubscribe("bob", "bob")
		l.target.subscribe("cat", "c", wire.ConsumerInfo{})
		l.outage("a", numbers(1, 5), dynamic)
		l.source.awaitBridgeTopics("a")
		l.target.awaitPending("ann", 0)
		l.target.receive(l.target.resume("ann", "a"), numbers(1, 5)...)
	})
}

func TestDynamicOnlyReplacesAnOverlappingSubscription(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		l.target.subscribe("ann", "*.*", wire.ConsumerInfo{})
		l.up(func(t *Terms) { t.Included = topics("a.*") })
		l.source.awaitBridgeTopics("a.*")
		l.down()
		l.up(func(t *Terms) { t.Included, t.DynamicOnly = topics("*.x"), true })
		l.source.awaitBridgeTopics("*.x")
		l.source.send(l.source.client(), "/topic/a.x", "m")
		l.target.receive(l.target.resume("ann", "*.*"), "m")
	})
}

// A bridge cannot tell whether the subscription for bob is newer than the backlog in that for ann, so it reads both.
func TestDynamicOnlyReadsAnOverlappingBacklog(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		l.target.subscribe("ann", "a.*", wire.ConsumerInfo{})
		l.target.subscribe("bob", "*.x", wire.ConsumerInfo{})
		l.up()
		l.source.awaitBridgeTopics("*.x", "a.*")
		l.outage("a.y", numbers(1, 5), func(t *Terms) { t.DynamicOnly = true })
		l.target.resume("bob", "*.x")
		l.target.awaitPending("ann", 5)
	})
}

func TestForceDurableBehindAnotherWildcard(t *testing.T) {
	s := newScenario(func(t *Terms) { t.Included, t.ForceDurable = topics("a.*", "a.>"), topics("a.>") })
	if s.addConsumer(1, "topic://a.>"); s.wanted() != "topic://a.>=NC-DS_near_a.>" {
		t.Errorf("the demands are %s", s.wanted())
	}
}

// With forceDurable, a non-durable consumer receives the messages that were published while the
// bridge was down. The bridge's durable subscription is deleted when the consumer closes, unless
// the topic is statically included.
func TestForceDurable(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		forced := func(t *Terms) {
			t.Included, t.Static, t.ForceDurable = topics("a.plain", "a.>"), topics("static"), topics("a.>", "static")
		}
		l.up(forced)
		there := l.target.client()
		l.target.consume(there, client.Spec{Destination: "/topic/a.plain"})
		sub := l.target.consume(there, client.Spec{Destination: "/topic/a.b"})
		l.source.awaitBridgeTopics("a.b", "static")
		l.outage("a.b", numbers(1, 5), forced)
		l.target.receive(sub, numbers(1, 5)...)
		if err := sub.Unsubscribe(l.target.ctx()); err != nil {
			t.Fatal(err)
		}
		l.source.awaitBridgeTopics("static")
	})
}

// After a change of the configuration, the backlog is forwarded, or dead-lettered if no connector forwards its topic.
func TestChangedConfiguration(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(*Terms)
		left   []string
	}{
		"renamed":      {func(t *Terms) { t.Name = "other" }, []string{"t"}},
		"not included": {func(t *Terms) { t.Included = topics("other") }, nil},
		"static only":  {func(t *Terms) { t.StaticOnly = true }, nil},
		"excluded":     {func(t *Terms) { t.Excluded = topics("t") }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			forEachDirection(t, func(t *testing.T, l link) {
				l.target.subscribe("ann", "t", wire.ConsumerInfo{})
				l.up()
				l.source.awaitBridgeTopics("t")
				l.outage("t", numbers(1, 5), c.change)
				if name != "renamed" {
					l.source.receive(l.source.consume(l.source.client(), client.Spec{Destination: "/queue/ActiveMQ.DLQ"}), numbers(1, 5)...)
				} else {
					l.target.receive(l.target.resume("ann", "t"), numbers(1, 5)...)
				}
				l.source.await("the deletion", func() bool {
					return !slices.ContainsFunc(l.source.durables(), func(d Durable) bool { return strings.HasPrefix(d.Client, "NC_") })
				})
				l.source.awaitBridgeTopics(c.left...)
			})
		})
	}
}

// A bridge's wildcard subscription also stores the excluded topics, and counts their messages as skipped.
func TestSkippedMessagesAreCounted(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), start(t, "far")
	near.subscribe("ann", "t.>", wire.ConsumerInfo{})
	far.subscribe("bob", "t.>", wire.ConsumerInfo{})
	near.connect(far, duplex, func(t *Terms) { t.Excluded = topics("t.local") })
	near.awaitBridgeTopics("t.>")
	far.awaitBridgeTopics("t.>")
	near.send(near.client(), "/topic/t.a", numbers(1, 3)...)
	far.send(far.client(), "/topic/t.local", numbers(1, 3)...)
	far.await("three skipped messages", func() bool {
		return slices.ContainsFunc(far.Broker.Destinations(), func(d master.DestinationStats) bool {
			return d.Durable != nil && isBridgeSubscription(d.Durable.Name) && d.Balance.Count(ledger.Skipped) == 3
		})
	})
	near.await("three forwarded messages", func() bool { return near.network.Bridges()[0].Forwarded == 3 })
	if n := near.network.Bridges()[0].Fetched; n != 0 {
		t.Errorf("%d skipped messages are counted as fetched", n)
	}
}

// The backlog of a durable subscriber survives a failover of either broker, as it survives a
// reconnect.
func TestBacklogThroughFailovers(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		l.target.subscribe("ann", "t", wire.ConsumerInfo{NoLocal: true})
		l.up()
		l.source.awaitBridgeTopics("t")
		here := l.source.client()
		for i, s := range []*testBroker{l.target, l.source} {
			l.target.Hold(true, false)
			l.source.send(here, "/topic/t", numbers(5*i+1, 5*i+5)...)
			s.Failover()
			l.target.Hold(false, false)
			l.target.awaitPending("ann", uint64(5*i+5))
		}
	})
}

func TestSubscriptionFromTheBinIsAnnounced(t *testing.T) {
	t.Parallel()
	l := link{source: start(t, "source"), target: startWith(t, master.Config{Name: "target", Bin: master.Bin{Keep: time.Hour, Bytes: 1 << 30}}, 0)}
	l.target.subscribe("ann", "t", wire.ConsumerInfo{})
	l.up()
	l.source.awaitBridgeTopics("t")
	l.source.send(l.source.client(), "/topic/t", "1")
	l.target.awaitPending("ann", 1)
	l.target.await("the deletion", func() bool { return l.target.Broker.DeleteDurable(t.Context(), "ann", "ann") == nil })
	l.source.awaitBridgeTopics()
	l.target.restore()
	l.source.awaitBridgeTopics("t")
}

// A client at the source stores a subscription with the names of the bridge.
func TestStoredSubscriptionDoesNotPassTheLists(t *testing.T) {
	t.Parallel()
	for _, topic := range []string{"secret", ">", "public.a,secret"} {
		t.Run(topic, func(t *testing.T) {
			forEachDirection(t, func(t *testing.T, l link) {
				id := "NC_target_inbound"
				if !l.fetched {
					id += "_source"
				}
				l.source.subscribe(id, topic, wire.ConsumerInfo{SubscriptionName: durablePrefix + l.owner().name + "_" + topic})
				sub := l.target.resume("ann", "secret")
				l.source.send(l.source.client(), "/topic/public.a,secret", "list")
				l.outage("secret", numbers(1, 1), func(t *Terms) { t.Included = topics("public.>") })
				l.source.awaitBridgeTopics()
				l.target.send(l.target.client(), "/topic/secret", "local")
				l.target.receive(sub, "local")
			})
		})
	}
}

// No connector forwards the topic of the subscription, so any client may have stored it.
func TestBacklogWaitsForItsConnector(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*Terms){
		"not duplex": func(t *Terms) { t.Duplex = false },
		"removed":    func(t *Terms) { t.Name, t.Included = "other", topics("other") },
	} {
		t.Run(name, func(t *testing.T) {
			near, far := start(t, "near"), start(t, "far")
			sub, duplex := near.resume("ann", "t"), func(t *Terms) { t.Duplex = true }
			near.network.Update([]Connector{connector(far, duplex)})
			far.awaitBridgeTopics("t")
			near.network.Update(nil)
			far.send(far.client(), "/topic/t", "remote")
			near.network.Update([]Connector{connector(far, duplex, change)})
			near.await("the report", func() bool {
				return strings.Contains(near.network.Bridges()[0].Trouble, "restore the old connector")
			})
			near.send(near.client(), "/topic/t", "local")
			near.receive(sub, "local")
			near.network.Update([]Connector{connector(far, duplex)})
			near.receive(sub, "remote")
		})
	}
}

// The connector keeps t.a, a new connector takes t.b and u, and none forwards t.c.
func TestNarrowedListsKeepTheListedBacklog(t *testing.T) {
	t.Parallel()
	a, b := start(t, "a"), start(t, "b")
	wide, single := b.resume("ann", "t.>"), b.resume("bob", "u")
	a.network.Update([]Connector{connector(b)})
	a.awaitBridgeTopics("t.>", "u")
	a.network.Update(nil)
	here := a.client()
	for _, name := range []string{"t.a", "t.c", "t.b", "u"} {
		a.send(here, "/topic/"+name, name)
	}
	a.network.Update([]Connector{
		connector(b, func(t *Terms) { t.Included = topics("t.a") }),
		connector(b, func(t *Terms) { t.Name, t.Included = "other", topics("t.b", "u") }),
	})
	b.receive(wide, "t.a", "t.b")
	b.receive(single, "u")
	a.receive(a.consume(here, client.Spec{Destination: "/queue/ActiveMQ.DLQ"}), "t.c")
	a.awaitBridgeTopics("t.a", "t.b", "u")
}

// A topic moves to a connector that has another address and connects late. That connector may also lead to a third broker.
func TestUnlistedBacklogWaitsForAnUnknownBroker(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"b", "c"} {
		t.Run(name, func(t *testing.T) {
			a, b := start(t, "a"), start(t, "b")
			sub, far := b.resume("ann", "t"), b
			dead := a.consume(a.client(), client.Spec{Destination: "/queue/ActiveMQ.DLQ"})
			if name == "c" {
				sub, far = dead, start(t, "c")
			}
			a.network.Update([]Connector{connector(b)})
			a.awaitBridgeTopics("t")
			a.network.Update(nil)
			a.send(a.client(), "/topic/t", "1", "2")
			narrowed, other := connector(b, func(t *Terms) { t.Included = topics("u") }), func(t *Terms) { t.Name = "other" }
			down := &testBroker{address: far.Serve(func(_ context.Context, conn net.Conn) { conn.Close() })}
			a.network.Update([]Connector{narrowed, connector(down, other)})
			a.await("the decision", func() bool {
				if len(a.durables()) == 0 {
					t.Fatal("the backlog is dead-lettered")
				}
				return strings.Contains(a.network.Bridges()[0].Trouble, "other connectors")
			})
			a.network.Update([]Connector{narrowed, connector(far, other)})
			a.receive(sub, "1", "2")
			a.await("a clean status", func() bool { return !strings.Contains(a.network.Bridges()[0].Trouble, "other connectors") })
		})
	}
}

func TestNarrowedListsForwardTheListedPartOfAMessage(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		sub := l.target.resume("ann", "t.>")
		l.up()
		l.source.awaitBridgeTopics("t.>")
		l.down()
		l.source.send(l.source.client(), "/topic/t.a,t.c", "both")
		l.outage("t.a", []string{"later"}, func(t *Terms) { t.Included = topics("t.a") })
		if d := l.target.receive(sub, "both"); d.Header("destination") != "/topic/t.a" {
			t.Errorf("the message arrives at %s", d.Header("destination"))
		}
		l.target.receive(sub, "later")
	})
}
