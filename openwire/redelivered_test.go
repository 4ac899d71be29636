package openwire

import (
	"testing"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/openwire/wire"
)

// twice has consumer 1 of a client receive "1" before a failover. The client comes back, and
// consumer 2 gets the message, and others. It refuses the first one.
func deliveredTwice(t *testing.T) (address string, p *peer, old, now []*wire.MessageDispatch) {
	t.Helper()
	n, address := serve(t, broker.Config{}, Options{})
	p = login(t, address, "c", failover(false))
	p.send("q", "1", "2", "3")
	p.consume("q", 1, 1)
	old = p.receive("1")
	n.Failover()
	p = login(t, address, "c", failover(true))
	p.sent = 3
	p.consume("q", 1, 0)
	p.consume("q", 2, 3)
	now = p.receive("1+1", "2+1", "3+1")
	return address, p, old, now
}

// comesBack has a client send messages to "q", and log in again after a failover.
func sendAndReconnect(t *testing.T, texts ...string) (address string, p *peer) {
	t.Helper()
	n, address := serve(t, broker.Config{}, Options{})
	p = login(t, address, "c", failover(false))
	p.send("q", texts...)
	n.Failover()
	sent := p.sent
	p = login(t, address, "c", failover(true))
	p.sent = sent
	return address, p
}

// dies ends the client's process, and holds that these messages are left.
func (p *peer) crashAndExpect(address string, texts ...string) {
	p.t.Helper()
	p.conn.Close()
	p = login(p.t, address, "c") // takes over: the old connection is over then
	p.send("q", "last")
	p.consume("q", 1, 10)
	p.receive(append(texts, "last")...)
}

// TestRefusedByAnother has consumer 1 still work on a message that consumer 2 refuses. It is there
// if the client dies, however consumer 2 goes on.
func TestRefusedByAnother(t *testing.T) {
	for _, c := range []struct {
		name string
		kind wire.AckType
		all  bool // that came, the refused one among them
		left []string
	}{
		{"one", wire.AckStandard, false, []string{"1+1", "3+1"}},
		{"one by itself", wire.AckIndividual, false, []string{"1+1", "3+1"}},
		{"all", wire.AckStandard, true, []string{"1+1"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			address, p, _, now := deliveredTwice(t)
			p.mustSucceed(duplicateAck(now[0]))
			if c.all {
				a := ack(c.kind, now...)
				a.FirstMessageID = nil
				p.mustSucceed(a)
			} else {
				p.mustSucceed(ack(c.kind, now[1]))
			}
			p.crashAndExpect(address, c.left...)
		})
	}
}

// TestRefusedAndNamed has consumer 1 acknowledge the message as it came the first time, after or
// before consumer 2 refuses it. It is consumed.
func TestRefusedAndAcknowledged(t *testing.T) {
	for _, kind := range []wire.AckType{wire.AckStandard, wire.AckIndividual} {
		for _, first := range []bool{false, true} {
			address, p, old, now := deliveredTwice(t)
			if first {
				p.mustSucceed(ack(kind, old...))
			}
			p.mustSucceed(duplicateAck(now[0]))
			if !first {
				p.mustSucceed(ack(kind, old...))
			}
			p.crashAndExpect(address, "2+1", "3+1")
		}
	}
}

// TestRefusedAndGoneOn has both consumers acknowledge messages that came after the failover.
// They are done with what they had before.
func TestRefusedAfterProgress(t *testing.T) {
	address, p, _, now := deliveredTwice(t)
	p.mustSucceed(&wire.MessagePull{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}})
	p.send("q", "4")
	p.mustSucceed(ack(wire.AckStandard, p.receive("4")...))
	p.mustSucceed(duplicateAck(now[0]))
	p.mustSucceed(ack(wire.AckStandard, now[1]))
	p.crashAndExpect(address, "3+1")
}

// TestRefusedAndClosed closes consumer 1, which may have left its message undone. A dead letter keeps it.
func TestRefusedAndClosed(t *testing.T) {
	address, p, old, now := deliveredTwice(t)
	p.mustSucceed(duplicateAck(now[0]))
	p.mustSucceed(&wire.RemoveInfo{ObjectID: &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}, LastDeliveredSequenceID: old[0].Message.MessageID.BrokerSequenceID})
	p.mustSucceed(ack(wire.AckStandard, now[1]))
	p.consume("ActiveMQ.DLQ", 3, 10)
	p.receive("1")
	p.crashAndExpect(address, "3+1")
}

// TestRefusedAndClosedElsewhere closes a consumer of another queue, which may have left something
// undone there. That says nothing about this queue.
func TestRefusedAndClosedElsewhere(t *testing.T) {
	address, p, old, now := deliveredTwice(t)
	p.mustSucceed(ack(wire.AckStandard, old...))
	p.mustSucceed(duplicateAck(now[0]))
	p.send("other", "5")
	p.consume("other", 3, 1)
	five := p.receive("5")
	p.mustSucceed(&wire.RemoveInfo{ObjectID: &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 3}, LastDeliveredSequenceID: five[0].Message.MessageID.BrokerSequenceID})
	p.mustSucceed(&wire.RemoveInfo{ObjectID: &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}, LastDeliveredSequenceID: wire.NothingDelivered})
	p.mustSucceed(ack(wire.AckStandard, now[1]))
	p.mustSucceed(duplicateAck(now[2]))
	p.crashAndExpect(address)
}

// TestRefusedTwice has a consumer for each message, none of which goes on. The second one that refuses
// a message makes a dead letter of it: it would come to each of them.
func TestRefusedTwice(t *testing.T) {
	_, p := sendAndReconnect(t, "1")
	for i := range int64(2) {
		id := p.consume("q", i, 1)
		p.mustSucceed(duplicateAck(p.receive("1+1")[0]))
		p.mustSucceed(&wire.RemoveInfo{ObjectID: id, LastDeliveredSequenceID: wire.NothingDelivered})
	}
	p.consume("ActiveMQ.DLQ", 3, 10)
	p.receive("1")
}

// TestRefusedCopies has the client refuse a message in both queues that it was sent to. Each copy is
// consumed once its own queue has gone on, and an acknowledgement that names one says nothing of the other.
func TestRefusedCopies(t *testing.T) {
	for _, named := range []bool{false, true} {
		n, address := serve(t, broker.Config{}, Options{})
		p := login(t, address, "c", failover(false))
		p.send("q,other", "1")
		p.consume("other", 1, 1)
		old := p.receive("1")
		n.Failover()
		p = login(t, address, "c", failover(true))
		p.sent = 1
		p.consume("other", 1, 0)
		if named {
			p.mustSucceed(ack(wire.AckStandard, old...))
		}
		p.consume("q", 2, 10)
		p.mustSucceed(duplicateAck(p.receive("1+1")[0]))
		if named {
			p.crashAndExpect(address, "1+1")
			continue
		}
		p.consume("other", 3, 10)
		p.mustSucceed(duplicateAck(p.receive("1+1")[0]))
		p.send("q", "2")
		p.mustSucceed(ack(wire.AckStandard, p.receive("2")...))
		p.crashAndExpect(address)
	}
}

// TestRefusedAfterRetry has a client give up a message, and refuse it when an operator sends it back. It is
// a dead letter again, and not taken as consumed.
func TestRefusedAfterRetry(t *testing.T) {
	n, address := serve(t, broker.Config{}, Options{})
	p := login(t, address, "c", failover(false))
	p.send("q", "1", "2")
	p.consume("q", 1, 10)
	got := p.receive("1", "2")
	p.mustSucceed(ack(wire.AckPoison, got[0]))
	dead := p.consume("ActiveMQ.DLQ", 2, 1)
	p.receive("1")
	p.mustSucceed(&wire.RemoveInfo{ObjectID: dead, LastDeliveredSequenceID: wire.NothingDelivered})
	if back, err := n.Broker.SendBack(t.Context(), "ActiveMQ.DLQ", broker.Selection{}); back.Done != 1 || err != nil {
		t.Fatalf("sent back: %+v, %v", back, err)
	}
	p.mustSucceed(duplicateAck(p.receive("1")[0]))
	p.mustSucceed(ack(wire.AckStandard, got[1]))
	p.consume("ActiveMQ.DLQ", 3, 10)
	p.receive("1")
}

// TestRefusedInServerSession: the sessions of an application server share a consumer. One that goes on
// says nothing about another one, which may still work on the message.
func TestRefusedInServerSession(t *testing.T) {
	address, p := sendAndReconnect(t, "1")
	p.mustSucceed(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: -1, Value: 1},
		Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, PrefetchSize: 10})
	got := p.receive("1+1")
	p.send("q", "2")
	p.mustSucceed(duplicateAck(got[0]))
	p.mustSucceed(ack(wire.AckStandard, p.receive("2")...))
	p.crashAndExpect(address, "1+1")
}
