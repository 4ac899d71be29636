package openwire

import (
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// deliveredTwice delivers "1" to consumer 1 before a failover. After the client reconnects,
// consumer 2 receives "1", "2" and "3".
func deliveredTwice(t *testing.T) (address string, p *peer, old, now []*wire.MessageDispatch) {
	t.Helper()
	n, address := serve(t, master.Config{}, Options{})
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

// sendAndReconnect sends messages to "q" and receives them, causes a failover and logs the client in again.
func sendAndReconnect(t *testing.T, texts ...string) (address string, p *peer) {
	t.Helper()
	n, address := serve(t, master.Config{}, Options{})
	p = login(t, address, "c", failover(false))
	p.send("q", texts...)
	p.consume("q", 1, 100)
	p.receive(texts...)
	n.Failover()
	sent := p.sent
	p = login(t, address, "c", failover(true))
	p.sent = sent
	return address, p
}

// crashAndExpect simulates a client crash, and checks that exactly these messages remain in the
// queue.
func (p *peer) crashAndExpect(address string, texts ...string) {
	p.t.Helper()
	p.conn.Close()
	p = login(p.t, address, "c") // the takeover ensures that the old connection has ended
	p.send("q", "last")
	p.consume("q", 1, 10)
	p.receive(append(texts, "last")...)
}

// TestRefusedByAnother has consumer 2 reject a redelivered message as a duplicate while consumer 1
// is still processing the first delivery. The message must survive a client crash, regardless of
// what consumer 2 acknowledges.
func TestRefusedByAnother(t *testing.T) {
	for _, c := range []struct {
		name string
		kind wire.AckType
		all  bool // acknowledge all deliveries, including the rejected one
		left []string
	}{
		{"one", wire.AckStandard, false, []string{"1+1", "3+1"}},
		{"one individually", wire.AckIndividual, false, []string{"1+1", "3+1"}},
		{"all", wire.AckStandard, true, []string{"1+1"}},
	} {
		solo.Run(t, c.name, func(t *testing.T) {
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

// TestRefusedAndAcknowledged has consumer 1 acknowledge the first delivery of a message, either
// before or after consumer 2 rejects the redelivery as a duplicate. The message is consumed in both
// cases.
func TestRefusedAndAcknowledged(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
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
	})
}

// TestRefusedAfterProgress has both consumers acknowledge messages that were delivered after the
// failover. The rejected duplicate then leaves the queue.
func TestRefusedAfterProgress(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		address, p, _, now := deliveredTwice(t)
		p.mustSucceed(&wire.MessagePull{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}})
		p.send("q", "4")
		p.mustSucceed(ack(wire.AckStandard, p.receive("4")...))
		p.mustSucceed(duplicateAck(now[0]))
		p.mustSucceed(ack(wire.AckStandard, now[1]))
		p.crashAndExpect(address, "3+1")
	})
}

// TestRefusedAndClosed closes consumer 1 after consumer 2 has rejected the redelivery of its
// message as a duplicate. Consumer 1 may not have finished processing the message, so the message
// is dead-lettered.
func TestRefusedAndClosed(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		address, p, old, now := deliveredTwice(t)
		p.mustSucceed(duplicateAck(now[0]))
		p.mustSucceed(&wire.RemoveInfo{ObjectID: &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}, LastDeliveredSequenceID: old[0].Message.MessageID.BrokerSequenceID})
		p.mustSucceed(ack(wire.AckStandard, now[1]))
		p.consume("ActiveMQ.DLQ", 3, 10)
		p.receive("1")
		p.crashAndExpect(address, "3+1")
	})
}

// TestRefusedAndClosedElsewhere closes a consumer of another queue, which may have left a message
// of that queue unfinished. The rejected duplicate in the queue "q" must not be affected.
func TestRefusedAndClosedElsewhere(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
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
	})
}

// TestRefusedTwice has two successive consumers reject the same message as a duplicate, so that no
// consumer makes progress. The second rejection dead-letters the message, which would otherwise be
// redelivered to every new consumer.
func TestRefusedTwice(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, p := sendAndReconnect(t, "1")
		for i := range int64(2) {
			id := p.consume("q", i, 1)
			p.mustSucceed(duplicateAck(p.receive("1+1")[0]))
			p.mustSucceed(&wire.RemoveInfo{ObjectID: id, LastDeliveredSequenceID: wire.NothingDelivered})
		}
		p.consume("ActiveMQ.DLQ", 3, 10)
		p.receive("1")
	})
}

// TestRefusedCopies has the client reject a message as a duplicate in both queues that the message
// was sent to. Each copy is settled when the consumers of its own queue make progress. An
// acknowledgement of one copy does not affect the other.
func TestRefusedCopies(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		for _, named := range []bool{false, true} {
			n, address := serve(t, master.Config{}, Options{})
			p := login(t, address, "c", failover(false))
			p.send("q,other", "1")
			p.consume("other", 1, 1)
			old := p.receive("1")
			p.consume("q", 2, 1)
			p.receive("1")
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
	})
}

// TestRefusedAfterRetry has a client dead-letter a message, and reject it as a duplicate after an
// operator moves it back. The message must be dead-lettered again, not treated as consumed.
func TestRefusedAfterRetry(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c", failover(false))
		p.send("q", "1", "2")
		p.consume("q", 1, 10)
		got := p.receive("1", "2")
		p.mustSucceed(ack(wire.AckPoison, got[0]))
		dead := p.consume("ActiveMQ.DLQ", 2, 1)
		p.receive("1")
		p.mustSucceed(&wire.RemoveInfo{ObjectID: dead, LastDeliveredSequenceID: wire.NothingDelivered})
		if back, err := n.Broker.SendBack(t.Context(), "ActiveMQ.DLQ", master.Selection{}); back.Done != 1 || err != nil {
			t.Fatalf("SendBack: %+v, %v", back, err)
		}
		p.mustSucceed(duplicateAck(p.receive("1")[0]))
		p.mustSucceed(ack(wire.AckStandard, got[1]))
		p.consume("ActiveMQ.DLQ", 3, 10)
		p.receive("1")
	})
}

// TestRefusedInServerSession uses a consumer that the sessions of an application server share.
// Progress in one session says nothing about another session, which may still be processing the
// message.
func TestRefusedInServerSession(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		address, p := sendAndReconnect(t, "1")
		p.mustSucceed(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: -1, Value: 1},
			Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, PrefetchSize: 10})
		got := p.receive("1+1")
		p.send("q", "2")
		p.mustSucceed(duplicateAck(got[0]))
		p.mustSucceed(ack(wire.AckStandard, p.receive("2")...))
		p.crashAndExpect(address, "1+1")
	})
}

// A browser's late acknowledgement must not consume a message that a consumer is still processing.
func TestBrowserAcknowledgesAnOldCopy(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c", failover(false))
		p.send("q", "1")
		browse := func() *wire.MessageDispatch {
			p.mustSucceed(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: 2, Value: 1},
				Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, Browser: true, PrefetchSize: 10})
			first := p.next()
			p.receive("nothing")
			return first
		}
		browsed := browse()
		p.consume("q", 1, 1)
		p.receive("1")
		n.Failover()
		p = login(t, address, "c", failover(true))
		p.sent = 1
		browse()
		p.consume("q", 1, 0)
		p.consume("q", 2, 3)
		p.mustSucceed(ack(wire.AckStandard, browsed))
		p.mustSucceed(duplicateAck(p.receive("1+")[0]))
		p.crashAndExpect(address, "1+")
	})
}

// A consumer with optimizeAcknowledge has usually processed the messages that it rejects as duplicates. They
// must not become dead letters, and the client must accept their next delivery.
func TestLazyConsumerGetsDuplicatesAgain(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		address, p := sendAndReconnect(t, "1", "2")
		p.mustSucceed(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1},
			Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, PrefetchSize: 10, OptimizedAcknowledge: true})
		got := p.receive("1+1", "2+1")
		p.mustSucceed(duplicateAck(got[0]))
		p.mustSucceed(ack(wire.AckStandard, got[1]))
		again := p.receive("1+1")
		if _, isAlias := cutAlias(again[0].Message.MessageID.ProducerID.ConnectionID); !isAlias {
			t.Errorf("the message has the ID %v, which the client would reject again", again[0].Message.MessageID)
		}
		p.mustSucceed(ack(wire.AckStandard, again...))
		p.crashAndExpect(address)
	})
}

// The Java client can restore a consumer without optimizeAcknowledge. Its first acknowledgement then covers a single
// message, because its timeout has passed during the failover. Only the next one shows whether it acknowledges in batches.
func TestRestoredConsumerShowsItsMode(t *testing.T) {
	for name, lazy := range map[string]bool{"in batches": true, "singly": false} {
		t.Run(name, func(t *testing.T) {
			solo.Test(t, func(t *testing.T) {
				address, p := sendAndReconnect(t, "1", "2", "3", "4")
				id := &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}
				p.consume("q", 1, 0)
				p.mustSucceed(&wire.ConsumerControl{ConsumerID: id, Prefetch: 10})
				got := p.receive("1+1", "2+1", "3+1", "4+1")
				p.mustSucceed(duplicateAck(got[0]))
				p.mustSucceed(ack(wire.AckStandard, got[1]))
				if lazy {
					p.mustSucceed(ack(wire.AckStandard, got[2:]...))
					p.mustSucceed(ack(wire.AckStandard, p.receive("1+1")...))
				} else { // the duplicate becomes a dead letter
					p.mustSucceed(ack(wire.AckStandard, got[2]))
					p.mustSucceed(ack(wire.AckStandard, got[3]))
				}
				p.crashAndExpect(address)
			})
		})
	}
}

// receiveAlias reads a delivery, and checks that the client would not take it for a duplicate.
func (p *peer) receiveAlias(text string) *wire.MessageDispatch {
	p.t.Helper()
	d := p.receive(text)[0]
	if !hasAlias(d.Message.MessageID) {
		p.t.Fatalf("the message has the ID %v, which the client would reject again", d.Message.MessageID)
	}
	return d
}

// A duplicate whose first copy may be in a transaction is processed, whether the client shows its transactions before
// or after the rejection.
func TestDuplicateOfATransactionComesAgain(t *testing.T) {
	for name, showTransaction := range map[string]func(p *peer, old *wire.MessageDispatch){
		"XA branch":       func(p *peer, _ *wire.MessageDispatch) { p.steps(branchID("x"), wire.Begin, "done") },
		"rollback":        func(p *peer, _ *wire.MessageDispatch) { p.finish(1, wire.Rollback) },
		"acknowledgement": func(p *peer, old *wire.MessageDispatch) { p.mustNotCommit(1, old) },
	} {
		for _, order := range []string{"before", "after"} {
			solo.Run(t, name+"/"+order, func(t *testing.T) {
				address, p, old, now := deliveredTwice(t)
				if order == "before" {
					showTransaction(p, old[0])
				}
				p.mustSucceed(duplicateAck(now[0]))
				if order == "after" {
					showTransaction(p, old[0])
				}
				p.ackAndFinish(2, wire.CommitOnePhase, p.receiveAlias("1+1"))
				p.crashAndExpect(address, "2+1", "3+1")
			})
		}
	}
}

// A transaction in another session does not repeat the work of a consumer that is known to use none.
func TestDuplicateOfAPlainConsumerIsNotRepeated(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, p := sendAndReconnect(t, "1", "2")
		p.consume("q", 1, 10)
		got := p.receive("1+1", "2+1")
		p.finish(1, wire.Rollback)
		p.mustSucceed(ack(wire.AckStandard, got[1]))
		p.mustSucceed(duplicateAck(got[0]))
		p.consume("ActiveMQ.DLQ", 2, 10)
		p.receive("1")
	})
}

func TestRejectedAliasesEndInADeadLetter(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, p := sendAndReconnect(t, "1")
		p.consume("q", 1, 10)
		p.finish(1, wire.Rollback)
		p.mustSucceed(duplicateAck(p.receive("1+1")[0]))
		for range maxAliases {
			p.mustSucceed(duplicateAck(p.receiveAlias("1+1")))
		}
		p.consume("ActiveMQ.DLQ", 2, 10)
		p.receive("1")
	})
}

// A session of an application server rejects the redelivery of a message that another session has received.
func TestDuplicateOfAConnectionConsumer(t *testing.T) {
	rejected := func(t *testing.T) (address string, p *peer, old *wire.MessageDispatch) {
		n, address := serve(t, master.Config{}, Options{})
		subscribe := &wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: pooledSession, Value: 1},
			Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, PrefetchSize: 10}
		p = login(t, address, "c", failover(false))
		p.send("q", "1")
		p.mustSucceed(subscribe)
		old = p.receive("1")[0]
		n.Failover()
		p = login(t, address, "c", failover(true))
		p.sent = 1
		p.mustSucceed(subscribe)
		a := duplicateAck(p.receive("1+1")[0])
		a.PoisonCause.Message = "Duplicate delivery to ActiveMQSession {id=c:1,started=true}"
		p.mustSucceed(a)
		return address, p, old
	}
	solo.Run(t, "only the second copy commits", func(t *testing.T) {
		address, p, old := rejected(t)
		p.finish(1, wire.Rollback)
		again := p.receiveAlias("1+1")
		p.mustNotCommit(2, old)
		p.ackAndFinish(3, wire.CommitOnePhase, again)
		p.crashAndExpect(address)
	})
	solo.Run(t, "the first copy is acknowledged", func(t *testing.T) {
		address, p, old := rejected(t)
		p.mustSucceed(ack(wire.AckStandard, old))
		p.crashAndExpect(address)
	})
	solo.Run(t, "nothing follows", func(t *testing.T) {
		_, p, _ := rejected(t)
		began := time.Now()
		if p.receiveAlias("1+1"); time.Since(began) < pooledWait/2 {
			t.Errorf("the first copy had only %v to finish", time.Since(began))
		}
	})
	solo.Run(t, "the server uses no transactions", func(t *testing.T) {
		_, p, _ := rejected(t)
		p.send("q", "2")
		p.mustSucceed(ack(wire.AckStandard, p.receive("2")...))
		p.consume("ActiveMQ.DLQ", 2, 10)
		p.receive("1")
	})
}
