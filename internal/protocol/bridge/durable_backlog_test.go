package bridge

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// sendNames sends each topic its own name.
func (s *testBroker) sendNames(topics ...string) {
	c := s.client()
	for _, name := range topics {
		s.send(c, "/topic/"+name, name)
	}
}

// expectDeadLetters waits until the bridge has deleted a subscription, and checks the whole dead letter queue.
func (s *testBroker) expectDeadLetters(old Durable, texts ...string) {
	s.t.Helper()
	c := s.client()
	dead := s.consume(c, client.Spec{Destination: "/queue/ActiveMQ.DLQ"})
	s.receive(dead, texts...)
	s.await("the deletion", func() bool { return !slices.Contains(s.durables(), old) })
	s.send(c, "/queue/ActiveMQ.DLQ", "end")
	s.receive(dead, "end")
	if err := dead.Unsubscribe(s.ctx()); err != nil {
		s.t.Fatal(err)
	}
}

func TestOwedPartOfAWildcardIsDeadLettered(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*Terms){
		"excluded":    func(t *Terms) { t.Excluded = topics("t.never", "t.b.>") },
		"renamed too": func(t *Terms) { t.Name, t.Excluded = "renamed", topics("t.never", "t.b.>") },
		"one level":   func(t *Terms) { t.Included = topics("t.*") },
		"both lists":  func(t *Terms) { t.Included, t.Excluded = topics("t.a"), topics("t.never", "t.b.c") },
	} {
		t.Run(name, func(t *testing.T) {
			forEachDirection(t, func(t *testing.T, l link) {
				never := func(t *Terms) { t.Excluded = topics("t.never") }
				sub := l.target.resume("ann", "t.>")
				l.up(never)
				l.source.awaitBridgeTopics("t.>")
				l.down()
				old := l.source.durables()[0]
				l.source.sendNames("t.never", "t.b.c", "t.a", "t.a,t.b.c")
				l.up(never, change)
				l.target.receive(sub, "t.a", "t.a,t.b.c")
				l.source.expectDeadLetters(old, "t.b.c", "t.a,t.b.c")

				l.down()
				l.source.sendNames("t.never", "t.b.c", "t.a")
				l.up(never, change)
				l.target.receive(sub, "t.a")
				l.down()
				l.source.expectDeadLetters(old)
			})
		})
	}
}

// A stored subscription may have no scope. Its replacement must not dead-letter the topics that were always excluded.
func TestOwedScopeStartsAtTheReplacement(t *testing.T) {
	t.Parallel()
	a, b := start(t, "a"), start(t, "b")
	b.asActiveMQ()
	sub := b.resume("ann", "t.>")
	a.subscribe("NC_b_inbound_a", "t.>", wire.ConsumerInfo{SubscriptionName: "NC-DS_a_t.>"})
	for _, step := range []struct{ excluded, dead []string }{{[]string{"t.b"}, nil}, {[]string{"t.b", "t.c"}, []string{"t.c"}}} {
		old := a.durables()[0]
		a.sendNames(append(step.excluded, "t.a")...)
		a.network.Update([]Connector{connector(b, func(t *Terms) { t.Excluded = topics(step.excluded...) })})
		b.receive(sub, "t.a")
		a.expectDeadLetters(old, step.dead...)
		a.network.Update(nil)
	}
}

func TestOwedMessageAboveALoweredTTL(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		first, sub := start(t, "first"), l.target.resume("ann", "t")
		l.up(twoHops)
		first.connect(l.source, twoHops)
		first.awaitBridgeTopics("t")
		l.down()
		old := l.source.durables()[0]
		first.send(first.client(), "/topic/t", "distant")
		l.source.awaitPending(old.Client, 1)
		l.outage("t", []string{"near"})
		l.target.receive(sub, "near")
		l.source.expectDeadLetters(old, "distant")
	})
}

// The old subscription is empty when its topic moves.
func TestOwedTopicIsCollectedForALateConnector(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"included t.b", "included t.>", "excluded t.b", "excluded t.>"} {
		t.Run(name, func(t *testing.T) {
			forEachDirection(t, func(t *testing.T, l link) {
				list, topic, _ := strings.Cut(name, " ")
				sub, far := l.target.resume("ann", topic), l.target
				if l.fetched {
					far = l.source
				}
				l.up()
				l.source.awaitBridgeTopics(topic)
				old, narrowed := l.source.durables()[0], connector(far, duplex, func(t *Terms) { t.Included = topics("t.a") })
				if list == "excluded" {
					narrowed = connector(far, duplex, func(t *Terms) { t.Excluded = topics("t.b") })
				}
				other := func(t *Terms) { t.Name, t.Duplex, t.Included = "other", true, topics("t.b") }
				down := &testBroker{address: far.Serve(func(_ context.Context, conn net.Conn) { conn.Close() })}
				l.owner().network.Update([]Connector{narrowed, connector(down, other)})
				l.owner().awaitTrouble("other connectors")
				l.source.sendNames("t.b")
				l.owner().network.Update([]Connector{narrowed, connector(far, other)})
				if list == "excluded" {
					l.source.expectDeadLetters(old, "t.b")
				} else {
					l.target.receive(sub, "t.b")
					l.source.expectDeadLetters(old)
				}
				l.owner().await("a clean status", func() bool { return l.owner().network.Bridges()[0].Trouble == "" })
			})
		})
	}
}

func TestOwedBacklogOfAReplacedCluster(t *testing.T) {
	t.Parallel()
	for topic, want := range map[string]struct{ received, dead []string }{
		"t.*": {received: []string{"t.a", "t.b"}},
		"t.>": {received: []string{"t.a", "t.b"}},
		"t.b": {[]string{"t.b"}, []string{"t.a"}},
	} {
		t.Run(topic, func(t *testing.T) {
			t.Parallel()
			a, b := start(t, "a"), start(t, "b")
			l := link{a, b, false}
			b.subscribe("ann", "t.*", wire.ConsumerInfo{})
			l.up()
			a.awaitBridgeTopics("t.*")
			l.down()
			old := a.durables()[0]
			b.unsubscribe("ann", "ann")
			b.cluster.Store(new("replacement"))
			a.sendNames("t.a", "t.b")
			l.up()
			a.awaitTrouble("waits for a subscriber")
			b.receive(b.resume("ann", topic), want.received...)
			a.expectDeadLetters(old, want.dead...)
			a.await("a clean status", func() bool { return a.network.Bridges()[0].Trouble == "" })
		})
	}
}

func TestOwedMessagesKeepTheirOrderInAReplacement(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		wide, narrow := l.target.resume("ann", "t.>"), l.target.resume("bob", "t.a")
		l.up()
		l.source.awaitBridgeTopics("t.>")
		old, here, sent := l.source.durables()[0], l.source.client(), 5
		l.outage("t.a", numbers(1, sent), twoHops)
		l.source.await("the replacement", func() bool {
			replaced := !slices.Contains(l.source.durables(), old)
			l.source.send(here, "/topic/t.a", numbers(sent+1, sent+5)...)
			sent += 5
			return replaced
		})
		l.target.receive(wide, numbers(1, sent)...)
		l.target.receive(narrow, numbers(1, sent)...)
		l.source.expectDeadLetters(old)
	})
}

// The whole backlog is in flight, so the source reports an empty subscription.
func TestReplacementWaitsForAFullTarget(t *testing.T) {
	t.Parallel()
	cfg, p := master.Config{Name: "target", Limits: master.Limits{SendTimeout: 5 * probeInterval}}, policy.Default()
	p.QueueMessages = 10
	cfg.Policies.Entries = []policy.Entry{{Pattern: "t", Policy: p}}
	l := link{start(t, "source"), startWith(t, cfg, 0), false}
	sub := l.target.resume("ann", "t")
	l.up()
	l.source.awaitBridgeTopics("t")
	old := l.source.durables()[0]
	l.outage("t", numbers(1, 30), twoHops)
	l.source.awaitTrouble("is Full")
	l.source.send(l.source.client(), "/topic/t", "31")
	l.target.receive(sub, numbers(1, 31)...)
	l.source.expectDeadLetters(old)
}

// After an outage, each broker of a mesh has a full subscription for every other one, which the arriving messages match too.
func TestFullSubscriptionsInAllDirections(t *testing.T) {
	t.Parallel()
	for name, overflow := range map[string]policy.Overflow{"block": policy.Default().Overflow, "drop": policy.OverflowDropOldest} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := policy.Default()
			p.QueueMessages, p.Overflow = 3, overflow
			var all []*testBroker
			for _, name := range []string{"east_inbound", "east", "west"} {
				cfg := master.Config{Name: name, Limits: master.Limits{SendTimeout: probeInterval}}
				cfg.Policies.Entries = []policy.Entry{{Pattern: "t", Policy: p}}
				all = append(all, startWith(t, cfg, 0))
			}
			connect := func() {
				for i, b := range all {
					b.connect(all[(i+1)%len(all)], duplex, func(t *Terms) { t.Static, t.ForceDurable = topics("t"), topics("t") })
				}
			}
			connect()
			for _, b := range all {
				b.await("two open subscriptions", func() bool {
					return len(slices.DeleteFunc(b.Broker.Destinations(), func(d master.DestinationStats) bool { return d.Durable == nil || d.Consumers == 0 })) == 2
				})
			}
			for _, b := range all {
				link{source: b}.down()
			}
			subs := map[*testBroker]*client.Subscription{}
			for _, b := range all {
				b.send(b.client(), "/topic/t", "x", "x", "x")
				subs[b] = b.consume(b.client(), client.Spec{Destination: "/topic/t"})
			}
			connect()
			for b, sub := range subs {
				b.receive(sub, slices.Repeat([]string{"x"}, 6)...)
			}
		})
	}
}

// The source has no room for a second subscription, so the old one serves bob after its own subscriber has left.
func TestReplacementWaitsForEveryRefusedSubscription(t *testing.T) {
	t.Parallel()
	l := link{startWith(t, master.Config{Name: "source", Limits: master.Limits{Quotas: &limits.Quotas{Durables: 1}}}, 0), start(t, "target"), false}
	l.target.subscribe("ann", "t.>", wire.ConsumerInfo{})
	l.up()
	l.source.awaitBridgeTopics("t.>")
	l.outage("t.a", nil, twoHops)
	l.source.awaitTrouble("t.>")
	sub, here, sent := l.target.resume("bob", "t.a"), l.source.client(), 0
	l.target.unsubscribe("ann", "ann")
	l.source.await("the second attempt", func() bool {
		retried := l.source.anyDemand(func(d *demand) bool { return d.info.Destination.Name == "t.a" && (d.exists || d.delay > minRetryDelay) })
		sent++
		l.source.send(here, "/topic/t.a", numbers(sent, sent)...)
		return retried
	})
	l.target.receive(sub, numbers(1, sent)...)
}

// anyDemand reports whether a demand of the last flow of the first bridge passes a test.
func (s *testBroker) anyDemand(test func(*demand) bool) bool {
	f := s.network.near.registry.all()[0].lastFlow()
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(f.mu.demands.each()), test)
}

// A source that names no cluster, like ActiveMQ, would delete the subscription with its prepared sends.
func TestScopeSurvivesASourceWithoutCluster(t *testing.T) {
	t.Parallel()
	l := link{start(t, "source"), start(t, "target"), true}
	sub, oneLevel := l.target.resume("ann", "t.>"), func(t *Terms) { t.Included = topics("t.*") }
	l.up(oneLevel)
	l.source.awaitBridgeTopics("t.>")
	l.down()
	l.source.cluster.Store(new(""))
	l.source.sendNames("t.never.listed", "t.a")
	l.up(oneLevel)
	l.target.receive(sub, "t.a")
	if !l.target.anyDemand(func(d *demand) bool { return d.restored && d.needed }) {
		t.Error("the bridge replaces the subscription")
	}
	l.down()
	l.source.expectDeadLetters(Durable{})
}

// Each new subscription gets the retroactive buffer again, and the target may have forgotten the first copies.
func TestRetroactiveMessageOfANewSubscriptionIsFlagged(t *testing.T) {
	t.Parallel()
	cfg, p := master.Config{Name: "source"}, policy.Default()
	p.AlwaysRetroactive, p.Recovery, p.RecoverySize = true, policy.RecoverCount, 2
	cfg.Policies.Entries = []policy.Entry{{Pattern: "t", Policy: p}}
	l := link{startWith(t, cfg, 0), start(t, "target"), false}
	sub := l.target.resume("ann", "t")
	l.outage("t", []string{"earlier"})
	l.target.receiveFlagged(sub, "earlier", true)
	l.source.sendNames("t")
	l.target.receiveFlagged(sub, "t", false)
}

// The target is full, so the first subscription serves the wider connector until the change is undone.
func TestOwedMessageOfAnUndoneChange(t *testing.T) {
	t.Parallel()
	for name, narrow := range map[string]func(*Terms){
		"exclusion":  func(t *Terms) { t.Excluded = topics("t.never", "t.b.c") },
		"messageTTL": func(t *Terms) { t.MessageTTL = 1 },
	} {
		t.Run(name, func(t *testing.T) {
			forEachDirection(t, func(t *testing.T, l link) {
				cfg, p := master.Config{Name: "target", Limits: master.Limits{SendTimeout: probeInterval}}, policy.Default()
				p.QueueMessages = 1
				cfg.Policies.Entries = []policy.Entry{{Pattern: "t.>", Policy: p}}
				l.target = startWith(t, cfg, 0)
				wide := func(t *Terms) { twoHops(t); t.Excluded, t.Prefetch = topics("t.never"), 1 }
				first, sub := start(t, "first"), l.target.resume("ann", "t.>")
				l.up(wide, narrow)
				first.connect(l.source, twoHops)
				first.awaitBridgeTopics("t.>")
				old := l.source.durables()[0]
				l.outage("t.a", numbers(1, 2), wide)
				l.owner().awaitTrouble("is Full")
				first.sendNames("t.b.c")
				l.source.sendNames("t.never")
				l.source.awaitPending(old.Client, 3)
				l.down()
				l.target.receive(sub, "1")
				l.up(wide, narrow)
				l.target.receive(sub, "2")
				l.source.expectDeadLetters(old, "t.b.c")

				l.source.awaitBridgeTopics("t.>")
				first.sendNames("t.b.c")
				l.outage("t.a", numbers(3, 3), wide, narrow)
				l.target.receive(sub, "3")
				l.source.expectDeadLetters(old)
			})
		})
	}
}

// A restore of the target looks like an unsubscribe during an outage.
func TestOwedBacklogOfAVanishedSubscriber(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"NC", "renamed"} {
		t.Run(name, func(t *testing.T) {
			forEachDirection(t, func(t *testing.T, l link) {
				l.target.subscribe("ann", "t.>", wire.ConsumerInfo{})
				l.up()
				l.source.awaitBridgeTopics("t.>")
				l.down()
				old := l.source.durables()[0]
				l.target.unsubscribe("ann", "ann")
				l.target.subscribe("bob", "t.b,u", wire.ConsumerInfo{})
				l.source.sendNames("t.a", "t.b", "t.c")
				l.up(func(t *Terms) { t.Name = name })
				l.target.awaitPending("bob", 1)
				l.source.expectDeadLetters(old, "t.a", "t.c")
			})
		})
	}
}

func TestObservedUnsubscribeLeavesNoDeadLetters(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		l.target.subscribe("ann", "t", wire.ConsumerInfo{})
		l.up()
		l.source.awaitBridgeTopics("t")
		l.outage("t", numbers(1, 5), func(t *Terms) { t.DynamicOnly = true }) // the backlog is not read
		l.target.consume(l.target.client(), client.Spec{Destination: "/queue/q"})
		l.source.awaitConsumers("queue://q", 1)
		old := l.source.durables()[0]
		l.target.unsubscribe("ann", "ann")
		l.source.expectDeadLetters(old)
	})
}

func TestUnrecordedOmissionsAreLogged(t *testing.T) {
	t.Parallel()
	l := link{start(t, "source"), start(t, "target"), true}
	l.source.cluster.Store(new("")) // like ActiveMQ
	sub := l.target.resume("ann", "t.>")
	l.target.resume("bob", "u")
	l.up()
	l.source.awaitBridgeTopics("t.>", "u")
	l.down()
	var log strings.Builder
	l.target.network.near.Logger = slog.New(slog.NewTextHandler(&log, nil))
	l.source.sendNames("t.b", "t.b", "t.a")
	l.up(func(t *Terms) { t.Excluded = topics("t.b", "u") })
	l.target.receive(sub, "t.a")
	l.target.await("the deletion", func() bool { return !l.target.anyDemand(func(d *demand) bool { return d.excluded }) })
	l.down()
	for _, want := range []string{"messages=2", "topic=u"} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("the log lacks %s:\n%s", want, &log)
		}
	}
}

// A routed message keeps its topic after the rule is removed.
func TestOwedMessageOfARemovedRoute(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		to := []policy.Forward{{Destination: topics("t.a")[0]}}
		l.source = startWith(t, master.Config{Name: "source", Virtual: policy.Virtual{Composites: []policy.Composite{
			{Destination: topics("x")[0], Forward: to}, {Destination: queue("q"), Forward: to}}}}, 0)
		sub := l.target.resume("ann", "t.>")
		l.up()
		l.source.awaitBridgeTopics("t.>")
		l.down()
		l.source.send(l.source.client(), "/queue/q", "q")
		l.source.sendNames("x", "t.b")
		if err := l.source.Broker.Reload(master.Rules{}); err != nil {
			t.Fatal(err)
		}
		l.up()
		l.target.receive(sub, "q", "x", "t.b")
	})
}

func TestOversizedRetroactiveBufferBlocksNoBridge(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		cfg, p := master.Config{Name: "source"}, policy.Default()
		p.AlwaysRetroactive, p.Recovery, p.RecoverySize, p.QueueMessages = true, policy.RecoverCount, 3, 2
		cfg.Policies.Entries = []policy.Entry{{Pattern: "t", Policy: p}}
		l.source = startWith(t, cfg, 0)
		sub := l.target.resume("ann", "t")
		l.outage("t", numbers(1, 3))
		l.target.receive(sub, "2", "3")
		l.source.awaitPending(l.source.durables()[0].Client, 0)
		l.source.sendNames("t")
		l.target.receive(sub, "t")
	})
}

// The first broker reads its backlog only after the next one has given up its subscription.
func TestBacklogOfADistantSubscriber(t *testing.T) {
	t.Parallel()
	for name, dead := range map[string][]string{"restored": {"t"}, "excluded": {"t"}, "unsubscribed": nil} {
		t.Run(name, func(t *testing.T) {
			forEachDirection(t, func(t *testing.T, l link) {
				first := link{start(t, "first"), start(t, "second"), l.fetched}
				threeHops := func(t *Terms) { t.MessageTTL, t.ConsumerTTL = 3, 3 }
				link{first.target, l.source, true}.up(threeHops)
				l.fetched = true // each connector has its own broker
				l.target.subscribe("ann", "t", wire.ConsumerInfo{})
				l.up(threeHops)
				first.up(threeHops)
				first.source.awaitBridgeTopics("t")
				old := first.source.durables()[0]
				first.owner().setPaused(true)
				first.source.sendNames("t")
				switch name {
				case "restored":
					l.down()
					l.target.unsubscribe("ann", "ann")
					l.up(threeHops)
				case "excluded":
					l.outage("t", nil, threeHops, func(t *Terms) { t.Excluded = topics("t") })
				default:
					l.target.unsubscribe("ann", "ann")
				}
				first.target.awaitBridgeTopics()
				first.owner().await("the advisory", func() bool { return !first.owner().anyDemand((*demand).wanted) })
				first.owner().setPaused(false)
				first.source.awaitBridgeTopics()
				first.source.expectDeadLetters(old, dead...)
			})
		})
	}
}

// A bridge that connects just before the deletion misses the advisory with the path.
func TestBacklogOfAListedBridgeSubscription(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		l.target.subscribe(nextClient, "t", wire.ConsumerInfo{SubscriptionName: nextName})
		l.up(twoHops)
		l.source.awaitBridgeTopics("t")
		l.owner().setPaused(true)
		l.source.sendNames("t")
		l.target.unsubscribe(nextClient, nextName)
		l.owner().await("the advisory", func() bool { return !l.owner().anyDemand((*demand).wanted) })
		l.owner().setPaused(false)
		l.source.expectDeadLetters(Durable{}, "t")
	})
}

// setPaused pauses or resumes the subscriptions that anyDemand sees, as the refusals of a full target do.
func (s *testBroker) setPaused(paused bool) {
	f := s.network.near.registry.all()[0].lastFlow()
	var all []*demand
	s.anyDemand(func(d *demand) bool { all = append(all, d); return false })
	for _, d := range all {
		f.update(d, func() { d.paused = paused })
	}
	s.await("the pause", func() bool { return !s.anyDemand(func(d *demand) bool { return d.paused && d.phase != closed }) })
}

func TestForcedBacklogWithoutAConsumer(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		forced := func(t *Terms) { t.Included, t.ForceDurable = topics("t.>"), topics("t.>") }
		l.target.subscribe("ann", "t.>", wire.ConsumerInfo{})
		l.up(forced)
		l.source.awaitBridgeTopics("t.>")
		l.down()
		old := l.source.durables()[0]
		l.target.unsubscribe("ann", "ann")
		sub := l.target.consume(l.target.client(), client.Spec{Destination: "/topic/t.b"})
		l.source.sendNames("t.a", "t.b")
		l.up(forced)
		l.target.receive(sub, "t.b")
		l.source.awaitBridgeTopics("t.b")
		l.source.expectDeadLetters(old, "t.a")
	})
}

func TestStaticBridgeWarnsOfUncoveredOutages(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		var log strings.Builder
		l.owner().network.near.Logger = slog.New(slog.NewTextHandler(&log, nil))
		l.target.subscribe("ann", "forced,plain", wire.ConsumerInfo{})
		l.up(func(t *Terms) {
			t.StaticOnly, t.Static, t.ForceDurable = true, topics("forced", "unread", "plain"), topics("forced")
		})
		l.source.awaitConsumers("topic://plain", 1)
		l.down()
		if !strings.Contains(log.String(), "topic=plain") || strings.Count(log.String(), "topic=") != 1 {
			t.Errorf("want one warning, for the topic plain:\n%s", &log)
		}
	})
}
