package openwire

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// txAcrossFailover delivers "1" and "3" to a transacted client and "2" to another client, and
// causes a failover. The transacted client reconnects and receives all three messages. Like the
// Java client, it reports the redelivered "1" and "3" as received. Its transaction will acknowledge
// the copies from before the failover (old).
func txAcrossFailover(t *testing.T, o Options) (p *peer, id *wire.ConsumerID, old, now []*wire.MessageDispatch) {
	t.Helper()
	n, address := serve(t, master.Config{}, o)
	p, other := login(t, address, "c", failover(false)), login(t, address, "d", failover(false))
	p.send("q", "1", "2", "3")
	id = p.consume("q", 1, 1)
	old = p.receive("1")
	other.consume("q", 1, 1)
	other.receive("2")
	p.mustSucceed(ack(wire.AckDelivered, old...))
	old = append(old, p.receive("3")...)
	n.Failover()
	sent := p.sent
	p = login(t, address, "c", failover(true))
	p.sent = sent
	p.consume("q", 1, 10)
	now = p.receive("1+1", "2+1", "3+1")
	p.confirmResent(now[0])
	p.confirmResent(now[2])
	return p, id, old, now
}

// ackAndFinish acknowledges messages in a transaction, and then commits or rolls back.
func (p *peer) ackAndFinish(number int64, step wire.TransactionStep, all ...*wire.MessageDispatch) {
	p.t.Helper()
	tx := &wire.LocalTransactionID{Value: number, ConnectionID: wire.ConnectionID{Value: p.id}}
	a := ack(wire.AckStandard, all...)
	a.TransactionID = tx
	p.mustSucceed(a)
	p.mustSucceed(&wire.TransactionInfo{TransactionID: tx, Step: step})
}

// closeAndExpect closes a consumer, and checks that exactly these messages remain in the queue.
func (p *peer) closeAndExpect(id *wire.ConsumerID, texts ...string) {
	p.t.Helper()
	p.mustSucceed(&wire.RemoveInfo{ObjectID: id, LastDeliveredSequenceID: wire.NothingDelivered})
	p.send("q", "last")
	p.consume("q", 2, 10)
	p.receive(append(texts, "last")...)
}

// TestReplayAmongOthers commits a transaction that was open during a failover. Another consumer's
// message, which lies between the transaction's messages, stays in the queue.
func TestReplayAmongOthers(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p, id, old, _ := txAcrossFailover(t, Options{})
		p.ackAndFinish(1, wire.CommitOnePhase, old...)
		p.closeAndExpect(id, "2+1")
	})
}

// TestReplayWithNewMessage consumes an additional message in a transaction that was open during a
// failover. The new message was delivered before one of the resent messages.
func TestReplayWithNewMessage(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p, id, old, now := txAcrossFailover(t, Options{})
		p.ackAndFinish(1, wire.CommitOnePhase, old[0], old[1], now[1])
		p.closeAndExpect(id)
	})
}

// TestReplayRolledBack rolls back a transaction that was open during a failover. The client keeps
// the messages and commits them in the next transaction.
func TestReplayRolledBack(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p, id, old, _ := txAcrossFailover(t, Options{})
		p.ackAndFinish(1, wire.Rollback, old...)
		p.ackAndFinish(2, wire.CommitOnePhase, old...)
		p.closeAndExpect(id, "2+1")
	})
}

// TestReplayFromClockAhead commits a transaction after a failover to a node whose clock is an hour
// behind the previous master's.
func TestReplayFromClockAhead(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		var logins atomic.Int64
		behind := func() time.Time { return time.Unix(1e9-3600*logins.Add(1), 0) }
		p, id, old, _ := txAcrossFailover(t, Options{Now: behind})
		p.ackAndFinish(1, wire.CommitOnePhase, old...)
		p.closeAndExpect(id, "2+1")
	})
}

// laggingClock returns a clock that moves back by the given duration on each call.
func laggingClock(behind time.Duration) func() time.Time {
	var logins atomic.Int64
	return func() time.Time { return time.Unix(1e9, 0).Add(-behind * time.Duration(logins.Add(1))) }
}

// TestSequencesDoNotOverlap acknowledges a message that was delivered on an earlier connection, by
// a node whose clock was slightly ahead. Broker sequence numbers derive from the clock, but the
// acknowledgement must not match a delivery on the new connection.
func TestSequencesDoNotOverlap(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{Now: laggingClock(2 * time.Microsecond)})
		p := login(t, address, "c", failover(false))
		p.send("q", "1")
		p.consume("q", 1, 1)
		old := p.receive("1")
		n.Failover()
		p = login(t, address, "c", failover(true))
		p.sent = 1
		p.send("q", "2", "3")
		id := p.consume("q", 1, 10)
		p.receive("1+1", "2", "3")
		p.mustSucceed(ack(wire.AckIndividual, old...))
		p.mustSucceed(&wire.RemoveInfo{ObjectID: id, LastDeliveredSequenceID: wire.NothingDelivered})
		p.consume("q", 2, 10)
		p.receive("1+1", "2", "3")
	})
}

// TestSeenAfterClockAhead closes a client that reports a broker sequence from a node whose clock
// was ahead. The messages that the client may have seen are redelivered with the redelivered flag.
func TestSeenAfterClockAhead(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{Now: laggingClock(time.Hour)})
		p := login(t, address, "c", failover(false))
		p.send("q", "1")
		p.consume("q", 1, 1)
		old := p.receive("1")
		n.Failover()
		p = login(t, address, "c", failover(true))
		p.sent = 1
		p.send("q", "2")
		p.consume("q", 1, 10)
		p.receive("1+1", "2")
		p.mustSucceed(&wire.RemoveInfo{ObjectID: &wire.ConnectionID{Value: "c"}, LastDeliveredSequenceID: old[0].Message.MessageID.BrokerSequenceID})
		p = login(t, address, "d")
		p.consume("q", 1, 10)
		p.receive("1+1", "2+1")
	})
}

// TestReplayWithoutAcknowledgements loses the connection between an acknowledgement and its commit.
// The commit must fail, or the client would discard messages that are still assigned to it.
func TestReplayWithoutAcknowledgements(t *testing.T) { testReplayWithoutAcks(t, 0) }

func TestStalledReplayWithoutAcknowledgements(t *testing.T) {
	testReplayWithoutAcks(t, replayWindow+time.Second)
	testReplayWithoutAcks(t, stallLimit-time.Second)
}

// skipCommand uses up the ID of a command that does not arrive on this connection, such as a lost acknowledgement.
func (p *peer) skipCommand() { p.command++ }

func TestIdleClientCommitsAfterReconnect(t *testing.T) {
	for _, idle := range []time.Duration{0, replayWindow + time.Second, stallLimit + time.Second} {
		solo.Run(t, idle.String(), func(t *testing.T) {
			p, _ := reconnected(t, "1")
			p.consume("replies", 1, 10)
			time.Sleep(idle)
			p.skipCommand()
			p.finish(1, wire.Begin)
			m := p.message("requests", "2")
			m.TransactionID = p.transaction(1)
			p.mustSucceed(m)
			p.write(&wire.KeepAliveInfo{})
			if idle > stallLimit {
				p.skipCommand() // the commit overtakes a command of another thread
			}
			p.finish(1, wire.CommitOnePhase)
		})
	}
}

func testReplayWithoutAcks(t *testing.T, stall time.Duration) {
	solo.Test(t, func(t *testing.T) {
		p, old := reconnected(t, "1")
		id := p.consume("q", 1, 10)
		time.Sleep(stall)
		p.finish(1, wire.Begin)
		p.finish(2, wire.Begin) // a producer's transaction, whose replay is complete
		m := p.message("other", "2")
		m.TransactionID, m.ProducerID.SessionID = p.transaction(2), 2
		p.mustSucceed(m)
		for _, n := range []int64{4, 5} { // transactions of the consumer's session that also send
			p.finish(n, wire.Begin)
			m = p.message("other", "result")
			m.TransactionID = p.transaction(n)
			p.mustSucceed(m)
		}
		p.skipCommand()
		p.confirmResent(p.receive("1+")...)

		got := p.mustFail(&wire.TransactionInfo{TransactionID: p.transaction(1), Step: wire.CommitOnePhase})
		if want := "javax.jms.TransactionRolledBackException"; got.Class != want {
			t.Errorf("the commit failed with %s, want %s", got.Class, want)
		}
		p.mustFail(&wire.TransactionInfo{TransactionID: p.transaction(5), Step: wire.CommitOnePhase})
		p.finish(2, wire.CommitOnePhase)
		p.finish(3, wire.Begin) // empty, but not replayed
		p.finish(3, wire.CommitOnePhase)
		p.ackAndFinish(4, wire.CommitOnePhase, old...)
		p.closeAndExpect(id)
	})
}

// TestEmptyTransactionAfterReconnect commits an empty transaction directly after a login. Only a
// transaction that may have lost its acknowledgements is refused.
func TestEmptyTransactionAfterReconnect(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		for _, c := range []struct {
			id, provider       string
			reconnect, refused bool
		}{
			{"replay", "ActiveMQ", true, true},
			{"first-login", "ActiveMQ", false, false},
			{"own-client", "Quorate", true, false},
		} {
			t.Log(c.id)
			p := dial(t, address, wire.Options{Version: wire.Newest, ProviderName: c.provider})
			p.id = c.id
			p.mustSucceed(&wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: c.id}, ClientID: c.id, FaultTolerant: true, FailoverReconnect: c.reconnect})
			p.finish(1, wire.Begin)
			p.skipCommand()
			if c.refused {
				p.mustFail(&wire.TransactionInfo{TransactionID: p.transaction(1), Step: wire.CommitOnePhase})
			} else {
				p.finish(1, wire.CommitOnePhase)
			}
		}
	})
}

// TestReplayWithOneOfTwoAcknowledgements loses the connection between the acknowledgements of two
// consumers in one session. The commit must not consume only the second consumer's message.
func TestReplayWithOneOfTwoAcknowledgements(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c", failover(false))
		p.send("a", "1")
		p.send("b", "2")
		consume := func(suffix string) []*wire.MessageDispatch {
			p.consume("a", 1, 10)
			first := p.receive("1" + suffix)
			p.consume("b", 2, 10)
			return append(first, p.receive("2"+suffix)...)
		}
		acknowledge := func(tx int64, all ...*wire.MessageDispatch) {
			for _, d := range all {
				a := ack(wire.AckStandard, d)
				a.TransactionID = p.transaction(tx)
				p.mustSucceed(a)
			}
		}
		old := consume("")
		acknowledge(1, old[0])
		n.Failover()
		p = login(t, address, "c", failover(true))
		consume("+")
		p.finish(1, wire.Begin)
		p.finish(2, wire.Begin) // also counts as replayed
		p.skipCommand()
		acknowledge(1, old[1])
		p.mustFail(&wire.TransactionInfo{TransactionID: p.transaction(1), Step: wire.CommitOnePhase})
		acknowledge(2, old...)
		p.finish(2, wire.CommitOnePhase)
	})
}

// The client ignores the response to a replayed send, whose first execution has succeeded. Only the commit can report a refusal.
func TestRefusedReplayOfASynchronousSend(t *testing.T) { testRefusedReplay(t, 0) }

func TestRefusedSendInAStalledReplay(t *testing.T) {
	testRefusedReplay(t, replayWindow+time.Second)
	testRefusedReplay(t, stallLimit+time.Second)
}

func testRefusedReplay(t *testing.T, stall time.Duration) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		reply := &wire.Destination{Kind: wire.TypeTempQueue, Name: "requester:1"}
		login(t, address, "requester").mustSucceed(&wire.DestinationInfo{Destination: reply})
		p, tx := login(t, address, "c", failover(false)), &wire.LocalTransactionID{Value: 1}
		begin, commit := &wire.TransactionInfo{TransactionID: tx}, &wire.TransactionInfo{TransactionID: tx, Step: wire.CommitOnePhase}
		first, second := p.message("q", "1"), p.message("", "2")
		first.TransactionID, second.TransactionID, second.Destination = tx, tx, reply
		p.write(begin)
		p.mustSucceed(first)
		p.mustSucceed(second)
		n.Failover()
		p = login(t, address, "c", failover(true))
		time.Sleep(stall)
		p.write(begin)
		p.mustSucceed(first)
		p.mustFail(second)
		if e := p.mustFail(commit); e.Class != exceptionClasses[broker.KindTxRolledBack] {
			t.Errorf("the commit failed with %+v", e)
		}
		p.write(begin) // the application sees a refusal after the replay
		p.mustSucceed(first)
		p.mustFail(second)
		p.mustSucceed(commit)
	})
}

// A replayed transaction has lost its acknowledgement, even if its consumer is gone by the time of the commit.
func TestReplayWithoutItsConsumer(t *testing.T) {
	for name, session := range map[string]int64{"session": 1, "connection consumer": -1} {
		id := &wire.ConsumerID{ConnectionID: "c", SessionID: session, Value: 1}
		// replay returns the commit, and a function that releases the send which blocks the session.
		replay := func(t *testing.T, selector string) (p *peer, commit wire.Command, release func()) {
			n, address := serve(t, master.Config{}, Options{})
			login(t, address, "d").send("q", "input")
			p = login(t, address, "c", failover(true))
			p.request(&wire.ConsumerInfo{ConsumerID: id, Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, Selector: selector})
			p.finish(1, wire.Begin)
			n.Hold(true, false)
			m := p.message("new", "result")
			m.TransactionID = p.transaction(1)
			p.write(m)
			p.skipCommand()
			return p, &wire.TransactionInfo{TransactionID: p.transaction(1), Step: wire.CommitOnePhase}, func() { n.Hold(false, false) }
		}
		solo.Run(t, name+"/logout overtakes the commit", func(t *testing.T) {
			p, commit, release := replay(t, "")
			*commit.Header() = wire.Head{CommandID: p.command + 1, ResponseRequired: true}
			p.write(commit, p.removeInfo(), &wire.KeepAliveInfo{ResponseRequired: true})
			p.expect(wire.TypeKeepAliveInfo)
			release()
			p.expect(wire.TypeExceptionResponse)
		})
		solo.Run(t, name+"/refused", func(t *testing.T) {
			p, commit, release := replay(t, "not a selector (")
			release()
			p.mustFail(commit)
		})
		solo.Run(t, name+"/closed by another thread", func(t *testing.T) {
			p, commit, release := replay(t, "")
			release()
			p.mustSucceed(&wire.RemoveInfo{ObjectID: id})
			p.mustFail(commit)
		})
	}
}

// A consumer that is created after the replay has no acknowledgement to lose.
func TestReplayBeforeNewConsumer(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p, _ := reconnected(t, "1")
		p.finish(1, wire.Begin)
		m := p.message("requests", "2")
		m.TransactionID = p.transaction(1)
		p.mustSucceed(m)
		p.skipCommand()
		p.consume("replies", 1, 10)
		p.finish(1, wire.CommitOnePhase)
	})
}
