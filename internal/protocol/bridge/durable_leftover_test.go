package bridge

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/message"
)

// The client id of a bridge to the broker dc_east has the same suffix as that of a bridge to the
// broker east. The bridge to east must not drain the durable subscriptions that belong to dc_east.
func TestBrokerNameEndsWithAnother(t *testing.T) {
	terms := &Terms{Name: "NC"}
	east, other := &Bridge{terms: terms}, &Bridge{terms: terms}
	east.mu.state.Broker = "east"
	r := &registry{bridges: []*Bridge{east, other}}
	l := leftover{client: "NC_dc_east_inbound_hub", far: "east", connector: "NC_dc"}
	for name, want := range map[string][2]bool{"": {false, false}, "dc_east": {true, true}, "west": {false, true}} {
		other.mu.state.Broker = name
		if owned, known := r.owner(l, []string{"NC"}); [2]bool{owned, known} != want {
			t.Errorf("the second bridge leads to %q: owned %v, known %v, want %v", name, owned, known, want)
		}
	}
}

func TestOnlyTheSuccessorDrainsALeftover(t *testing.T) {
	t.Parallel()
	for name, lists := range map[string]func(*Terms){
		"excludes a part": func(t *Terms) { t.Excluded = topics("t.b.c") },
		"excludes all":    func(t *Terms) { t.Excluded = topics(">") },
		"includes others": func(t *Terms) { t.Included = topics("u") },
		"static":          func(t *Terms) { t.StaticOnly, t.Static = true, topics("u") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := start(t, "a"), start(t, "b")
			own := func(t *Terms) { t.Included, t.Static, t.Excluded = topics("t.*"), topics("t.>"), topics("t.secret") }
			sub := b.resume("s", "t.>")
			a.network.Update([]Connector{connector(b, own)})
			a.awaitBridgeTopics("t.>")
			a.network.Update(nil)
			a.send(a.client(), "/topic/t.secret", "secret")
			a.send(a.client(), "/topic/t.b.c", "1", "2")
			other := connector(b, func(t *Terms) { t.Name = "other" }, lists)
			a.network.Update([]Connector{other, connector(b, own, func(t *Terms) { t.Name = "renamed" })})
			if name == "excludes a part" { // either may be the successor
				a.awaitTrouble("restore the old name")
				a.network.Update([]Connector{other, connector(b, own)})
			}
			b.receive(sub, "1", "2")
		})
	}
}

func TestRemovedConnectorIsDrainedByAnUnchangedOne(t *testing.T) {
	t.Parallel()
	a, b := start(t, "a"), start(t, "b")
	stays := connector(b, func(t *Terms) { t.Name, t.Included = "stays", topics("t") })
	b.resume("s", "t")
	a.network.Update([]Connector{connector(b)})
	a.awaitBridgeTopics("t")
	a.network.Update([]Connector{stays, connector(b)})
	a.await("the bridge", func() bool { return a.network.Bridges()[0].Connected })
	a.network.Update([]Connector{stays})
	a.await("the replacement", func() bool { d := a.durables(); return len(d) == 1 && strings.HasPrefix(d[0].Client, "stays_") })
}

// The source refuses the subscription of the renamed connector, so the old one must survive several probes.
func TestLeftoverServesAnOfflineSubscriberWithDynamicOnly(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		l.target.subscribe("ann", "a.>", wire.ConsumerInfo{})
		l.up()
		l.source.awaitBridgeTopics("a.>")
		l.down()
		l.up(func(t *Terms) { t.Name, t.DynamicOnly = "renamed", true })
		l.target.resume("bob", "a.narrower")
		here, renamed, sent := l.source.client(), time.Now(), 0
		l.source.await("the probes", func() bool {
			l.source.send(here, "/topic/a.b", "m")
			sent++
			l.target.awaitPending("ann", uint64(sent))
			return time.Since(renamed) > 2*minRetryDelay
		})
	})
}

func TestLeftoverStaysUntilItIsReplaced(t *testing.T) {
	t.Parallel()
	a, b := startWith(t, master.Config{Name: "a", Limits: master.Limits{Quotas: &limits.Quotas{Durables: 1}}}, 0), start(t, "b")
	sub, here := b.resume("s", "t"), a.client()
	a.network.Update([]Connector{connector(b)})
	a.awaitBridgeTopics("t")
	a.network.Update([]Connector{connector(b, func(t *Terms) { t.Name = "renamed" })})
	renamed := time.Now()
	a.await("the probes", func() bool {
		a.send(here, "/topic/t", "m")
		b.receive(sub, "m")
		return time.Since(renamed) > 2*minRetryDelay
	})
}

func TestWildcardOfARemovedConnectorStays(t *testing.T) {
	t.Parallel()
	a, b := start(t, "a"), start(t, "b")
	stays := connector(b, func(t *Terms) { t.Name, t.Included = "stays", topics("other") })
	b.resume("s", "t.>")
	b.resume("o", "other")
	a.network.Update([]Connector{connector(b, func(t *Terms) { t.Excluded = topics("t.secret") })})
	a.awaitBridgeTopics("other", "t.>")
	a.network.Update([]Connector{stays})
	a.awaitTrouble("no connector forwards all their topics")
}

func TestSplitConnectorKeepsItsBacklog(t *testing.T) {
	t.Parallel()
	a, b := start(t, "a"), start(t, "b")
	sub := b.resume("o", "orders")
	b.resume("w", "w.>")
	a.network.Update([]Connector{connector(b)})
	a.awaitBridgeTopics("orders", "w.>")
	a.network.Update(nil)
	a.send(a.client(), "/topic/orders", "1")
	a.network.Update([]Connector{
		connector(b, func(t *Terms) { t.Name, t.Excluded = "rest", topics("orders") }),
		connector(b, func(t *Terms) { t.Name, t.Included = "orders", topics("orders") }),
	})
	a.awaitTrouble("restore the old name")
	a.network.Update([]Connector{connector(b)})
	b.receive(sub, "1")
}

func TestSubscriptionOfAReplacedDuplexConnectorIsReported(t *testing.T) {
	east, hub := start(t, "east"), start(t, "hub")
	hub.subscribe("NC_east_inbound_hub", "t", wire.ConsumerInfo{SubscriptionName: "NC-DS_hub_t"})
	east.network.Update([]Connector{connector(hub, duplex)})
	east.await("the report", func() bool {
		return slices.ContainsFunc(east.network.Bridges(), func(s State) bool { return strings.Contains(s.Trouble, "NC_east_inbound_hub") })
	})
}

// A message that waits for a redelivery or for space cannot be pulled, but its subscription is not empty.
func TestExcludedBacklogIsDeadLetteredBeforeTheDeletion(t *testing.T) {
	limited := policy.Default()
	limited.QueueMessages = 1
	for name, policies := range map[string]policy.Set{
		"redelivery delay":       {DefaultRedelivery: &policy.Redelivery{Max: 1, Delay: time.Hour}},
		"full dead letter queue": {Entries: []policy.Entry{{Pattern: "ActiveMQ.DLQ", Policy: limited}}},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := startWith(t, master.Config{Name: "a", Policies: policies}, 0), start(t, "b")
			b.resume("s", "t")
			a.network.Update([]Connector{connector(b)})
			a.awaitBridgeTopics("t")
			a.network.Update(nil)
			a.send(a.client(), "/topic/t", "1", "2", "3")
			a.network.Update([]Connector{connector(b, func(t *Terms) { t.Excluded = topics("t") })})
			a.await("the deletion or its refusal", func() bool {
				return len(a.durables()) == 0 || strings.Contains(a.network.Bridges()[0].Trouble, "cannot be delivered yet")
			})
			if n := a.Broker.Usage().Stored; n < 3 {
				t.Errorf("%d of 3 messages remain", n)
			}
		})
	}
}

// A bridge replaces its subscription while a prepared XA branch sends to it.
func TestPreparedSendSurvivesAReplacedSubscription(t *testing.T) {
	for name, keep := range map[string]time.Duration{"bin": time.Hour, "no bin": 0} {
		t.Run(name, func(t *testing.T) {
			cfg := master.Config{Name: "a"}
			cfg.Bin.Keep = keep
			a, b := startWith(t, cfg, 0), start(t, "b")
			sub := b.resume("s", "news.x")
			a.connect(b)
			a.awaitBridgeTopics("news.x")
			conn, err := net.Dial("tcp", a.address)
			if err != nil {
				t.Fatal(err)
			}
			p, err := peer.Open(a.ctx(), conn, peer.Options{})
			if err != nil {
				t.Fatal(err)
			}
			defer p.Close()
			x, producer := &wire.XATransactionID{FormatID: 1, GlobalTransactionID: "g", BranchQualifier: "b"}, p.Producer(1)
			ask := func(all ...wire.Command) {
				for _, c := range all {
					if err := p.Ask(a.ctx(), c); err != nil {
						t.Fatal(err)
					}
				}
			}
			step := func(s wire.TransactionStep) wire.Command {
				return &wire.TransactionInfo{ConnectionID: p.ID(), TransactionID: x, Step: s}
			}
			ask(&wire.ProducerInfo{ProducerID: producer}, step(wire.Begin), &wire.Message{Kind: wire.TypeTextMessage, ProducerID: producer, Persistent: true, TransactionID: x,
				MessageID:   &wire.MessageID{ProducerID: producer, ProducerSequenceID: 1},
				Destination: &wire.Destination{Kind: wire.TypeTopic, Name: "news.x"}, Content: wire.AppendText(nil, []byte("xa"))}, step(wire.End), step(wire.Prepare))
			b.resume("wide", "news.>")
			a.await("the deletion or its refusal", func() bool {
				all := a.durables()
				return len(all) == 1 && all[0].Topic == "news.>" || strings.Contains(a.network.Bridges()[0].Trouble, "cannot be delivered yet")
			})
			if a.anyDemand(func(d *demand) bool { return d.paused }) {
				t.Error("the old subscription pauses, so later messages overtake the committed one")
			}
			ask(step(wire.CommitTwoPhase))
			a.awaitBridgeTopics("news.>")
			a.send(a.client(), "/topic/news.x", "later")
			b.receive(sub, "xa", "later")
		})
	}
}

func TestBacklogSurvivesADispatchDelay(t *testing.T) {
	for _, change := range []string{"renamed connector", "wider subscriber"} {
		t.Run(change, func(t *testing.T) {
			p := policy.Default()
			p.ConsumersBeforeDispatch, p.TimeBeforeDispatch = 2, 2*time.Second
			a, b := startWith(t, master.Config{Name: "a", Policies: policy.Set{Default: &policy.Entry{Policy: p}}}, 0), start(t, "b")
			sub := b.resume("s", "news.x")
			a.network.Update([]Connector{connector(b)})
			a.awaitBridgeTopics("news.x")
			a.network.Update(nil)
			a.send(a.client(), "/topic/news.x", "1", "2", "3")
			next := connector(b, func(t *Terms) { t.Name = "new" })
			if change == "wider subscriber" {
				b.resume("wide", "news.>")
				next = connector(b)
			}
			a.network.Update([]Connector{next})
			a.await("the replacement", func() bool {
				all := a.durables()
				return len(all) == 1 && (all[0].Topic == "news.>" || strings.HasPrefix(all[0].Client, "new_"))
			})
			a.send(a.client(), "/topic/news.x", "later")
			b.receive(sub, "1", "2", "3", "later")
		})
	}
}

// A second cluster with the name of the target connects first, after a restart of the bridges.
func TestNamesakeTakesNoBacklog(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"NC", "other"} {
		t.Run(name, func(t *testing.T) {
			forEachDirection(t, func(t *testing.T, l link) {
				l.target.subscribe("ann", "t", wire.ConsumerInfo{})
				l.up()
				l.source.awaitBridgeTopics("t")
				l.down()
				l.source.send(l.source.client(), "/topic/t", "1")

				second := link{l.source, start(t, "target"), l.fetched}
				bob := second.target.resume("bob", "t")
				second.up(func(t *Terms) { t.Name = name })
				second.owner().awaitTrouble("another cluster")
				l.source.awaitBridgeTopics("t", "t")
				l.source.send(l.source.client(), "/topic/t", "2")
				second.target.receive(bob, "2")
				second.down()
				l.up()
				l.target.receive(l.target.resume("ann", "t"), "1", "2")
			})
		})
	}
}

func TestBacklogFollowsItsClusterOrItsAddress(t *testing.T) {
	at := func(properties string, addresses ...string) mark {
		b := &Bridge{}
		b.far.Target.Addresses = addresses
		return b.markFor(&wire.BrokerInfo{NetworkProperties: properties}, false)
	}
	topic := protocolDestination(topics("t_@00000000")[0])
	names := table{name: "hub", target: at("quorateCluster=1\n", "a", "b")}
	stored := markOf(names.subscriptionName(topic, "_~random"), topic.Name)
	for target, want := range map[mark]bool{
		at("quorateCluster=1\n", "c"):      false,
		at("quorateCluster=2\n", "b", "a"): false,
		at("", "c"):                        false,
		at("quorateCluster=2\n", "c"):      true,
	} {
		if got := stored.differs(target); got != want {
			t.Errorf("%v differs from %v: %v, want %v", stored, target, got, want)
		}
	}
}

// A new cluster replaces the target at its address. The addresses change later, as they do for a new node or a standby site.
func TestInheritedSubscriptionFollowsTheNewCluster(t *testing.T) {
	t.Parallel()
	a, b := start(t, "a"), start(t, "b")
	l, sub := link{a, b, false}, b.resume("ann", "t")
	l.up()
	a.awaitBridgeTopics("t")
	b.cluster.Store(new("replacement"))
	l.outage("t", numbers(1, 2))
	b.receive(sub, "1", "2")
	a.await("the new mark", func() bool {
		all := a.durables()
		return len(all) == 1 && markOf(all[0].Name, "t").cluster == message.BrokerMark("replacement", "b")
	})
	l.down()
	a.send(a.client(), "/topic/t", "3")
	moved := connector(b)
	moved.Brokers[0].Target.Addresses = []string{b.address, b.address}
	a.network.Update([]Connector{moved})
	b.receive(sub, "3")
	a.await("the new addresses in the mark", func() bool {
		all := a.durables()
		return len(all) == 1 && markOf(all[0].Name, "t").place == digest(b.address+","+b.address)
	})
}

// A flow has received a list just before the removed connector created its subscription.
func TestOlderListHidesNoLeftover(t *testing.T) {
	t.Parallel()
	l := link{start(t, "source"), start(t, "target"), true}
	named := func(name, topic string) Connector {
		return connector(l.source, duplex, func(t *Terms) { t.Name, t.Included = name, topics(topic) })
	}
	l.target.subscribe("ann", "t", wire.ConsumerInfo{})
	l.target.network.Update([]Connector{named("stays", "t"), named("removed", "u")})
	l.source.awaitBridgeTopics("t")
	b := l.target.network.near.registry.all()[0]
	l.target.subscribe("bob", "u", wire.ConsumerInfo{})
	l.source.awaitBridgeTopics("t", "u")
	b.lastFlow().onDurableList(new(wire.BrokerSubscriptionInfo))
	l.target.network.Update([]Connector{named("stays", "t")})
	l.target.awaitTrouble("removed_target_inbound")
}

// startMember starts a broker whose cluster ID has the format of a node's.
func startMember(t *testing.T, name string, family int, recovery string) *testBroker {
	s := start(t, name)
	s.cluster.Store(new(fmt.Sprintf("ID:%s-%d-%013d-0:1", name, len(name), family)))
	s.recovery.Store(&recovery)
	s.resetNetwork()
	return s
}

// at returns a connector that reaches another broker at the same addresses.
func (c Connector) at(s *testBroker) Connector {
	far := c.Brokers[0]
	far.dial = func(context.Context, string) (net.Conn, error) { return net.Dial("tcp", s.address) }
	return Connector{c.Terms, []Far{far}}
}

// awaitFormerName waits until a bridge reports the backlog of a brokerName.
func (s *testBroker) awaitFormerName(name string) {
	s.t.Helper()
	s.await("a report of the brokerName "+name, func() bool {
		return slices.ContainsFunc(s.network.Bridges(), func(b State) bool { return strings.Contains(b.Trouble, fmt.Sprintf("for the brokerName %q", name)) })
	})
}

// The other cluster is the renamed one, or was restored from its backup.
func TestBacklogWaitsForItsBrokerName(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		test, name, recovery string
		sameAddress          bool
	}{
		{"restored copy", "copy", "01", false},
		{"copy whose name is a suffix", "west", "01", false},
		{"renamed", "north", "", true},
		{"renamed to a suffix", "west", "", true},
		{"renamed and moved", "north", "", false},
	} {
		t.Run(c.test, func(t *testing.T) {
			t.Parallel()
			hub, owner, other := start(t, "hub"), startMember(t, "dc_west", 1, ""), startMember(t, c.name, 1, c.recovery)
			ann, bob := owner.resume("ann", "t"), other.resume("bob", "t")
			hub.network.Update([]Connector{connector(owner)})
			hub.awaitBridgeTopics("t")
			hub.network.Update(nil)
			hub.send(hub.client(), "/topic/t", "1")
			next := connector(other)
			if c.sameAddress {
				next = connector(owner).at(other)
			}
			hub.network.Update([]Connector{next})
			hub.awaitFormerName("dc_west")
			hub.awaitBridgeTopics("t", "t")
			hub.send(hub.client(), "/topic/t", "2")
			other.receive(bob, "2")
			hub.network.Update([]Connector{connector(owner)})
			owner.receive(ann, "1", "2")
		})
	}
}

func TestRenamedBrokerGetsNoEcho(t *testing.T) {
	t.Parallel()
	a, b, renamed := start(t, "a"), startMember(t, "b", 1, ""), startMember(t, "b2", 1, "")
	twoHops := func(t *Terms) { t.MessageTTL, t.ConsumerTTL = 2, 2 }
	b.resume("ann", "t")
	ann, bob, toB := renamed.resume("ann", "t"), a.resume("bob", "t"), connector(b, twoHops)
	a.network.Update([]Connector{toB})
	a.awaitBridgeTopics("t")
	b.connect(a, twoHops)
	b.awaitBridgeTopics("t")
	a.network.Update(nil)
	b.send(b.client(), "/topic/t", "own")
	a.receive(bob, "own")
	a.network.Update([]Connector{toB.at(renamed)})
	a.awaitFormerName("b")
	a.awaitBridgeTopics("t", "t")
	a.send(a.client(), "/topic/t", "new")
	renamed.receive(ann, "new")
}

func TestBacklogIsReportedAfterBothBrokersAreRenamed(t *testing.T) {
	t.Parallel()
	a, b := start(t, "a"), startMember(t, "b", 1, "")
	b.resume("ann", "t")
	a.connect(b)
	a.awaitBridgeTopics("t")
	a.network.Stop()
	a.name = "a2"
	a.resetNetwork()
	a.network.Update([]Connector{connector(b).at(startMember(t, "b2", 1, ""))})
	a.awaitFormerName("b")
}

func TestNeighbourHidesNoFormerName(t *testing.T) {
	t.Parallel()
	hub, former, west := start(t, "hub"), startMember(t, "dc_west", 1, ""), startMember(t, "west", 2, "")
	former.resume("ann", "t")
	hub.network.Update([]Connector{connector(former)})
	hub.awaitBridgeTopics("t")
	hub.network.Update([]Connector{connector(former).at(startMember(t, "north", 1, "")), connector(west, func(t *Terms) { t.Name = "other" })})
	hub.awaitFormerName("dc_west")
}

func TestRenamedBrokerReportsTheBacklogThatItFetched(t *testing.T) {
	t.Parallel()
	hub, former, renamed := start(t, "hub"), startMember(t, "a", 1, ""), startMember(t, "a2", 1, "")
	ann := former.resume("ann", "t")
	former.connect(hub, duplex)
	hub.awaitBridgeTopics("t")
	former.network.Update(nil)
	hub.send(hub.client(), "/topic/t", "1")
	renamed.network.Update([]Connector{connector(hub, duplex)})
	renamed.awaitFormerName("a")
	former.network.Update([]Connector{connector(hub, duplex)})
	former.receive(ann, "1")
	renamed.await("the end of the report", func() bool { return renamed.network.Bridges()[0].Trouble == "" })
}

func TestConnectorOfTheFormerSiteIsReported(t *testing.T) {
	t.Parallel()
	hub, primary, promoted := start(t, "hub"), startMember(t, "west", 1, ""), startMember(t, "west", 1, "01")
	toPrimary, toStandby := connector(primary), connector(promoted, func(t *Terms) { t.Name = "standby" })
	running, fail := context.WithCancel(t.Context())
	defer fail()
	toPrimary.Brokers[0].dial = func(context.Context, string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(running, "tcp", primary.address)
		if err == nil {
			context.AfterFunc(running, func() { conn.Close() })
		}
		return conn, err
	}
	var serves atomic.Bool
	toStandby.Brokers[0].dial = func(context.Context, string) (net.Conn, error) {
		if !serves.Load() {
			return nil, net.ErrClosed
		}
		return net.Dial("tcp", promoted.address)
	}
	primary.resume("ann", "t")
	hub.network.Update([]Connector{toPrimary, toStandby})
	hub.awaitBridgeTopics("t")
	fail()
	hub.await("the outage", func() bool { return !hub.network.Bridges()[0].Connected })
	hub.send(hub.client(), "/topic/t", "1")
	ann := promoted.resume("ann", "t")
	serves.Store(true)
	hub.await("the report", func() bool { return strings.Contains(hub.network.Bridges()[1].Trouble, "remove that connector") })
	hub.network.Update([]Connector{toStandby})
	promoted.receive(ann, "1")
}

func TestCopyWithItsOwnBridgeIsNotReported(t *testing.T) {
	t.Parallel()
	hub, original := start(t, "hub"), startMember(t, "dc_west", 1, "")
	toCopy := connector(startMember(t, "west", 1, "01"), func(t *Terms) { t.Name = "copy" })
	original.resume("ann", "t")
	hub.network.Update([]Connector{connector(original)})
	hub.awaitBridgeTopics("t")
	hub.network.Update([]Connector{toCopy})
	hub.awaitFormerName("dc_west")
	hub.network.Update([]Connector{toCopy, connector(original)})
	hub.await("the end of the report", func() bool { return hub.network.Bridges()[0].Trouble == "" })
}

// A stored subscription may name no cluster, for example if ActiveMQ has created it.
func TestNamesakeTakesNoUnmarkedBacklog(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		client := "NC_target_inbound"
		if !l.fetched {
			client += "_source"
		}
		ann := l.target.resume("ann", "t")
		l.source.subscribe(client, "t", wire.ConsumerInfo{SubscriptionName: durablePrefix + l.owner().name + "_t"})
		l.source.send(l.source.client(), "/topic/t", "1")
		l.up()
		l.target.receive(ann, "1")
		l.source.await("the mark", func() bool { d := l.source.durables(); return len(d) == 1 && markOf(d[0].Name, "t").cluster != "" })
		l.down()
		l.source.send(l.source.client(), "/topic/t", "2")

		second := link{l.source, start(t, "target"), l.fetched}
		second.target.resume("bob", "t")
		second.up()
		second.owner().awaitTrouble("another cluster")
		second.down()
		l.up()
		l.target.receive(ann, "2")
	})
}
