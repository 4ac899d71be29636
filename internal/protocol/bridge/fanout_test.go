package bridge

import (
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// A bridge's wildcard subscription forwards each copy of a message to the topic that the copy was
// routed to, not to the destination that the producer named.
func TestFanOutToWildcardSubscription(t *testing.T) {
	t.Parallel()
	to := func(name, selector string) policy.Forward {
		return policy.Forward{Destination: topics(name)[0], Selector: selector}
	}
	near, far := startWith(t, master.Config{Name: "near", Virtual: policy.Virtual{
		Mirror: &policy.Mirror{Prefix: "w.mirror.", Stage: -1},
		Composites: []policy.Composite{
			{Destination: queue("in"), ForwardOnly: true, Forward: []policy.Forward{to("w.a", ""), to("w.b", "x = 1")}},
			{Destination: topics("w.all")[0], Forward: []policy.Forward{to("w.b", "")}},
		},
	}}, 0), start(t, "far")
	near.subscribe("local", "w.>", wire.ConsumerInfo{})
	far.subscribe("all", "w.>", wire.ConsumerInfo{})
	near.connect(far)
	near.awaitBridgeTopics("w.>")
	far.subscribe("b", "w.b", wire.ConsumerInfo{})

	c, local, all := near.client(), near.resume("local", "w.>"), far.resume("all", "w.>")
	for _, m := range [][2]string{
		{"/queue/in", "w.a"}, {"/queue/q", "w.mirror.q"}, {"/topic/w.all", "w.all"}, {"/topic/w.a,/topic/w.b,/queue/side", "w.a"},
	} {
		near.send(c, m[0], m[0])
		far.receive(all, m[0])
		if got := near.receive(local, m[0]).Header("destination"); got != "/topic/"+m[1] {
			t.Errorf("a message to %s was delivered from %s, want the topic %s", m[0], got, m[1])
		}
	}
	far.receive(far.resume("b", "w.b"), "/topic/w.all", "/topic/w.a,/topic/w.b,/queue/side")
	if slices.ContainsFunc(far.Broker.Destinations(), func(d master.DestinationStats) bool { return d.Destination.Kind == message.Queue }) {
		t.Error("a message reached a queue of the other broker")
	}
}

// The copies for two topics share one key. Both arrive after the next broker has merged them.
func TestMergedTopicsAreForwarded(t *testing.T) {
	t.Parallel()
	merge := func(name string) policy.Composite {
		return policy.Composite{Destination: topics(name)[0], ForwardOnly: true, Forward: []policy.Forward{{Destination: queue("q")}}}
	}
	a, c := start(t, "a"), start(t, "c")
	b := startWith(t, master.Config{Name: "b", Virtual: policy.Virtual{Composites: []policy.Composite{merge("x"), merge("y")}}}, 0)
	a.connect(b, func(t *Terms) { t.Static = topics("x", "y") })
	a.awaitConsumers("topic://x", 1)
	a.awaitConsumers("topic://y", 1)
	a.post(topics("x,y")[0], "", "moved")
	a.await("both copies", func() bool { return a.network.Bridges()[0].Forwarded == 2 })
	b.move("q", "parked", "q")
	a.post(topics("x,y")[0], "", "m")
	a.await("both copies", func() bool { return a.network.Bridges()[0].Forwarded == 4 })
	b.post(queue("q"), "", "last")
	b.connect(c, twoHops)
	c.receive(c.consume(c.client(), client.Spec{Destination: "/queue/q"}), "moved", "moved", "m", "m", "last")
}

// Two brokers each copy one message into a queue of the same name. Both copies are then moved to a
// queue that is forwarded to a third broker, as with a central dead letter queue.
func TestMovedCopiesOfTwoBrokersAreForwarded(t *testing.T) {
	t.Parallel()
	for _, sent := range []message.Destination{topics("x")[0], queue("x")} {
		central := start(t, "central")
		sub := central.consume(central.client(), client.Spec{Destination: "/queue/failed"})
		for _, name := range []string{"east", "west"} {
			rule := policy.Composite{Destination: sent, Forward: []policy.Forward{{Destination: queue("q")}}}
			s := startWith(t, master.Config{Name: name, Virtual: policy.Virtual{Composites: []policy.Composite{rule}}}, 0)
			m := &message.Message{ID: "ID:app:1:1:1:1", Destination: sent, Persistent: true, Format: message.Text, Body: []byte("m")}
			if _, err := s.Broker.Post(s.ctx(), m.With(message.BrokerPath, "[hub]")); err != nil {
				t.Fatal(err)
			}
			s.move("q", "failed")
			s.post(queue("failed"), "", "last")
			s.connect(central, twoHops)
			central.receive(sub, "m", "last")
		}
	}
}

// Each of the bridge's subscriptions receives a message to a wildcard, but only one may forward it.
func TestSendToWildcardIsForwardedOnce(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), start(t, "far")
	a := far.consume(far.client(), client.Spec{Destination: "/topic/w.a"})
	far.subscribe("b", "w.b", wire.ConsumerInfo{})
	near.connect(far)
	near.awaitBridgeTopics("w.b")
	near.awaitConsumers("topic://w.a", 1)
	for _, persistent := range []bool{true, false} {
		if _, err := near.Broker.Post(near.ctx(), &message.Message{Destination: topics("w.*")[0], Persistent: persistent, Format: message.Text, Body: []byte("all")}); err != nil {
			t.Fatal(err)
		}
	}
	near.post(topics("w.b")[0], "", "b")
	far.receive(far.resume("b", "w.b"), "all", "all", "b")
	near.post(topics("w.a")[0], "", "a")
	far.receive(a, "all", "all", "a")
	near.await("all acknowledgements", func() bool {
		return !slices.ContainsFunc(near.Broker.Destinations(), func(d master.DestinationStats) bool {
			return wildcard.Match("w.>", d.Destination.Name) && d.InFlight > 0
		})
	})
	if n := near.network.Bridges()[0].Forwarded; n != 4 {
		t.Errorf("forwarded %d messages, want 4", n)
	}
}

// A target may accept a topic and refuse a wildcard, because of its permissions or rules.
func TestRefusedWildcardDoesNotBlockItsTopics(t *testing.T) {
	t.Parallel()
	invalid := policy.Composite{Destination: topics("w.b")[0], Forward: []policy.Forward{{Destination: queue(",")}}}
	near, far := start(t, "near"), startWith(t, master.Config{Name: "far", Virtual: policy.Virtual{Composites: []policy.Composite{invalid}}}, 0)
	far.subscribe("a", "w.a", wire.ConsumerInfo{})
	near.connect(far)
	near.awaitBridgeTopics("w.a")
	near.post(topics("w.*")[0], "", "all")
	near.receive(near.consume(near.client(), client.Spec{Destination: "/queue/ActiveMQ.DLQ"}), "all")
	near.post(topics("w.a")[0], "", "a")
	far.receive(far.resume("a", "w.a"), "a")
}

// At the target, a wildcard would also reach the topics that the connector does not forward.
func TestWildcardDoesNotPassTheConnectorsLists(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*Terms){
		"excluded": func(t *Terms) { t.Excluded = topics("w.b") },
		"included": func(t *Terms) { t.Included = topics("w.a.>") },
	} {
		t.Run(name, func(t *testing.T) {
			near, far := start(t, "near"), start(t, "far")
			far.subscribe("a", "w.a", wire.ConsumerInfo{})
			near.connect(far, change)
			near.awaitBridgeTopics("w.a")
			near.post(topics("w.*")[0], "", "wide")
			near.post(topics("w.a.>")[0], "", "narrow")
			far.receive(far.resume("a", "w.a"), "narrow")
			near.receive(near.consume(near.client(), client.Spec{Destination: "/queue/ActiveMQ.DLQ"}), "wide")
		})
	}
}

// The messages of an excluded queue stay at the source, in both directions of a bridge.
func TestWideConsumerDoesNotPassExclusions(t *testing.T) {
	t.Parallel()
	for _, inward := range []bool{false, true} {
		from, to := start(t, "near"), start(t, "far")
		from.connect(to, duplex, func(t *Terms) { t.Excluded = append(topics("w.secret"), queue("w.secret")) })
		if inward {
			from, to = to, from
		}
		c := from.client()
		from.send(c, "/queue/w.secret", "secret")
		from.send(c, "/queue/w.*", "wide")
		from.send(c, "/queue/w.a", "a")
		to.receive(to.consume(to.client(), client.Spec{Destination: "/queue/w.>"}), "a")
		for _, name := range []string{"w.secret", "w.*"} {
			if d, _ := from.Broker.Destination(queue(name)); d.Enqueued != 1 || d.Dispatched != 0 {
				t.Errorf("%s: %+v", name, d.Counts)
			}
		}
		from.send(c, "/topic/w.a", "early")
		sub := to.consume(to.client(), client.Spec{Destination: "/topic/w.>"})
		from.awaitConsumers("topic://w.a", 1)
		from.send(c, "/topic/w.secret", "secret")
		from.send(c, "/topic/w.a", "a")
		to.receive(sub, "a")
	}
}

// ActiveMQ does not apply the lists to a bridge's subscription.
func TestRestrict(t *testing.T) {
	terms := Terms{Excluded: append(topics("w.b"), queue("w.b")), Included: append(topics("w.*"), queue("w.*"))}
	for _, c := range []struct {
		kind       wire.Type
		name, want string
		err        error
	}{
		{wire.TypeQueue, "w.a", "w.a", nil},
		{wire.TypeQueue, "w.b", "w.b", errUnlistedQueue},
		{wire.TypeQueue, "w.a.deep", "w.a.deep", errUnlistedQueue},
		{wire.TypeTopic, "w.a,w.b", "w.a", nil},
		{wire.TypeTopic, "w.>", "w.>", errTooWide},
	} {
		in := &wire.MessageDispatch{Destination: &wire.Destination{Kind: c.kind, Name: c.name}}
		if err := terms.restrict(in, wire.Destination{Kind: c.kind, Name: "w.>"}); err != c.err || in.Destination.Name != c.want {
			t.Errorf("%+v: got %s, %v", c, in.Destination.Name, err)
		}
	}
}

// The demand for one queue also fetches the wildcard queues that stand for it.
func TestRefusedWildcardDoesNotBlockItsQueues(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), startWith(t, master.Config{Name: "far", Virtual: policy.Virtual{Mirror: &policy.Mirror{Postfix: "-audit"}}}, 0)
	c := near.client()
	near.send(c, "/queue/w.*", "refused")
	near.connect(far)
	sub := far.consume(far.client(), client.Spec{Destination: "/queue/w.a"})
	near.receive(near.consume(c, client.Spec{Destination: "/queue/ActiveMQ.DLQ"}), "refused")
	near.send(c, "/queue/w.a", "a")
	far.receive(sub, "a")
}

func TestBridgeSetsNoOriginalDestination(t *testing.T) {
	t.Parallel()
	near, far := startWith(t, master.Config{Name: "near", Virtual: policy.Virtual{Topics: []policy.VirtualTopic{{Name: "v", Prefix: "C.*."}}}}, 0), start(t, "far")
	near.connect(far)
	a, b := far.consume(far.client(), client.Spec{Destination: "/queue/C.A.v"}), far.consume(far.client(), client.Spec{Destination: "/queue/C.B.v"})
	near.awaitConsumers("queue://C.A.v", 1)
	near.awaitConsumers("queue://C.B.v", 1)
	near.send(near.client(), "/topic/v", "1")
	for _, sub := range []*client.Subscription{a, b} {
		if got := far.receive(sub, "1").Header("original-destination"); got != "" {
			t.Errorf("the original destination is %s", got)
		}
	}
}

func TestListsLongerThanAnOpenWireString(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), start(t, "far")
	near.connect(far, duplex, func(t *Terms) {
		for n := range 400 {
			t.Excluded = append(t.Excluded, queue(strings.Repeat("x", n+1)))
		}
	})
	near.send(near.client(), "/queue/out", "1")
	far.receive(far.consume(far.client(), client.Spec{Destination: "/queue/out"}), "1")
	far.send(far.client(), "/queue/in", "2")
	near.receive(near.consume(near.client(), client.Spec{Destination: "/queue/in"}), "2")
}

// Each connector excludes one topic of a subscriber's wildcard, so the subscriber needs both.
func TestWildcardNeedsTwoConnectors(t *testing.T) {
	t.Parallel()
	source, target := start(t, "source"), start(t, "target")
	sub, here := target.consume(target.client(), client.Spec{Destination: "/topic/shop.>"}), source.client()
	for i, name := range []string{"shop.us", "shop.eu"} {
		source.connect(target, func(t *Terms) { t.Name, t.Excluded = name, topics(name) })
		source.await("the subscription", func() bool {
			return len(slices.DeleteFunc(source.Broker.Connections(), func(c master.ConnStats) bool { return c.Via == "" || c.Subscriptions == 0 })) == i+1
		})
	}
	for _, name := range []string{"eu", "us", "other"} {
		source.send(here, "/topic/shop."+name, name)
		target.receive(sub, name)
	}
}
