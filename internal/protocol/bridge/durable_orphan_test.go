package bridge

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// The subscription of a bridge from the target to a further broker.
const nextClient, nextName = "NC_last_inbound_target", "NC-DS_target_t"

// The subscriber remains, but the later bridge no longer collects all its topics.
func TestOrphansOfANarrowedLaterBridge(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"forwarded", "fetched", "unmarked"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := link{start(t, "source"), start(t, "target"), name == "fetched"}
			later := link{l.target, start(t, "last"), l.fetched}
			if name == "unmarked" {
				later.target.cluster.Store(new(""))
			}
			sub := later.target.resume("ann", "t.>")
			later.up(twoHops)
			l.up(twoHops)
			l.source.awaitBridgeTopics("t.>")
			l.source.sendNames("t.a")
			later.target.receive(sub, "t.a")
			old := l.source.durables()[0]
			l.owner().setPaused(true)
			l.source.sendNames("t.b")
			later.outage("t.a", []string{"near"}, twoHops, func(t *Terms) { t.Included = topics("t.a") })
			later.source.awaitBridgeTopics("t.a")
			l.owner().await("the advisory", func() bool {
				return !l.owner().anyDemand(func(d *demand) bool { return d.info.SubscriptionName == old.Name && d.needed })
			})
			l.owner().setPaused(false)
			l.source.awaitBridgeTopics("t.a")
			l.source.expectDeadLetters(old, "t.b")
		})
	}
}

// A witness remains if its bridge stops between two deletions.
func TestOrphansBehindAWitness(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		l.target.subscribe(nextClient, "t", wire.ConsumerInfo{SubscriptionName: nextName})
		l.target.subscribe(nextClient, "t", wire.ConsumerInfo{SubscriptionName: "NC-DS_target_~2_t", Selector: witnessSelector})
		l.up(twoHops)
		l.source.awaitBridgeTopics("t")
		l.down()
		old := l.source.durables()[0]
		l.target.unsubscribe(nextClient, nextName)
		l.outage("t", []string{"t"}, twoHops)
		l.source.expectDeadLetters(old, "t")
	})
}

// vanishInFlight makes a message wait for space at the target while its subscriber vanishes. The target will store it
// for a bridge back to the source. If overlapping is set, a wider non-durable subscription forwards the message first.
func (l *link) vanishInFlight(overlapping bool) {
	cfg, p := master.Config{Name: "target"}, policy.Default()
	p.QueueMessages = 1
	cfg.Policies.Entries = []policy.Entry{{Pattern: "t", Policy: p}}
	l.target = startWith(l.source.t, cfg, 0)
	l.target.subscribe(nextClient, "t", wire.ConsumerInfo{SubscriptionName: nextName})
	l.target.sendNames("t")
	l.up(twoHops)
	l.source.awaitBridgeTopics("t")
	l.target.consume(l.target.client(), client.Spec{Destination: "/queue/q"})
	l.source.awaitConsumers("queue://q", 1) // the bridge reads the advisories
	l.target.subscribe("back_source_inbound_other", "t", wire.ConsumerInfo{SubscriptionName: nextName, NetworkSubscription: true, BrokerPath: []*wire.BrokerID{{Value: "source"}}})
	if overlapping {
		l.owner().setPaused(true)
		l.target.consume(l.target.client(), client.Spec{Destination: "/topic/*"})
		l.owner().await("the wider subscription", func() bool {
			return l.owner().anyDemand(func(d *demand) bool { return d.info.Destination.Name == "*" && d.phase == open })
		})
	}
	l.source.sendNames("t")
	l.owner().await("the send", func() bool { return l.owner().network.Bridges()[0].UnderWay == 1 })
	if overlapping {
		l.owner().setPaused(false)
		l.owner().await("the second copy", func() bool { return l.owner().network.Bridges()[0].UnderWay == 2 })
	}
	l.target.subscribe(nextClient, "t", wire.ConsumerInfo{SubscriptionName: nextName, NetworkSubscription: true, BrokerPath: []*wire.BrokerID{vanished}})
	l.owner().await("the advisory", func() bool { return !l.owner().anyDemand((*demand).accountedFor) })
}

// A failover of the source loses the move to the dead letter queue.
func TestResendOfAnOrphanInFlight(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		l.vanishInFlight(false)
		l.source.Hold(true, false)
		l.target.unsubscribe(nextClient, nextName)
		l.source.awaitWithMarks("a confirmation", l.hasForwarded)
		l.target.unsubscribe("back_source_inbound_other", nextName)
		sub := l.target.resume("ann", "t")
		l.source.Failover()
		l.source.send(l.source.client(), "/topic/t", "last")
		l.target.receiveFlagged(sub, "t", true)
		l.target.receive(sub, "last")
	})
}

// The relay's subscription has had the first copy, which found only another bridge at the last broker.
func TestResendPassesARelay(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		later := link{l.target, start(t, "last"), true}
		later.target.subscribe("NC_far_inbound_last", "t", wire.ConsumerInfo{SubscriptionName: nextName})
		far := func(t *Terms) { t.MessageTTL, t.ConsumerTTL = 3, 3 }
		later.up(far)
		l.up(far)
		l.source.awaitBridgeTopics("t")
		l.down()
		l.source.sendNames("t")
		l.source.Hold(true, false)
		l.up(far)
		l.source.awaitWithMarks("the first copy", func() bool { return later.target.hasPending("NC_far_inbound_last", 1) })
		sub := later.target.resume("ann", "t")
		l.source.Failover()
		l.source.send(l.source.client(), "/topic/t", "last")
		later.target.receiveFlagged(sub, "t", true)
		later.target.receive(sub, "last")
	})
}

func TestOrphanInFlightThroughAnotherSubscription(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		l.vanishInFlight(true)
		l.target.unsubscribe(nextClient, nextName)
		l.source.awaitBridgeTopics()
		l.source.expectDeadLetters(Durable{}, "t")
	})
}

func TestOrphanInFlight(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		l.vanishInFlight(false)
		l.target.unsubscribe(nextClient, nextName)
		l.source.awaitBridgeTopics()
		l.target.unsubscribe("back_source_inbound_other", nextName)
		sub := l.target.resume("ann", "t")
		l.source.awaitBridgeTopics("t")
		l.source.retry(1)
		l.source.send(l.source.client(), "/topic/t", "last")
		l.target.receive(sub, "t", "last")
		l.source.expectDeadLetters(Durable{})
	})
}

// Only the advisories show the consumer of t.b to the drain.
func TestOrphansOfARenamedForcedConnector(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		forced := func(t *Terms) {
			t.Included, t.Static, t.ForceDurable = topics("t.>"), topics("static"), topics("t.>", "static")
		}
		l.target.subscribe("ann", "t.>", wire.ConsumerInfo{})
		l.up(forced)
		l.source.awaitBridgeTopics("static", "t.>")
		l.down()
		var log strings.Builder
		l.owner().network.near.Logger = slog.New(slog.NewTextHandler(&log, nil))
		l.target.unsubscribe("ann", "ann")
		sub := l.target.consume(l.target.client(), client.Spec{Destination: "/topic/t.b"})
		l.source.sendNames("static", "t.a", "t.b")
		l.up(forced, func(t *Terms) { t.Name = "renamed" })
		l.target.receive(sub, "t.b")
		l.source.awaitBridgeTopics("static", "t.b")
		l.source.expectDeadLetters(Durable{}, "t.a")
		l.down()
		if strings.Count(log.String(), "broker=target topic=static") != 1 || strings.Contains(log.String(), "topic=t.") {
			t.Errorf("want one warning, for the topic static:\n%s", &log)
		}
	})
}

func TestRefusedWitnessIsReported(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		l.source = startWith(t, master.Config{Name: "source", Limits: master.Limits{Quotas: &limits.Quotas{Durables: 1}}}, 0)
		l.target.subscribe("ann", "t", wire.ConsumerInfo{})
		l.up()
		l.source.awaitBridgeTopics("t")
		l.outage("t", nil, twoHops)
		l.owner().awaitTrouble("undoing it drops")
	})
}

// After a restart, the consumer of the whole wildcard returns later than a narrower subscriber.
func TestForcedBacklogAwaitsItsWidestConsumer(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		forced := func(t *Terms) { t.Included, t.ForceDurable = topics("t.>", "u"), topics("t.>") }
		l.target.subscribe("ann", "t.>", wire.ConsumerInfo{})
		l.up(forced)
		l.source.awaitBridgeTopics("t.>")
		l.down()
		l.target.unsubscribe("ann", "ann")
		c := l.target.client()
		l.target.consume(c, client.Spec{Destination: "/topic/t.a,/topic/u"})
		l.source.sendNames("t.b")
		l.up(forced)
		l.source.awaitConsumers("topic://u", 1)
		if l.owner().anyDemand(func(d *demand) bool { return d.awaiting && d.reads() }) {
			t.Fatal("the consumer of t.a has released the backlog of t.b")
		}
	})
}

// No subscriber is connected, so the bridge does not read the backlog yet.
func TestHigherTTLAppliesWhileAForcedBacklogWaits(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		forced := func(t *Terms) { t.Static, t.ForceDurable = topics("t.>"), topics("t.>") }
		l.up(forced)
		l.source.awaitBridgeTopics("t.>")
		l.down()
		l.up(forced, twoHops)
		l.owner().await("a connection", func() bool { return l.owner().network.Bridges()[0].Connected })
		l.owner().await("the subscription", func() bool { return l.owner().anyDemand(func(d *demand) bool { return d.exists }) })
		if l.owner().anyDemand(func(d *demand) bool { return d.awaiting && d.number == 0 }) {
			t.Error("the bridge waits without telling the source its TTL")
		}
	})
}

// The consumer is connected, but the bridge may not read its advisory yet.
func TestForcedBacklogAwaitsTheAdvisories(t *testing.T) {
	t.Parallel()
	forEachGuarded(t, "", ">", func(t *testing.T, l guardedLink) {
		forced := func(t *Terms) { t.Included, t.ForceDurable = topics("t"), topics("t") }
		asApp := func(o *client.Options) { o.Login, o.Passcode = "app", "app" }
		sub := l.target.consume(l.target.client(asApp), client.Spec{Destination: "/topic/t"})
		l.up(asNet, forced)
		l.source.awaitBridgeTopics("t")
		l.down()
		l.to.grant("t")
		l.source.send(l.source.client(asApp), "/topic/t", "1")
		l.up(asNet, forced)
		l.owner().awaitTrouble("advisories")
		l.owner().anyDemand(func(d *demand) bool { d.awaiting = false; return false })
		l.owner().setPaused(false)
		l.owner().await("the pause", func() bool {
			if s := l.owner().network.Bridges()[0]; s.Forwarded+s.Fetched > 0 {
				t.Fatal("the bridge has taken the message for an orphan")
			}
			return l.owner().anyDemand(func(d *demand) bool { return d.delay > 0 })
		})
		l.to.grant(">")
		l.target.receive(sub, "1")
	})
}

// The client ID of the opposite bridge could also stand for a broker named to_source.
func TestOrphansBesideTheOppositeBridge(t *testing.T) {
	t.Parallel()
	l := link{start(t, "source"), start(t, "target"), false}
	back := link{l.target, l.source, false}
	l.source.subscribe("bob", "t", wire.ConsumerInfo{})
	l.target.subscribe("ann", "t", wire.ConsumerInfo{})
	back.up(twoHops, func(t *Terms) { t.Name = "back_to" })
	l.up(twoHops)
	l.source.awaitBridgeTopics("t")
	l.target.awaitBridgeTopics("t")
	back.down()
	l.down()
	l.target.unsubscribe("ann", "ann")
	l.outage("t", []string{"t"}, twoHops)
	l.source.expectDeadLetters(Durable{}, "t")
}

// Only the advisory shows that the listed subscription serves the source's own subscriber.
func TestOrphansInARing(t *testing.T) {
	t.Parallel()
	for name, dead := range map[string][]string{"restored": {"t"}, "new": nil} {
		t.Run(name, func(t *testing.T) {
			forEachDirection(t, func(t *testing.T, l link) {
				if dead != nil {
					l.target.subscribe("ann", "t", wire.ConsumerInfo{})
					l.up(twoHops)
					l.source.awaitBridgeTopics("t")
					l.down()
					l.target.unsubscribe("ann", "ann")
				}
				l.target.subscribe(nextClient, "t", wire.ConsumerInfo{SubscriptionName: nextName})
				l.up(twoHops)
				l.target.consume(l.target.client(), client.Spec{Destination: "/queue/q"})
				l.source.awaitConsumers("queue://q", 1) // the bridge reads the advisories
				l.source.awaitBridgeTopics("t")
				old := l.source.durables()[0]
				l.owner().setPaused(true)
				l.source.sendNames("t")
				l.target.subscribe(nextClient, "t", wire.ConsumerInfo{SubscriptionName: nextName, NetworkSubscription: true, BrokerPath: []*wire.BrokerID{{Value: "source"}, {Value: "last"}}})
				l.owner().await("the advisory", func() bool { return !l.owner().anyDemand(func(d *demand) bool { return d.needed }) })
				l.owner().setPaused(false)
				l.source.expectDeadLetters(old, dead...)
			})
		})
	}
}

// A subscription receives no new message during its backfill, so a backlog would be dropped for it.
func TestListsOmitABackfill(t *testing.T) {
	t.Parallel()
	target := start(t, "target")
	c, subscribed := connector(target), make(chan struct{})
	b := &Bridge{near: &Near{Name: "source"}, terms: c.Terms, far: c.Brokers[0]}
	expect := func(want int) {
		t.Helper()
		if list, err := b.readList(target.ctx(), target.address); err != nil || len(list.SubscriptionInfos) != want || len(target.durables()) != want {
			t.Errorf("want %d subscriptions, but the lists are %v and %v: %v", want, list, target.durables(), err)
		}
	}
	target.Hold(true, false)
	go func() {
		defer close(subscribed)
		target.subscribe("ann", "t.>", wire.ConsumerInfo{Retroactive: true})
	}()
	target.await("the request", func() bool { return target.Held() > 0 })
	target.CommitHeld(1)
	target.await("the backfill", func() bool { return len(target.Broker.Find((*master.Found).Durable)) > 0 })
	expect(0)
	target.Hold(false, false)
	<-subscribed
	expect(1)
}
