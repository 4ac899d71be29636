package bridge

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/message"
)

// forEachPair runs a test with each kind of default bridge, between brokers with different and with equal names.
func forEachPair(t *testing.T, test func(t *testing.T, west, east *testBroker, connect func())) {
	t.Parallel()
	for _, names := range []string{"different names", "equal names", "restored copy"} {
		for _, kind := range []string{"duplex from west", "duplex from east", "two one-way"} {
			t.Run(names+", "+kind, func(t *testing.T) {
				t.Parallel()
				var west, east *testBroker
				switch names {
				case "different names":
					west, east = start(t, "west"), start(t, "east")
				case "equal names":
					west, east = start(t, "localhost"), start(t, "localhost")
				default:
					west, east = startMember(t, "localhost", 1, ""), startMember(t, "localhost", 1, "01")
				}
				test(t, west, east, func() {
					switch kind {
					case "duplex from west":
						west.connect(east, duplex)
					case "duplex from east":
						east.connect(west, duplex)
					default:
						west.connect(east)
						east.connect(west)
					}
				})
			})
		}
	}
}

// awaitDepth waits until a destination has exactly n pending messages.
func (s *testBroker) awaitDepth(d string, n int) {
	s.t.Helper()
	s.await(fmt.Sprintf("%d messages in %s at %s", n, d, s.name), func() bool {
		for _, o := range s.Broker.Destinations() {
			if o.Destination.String() == d && o.Durable == nil {
				return int(o.Pending) == n
			}
		}
		return n == 0
	})
}

func (s *testBroker) stop(sub *client.Subscription) {
	s.t.Helper()
	if err := sub.Unsubscribe(s.ctx()); err != nil {
		s.t.Fatal(err)
	}
}

// disconnect stops the bridges of the brokers.
func disconnect(all ...*testBroker) {
	for _, s := range all {
		s.network.Stop()
		s.resetNetwork()
	}
}

func (s *testBroker) sendColor(color string, texts ...string) {
	s.t.Helper()
	c := s.client()
	for _, text := range texts {
		if err := c.Send(s.ctx(), &client.Message{Destination: "/queue/q", Persistent: true, Body: []byte(text), Headers: headers("color", color)}); err != nil {
			s.t.Fatal(err)
		}
	}
}

func (s *testBroker) consumeColor(color string) *client.Subscription {
	return s.consume(s.client(), client.Spec{Destination: "/queue/q", Selector: "color = '" + color + "'", Prefetch: 1})
}

// The consumer moves again and again, although a consumer of other messages stays at each broker.
func TestMessagesFollowTheirConsumer(t *testing.T) {
	forEachPair(t, func(t *testing.T, west, east *testBroker, connect func()) {
		connect()
		west.consumeColor("green")
		east.consumeColor("blue")
		west.sendColor("red", numbers(1, 8)...)
		for i := range 8 {
			at := []*testBroker{east, west}[i%2]
			sub := at.consumeColor("red")
			at.awaitDepth("queue://q", 8-i)
			at.receive(sub, fmt.Sprint(i+1))
			at.stop(sub)
		}
	})
}

func TestMessagesGoOnlyWhereTheyAreSelected(t *testing.T) {
	forEachPair(t, func(t *testing.T, west, east *testBroker, connect func()) {
		connect()
		all := east.consume(east.client(), client.Spec{Destination: "/queue/q"})
		blue := east.consumeColor("blue")
		west.awaitConsumers("queue://q", 1)
		east.stop(all)
		west.await("a subscription for blue messages only", func() bool {
			left := west.Broker.ConsumersOf(queue("q"))
			return len(left) == 1 && strings.Contains(left[0].Spec.Selector, "blue")
		})
		west.sendColor("red", "1", "2")
		west.sendColor("blue", "3")
		east.receive(blue, "3")
		west.awaitDepth("queue://q", 2)
		east.awaitDepth("queue://q", 0)
	})
}

// Neither consumer selects the message, but each subscription does.
func TestIgnoredSelectorsReturnNothingToAndFro(t *testing.T) {
	t.Parallel()
	west, east := start(t, "west"), start(t, "east")
	west.connect(east, duplex, func(t *Terms) { t.IgnoreSelectors = true })
	green := west.consumeColor("green")
	east.consumeColor("blue")
	east.awaitConsumers("queue://q", 2)
	west.sendColor("red", "1")
	east.awaitDepth("queue://q", 1)
	east.sendColor("green", "2")
	west.receive(green, "2")
	west.await("only the green message", func() bool { s := west.network.Bridges()[0]; return s.Forwarded == 1 && s.Fetched == 1 })
}

// The paths of these messages have only the name of their first broker.
func TestStrandedMessagesReturnAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	west, east := startOld(t, "west"), startOld(t, "east")
	west.connect(east, duplex)
	sub := east.consumeColor("red")
	west.sendColor("red", numbers(1, 5)...)
	east.awaitDepth("queue://q", 5)
	east.stop(sub)
	disconnect(west)
	west.old.Store(false)
	east.old.Store(false)
	west.connect(east, duplex)
	west.receive(west.consumeColor("red"), numbers(1, 5)...)
}

func TestMessagesReturnAfterFailovers(t *testing.T) {
	forEachPair(t, func(t *testing.T, west, east *testBroker, connect func()) {
		connect()
		sub := east.consumeColor("red")
		west.sendColor("red", numbers(1, 5)...)
		east.awaitDepth("queue://q", 5)
		west.awaitDepth("queue://q", 0)
		east.stop(sub)
		disconnect(west, east)
		west.Failover()
		east.Failover()
		connect()
		west.receive(west.consumeColor("red"), numbers(1, 5)...)
	})
}

const (
	orders  = "/topic/VirtualTopic.Orders"
	billing = "Consumer.billing.VirtualTopic.Orders"
)

// receiveOnce checks that a consumer gets the texts as their sender has sent them.
func (s *testBroker) receiveOnce(sub *client.Subscription, texts ...string) {
	s.t.Helper()
	for _, text := range texts {
		d := s.receive(sub, text)
		if all := fmt.Sprint(d.Headers); d.Redelivered() || strings.Contains(all, "quorate-fed") {
			s.t.Errorf("message %s: redelivered is %v, and the headers are %s", text, d.Redelivered(), all)
		}
	}
}

func TestVirtualTopicFeedsAQueueOnce(t *testing.T) {
	forEachPair(t, func(t *testing.T, west, east *testBroker, connect func()) {
		const archive = "Consumer.archive.VirtualTopic.Orders" // only east has this queue
		there := east.client()
		east.stop(east.consume(there, client.Spec{Destination: "/queue/" + archive}))
		worker, watcher := east.consume(there, client.Spec{Destination: "/queue/" + billing}), east.resume("ann", "VirtualTopic.Orders")
		connect()
		west.awaitConsumers("queue://"+billing, 1)
		west.awaitBridgeTopics("VirtualTopic.Orders")
		west.send(west.client(), orders, "1", "2")
		east.receiveOnce(watcher, "1", "2")
		east.receiveOnce(worker, "1", "2")
		west.awaitDepth("queue://"+billing, 0)
		disconnect(west, east)
		west.send(west.client(), orders, "3")
		west.Failover()
		connect()
		east.receive(watcher, "3")
		east.receive(worker, "3")
		west.send(west.client(), orders, "4")
		east.receiveOnce(worker, "4")
		east.awaitDepth("queue://"+archive, 4)
	})
}

// The queue of the sender must not count if it has missed the message, or if no bridge forwards it.
func TestVirtualTopicFeedsAQueueThatGetsNoOtherCopy(t *testing.T) {
	t.Parallel()
	west, east := start(t, "west"), start(t, "east")
	east.resume("ann", "VirtualTopic.Orders")
	west.connect(east)
	west.awaitBridgeTopics("VirtualTopic.Orders")
	disconnect(west)
	west.send(west.client(), orders, "1")
	here, worker := west.consume(west.client(), client.Spec{Destination: "/queue/" + billing}), east.consume(east.client(), client.Spec{Destination: "/queue/" + billing})
	west.connect(east)
	east.receive(worker, "1")
	disconnect(west)
	west.connect(east, func(t *Terms) { t.Excluded = []message.Destination{queue("Consumer.>")} })
	forged := &client.Message{Destination: orders, Persistent: true, Body: []byte("2"), Headers: headers(broker.FedQueues, billing, message.FedProperty, "1-99")}
	if err := west.client().Send(west.ctx(), forged); err != nil {
		t.Fatal(err)
	}
	west.receiveOnce(here, "2")
	east.receiveOnce(worker, "2")
}

// A hub and both its neighbours have one name, and so do their connectors.
func TestNetworkWithOneName(t *testing.T) {
	t.Parallel()
	for _, fromHub := range []bool{false, true} {
		hub, spokes := start(t, "localhost"), []*testBroker{start(t, "localhost"), start(t, "localhost")}
		var toSpokes []Far
		var subs []*client.Subscription
		for _, s := range spokes {
			subs, toSpokes = append(subs, s.resume("ann", "t")), append(toSpokes, connector(s).Brokers...)
			if !fromHub {
				s.connect(hub, duplex, twoHops)
			}
		}
		if fromHub {
			hub.network.Connect(connector(hub, duplex, twoHops).Terms, toSpokes)
		}
		hub.awaitBridgeTopics("t", "t")
		for i, s := range spokes {
			s.awaitBridgeTopics("t")
			s.send(s.client(), "/topic/t", fmt.Sprint(i))
			for _, sub := range subs {
				s.receive(sub, fmt.Sprint(i))
			}
		}
		spokes[0].send(spokes[0].client(), "/queue/q", "m")
		spokes[1].receive(spokes[1].consume(spokes[1].client(), client.Spec{Destination: "/queue/q"}), "m")
		for _, s := range append(spokes, hub) {
			s.await("bridges without trouble", func() bool {
				return !slices.ContainsFunc(s.network.Bridges(), func(b State) bool { return b.Trouble != "" })
			})
		}
	}
}

// The bridge stays away for longer than its mirror waits, or the master with the mirror changes meanwhile.
func TestReplyThatOutlastsAnOutageIsDeadLettered(t *testing.T) {
	t.Parallel()
	for _, transfer := range []bool{false, true} {
		wait := time.Millisecond
		if transfer {
			wait = timeout
		}
		west, east := start(t, "west"), startWith(t, master.Config{Name: "east", Limits: master.Limits{Reconnect: wait}}, 0)
		west.connect(east, duplex)
		west.send(west.client(), "/temp-queue/replies", "creates the queue, which has no consumer")
		var name string
		east.await("the mirror", func() bool {
			for _, d := range east.Broker.Destinations() {
				if d.Destination.Kind == message.TempQueue {
					name = d.Destination.Name
				}
			}
			return name != ""
		})
		east.send(east.client(), "/remote-temp-queue/"+name, "1", "2")
		disconnect(west)
		if transfer {
			east.Broker.BeginHandover(east.ctx(), master.HandoverOptions{})
			if _, err := east.Broker.HandOver(east.ctx()); err != nil {
				t.Fatal(err)
			}
			east.Failover()
		}
		east.receive(east.consume(east.client(), client.Spec{Destination: "/queue/ActiveMQ.DLQ"}), "1", "2")
	}
}

func TestRefusedMessageBlocksTheBridge(t *testing.T) {
	t.Parallel()
	west, east := start(t, "west"), startSmall(t, "east", 0, 1000)
	west.connect(east)
	east.consume(east.client(), client.Spec{Destination: "/queue/q"})
	west.awaitConsumers("queue://q", 1)
	if west.network.Bridges()[0].Blocked {
		t.Error("an idle bridge is blocked")
	}
	west.send(west.client(), "/queue/q", strings.Repeat("x", 2000))
	west.await("the blockage", func() bool { return west.network.Bridges()[0].Blocked })
}
