package openwire

import (
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// TestUnsubscribe deletes a client's durable subscription. Another client cannot delete it by using
// the owner's client ID.
func TestUnsubscribe(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		topic := &wire.Destination{Kind: wire.TypeTopic, Name: "t"}
		a, b := login(t, address, "a"), login(t, address, "b")
		id := &wire.ConsumerID{ConnectionID: "a", SessionID: 1, Value: 1}
		a.mustSucceed(&wire.ConsumerInfo{ConsumerID: id, Destination: topic, PrefetchSize: 10, SubscriptionName: "s"})
		unsubscribe := func() *wire.RemoveSubscriptionInfo {
			return &wire.RemoveSubscriptionInfo{ClientID: "a", SubscriptionName: "s"}
		}
		if e := a.mustFail(unsubscribe()); e.Class != "javax.jms.JMSException" {
			t.Errorf("a subscription in use: %+v", e)
		}
		a.mustSucceed(&wire.RemoveInfo{ObjectID: id, LastDeliveredSequenceID: wire.NothingDelivered})
		for _, p := range []*peer{b, a} {
			if p == a {
				p.mustSucceed(unsubscribe())
			}
			if e := p.mustFail(unsubscribe()); e.Class != "javax.jms.InvalidDestinationException" {
				t.Errorf("client %s deleting a subscription that it does not have: %+v", p.id, e)
			}
		}
	})
}

// TestNamelessSubscription creates a durable subscription whose name is empty but not null. The
// subscription receives messages that are sent while its consumer is closed.
func TestNamelessSubscription(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		topic := &wire.Destination{Kind: wire.TypeTopic, Name: "t"}
		id := &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}
		begin := &wire.ConsumerInfo{ConsumerID: id, Destination: topic, PrefetchSize: 10, BlankSubscription: true}
		p.mustSucceed(begin)
		p.mustSucceed(&wire.RemoveInfo{ObjectID: id, LastDeliveredSequenceID: wire.NothingDelivered})
		m := p.message("", "1")
		m.Destination = topic
		p.mustSucceed(m)
		p.mustSucceed(begin)
		p.receive("1")
		p.mustSucceed(&wire.RemoveInfo{ObjectID: id, LastDeliveredSequenceID: wire.NothingDelivered})
		p.mustSucceed(&wire.RemoveSubscriptionInfo{ClientID: "c"})
	})
}

// TestDeleteDestination deletes an unused destination together with its messages.
func TestDeleteDestination(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		remove := func(kind wire.Type, name string) *wire.DestinationInfo {
			return &wire.DestinationInfo{ConnectionID: &wire.ConnectionID{Value: "c"}, Destination: &wire.Destination{Kind: kind, Name: name}, OperationType: wire.RemoveDestination}
		}
		p.send("d", "1")
		p.mustSucceed(remove(wire.TypeTopic, "d")) // does not affect the queue of the same name
		id := p.consume("d", 1, 10)
		p.receive("1")
		if e := p.mustFail(remove(wire.TypeQueue, "d")); e.Class != "javax.jms.JMSException" {
			t.Errorf("a queue with a consumer: %+v", e)
		}
		p.mustSucceed(&wire.RemoveInfo{ObjectID: id, LastDeliveredSequenceID: wire.NothingDelivered})
		p.mustSucceed(remove(wire.TypeQueue, "d"))
		p.mustSucceed(remove(wire.TypeQueue, "d"))
		p.send("d", "2")
		p.consume("d", 2, 10)
		p.receive("2")
	})
}

// TestBlankHeaders checks that empty headers stay distinct from null headers.
func TestBlankHeaders(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		for _, blank := range []wire.Blank{0, wire.BlankCorrelationID | wire.BlankGroupID, wire.BlankJMSType} {
			m := p.message("q", "")
			m.Blank = blank
			p.mustSucceed(m)
		}
		id := &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}
		p.mustSucceed(&wire.ConsumerInfo{ConsumerID: id, Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, PrefetchSize: 10, Selector: "JMSCorrelationID = ''"})
		p.mustSucceed(ack(wire.AckStandard, p.receive("")...))
		p.consume("q", 2, 10)
		for _, want := range []wire.Blank{0, wire.BlankJMSType} {
			if got := p.receive("")[0].Message.Blank; got != want {
				t.Errorf("blank headers %b, want %b", got, want)
			}
		}
	})
}

// TestDisconnectAfterAsyncSends sends messages asynchronously, and closes the socket while the
// first is blocked on the creation of its queue, with or without a ShutdownInfo. No message is
// lost, and the client's unacknowledged messages go to other consumers immediately.
func TestDisconnectAfterAsyncSends(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		for _, shutdown := range []bool{false, true} {
			n, address := serve(t, master.Config{}, Options{})
			p, other := login(t, address, "c"), login(t, address, "d")
			p.send("q", "mine")
			p.consume("q", 1, 10)
			p.receive("mine")
			other.consume("q", 1, 10)
			n.Hold(true, false)
			for _, text := range []string{"1", "2"} {
				p.write(p.message("new", text))
			}
			if shutdown {
				p.write(&wire.ShutdownInfo{})
			}
			p.conn.Close()
			other.receive("mine+1") // the broker has detected the disconnect
			synctest.Wait()         // the client id is released after the consumers
			login(t, address, "again", func(i *wire.ConnectionInfo) { i.ClientID = "c" })
			n.Hold(false, false)
			other.consume("new", 2, 10)
			other.receive("1", "2")
		}
	})
}

// TestLogoutAfterAsyncSends sends messages asynchronously, and logs out while the first is blocked
// on the creation of its queue. No message is lost.
func TestLogoutAfterAsyncSends(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		n.Hold(true, false)
		for _, text := range []string{"1", "2"} {
			m := p.message("new", text)
			m.Persistent = false
			p.write(m)
		}
		p.command++
		p.write(&wire.RemoveInfo{CommandID: p.command, ResponseRequired: true, ObjectID: &wire.ConnectionID{Value: "c"}})
		p.write(&wire.KeepAliveInfo{ResponseRequired: true})
		p.expect(wire.TypeKeepAliveInfo) // no response has arrived yet
		n.Hold(false, false)
		p.expect(wire.TypeResponse)
		p.write(&wire.ShutdownInfo{})
		p = login(t, address, "d")
		p.consume("new", 1, 10)
		p.receive("1", "2")
	})
}

// TestSlowConsumer stalls a consumer while messages are pending. The broker asks the client to
// close the consumer, and its messages go to another consumer of the same connection.
func TestSlowConsumer(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		settings := policy.Default()
		settings.Slow = policy.Slow{Abort: true, MaxCount: 1}
		_, address := serve(t, master.Config{Policies: policy.Set{Entries: []policy.Entry{{Kind: message.Queue, Pattern: "slow", Policy: settings}}}}, Options{})
		p := login(t, address, "c")
		p.send("slow", "1", "2")
		id := p.consume("slow", 1, 1)
		p.receive("1")
		if got := p.expect(wire.TypeConsumerControl).(*wire.ConsumerControl); !got.Close || *got.ConsumerID != *id {
			t.Fatalf("got %+v, want a ConsumerControl that closes the consumer", got)
		}
		p.mustSucceed(&wire.RemoveInfo{ObjectID: id, LastDeliveredSequenceID: wire.NothingDelivered})
		p.consume("slow", 2, 10)
		p.receive("1+1", "2")
	})
}
