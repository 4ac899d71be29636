package bridge

import (
	"fmt"
	"testing"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/message"
)

// A topic message reaches c first by the route a-b-c, which uses up its hops before the last broker. The copy
// that takes the route a-c must still reach that broker, and no subscriber may receive the message twice.
func TestShortRouteFollowsLongRoute(t *testing.T) {
	t.Parallel()
	for name, beyond := range map[string][]string{"one more broker": {"d"}, "two more brokers": {"d", "e"}} {
		t.Run(name, func(t *testing.T) {
			terms := func(name string) func(*Terms) {
				return func(t *Terms) {
					t.Name, t.MessageTTL, t.StaticOnly, t.Static, t.ForceDurable = name, 1+len(beyond), true, topics("t"), topics("t")
				}
			}
			a, b, chain := start(t, "a"), start(t, "b"), []*testBroker{start(t, "c")}
			for i, name := range beyond {
				chain = append(chain, start(t, name))
				chain[i].connect(chain[i+1], terms("next"))
				chain[i].connect(chain[i+1], terms("other"), func(t *Terms) { t.Static, t.ForceDurable = []message.Destination{queue("q")}, nil }) // activates the dedup
				chain[i].awaitBridgeTopics("t")
				chain[i].awaitConsumers("queue://q", 1)
			}
			for _, s := range chain {
				s.subscribe("ann", "t", wire.ConsumerInfo{})
			}
			c := chain[0]
			b.connect(c, terms("bc"))
			b.awaitBridgeTopics("t")
			a.connect(c, terms("ac"))
			a.awaitBridgeTopics("t")
			link{source: a}.down()
			a.network.near.registry.configured = []string{"ab", "ac"}
			a.connect(b, terms("ab"))
			a.awaitBridgeTopics("t", "t")

			a.post(topics("t")[0], "", "m")
			chain[len(chain)-2].awaitPending("ann", 1)
			a.connect(c, terms("ac"))
			a.await("the short route", func() bool { return a.network.Bridges()[1].Forwarded == 1 })
			c.post(topics("t")[0], "", "last")
			for _, s := range chain {
				s.receive(s.resume("ann", "t"), "m", "last")
			}
		})
	}
}

// In the line a-b-c-d, the subscriber at d is beyond the reach of a. It must not hide a later subscriber at c from a.
func TestDistantSubscriberHidesNoNearerOne(t *testing.T) {
	t.Parallel()
	a, b, c, d := start(t, "a"), start(t, "b"), start(t, "c"), start(t, "d")
	a.connect(b, twoHops)
	b.connect(c, twoHops)
	c.connect(d, twoHops)
	d.consume(d.client(), client.Spec{Destination: "/topic/t"})
	b.awaitConsumers("topic://t", 1)
	sub := c.consume(c.client(), client.Spec{Destination: "/topic/t"})
	a.awaitConsumers("topic://t", 1)
	a.send(a.client(), "/topic/t", "1", "2")
	c.receive(sub, "1", "2")
}

// b does not forward local.> to c, so the wildcard consumer at c must not draw those queues from a to b.
func TestExclusionAtTheSecondHop(t *testing.T) {
	t.Parallel()
	a, b, c := start(t, "a"), start(t, "b"), start(t, "c")
	a.connect(b, twoHops)
	b.connect(c, twoHops, func(t *Terms) { t.Excluded = []message.Destination{queue("local.>")} })
	here := a.client()
	a.send(here, "/queue/local.orders", "local")
	a.send(here, "/queue/shop.orders", "shop")
	c.receive(c.consume(c.client(), client.Spec{Destination: "/queue/*.orders"}), "shop")
	a.receive(a.consume(here, client.Spec{Destination: "/queue/local.orders"}), "local")
}

// A client keeps its consumer id when it moves from c to e. The subscription that it has caused at b stays for another one.
func TestSubscriberMovesToAnotherBroker(t *testing.T) {
	t.Parallel()
	a, b, c, e := start(t, "a"), start(t, "b"), start(t, "c"), start(t, "e")
	a.connect(b, twoHops)
	b.connect(c, twoHops)
	a.connect(e, twoHops)
	info := wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "ID:app-1:1", Value: 1}, Destination: new(protocolDestination(topics("t")[0]))}
	for i, s := range []*testBroker{c, e} {
		p, err := s.loginAsHR(wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: info.ConsumerID.ConnectionID}}, nil)
		if err == nil {
			defer p.Close()
			err = p.Ask(s.ctx(), &info)
		}
		if err != nil {
			t.Fatal(err)
		}
		a.awaitConsumers("topic://t", i+1)
	}
}

// The lists exceed the filter of an advisory, but none of their entries concerns the consumer.
func TestLongListsOverTwoHops(t *testing.T) {
	t.Parallel()
	lists := func(t *Terms) {
		for i := range 500 {
			t.Excluded = append(t.Excluded, queue(fmt.Sprintf("local.department.application.requests.%04d", i)))
		}
	}
	a, b, c := start(t, "a"), start(t, "b"), start(t, "c")
	a.connect(b, twoHops, lists)
	b.connect(c, twoHops, lists)
	a.send(a.client(), "/queue/shop.orders", "1")
	c.receive(c.consume(c.client(), client.Spec{Destination: "/queue/shop.>"}), "1")
}

// a reaches c through b, which excludes one queue of the consumer's wildcard. That route must not suppress the direct one.
func TestDirectRouteServesAnExcludedQueue(t *testing.T) {
	t.Parallel()
	once := func(t *Terms) { t.OnceQueues = true }
	a, b, c := start(t, "a"), start(t, "b"), start(t, "c")
	sub, here := c.consume(c.client(), client.Spec{Destination: "/queue/q.>"}), a.client()
	b.connect(c, twoHops, once, func(t *Terms) { t.Excluded = []message.Destination{queue("q.excluded")} })
	a.connect(b, twoHops, once)
	a.send(here, "/queue/q.other", "through b")
	c.receive(sub, "through b")
	a.connect(c, twoHops, once, func(t *Terms) { t.Name = "direct" })
	a.send(here, "/queue/q.excluded", "direct")
	c.receive(sub, "direct")
}

// The wider subscription replaces the narrower one at b, and a forwards only the narrower topic.
func TestWiderSubscriberDoesNotHideAnIncludedTopic(t *testing.T) {
	t.Parallel()
	a, b, c := start(t, "a"), start(t, "b"), start(t, "c")
	c.subscribe("ann", "shop.orders", wire.ConsumerInfo{})
	c.subscribe("bob", "shop.>", wire.ConsumerInfo{})
	b.connect(c, twoHops)
	b.awaitBridgeTopics("shop.>")
	a.connect(b, twoHops, func(t *Terms) { t.Included = topics("shop.orders") })
	a.awaitBridgeTopics("shop.orders")
	a.send(a.client(), "/topic/shop.other", "not included")
	a.send(a.client(), "/topic/shop.orders", "m")
	c.receive(c.resume("ann", "shop.orders"), "m")
	c.receive(c.resume("bob", "shop.>"), "m")
}

func TestOverlappingPartsOfATopicListAreFlagged(t *testing.T) {
	t.Parallel()
	a, b := start(t, "a"), start(t, "b")
	a.connect(b)
	b.subscribe("ann", "t.>", wire.ConsumerInfo{})
	bob, producer := b.resume("bob", "*.x"), a.client()
	a.awaitBridgeTopics("*.x", "t.>")
	a.send(producer, "/topic/t.x,t.y", "m")
	if !b.receive(bob, "m", "m").Redelivered() {
		t.Error("the duplicate lacks the redelivered flag")
	}
}

func TestSubscriberOfAListGetsFlaggedParts(t *testing.T) {
	t.Parallel()
	a, b := start(t, "a"), start(t, "b")
	a.connect(b)
	ann := b.resume("ann", "t.x,t.y")
	a.awaitBridgeTopics("t.x", "t.y")
	a.send(a.client(), "/topic/t.x,t.y", "m")
	if !b.receive(ann, "m", "m").Redelivered() {
		t.Error("the duplicate lacks the redelivered flag")
	}
}

func TestCopyOfARuleThatMatchesItsTargetIsFlagged(t *testing.T) {
	t.Parallel()
	topic := func(name string) message.Destination { return message.Destination{Kind: message.Topic, Name: name} }
	rule := policy.Composite{Destination: topic("t.>"), Forward: []policy.Forward{{Destination: topic("t.y")}}}
	a, b := startWith(t, master.Config{Name: "a", Virtual: policy.Virtual{Composites: []policy.Composite{rule}}}, 0), start(t, "b")
	a.connect(b)
	ann := b.resume("ann", "t.x,t.y")
	a.awaitBridgeTopics("t.x", "t.y")
	a.send(a.client(), "/topic/t.x", "m")
	if first, second := b.receive(ann, "m"), b.receive(ann, "m"); !first.Redelivered() && !second.Redelivered() {
		t.Error("neither copy has the redelivered flag")
	}
}

// A virtual topic feeds only the consumer queues that exist, and a wildcard subscription creates none.
func TestWildcardDoesNotHideAConsumerQueue(t *testing.T) {
	t.Parallel()
	for _, wide := range []string{"static", "Consumer.>", "Consumer.A.VirtualTopic.>"} {
		t.Run(wide, func(t *testing.T) {
			t.Parallel()
			const name = "Consumer.A.VirtualTopic.T"
			virtual := policy.Virtual{Topics: []policy.VirtualTopic{{Name: "VirtualTopic.>", Prefix: "Consumer.*."}}}
			a, b := startWith(t, master.Config{Name: "a", Virtual: virtual}, 0), startWith(t, master.Config{Name: "b", Virtual: virtual}, 0)
			c := b.client()
			if wide != "static" {
				b.consume(c, client.Spec{Destination: "/queue/" + wide, Selector: "false"})
			}
			sub := b.consume(c, client.Spec{Destination: "/queue/" + name})
			a.connect(b, func(t *Terms) {
				if wide == "static" {
					t.Static = []message.Destination{queue("Consumer.>")}
				}
			})
			a.awaitConsumers("queue://"+name, 1)
			a.send(a.client(), "/topic/VirtualTopic.T", "m")
			b.receive(sub, "m")
		})
	}
}

// listen opens a connection that collects its deliveries.
func (s *testBroker) listen() (*peer.Peer, chan *wire.MessageDispatch) {
	got := make(chan *wire.MessageDispatch, 1)
	p, err := peer.Open(s.ctx(), s.dial(), peer.Options{Handle: func(d wire.Data) {
		if m, ok := d.(*wire.MessageDispatch); ok {
			got <- m
		}
	}})
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { p.Break(peer.ErrClosed) })
	return p, got
}

func TestSecondRouteTakesOverATemporaryQueue(t *testing.T) {
	t.Parallel()
	a, b, c := start(t, "a"), start(t, "b"), start(t, "c")
	requester, got := c.listen()
	d := &wire.Destination{Kind: wire.TypeTempQueue, Name: requester.ID().Value + ":1"}
	for _, cmd := range []wire.Command{&wire.DestinationInfo{ConnectionID: requester.ID(), Destination: d}, &wire.ConsumerInfo{ConsumerID: requester.Consumer(1), Destination: d, PrefetchSize: 1}} {
		if err := requester.Ask(t.Context(), cmd); err != nil {
			t.Fatal(err)
		}
	}
	c.connect(a, duplex, twoHops)
	a.awaitConsumers("temp-queue://"+d.Name, 1)
	b.connect(c, duplex, twoHops)
	b.awaitConsumers("temp-queue://"+d.Name, 1)
	a.connect(b, duplex, twoHops)
	a.awaitTrouble("belongs to another connection")
	c.network.Stop()
	c.resetNetwork()
	a.await("the end of the direct route", func() bool { return len(a.Broker.Connections()) == 2 })
	a.awaitConsumers("temp-queue://"+d.Name, 1)
	responder, _ := a.listen()
	from := responder.Producer(1)
	if err := responder.Ask(t.Context(), &wire.Message{Kind: wire.TypeBytesMessage, ProducerID: from, Destination: d, MessageID: &wire.MessageID{ProducerID: from, ProducerSequenceID: 1}}); err != nil {
		t.Fatal(err)
	}
	c.await("the reply", func() bool { return len(got) == 1 })
}
