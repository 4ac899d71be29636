package bridge

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// Consumers at each broker receive the messages of the other broker. Messages without a remote
// consumer are not forwarded.
func TestDemandBothWays(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), start(t, "far")
	near.connect(far, duplex)
	here, there := near.client(), far.client()
	near.send(here, "/queue/out", numbers(1, 100)...)
	near.send(here, "/queue/kept", "1")
	far.send(there, "/queue/in", numbers(1, 100)...)
	out := far.consume(there, client.Spec{Destination: "/queue/out"})
	in := near.consume(here, client.Spec{Destination: "/queue/in"})
	far.receive(out, numbers(1, 100)...)
	near.receive(in, numbers(1, 100)...)
	near.receive(near.consume(here, client.Spec{Destination: "/queue/kept"}), "1")
}

// Messages in flight during a failover of either broker, or during a network failure, arrive
// exactly once and in order.
func TestNoLossOrDuplicates(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), start(t, "far")
	near.connect(far)
	here := near.client()
	there := far.client()
	sub := far.consume(there, client.Spec{Destination: "/queue/q", Prefetch: 1000})
	reconnecting := func(fail func()) func() { // an acknowledgement on the old connection would fail
		return func() {
			before := there.Stats().Connects
			fail()
			far.await("the consumer's reconnect", func() bool { return there.Stats().Connects > before })
		}
	}
	for round, fail := range []func(){near.Failover, reconnecting(far.Failover), reconnecting(far.Cut), near.Failover, reconnecting(far.Failover)} {
		first := round*40 + 1
		near.send(here, "/queue/q", numbers(first, first+19)...)
		fail()
		near.send(here, "/queue/q", numbers(first+20, first+39)...)
		far.receive(sub, numbers(first, first+39)...)
	}
	near.await("no messages in flight", func() bool { return near.network.Bridges()[0].UnderWay == 0 })
	near.send(here, "/queue/q", "last")
	far.receive(sub, "last")
}

// No message is lost when a consumer closes, and the next consumer continues in order.
func TestConsumersComeAndGo(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), start(t, "far")
	near.connect(far, func(t *Terms) { t.Prefetch = 5 })
	here, there := near.client(), far.client()
	near.send(here, "/queue/q", numbers(1, 100)...)
	for i := 1; i <= 100; i += 10 {
		sub := far.consume(there, client.Spec{Destination: "/queue/q", Prefetch: 1})
		far.receive(sub, numbers(i, i+9)...)
		if err := sub.Unsubscribe(far.ctx()); err != nil {
			t.Fatal(err)
		}
	}
	near.awaitConsumers("queue://q", 0)
}

// Overlapping remote topic subscriptions, including wildcards, receive each message once.
func TestTopicsOnce(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), start(t, "far")
	near.connect(far)
	near.connect(far, func(t *Terms) { t.Name = "second" })
	there := far.client()
	one := far.consume(there, client.Spec{Destination: "/topic/prices.eu"})
	near.awaitConsumers("topic://prices.eu", 1)
	all := far.consume(there, client.Spec{Destination: "/topic/prices.>"})
	// Wait for the wildcard subscription before sending. If it opened while messages were arriving,
	// it could overtake the bridge's other subscription.
	near.await("a subscription to the pattern", func() bool {
		return slices.ContainsFunc(near.Broker.Consumers(), func(c master.ConsumerStats) bool { return c.Spec.Destination.String() == "topic://prices.>" })
	})
	near.send(near.client(), "/topic/prices.eu", numbers(1, 50)...)
	far.receive(one, numbers(1, 50)...)
	far.receive(all, numbers(1, 50)...)
}

// A durable subscriber receives the messages published while it was offline and while the bridge
// was down.
func TestDurableSubscriber(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), start(t, "far")
	near.connect(far)
	withID := func(o *client.Options) { o.ClientID = "ann" }
	ann := far.client(withID)
	spec := client.Spec{Destination: "/topic/news", Durable: "daily"}
	far.consume(ann, spec)
	near.await("the durable subscription", func() bool {
		all := near.durables()
		return len(all) == 1 && all[0].Name == "NC-DS_near_@"+message.BrokerMark(*far.cluster.Load(), "far")+digest(far.address)+"_news"
	})
	ann.Close()
	here := near.client()
	near.send(here, "/topic/news", "away")
	far.Failover()
	near.send(here, "/topic/news", "broken")
	near.Failover()
	near.send(here, "/topic/news", "another master")
	ann = far.client(withID)
	sub := far.consume(ann, spec)
	far.receive(sub, "away", "broken", "another master")
}

// The bridge's durable subscription is deleted when the last remote durable subscriber that it
// serves is deleted.
func TestDurableSubscriberLeaves(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), start(t, "far")
	near.connect(far)
	ann := far.client(func(o *client.Options) { o.ClientID = "ann" })
	far.consume(ann, client.Spec{Destination: "/topic/news", Durable: "daily"})
	near.await("the durable subscription", func() bool { return len(near.durables()) == 1 })
	ann.Close()
	far.unsubscribe("ann", "daily")
	near.await("the end of the durable subscription", func() bool { return len(near.durables()) == 0 })
	near.await("the release of all claims", func() bool {
		c := near.network.near.claims
		c.mu.Lock()
		defer c.mu.Unlock()
		return len(c.held) == 0
	})
}

// If a subscriber is deleted while the bridge is down, the bridge's subscription is deleted after
// the reconnect.
func TestDurableSubscriberLeavesUnseen(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), start(t, "far")
	near.connect(far, duplex)
	ann := near.client(func(o *client.Options) { o.ClientID = "ann" })
	near.consume(ann, client.Spec{Destination: "/topic/news", Durable: "daily"})
	far.await("the durable subscription", func() bool { return len(far.durables()) == 1 })
	near.network.Stop()
	ann.Close()
	near.unsubscribe("ann", "daily")
	near.resetNetwork()
	near.connect(far, duplex)
	far.await("the end of the durable subscription", func() bool { return len(far.durables()) == 0 })
}

// Of two connectors, the connector that holds a backlog for a durable subscriber delivers that
// backlog, even if the other connector sees the subscriber first. The message order is not checked,
// because it depends on which in-flight messages the old master had stored.
func TestDurableSubscriberOfTwoConnectors(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), start(t, "far")
	near.connect(far, func(t *Terms) { t.InitialDelay, t.MaxDelay = 300*time.Millisecond, 300*time.Millisecond })
	withID := func(o *client.Options) { o.ClientID = "ann" }
	ann := far.client(withID)
	spec := client.Spec{Destination: "/topic/news", Durable: "daily"}
	far.consume(ann, spec)
	near.await("the durable subscription", func() bool { return len(near.durables()) == 1 })
	ann.Close()
	near.connect(far, func(t *Terms) { t.Name = "second" })
	near.await("the second connector", func() bool { return near.network.Bridges()[1].Connected })
	far.Hold(true, false)
	near.send(near.client(), "/topic/news", numbers(1, 10)...)
	near.await("messages in flight", func() bool { return near.network.Bridges()[0].UnderWay == 10 })
	far.Failover()
	sub := far.consume(far.client(withID), spec)
	for left := numbers(1, 10); len(left) > 0; {
		d, err := sub.Receive(far.ctx())
		if err != nil {
			t.Fatalf("waiting for %q: %v", left, err)
		}
		i := slices.Index(left, string(d.Body))
		if i < 0 {
			t.Fatalf("received %q, want one of %q", d.Body, left)
		}
		left = slices.Delete(left, i, i+1)
	}
}

// When a wildcard consumer closes, the bridge stops consuming the queues that no remaining consumer
// reads.
func TestWildcardLeaves(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), start(t, "far")
	near.connect(far)
	here, there := near.client(), far.client()
	all := far.consume(there, client.Spec{Destination: "/queue/a.>"})
	near.send(here, "/queue/a.c", "1")
	far.receive(all, "1")
	one := far.consume(there, client.Spec{Destination: "/queue/a.b,/queue/a.d"})
	if err := all.Unsubscribe(far.ctx()); err != nil {
		t.Fatal(err)
	}
	near.awaitConsumers("queue://a.c", 0)
	near.send(here, "/queue/a.b", "2")
	far.receive(one, "2")
	near.send(here, "/queue/a.d", "3")
	far.receive(one, "3")
}

// If the target refuses a topic message, the subscribers still receive the following messages.
func TestRefusedTopicMessage(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), startSmall(t, "far", 0, 5)
	near.connect(far)
	sub := far.consume(far.client(), client.Spec{Destination: "/topic/t"})
	near.awaitConsumers("topic://t", 1)
	here := near.client()
	near.send(here, "/topic/t", "too long")
	near.awaitTrouble("the limit for one message")
	near.send(here, "/topic/t", "short")
	far.receive(sub, "short")
}

// A message that the target broker refuses does not count as a failed delivery. Otherwise a Java
// client would dead-letter the message after several refusals.
func TestRefused(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), startSmall(t, "far", 0, 5)
	near.connect(far, func(t *Terms) { t.Static = []message.Destination{queue("q")} })
	here := near.client()
	near.send(here, "/queue/q", "too long")
	near.awaitTrouble("the limit for one message")
	near.await("only the placeholder", func() bool {
		all := near.Broker.ConsumersOf(queue("q"))
		return len(all) == 1 && all[0].Spec.Pull
	})
	if near.receive(near.consume(here, client.Spec{Destination: "/queue/q"}), "too long").Redelivered() {
		t.Error("the message has the redelivered flag")
	}
}

// The reply to a forwarded request reaches the temporary queue at the remote broker.
func TestRequestReply(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), start(t, "far")
	near.connect(far, duplex)
	asking, answering := far.client(), near.client()
	replies := far.consume(asking, client.Spec{Destination: "/temp-queue/replies"})
	requests := near.consume(answering, client.Spec{Destination: "/queue/requests"})
	if err := asking.Send(far.ctx(), &client.Message{Destination: "/queue/requests", Text: true, Body: []byte("how many?"), Headers: headers("reply-to", "/temp-queue/replies")}); err != nil {
		t.Fatal(err)
	}
	to := near.receive(requests, "how many?").Header("reply-to")
	near.await("the temporary queue", func() bool {
		for _, d := range near.Broker.Destinations() {
			if d.Destination.Kind == message.TempQueue && d.Consumers == 1 {
				return true
			}
		}
		return false
	})
	near.send(answering, to, "three")
	far.receive(replies, "three")
}

// Two brokers that each have a connector to the other do not send a message back and forth.
func TestNoLoop(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), start(t, "far")
	near.connect(far)
	far.connect(near)
	here, there := near.client(), far.client()
	at := map[*testBroker]*client.Subscription{near: near.consume(here, client.Spec{Destination: "/topic/t"}), far: far.consume(there, client.Spec{Destination: "/topic/t"})}
	near.awaitConsumers("topic://t", 2)
	far.awaitConsumers("topic://t", 2)
	near.send(here, "/topic/t", "1")
	for s, sub := range at {
		s.receive(sub, "1")
	}
	far.send(there, "/topic/t", "2")
	for s, sub := range at {
		s.receive(sub, "2")
	}
}

// Two brokers with a duplex connector to each other forward each message once. If one connector
// stops, the other continues.
func TestTwoDuplexConnectors(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), start(t, "far")
	near.connect(far, duplex)
	far.connect(near, duplex)
	sub := far.consume(far.client(), client.Spec{Destination: "/topic/t"})
	topic := message.Destination{Kind: message.Topic, Name: "t"}
	subscribed := func(times int) func() bool {
		return func() bool {
			all := slices.DeleteFunc(near.Broker.Consumers(), func(c master.ConsumerStats) bool { return c.Spec.Destination != topic })
			served := near.Broker.ConsumersOf(topic)
			return len(all) == times && len(served) == 1 && slices.ContainsFunc(all, func(c master.ConsumerStats) bool { return c.ID == served[0].ID })
		}
	}
	near.await("a subscription of each connector", subscribed(2))
	here := near.client()
	near.send(here, "/topic/t", numbers(1, 50)...)
	far.receive(sub, numbers(1, 50)...)
	near.network.Stop()
	near.await("the end of one subscription", subscribed(1))
	near.send(here, "/topic/t", "51")
	far.receive(sub, "51")
}

// The connector's excluded, included and static destinations take effect.
func TestDestinations(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), start(t, "far")
	near.connect(far, func(t *Terms) {
		t.Excluded = []message.Destination{queue("orders.secret")}
		t.Included = []message.Destination{queue("orders.>")}
		t.Static = []message.Destination{queue("always")}
	})
	here, there := near.client(), far.client()
	for _, name := range []string{"orders.eu", "orders.secret", "other", "always"} {
		near.send(here, "/queue/"+name, name)
	}
	far.await("the message for the static destination", func() bool {
		for _, d := range far.Broker.Destinations() {
			if d.Destination == queue("always") {
				return d.Pending == 1
			}
		}
		return false
	})
	for _, name := range []string{"orders.secret", "other", "orders.eu"} { // only the last queue is forwarded
		far.consume(there, client.Spec{Destination: "/queue/" + name})
	}
	near.awaitConsumers("queue://orders.eu", 1)
	near.awaitConsumers("queue://orders.secret", 0)
	near.awaitConsumers("queue://other", 0)
}

// A message that is too large for the target does not block the following messages.
func TestTooLong(t *testing.T) {
	t.Parallel()
	near := start(t, "near")
	far := startSmall(t, "far", 10_000, 0)
	near.connect(far)
	here := near.client()
	near.send(here, "/queue/q", "1", string(make([]byte, 20_000)), "2")
	far.receive(far.consume(far.client(), client.Spec{Destination: "/queue/q"}), "1", "2")
	dead := near.consume(here, client.Spec{Destination: "/queue/ActiveMQ.DLQ"})
	if d, err := dead.Receive(near.ctx()); err != nil || len(d.Body) != 20_000 {
		t.Errorf("the dead letter: %v, %v", d, err)
	}
}

func TestFetchedMessageIsTooLong(t *testing.T) {
	t.Parallel()
	l := link{start(t, "source"), startSmall(t, "target", 0, 10_000), true}
	l.up()
	here := l.source.client()
	l.source.send(here, "/queue/q", "1", string(make([]byte, 20_000)), "2")
	l.target.receive(l.target.consume(l.target.client(), client.Spec{Destination: "/queue/q"}), "1", "2")
	dead := l.source.consume(here, client.Spec{Destination: "/queue/ActiveMQ.DLQ"})
	if d, err := dead.Receive(l.source.ctx()); err != nil || len(d.Body) != 20_000 {
		t.Errorf("the dead letter: %v, %v", d, err)
	}
}

// A source without a scheduler accepts any schedule.
func TestScheduleThatTheTargetRefuses(t *testing.T) {
	t.Parallel()
	near, far := startWith(t, master.Config{Name: "near", NoScheduler: true}, 0), startWith(t, master.Config{Name: "far", MaxRepeat: 10}, 0)
	near.connect(far)
	here := near.client()
	for _, h := range [][]string{{"AMQ_SCHEDULED_CRON", "daily"}, {"AMQ_SCHEDULED_DELAY", "1", "AMQ_SCHEDULED_REPEAT", "11"}} {
		if err := here.Send(near.ctx(), &client.Message{Destination: "/queue/q", Persistent: true, Body: []byte("refused"), Headers: headers(h...)}); err != nil {
			t.Fatal(err)
		}
	}
	near.send(here, "/queue/q", "next")
	far.receive(far.consume(far.client(), client.Spec{Destination: "/queue/q"}), "next")
	near.receive(near.consume(here, client.Spec{Destination: "/queue/ActiveMQ.DLQ"}), "refused", "refused")
}

// The header fits at the source, but not with the broker path that the bridge adds.
func TestHeaderTooLong(t *testing.T) {
	t.Parallel()
	near, far := start(t, strings.Repeat("near", 50)), start(t, "far")
	near.connect(far)
	here := near.client()
	near.send(here, "/queue/q", "1")
	long := &message.Message{ID: "ID:long:1:1:1:1", Destination: queue("q"), Persistent: true}
	for i := range 8 {
		long = long.With(fmt.Sprint(i), make([]byte, store.MaxHeader/8-48))
	}
	if _, err := near.Broker.Post(near.ctx(), long); err != nil {
		t.Fatal(err)
	}
	near.send(here, "/queue/q", "2")
	far.receive(far.consume(far.client(), client.Spec{Destination: "/queue/q"}), "1", "2")
	near.await("the dead letter", func() bool {
		return slices.ContainsFunc(near.Broker.Destinations(), func(d master.DestinationStats) bool { return d.Destination == queue("ActiveMQ.DLQ") && d.Pending == 1 })
	})
}

// If the target broker confirms no messages, the bridge sends it no more than the prefetch limit.
// The remaining messages stay at the source broker.
func TestSilentBroker(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), start(t, "far")
	near.connect(far, func(t *Terms) { t.Prefetch = 10; t.Static = []message.Destination{queue("q")} })
	near.awaitConsumers("queue://q", 1)
	far.Hold(true, false)
	near.send(near.client(), "/queue/q", numbers(1, 200)...)
	near.await("a full prefetch", func() bool { return near.network.Bridges()[0].UnderWay == 10 })
	far.Hold(false, false)
	far.receive(far.consume(far.client(), client.Spec{Destination: "/queue/q"}), numbers(1, 200)...)
}

// A remote broker with the same name is refused, and the status gives the reason.
func TestSameName(t *testing.T) {
	t.Parallel()
	near, alone := start(t, "same"), start(t, "alone")
	near.connect(startOld(t, "same"))
	near.awaitTrouble(errSameName.Error())
	alone.connect(alone)
	alone.awaitTrouble(errSelf.Error())
	if !near.network.Bridges()[0].Refused || !alone.network.Bridges()[0].Refused {
		t.Error("the conflict of names counts as an outage")
	}
}

func TestOutageIsNoRefusal(t *testing.T) {
	down := &net.OpError{Op: "dial", Err: errors.New("connection refused")}
	stopping := &peer.Refused{Class: "org.apache.activemq.broker.BrokerStoppedException"}
	for err, want := range map[error]bool{
		down: false, stopping: false, context.DeadlineExceeded: false, &brokenError{peer.ErrClosed}: false,
		errors.Join(down, stopping): false,
		errors.Join(down, stopping, fmt.Errorf("third: %w", &peer.Refused{Class: "java.lang.SecurityException"})): true,
		&peer.Refused{Class: "javax.jms.InvalidClientIDException"}:                                                true,
		fmt.Errorf("TLS: %w", &tls.CertificateVerificationError{Err: errors.New("expired")}):                      true,
		&net.OpError{Op: "remote error", Err: errors.New("bad certificate")}:                                      true,
	} {
		if got := isRefusal(err); got != want {
			t.Errorf("%v: got %v, want %v", err, got, want)
		}
	}
}

func TestTwoRemoteBrokersWithOneName(t *testing.T) {
	t.Parallel()
	for _, second := range []string{"NC", "other"} {
		hub := start(t, "hub")
		hub.connect(startOld(t, "same"))
		hub.await("the first bridge", func() bool { return hub.network.Bridges()[0].Connected })
		hub.connect(start(t, "same"), func(t *Terms) { t.Name = second })
		hub.await("the reason", func() bool { return strings.Contains(hub.network.Bridges()[1].Trouble, "its own name") })
	}
}

// Without their lineages, a hub would take the messages of one neighbour for an echo to the other, whichever broker has the connectors.
func TestNeighboursWithOneName(t *testing.T) {
	t.Parallel()
	for _, hops := range []int{1, 2} {
		for _, fromHub := range []bool{false, true} {
			hub, first, second := start(t, "hub"), start(t, "same"), startOld(t, "same")
			first.connect(hub)
			first.await("the first bridge", func() bool { return first.network.Bridges()[0].Connected })
			from, to := second, hub
			if fromHub {
				from, to = hub, second
			}
			from.connect(to, func(t *Terms) { t.Name, t.MessageTTL = "other", hops })
			if hops == 1 {
				from.await("the second bridge", func() bool { return from.network.Bridges()[0].Connected })
			} else {
				from.awaitTrouble("its own name")
			}
		}
	}
}

func TestCommaInABrokerNameIsNoHop(t *testing.T) {
	t.Parallel()
	first, hub, last := start(t, "Paris, FR"), start(t, "hub"), start(t, "a,b")
	for _, spoke := range []*testBroker{first, last} {
		spoke.connect(hub, duplex, func(t *Terms) { t.MessageTTL, t.ConsumerTTL = 2, 2 })
	}
	topic, queue := last.resume("ann", "t"), last.consume(last.client(), client.Spec{Destination: "/queue/q"})
	first.awaitBridgeTopics("t")
	first.send(first.client(), "/topic/t,/queue/q", "1")
	last.receive(topic, "1")
	last.receive(queue, "1")
}

func TestNoBridgeTakesTheClientIDOfAnother(t *testing.T) {
	remote := func(name, cluster string) *wire.BrokerInfo {
		return &wire.BrokerInfo{BrokerID: &wire.BrokerID{Value: name}, BrokerName: name, NetworkProperties: "quorateCluster=" + cluster}
	}
	for name, c := range map[string]struct {
		connector string
		remote    *wire.BrokerInfo
		refused   bool
	}{
		"another cluster":   {"NC", remote("dc_east", "2"), true},
		"another node":      {"NC", remote("dc_east", "1"), false},
		"an unknown broker": {"NC", remote("dc_east", ""), false},
		"underscores":       {"NC_dc", remote("east", ""), true},
	} {
		r, first := New(Near{}).near.registry, &Bridge{terms: &Terms{Name: "NC"}}
		err := r.occupy(first, remote("dc_east", "1"))
		r.vacate(first)
		if err = cmp.Or(err, r.occupy(&Bridge{terms: &Terms{Name: c.connector}}, c.remote)); (err != nil) != c.refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}
