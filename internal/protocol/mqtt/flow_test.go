package mqtt

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// TestFullWindowBlocksNoOtherSubscription checks that a QoS 0 message is delivered while megabytes
// of QoS 1 messages wait because the client's Receive Maximum is reached.
func TestFullWindowBlocksNoOtherSubscription(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		s := newFixture(t, wire.V5, Options{})
		sub := s.subscriber("sub", 1, "large", persistent, receiveMaximum(1))
		sub.subscribe(0, "small")
		large := strings.Repeat("x", 300<<10)
		s.send(wire.Publish{Topic: "large", QoS: 1}, slices.Repeat([]string{large}, 10)...)
		first := want[*wire.Publish](sub)
		s.send(wire.Publish{Topic: "small"}, "x")
		sub.receive("small", "x")
		sub.ack(wire.TypePuback, first.ID)
		for range 9 {
			sub.receive("large", large)
		}
	})
}

// TestBusyMemberKeepsNoSharedMessages checks that a member of a shared subscription leaves all
// messages to the other members while its Receive Maximum is reached, and receives messages again
// afterwards.
func TestBusyMemberKeepsNoSharedMessages(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		s := newFixture(t, wire.V5, Options{})
		busy := s.subscriber("busy", 1, "$share/g/t", receiveMaximum(1))
		busy.subscribe(1, "own")
		s.send(wire.Publish{Topic: "own", QoS: 1}, "x")
		open := want[*wire.Publish](busy)
		free := s.subscriber("free", 1, "$share/g/t")
		s.send(wire.Publish{Topic: "t", QoS: 1}, slices.Repeat([]string{"x"}, 10)...)
		for range 10 {
			s.equal("DUP", free.receive("t", "x").Dup, false)
		}
		free.disconnect()
		busy.ack(wire.TypePuback, open.ID)
		s.send(wire.Publish{Topic: "t", QoS: 1}, "later")
		busy.receive("t", "later")
	})
}

// TestLargeSharedMessageWaitsForAnotherMember checks that a message that is too large for one
// member of a shared subscription goes to another member. It covers persistent and non-persistent
// messages.
func TestLargeSharedMessageWaitsForAnotherMember(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		for qos := range byte(2) {
			s := newFixture(t, wire.V5, Options{})
			small, large := s.subscriber("small", qos, "$share/g/t", packetSize(100)), strings.Repeat("x", 200)
			s.send(wire.Publish{Topic: "t", QoS: qos}, large, "1", large, "2")
			small.receive("t", "1")
			small.receive("t", "2")
			other := s.subscriber("other", qos, "$share/g/t")
			other.receive("t", large)
			other.receive("t", large)
		}
	})
}

// One publisher's messages arrive in order across filters, also beyond the prefetch and the write budget. An
// expired message delays nothing.
func TestOrderAcrossFilters(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		for qos, o := range []Options{{Prefetch: 4}, {Prefetch: 4, VirtualTopics: true}, {Prefetch: 4}} {
			_, address := serve(t, master.Config{NoAdvisories: true, Shards: 4}, o)
			sub, _ := login(t, address, "sub", keepSession)
			sub.subscribe(byte(qos), "a", "b/+", "c")
			pub, _ := login(t, address, "pub", mqtt5(0))
			topics := slices.Concat(slices.Repeat([]string{"a"}, 10), slices.Repeat([]string{"b/1", "c", "a", "b/2"}, 5))
			padding := strings.Repeat("x", 70<<10)
			for i, topic := range topics {
				pub.send(&wire.Publish{Topic: topic, QoS: byte(qos), ID: uint16(i + 1), Payload: fmt.Append(nil, i, padding)})
				pub.send(&wire.Publish{Topic: "c", Properties: new(wire.Properties).Set(wire.MessageExpiry)})
			}
			synctest.Wait()
			for i := 0; i < len(topics); {
				m, ok := want[wire.Packet](sub).(*wire.Publish)
				if !ok {
					continue // PUBREL
				}
				if string(m.Payload) != fmt.Sprint(i, padding) {
					t.Fatalf("QoS %d: message %.3q arrives as number %d", qos, m.Payload, i)
				}
				if i++; qos > 0 {
					sub.ack([]wire.Type{1: wire.TypePuback, 2: wire.TypePubrec}[qos], m.ID)
				}
			}
		}
	})
}

// The backlog of an offline session leaves space for other topics, and loses no confirmed message.
func TestOfflineSessionStopsNoOtherPublisher(t *testing.T) {
	for _, virtual := range []bool{false, true} {
		for qos := range byte(2) {
			inCluster(t, fmt.Sprint(virtual, qos), master.Config{Limits: master.Limits{Memory: 1 << 20, Store: 1 << 20}}, func(c *cluster) {
				c.virtual = virtual
				gone, reader := c.login(nil, "gone", keepSession), c.login(nil, "reader", keepSession)
				gone.subscribe(1, "flood")
				gone.disconnect()
				reader.subscribe(1, "alarm")
				flood, payload := c.record(), strings.Repeat("x", 64<<10)
				for i := 0; i < 24 && c.Broker.Usage().Blocked == 0; i++ {
					flood.send(&wire.Publish{Topic: "flood", QoS: qos, ID: uint16(i + 1), Payload: []byte(payload)})
					pass(200 * time.Millisecond)
				}
				blocked, discarded := c.Broker.Usage().Blocked, c.Broker.Totals().Count(ledger.OfflineSubscriber)
				if blocked != int(qos) || (discarded > 0) != (qos == 0) {
					c.t.Errorf("%d senders are blocked, and %d messages are discarded", blocked, discarded)
				}
				c.login(nil, "door").send(&wire.Publish{Topic: "alarm", QoS: qos, ID: 1, Payload: []byte("open")})
				reader.receive("alarm", "open")
			})
		}
	}
}

// The discarding of a non-persistent backlog leaves the confirmed messages within it.
func TestOfflineSessionKeepsConfirmedMessages(t *testing.T) {
	inCluster(t, "master", master.Config{Limits: master.Limits{Memory: 1 << 20}}, func(c *cluster) {
		gone, pub := c.login(nil, "gone", keepSession), c.login(nil, "pub")
		gone.subscribe(1, "t")
		gone.disconnect()
		const n = 16
		for i := range n {
			pub.publish("t", fmt.Sprint(i))
			pub.send(&wire.Publish{Topic: "t", Payload: make([]byte, 64<<10)})
			pass(time.Second)
		}
		if c.Broker.Totals().Count(ledger.OfflineSubscriber) == 0 {
			c.t.Fatal("no message is discarded")
		}
		c.failover()
		gone = c.login(nil, "gone", keepSession)
		for i := range n {
			gone.receive("t", fmt.Sprint(i))
		}
	})
}

// Messages that wait for the window give up their memory when their subscription ends.
func TestUnsubscribeFreesWaitingMessages(t *testing.T) {
	inCluster(t, "retained", master.Config{}, func(c *cluster) {
		sender, p := c.login(nil, "sender"), c.login(nil, "device", oneAtATime)
		for topic, size := range map[string]int{"first": 1, "large": maxRetainedBytes, "last": 1} {
			sender.send(&wire.Publish{Topic: topic, QoS: 1, ID: 1, Retain: true, Payload: make([]byte, size)})
			sender.wantAck(wire.TypePuback)
		}
		p.subscribe(1, "first")
		want[*wire.Publish](p) // fills the window
		p.subscribe(1, "large")
		pass(time.Second)
		p.send(&wire.Unsubscribe{ID: 1, Filters: []string{"large"}})
		want[*wire.Suback](p)
		p.subscribe(0, "last")
		p.receive("last", "\x00")
	})
}
