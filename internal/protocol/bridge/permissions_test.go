package bridge

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
)

// A guardedBroker has three users. app has all permissions, hr has those for "hr.>", and net has those of
// the last grant.
type guardedBroker struct {
	*testBroker
	guard atomic.Pointer[access.Guard]
}

const allAdvisories = advisories + ">"

func guardFor(patterns []string) *access.Guard {
	users, rights := access.NewUsers(), &access.Permissions{}
	rights.Entries = []access.Entry{{Kind: access.Queue, Pattern: access.BridgeQueue, Write: []string{"*"}}}
	for user, all := range map[string][]string{"app": {">"}, "hr": {"hr.>", allAdvisories}, "net": patterns} {
		users.Add(user, user, user)
		for _, pattern := range all {
			for _, kind := range []access.Kind{access.Queue, access.Topic} {
				group := []string{user}
				rights.Entries = append(rights.Entries, access.Entry{Kind: kind, Pattern: pattern, Read: group, Write: group, Admin: group})
			}
		}
	}
	return &access.Guard{Login: users, Permissions: rights}
}

func (g *guardedBroker) grant(patterns ...string) {
	g.guard.Store(guardFor(patterns))
	g.Broker.AccessChanged()
}

// A guardedLink is a link between guarded brokers.
type guardedLink struct {
	link
	from, to *guardedBroker
}

// forEachGuarded runs a test in both directions. net has the advisories and a pattern at the source, and
// all permissions at the target.
func forEachGuarded(t *testing.T, name, permitted string, test func(t *testing.T, l guardedLink)) {
	for _, fetched := range []bool{false, true} {
		t.Run(fmt.Sprint(name, " fetched ", fetched), func(t *testing.T) {
			t.Parallel()
			begin := func(name, pattern string) *guardedBroker {
				g := new(guardedBroker)
				g.guard.Store(guardFor([]string{pattern, allAdvisories}))
				g.testBroker = startWith(t, master.Config{Name: name, Access: g.guard.Load}, 0)
				return g
			}
			from, to := begin("source", permitted), begin("target", ">")
			test(t, guardedLink{link{from.testBroker, to.testBroker, fetched}, from, to})
		})
	}
}

// upUntilRefused starts the link as net, and waits until its status names a refusal.
func (l guardedLink) upUntilRefused(text string) {
	l.up(asNet)
	l.owner().awaitTrouble(text)
}

func (l guardedLink) subscribe(id, destination, durable string) *client.Subscription {
	return l.target.consume(l.target.app(id), client.Spec{Destination: destination, Durable: durable})
}

func asNet(t *Terms) { t.User, t.Password, t.RemoteUser, t.RemotePassword = "net", "net", "net", "net" }

func (s *testBroker) app(id string) *client.Client {
	return s.client(func(o *client.Options) { o.Login, o.Passcode, o.ClientID = "app", "app", id })
}

// The bridge's user may read one name at the source. The target also has a consumer of a pattern that covers it.
func TestRefusedPatternLeavesPermittedNames(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ kind, durable string }{{"queue", ""}, {"topic", ""}, {"topic", "d"}} {
		for _, late := range []bool{false, true} {
			forEachGuarded(t, fmt.Sprint(c, " after the refusal ", late), "shop.orders", func(t *testing.T, l guardedLink) {
				prefix := "/" + c.kind + "/"
				l.target.consume(l.target.app("wide"), client.Spec{Destination: prefix + "shop.>", Selector: "x = 1", Durable: c.durable})
				if late {
					l.upUntilRefused("shop.>")
				}
				sub := l.subscribe("narrow", prefix+"shop.orders", c.durable)
				if !late {
					l.upUntilRefused("shop.>")
				}
				if c.durable != "" {
					l.source.awaitBridgeTopics("shop.orders")
				} else {
					l.source.awaitConsumers(c.kind+"://shop.orders", 1)
				}
				l.source.send(l.source.app(""), prefix+"shop.orders", "m")
				l.target.receive(sub, "m")
			})
		}
	}
}

func TestRefusedPatternGetsItsReadablePart(t *testing.T) {
	t.Parallel()
	forEachGuarded(t, "one hop", "shop.orders", func(t *testing.T, l guardedLink) {
		sub := l.subscribe("wide", "/topic/shop.>", "d")
		l.upUntilRefused("shop.>")
		l.source.awaitBridgeTopics("shop.orders")
		here := l.source.app("")
		l.source.send(here, "/topic/shop.secret", "secret")
		l.source.send(here, "/topic/shop.orders", "m")
		l.target.receive(sub, "m")
	})
}

// The messages wait in a stored subscription that the bridge may no longer read. The narrower subscriber gets
// its own subscription only if an operator deletes that one.
func TestWithdrawnPattern(t *testing.T) {
	t.Parallel()
	for _, deleted := range []bool{false, true} {
		forEachGuarded(t, fmt.Sprint("deleted ", deleted), "shop.>", func(t *testing.T, l guardedLink) {
			l.subscribe("wide", "/topic/shop.>", "d")
			l.up(asNet)
			l.source.awaitBridgeTopics("shop.>")
			l.down()
			sub := l.subscribe("narrow", "/topic/shop.orders", "d")
			l.from.grant("shop.orders", allAdvisories)
			l.upUntilRefused("shop.>")
			if old := l.source.durables()[0]; deleted {
				if err := l.source.Broker.DeleteDurable(t.Context(), old.Client, old.Name); err != nil {
					t.Fatal(err)
				}
				l.source.awaitBridgeTopics("shop.orders")
			}
			l.source.send(l.source.app(""), "/topic/shop.orders", "m")
			if !deleted {
				l.from.grant("shop.>", allAdvisories)
			}
			l.target.receive(sub, "m")
		})
	}
}

// A bridge connects while its user lacks a topic, or also the advisories, at the target. It deletes the
// subscription of a subscriber that is gone, but not that of an offline one.
func TestPermissionsReturn(t *testing.T) {
	t.Parallel()
	for _, left := range []string{allAdvisories, "other"} {
		forEachGuarded(t, left, ">", func(t *testing.T, l guardedLink) {
			for _, name := range []string{"gone", "t"} {
				c := l.target.app(name)
				l.target.consume(c, client.Spec{Destination: "/topic/" + name, Durable: "d"})
				c.Close()
			}
			l.up(asNet)
			l.source.awaitBridgeTopics("gone", "t")
			l.source.send(l.source.app(""), "/topic/t", "1")
			l.target.awaitPending("t", 1)
			l.down()
			l.target.await("the deletion", func() bool { return l.target.Broker.DeleteDurable(t.Context(), "gone", "d") == nil })
			if l.to.grant(left); left == allAdvisories {
				l.up(asNet)
			} else {
				l.upUntilRefused("advisories")
				l.to.grant(allAdvisories)
			}
			l.source.awaitBridgeTopics("t")
			for _, d := range l.source.Broker.Destinations() {
				if d.Durable != nil && d.Enqueued != 1 {
					t.Errorf("%s was deleted and created again", d.Durable.Name)
				}
			}
			l.source.send(l.source.app(""), "/topic/t", "2")
			l.to.grant(">")
			l.target.receive(l.subscribe("t", "/topic/t", "d"), "1", "2")
		})
	}
}

func TestRefusedConnectorYieldsToAnother(t *testing.T) {
	t.Parallel()
	forEachGuarded(t, "", "shop.>", func(t *testing.T, l guardedLink) {
		sub := l.subscribe("ann", "/topic/hr.pay", "d")
		l.upUntilRefused("hr.pay")
		l.up(func(t *Terms) {
			t.Name, t.User, t.Password, t.RemoteUser, t.RemotePassword = "HR", "hr", "hr", "hr", "hr"
		})
		l.source.awaitBridgeTopics("hr.pay")
		l.source.send(l.source.app(""), "/topic/hr.pay", "m")
		l.target.receive(sub, "m")
	})
}

func (s *testBroker) loginAsHR(login wire.ConnectionInfo, claim *wire.BrokerInfo) (*peer.Peer, error) {
	conn, err := net.Dial("tcp", s.address)
	if err != nil {
		return nil, err
	}
	login.UserName, login.Password = "hr", "hr"
	if claim != nil {
		claim = new(*claim) // Open numbers the command, and parallel tests share it
	}
	return peer.Open(s.ctx(), conn, peer.Options{Inactivity: -1, Login: login, Broker: claim})
}

// imitate opens a consumer as the user hr, with fields that an ordinary client would not choose.
func (s *testBroker) imitate(info wire.ConsumerInfo) (p *peer.Peer) {
	s.t.Helper()
	s.await("a login", func() bool { // the previous connection with the client id may still be closing
		p, _ = s.loginAsHR(wire.ConnectionInfo{ClientID: info.ClientID}, nil)
		return p != nil
	})
	s.t.Cleanup(func() { p.Break(peer.ErrClosed) })
	info.ConsumerID = cmp.Or(info.ConsumerID, p.Consumer(1))
	if err := p.Ask(s.ctx(), &info); err != nil {
		s.t.Fatal(err)
	}
	return p
}

// The user hr opens and closes a consumer with the id of another user's consumer.
func TestConsumerIDOfAnotherUser(t *testing.T) {
	t.Parallel()
	forEachGuarded(t, "", ">", func(t *testing.T, l guardedLink) {
		sub := l.subscribe("ann", "/topic/shop.news", "")
		l.up(asNet)
		l.source.awaitConsumers("topic://shop.news", 1)
		claims := l.owner().network.near.claims
		claims.mu.Lock()
		id := slices.Collect(maps.Keys(claims.held))[0].consumer
		claims.mu.Unlock()
		p := l.target.imitate(wire.ConsumerInfo{ConsumerID: &id, Destination: new(protocolDestination(queue("hr.q")))})
		l.source.awaitConsumers("queue://hr.q", 1)
		p.Close()
		l.source.awaitConsumers("queue://hr.q", 0)
		l.source.send(l.source.app(""), "/topic/shop.news", "m")
		l.target.receive(sub, "m")
	})
}

// A reader at the source claims to be a bridge to the target, before the real bridge subscribes.
func TestReaderDoesNotDisplaceABridge(t *testing.T) {
	t.Parallel()
	forEachGuarded(t, "", ">", func(t *testing.T, l guardedLink) {
		guard := guardFor([]string{">"})
		for i := range guard.Permissions.Entries {
			if e := &guard.Permissions.Entries[i]; e.Pattern == "hr.>" {
				e.Write, e.Admin = nil, nil
			}
		}
		l.from.guard.Store(guard)
		l.source.send(l.source.app(""), "/topic/hr.pay", "creates the topic")
		id := &wire.BrokerID{Value: "target"}
		l.source.imitate(wire.ConsumerInfo{Destination: new(protocolDestination(topics("hr.pay")[0])), BrokerPath: []*wire.BrokerID{id},
			AdditionalPredicate: &wire.NetworkBridgeFilter{NetworkBrokerID: id, MessageTTL: 1, ConsumerTTL: 1}})
		sub := l.subscribe("ann", "/topic/hr.pay", "")
		l.up(asNet)
		l.source.awaitConsumers("topic://hr.pay", 2)
		l.source.send(l.source.app(""), "/topic/hr.pay", "m")
		l.target.receive(sub, "m")
	})
}

func TestConnectionIDsOfBridgesAreReserved(t *testing.T) {
	t.Parallel()
	s := start(t, "target")
	for _, id := range []string{staticID, listedID.ConnectionID, "VIRTUAL-1-ID:app"} {
		if p, err := s.loginAsHR(wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: id}}, nil); err == nil {
			if p.ID().Value == id {
				t.Errorf("a client has the connection id %q", id)
			}
			p.Close()
		}
	}
}

// The user hr reports the deletion of another user's subscription on an advisory topic.
func TestClientSendsAnAdvisory(t *testing.T) {
	t.Parallel()
	forEachGuarded(t, "", ">", func(t *testing.T, l guardedLink) {
		l.subscribe("ann", "/topic/shop.news", "d")
		l.up(asNet)
		l.source.awaitBridgeTopics("shop.news")
		hr := l.target.client(func(o *client.Options) { o.Login, o.Passcode = "hr", "hr" })
		if err := hr.Send(t.Context(), &client.Message{Destination: "/topic/" + advisories + "Consumer.Topic.hr.t",
			Headers: headers("type", "Advisory", "event", "SubscriptionRemoved", "clientId", "ann", "subscriptionName", "d")}); err != nil {
			t.Fatal(err)
		}
		l.subscribe("", "/topic/hr.t", "")
		l.source.awaitConsumers("topic://hr.t", 1) // its advisory follows the client's
		f := l.owner().network.near.registry.all()[0].lastFlow()
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.mu.demands.subscribers[subscriber{"ann", "d"}] == nil {
			t.Error("the bridge has forgotten the subscriber")
		}
	})
}

// While the link is down, hr takes the client ids of the bridge, as an ordinary client and as a bridge.
func TestClientIDOfABridge(t *testing.T) {
	t.Parallel()
	for _, claim := range []*wire.BrokerInfo{nil, {BrokerID: &wire.BrokerID{Value: "other"}, BrokerName: "other", NetworkConnection: true}} {
		forEachGuarded(t, fmt.Sprint("as a bridge ", claim != nil), ">", func(t *testing.T, l guardedLink) {
			near, far := l.source, l.target
			if l.fetched {
				near, far = far, near
			}
			f := flow{near: &Near{Name: near.name}, terms: &Terms{Name: "NC"}, inward: l.fetched}
			local, remote := f.clientIDs(far.name)
			for s, id := range map[*testBroker]string{near: local, far: remote} {
				p, err := s.loginAsHR(wire.ConnectionInfo{ClientID: id}, claim)
				if err != nil {
					t.Fatal(err)
				}
				defer p.Close()
			}
			sub := l.subscribe("ann", "/topic/shop.news", "d")
			l.up(asNet)
			l.source.awaitBridgeTopics("shop.news")
			l.source.send(l.source.app(""), "/topic/shop.news", "m")
			l.target.receive(sub, "m")
		})
	}
}

// The user hr keeps a subscription to its own topic open under the name that the bridge needs for another.
func TestSubscriptionNameOfABridgeIsInUse(t *testing.T) {
	t.Parallel()
	forEachGuarded(t, "", "shop_hr.t", func(t *testing.T, l guardedLink) {
		f := flow{near: &Near{Name: l.owner().name}, terms: &Terms{Name: "NC"}, inward: l.fetched}
		id, remote := f.clientIDs("target")
		if l.fetched {
			id = remote
		}
		b := Bridge{near: &l.target.network.near, far: connector(l.target).Brokers[0]}
		target := b.markFor(&wire.BrokerInfo{NetworkProperties: "quorateCluster=" + b.near.Cluster}, l.fetched)
		l.source.imitate(wire.ConsumerInfo{ClientID: id, Destination: new(protocolDestination(topics("hr.t")[0])), SubscriptionName: durablePrefix + l.owner().name + target.String() + "_shop_hr.t"})
		sub := l.subscribe("ann", "/topic/shop_hr.t", "d")
		l.up(asNet)
		l.source.awaitBridgeTopics("hr.t", "shop_hr.t")
		l.down()
		l.source.send(l.source.app(""), "/topic/shop_hr.t", "m")
		l.up(asNet)
		l.target.receive(sub, "m")
		l.down()
		l.source.send(l.source.app(""), "/topic/shop_hr.t", "after a rename")
		l.up(asNet, func(t *Terms) { t.Name = "renamed" })
		l.target.receive(sub, "after a rename")
	})
}

// While the link is down, a client stores a subscription under the name that the bridge needs for another topic.
func TestSubscriptionNameOfABridge(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		l.target.subscribe("bob", "hr.t", wire.ConsumerInfo{})
		l.up()
		l.source.awaitBridgeTopics("hr.t")
		own := l.source.durables()[0]
		l.down()
		l.source.subscribe(own.Client, "hr.t", wire.ConsumerInfo{SubscriptionName: strings.Replace(own.Name, "hr.t", "shop.news", 1)})
		l.target.subscribe("ann", "shop.news", wire.ConsumerInfo{})
		l.up()
		l.source.awaitBridgeTopics("hr.t", "shop.news")
		l.source.send(l.source.client(), "/topic/shop.news", "m")
		l.target.receive(l.target.resume("ann", "shop.news"), "m")
	})
}

// The wildcard of net fetches only the queues that net may read, also after its permissions have changed.
func TestWildcardFetchesPermittedQueues(t *testing.T) {
	t.Parallel()
	asApp := func(t *Terms) { t.User, t.Password, t.RemoteUser, t.RemotePassword = "app", "app", "app", "app" }
	forEachGuarded(t, "", ">", func(t *testing.T, l guardedLink) {
		l.to.grant("a.>", allAdvisories)
		here := l.source.app("")
		for _, name := range []string{"secret", "a", "c"} {
			l.source.send(here, "/queue/"+name+".orders", name)
		}
		sub := l.target.consume(l.target.client(func(o *client.Options) { o.Login, o.Passcode = "net", "net" }), client.Spec{Destination: "/queue/*.orders,topic://" + advisories + "TempTopic"})
		l.up(asApp)
		l.target.receive(sub, "a")
		l.to.grant("a.>", "c.>", allAdvisories)
		l.target.receive(sub, "c")
		l.source.receive(l.source.consume(here, client.Spec{Destination: "/queue/secret.orders"}), "secret")
	})
}

// The same holds for the virtual destinations that feed those queues.
func TestWildcardFetchesPermittedVirtualDestinations(t *testing.T) {
	t.Parallel()
	virtual := policy.Virtual{ConsumerDemand: true}
	for _, name := range []string{"a", "b"} {
		virtual.Composites = append(virtual.Composites, policy.Composite{Destination: queue("to-" + name), Forward: []policy.Forward{{Destination: queue(name + ".orders")}}, ForwardOnly: true})
	}
	near, far := start(t, "near"), new(guardedBroker)
	far.guard.Store(guardFor([]string{"a.>"}))
	far.testBroker = startWith(t, master.Config{Name: "far", Access: far.guard.Load, Virtual: virtual}, 0)
	here := near.client()
	near.send(here, "/queue/to-b", "b")
	near.send(here, "/queue/to-a", "a")
	sub := far.consume(far.client(func(o *client.Options) { o.Login, o.Passcode = "net", "net" }), client.Spec{Destination: "/queue/*.orders"})
	near.connect(far.testBroker, virtualDemand, func(t *Terms) { t.RemoteUser, t.RemotePassword = "app", "app" })
	far.receive(sub, "a")
	near.awaitConsumers("queue://to-b", 0)
	far.grant("a.>", "b.>")
	far.receive(sub, "b")
}

// An exclusive wildcard can cover queues that its user may not read, so it must not displace their consumers.
func TestExclusiveWildcard(t *testing.T) {
	t.Parallel()
	forEachGuarded(t, "", ">", func(t *testing.T, l guardedLink) {
		sub := l.source.consume(l.source.app(""), client.Spec{Destination: "/queue/shop.orders"})
		l.up(asNet, func(t *Terms) { t.LowPriority, t.Priority = true, -5 })
		guard := guardFor([]string{">"}) // like ActiveMQ, the target then announces the whole wildcard
		guard.Permissions = nil
		l.to.guard.Store(guard)
		l.target.imitate(wire.ConsumerInfo{Destination: new(protocolDestination(queue("*.orders"))), Exclusive: true})
		l.source.awaitConsumers("queue://shop.orders", 2)
		l.source.send(l.source.app(""), "/queue/shop.orders", "m")
		l.source.receive(sub, "m")
	})
}

// The user hr may read and write hr.in, which only forwards to a queue that hr may not read. It sends the id of
// another user's message first.
func TestReaderOfACompositeSuppressesNoMessage(t *testing.T) {
	t.Parallel()
	guard := guardFor([]string{">"})
	source, target := start(t, "source"), startWith(t, master.Config{Name: "target", Access: func() *access.Guard { return guard },
		Virtual: policy.Virtual{Composites: []policy.Composite{{Destination: queue("hr.in"), Forward: []policy.Forward{{Destination: queue("secret")}}, ForwardOnly: true}}}}, 0)
	sub := target.consume(target.app(""), client.Spec{Destination: "/queue/secret"})
	victim, err := source.loginAsHR(wire.ConnectionInfo{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer victim.Close()
	hr, err := target.loginAsHR(wire.ConnectionInfo{}, &wire.BrokerInfo{BrokerID: &wire.BrokerID{Value: "x"}, BrokerName: "x", NetworkConnection: true})
	if err != nil {
		t.Fatal(err)
	}
	defer hr.Close()
	for text, p := range map[string]*peer.Peer{"forged": hr, "real": victim} {
		if err := p.Ask(source.ctx(), &wire.Message{Kind: wire.TypeBytesMessage, ProducerID: p.Producer(1), Destination: new(protocolDestination(queue("hr.in"))),
			Persistent: true, MessageID: &wire.MessageID{ProducerID: victim.Producer(1), ProducerSequenceID: 1}, Content: []byte(text)}); err != nil {
			t.Fatal(err)
		}
	}
	source.connect(target, asNet, func(t *Terms) { t.Static = []message.Destination{queue("hr.in")} })
	target.receive(sub, "forged", "real")
}

// A client can make its filter too long for an advisory. It must not get a wider one.
func TestLongFilterFetchesNoForbiddenQueue(t *testing.T) {
	t.Parallel()
	forEachGuarded(t, "", ">", func(t *testing.T, l guardedLink) {
		here := l.source.app("")
		l.source.send(here, "/queue/secret.orders", "secret")
		l.source.send(here, "/queue/hr.orders", "hr")
		info := wire.ConsumerInfo{Destination: new(protocolDestination(queue("*.orders")))}
		info.SetQueueFilter(strings.Repeat("-x.orders,-y.orders,", 1500))
		l.target.imitate(info)
		l.up(asNet)
		l.target.receive(l.subscribe("", "/queue/hr.orders", ""), "hr")
		l.source.receive(l.source.consume(here, client.Spec{Destination: "/queue/secret.orders"}), "secret")
	})
}

// The bridge logs in without permissions, so the source's first list omits the subscription that has the backlog.
func TestBacklogIsHiddenAtTheLogin(t *testing.T) {
	t.Parallel()
	from := new(guardedBroker)
	from.guard.Store(guardFor([]string{">"}))
	from.testBroker = startWith(t, master.Config{Name: "source", Access: from.guard.Load}, 0)
	l := link{from.testBroker, start(t, "target"), true}
	l.target.subscribe("ann", "shop.news", wire.ConsumerInfo{})
	l.up(asNet)
	l.source.awaitBridgeTopics("shop.news")
	l.down()
	l.target.unsubscribe("ann", "ann")
	l.target.subscribe("bob", "shop.>", wire.ConsumerInfo{})
	l.source.send(l.source.app(""), "/topic/shop.news", "m")
	from.grant()
	l.up(asNet)
	l.target.awaitTrouble("shop.>")
	from.grant(">")
	l.target.receive(l.target.resume("bob", "shop.>"), "m")
}

// A consumer has a topic and a queue wildcard. A new filter for its queues does not interrupt the topic.
func TestNewPermissionsLoseNoTopicMessage(t *testing.T) {
	t.Parallel()
	forEachGuarded(t, "", ">", func(t *testing.T, l guardedLink) {
		l.to.grant("a.>")
		sub := l.target.consume(l.target.client(func(o *client.Options) { o.Login, o.Passcode = "net", "net" }), client.Spec{Destination: "/topic/a.t,queue://*.orders"})
		l.up(func(t *Terms) { t.User, t.Password, t.RemoteUser, t.RemotePassword = "app", "app", "app", "app" })
		l.source.awaitConsumers("topic://a.t", 1)
		here := l.source.app("")
		for i := range 20 {
			l.to.grant("a.>", fmt.Sprint("b", i, ".>"))
			l.source.send(here, "/topic/a.t", numbers(5*i+1, 5*i+5)...)
		}
		l.target.receive(sub, numbers(1, 100)...)
	})
}

// The target announces only its wide subscription for a third broker, and net may read one of its topics at the source.
func TestRefusedPatternHidesNoDistantSubscriber(t *testing.T) {
	t.Parallel()
	for _, durable := range []string{"", "d"} {
		forEachGuarded(t, "durable "+durable, "shop.orders", func(t *testing.T, l guardedLink) {
			third := start(t, "third")
			wide := third.consume(third.app("wide"), client.Spec{Destination: "/topic/shop.>", Durable: durable})
			l.up(asNet, twoHops)
			l.target.connect(third, asNet, twoHops, func(t *Terms) { t.Name = "onward" })
			l.owner().awaitTrouble("shop.>")
			narrow := third.consume(third.app("narrow"), client.Spec{Destination: "/topic/shop.orders", Durable: durable})
			if durable == "" {
				l.source.awaitConsumers("topic://shop.orders", 1)
			} else {
				l.source.awaitBridgeTopics("shop.orders")
			}
			here := l.source.app("")
			l.source.send(here, "/topic/shop.secret", "secret")
			l.source.send(here, "/topic/shop.orders", "1")
			third.receive(narrow, "1")
			third.receive(wide, "1")
			if durable == "" {
				l.target.network.Stop()
				l.source.awaitConsumers("topic://shop.orders", 0)
				return
			}
			l.from.grant(">")
			l.source.awaitBridgeTopics("shop.>")
			l.source.send(here, "/topic/shop.orders", "2")
			third.receive(narrow, "2")
		})
	}
}

// The permission for the topics *.pub allows all these names, but not the queue q.pub.
func TestListedTopicsKeepTheirNames(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		names := []string{"a.pub", "queue://q.pub", "topic://secret.pub", " secret.pub", "http://x.pub"}
		l.target.consume(l.target.app("wide"), client.Spec{Destination: "/topic/*.pub", Durable: "d"})
		l.up(func(t *Terms) { t.Excluded = topics("secret.pub") })
		l.source.awaitBridgeTopics("*.pub")
		for _, name := range names[1:] {
			l.source.post(message.Destination{Kind: message.Topic, Name: "a.pub,topic://" + name}, "", "m")
		}
		l.owner().await("the messages", func() bool {
			s := l.owner().network.Bridges()[0]
			return s.Trouble != "" || int(s.Forwarded+s.Fetched) == len(names[1:])
		})
		var got []string
		for _, d := range l.target.Broker.Destinations() {
			if d.Durable == nil && !strings.HasPrefix(d.Destination.Name, advisories) {
				got = append(got, strings.TrimPrefix(d.Destination.String(), "topic://"))
			}
		}
		if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(names))) {
			t.Errorf("the target has %q, want the topics %q", got, names)
		}
	})
}

// ActiveMQ would accept a durable subscription to the queue, and the bridge would dead-letter all its messages.
func TestListedSubscriberReadsOnlyTopics(t *testing.T) {
	all := newTable(&Terms{ConsumerTTL: 1}, "near", "far", func(*wire.ConsumerInfo, message.Destination) bool { return true })
	all.list([]*wire.ConsumerInfo{{ClientID: "c", SubscriptionName: "d", Destination: &wire.Destination{Kind: wire.TypeTopic, Name: "a.pub,queue://q.pub"}}}, "far")
	if len(all.byName) != 2 || all.byName[wire.Destination{Kind: wire.TypeTopic, Name: "queue://q.pub"}] == nil {
		t.Errorf("the bridge subscribes to %v, want two topics", slices.Collect(maps.Keys(all.byName)))
	}
}

// ActiveMQ would execute the request, and a Quorate target would refuse the list for ever.
func TestRequestInAListIsNotForwarded(t *testing.T) {
	t.Parallel()
	near, far := startWith(t, master.Config{Name: "near", NoScheduler: true}, 0), start(t, "far")
	sub := far.consume(far.app("wide"), client.Spec{Destination: "/topic/>", Durable: "d"})
	near.connect(far)
	near.awaitBridgeTopics(">")
	near.post(message.Destination{Kind: message.Topic, Name: "a,ActiveMQ.Scheduler.Management"}, "", "request")
	near.await("a problem", func() bool { return near.network.Bridges()[0].Trouble != "" })
	if trouble := near.network.Bridges()[0].Trouble; !strings.Contains(trouble, errRequest.Error()) {
		t.Fatalf("the bridge has forwarded the request: %s", trouble)
	}
	near.post(message.Destination{Kind: message.Topic, Name: "a"}, "", "next")
	far.receive(sub, "next")
}

// The permission for t.in.* allows the topic "t.in.> ", but not the wildcard t.in.>.
func TestListedTopicWithTrailingSpace(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		l.source = startWith(t, master.Config{Name: "source", Virtual: policy.Virtual{Composites: []policy.Composite{
			{Destination: topics("t.in.*")[0], Forward: []policy.Forward{{Destination: topics("t.audit")[0]}}}}}}, 0)
		l.target.resume("ann", "t.>")
		l.up()
		l.source.awaitBridgeTopics("t.>")
		secret := l.target.resume("bob", "t.in.a.secret")
		l.source.post(topics("t.in.> ")[0], "", "m")
		l.source.post(topics("t.in.a.secret")[0], "", "end")
		l.target.receive(secret, "end")
		if !slices.ContainsFunc(l.target.Broker.Destinations(), func(d master.DestinationStats) bool { return d.Destination.Name == "t.in.>%20" }) {
			t.Fatal("the target lacks the escaped topic")
		}
		l.source.expectDeadLetters(Durable{}, "m")
	})
}

// A certificate can give a TLS connection another user, so its flow must not send for a plain one.
func TestFlowsWithAndWithoutTLSShareNoConnection(t *testing.T) {
	registry := New(Near{}).near.dedups
	join := func(secure, inward bool) *dedup {
		return registry.join(&flow{terms: &Terms{}, fromID: &wire.BrokerID{Value: fmt.Sprint(inward)}, toID: &wire.BrokerID{}, secure: secure, inward: inward})
	}
	if join(true, false) == join(false, false) || join(true, true) != join(false, true) {
		t.Error("want separate directions only where the remote broker is the target")
	}
}
