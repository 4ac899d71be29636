package openwire

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func TestOldCopyWithoutConfirmation(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p, old := reconnected(t, "1", "2", "3", "4")
		id := p.consume("q", 1, 10)
		p.receive("1+", "2+", "3+", "4+")
		a := ack(wire.AckStandard, old[:2]...)
		a.TransactionID = p.transaction(1)
		p.mustSucceed(a)
		p.finish(1, wire.CommitOnePhase)
		p.mustSucceed(ack(wire.AckPoison, old[2]))
		p.consume("ActiveMQ.DLQ", 3, 10)
		p.receive("3")
		p.closeAndExpect(id, "4+")
	})
}

// The client had rolled back its old copies before the reconnect. It keeps them, and drops their redeliveries unconfirmed.
func TestRangeThatBeginsWithUnconfirmedOldCopies(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p, old := reconnected(t, "1", "2", "3", "4")
		id := p.consume("q", 1, 10)
		now := p.receive("1+", "2+", "3+", "4+")
		p.ackAndFinish(1, wire.CommitOnePhase, old[0], old[1], now[2])
		p.closeAndExpect(id, "4+")
	})
}

func (p *peer) mustNotCommit(number int64, all ...*wire.MessageDispatch) {
	p.t.Helper()
	a := ack(wire.AckStandard, all...)
	a.TransactionID = p.transaction(number)
	p.mustSucceed(a)
	p.mustFail(&wire.TransactionInfo{TransactionID: a.TransactionID, Step: wire.CommitOnePhase})
}

// confirmResent reports that the client has discarded redeliveries, because it holds their old copies.
func (p *peer) confirmResent(all ...*wire.MessageDispatch) {
	p.t.Helper()
	for _, d := range all {
		a := ack(wire.AckDelivered, d)
		a.FirstMessageID = nil
		p.mustSucceed(a)
	}
}

func TestCountDoesNotSelectDeliveries(t *testing.T) {
	type copies = []*wire.MessageDispatch
	for name, c := range map[string]struct {
		run  func(p *peer, old, now copies)
		left []string
	}{
		"another consumer has a message": {func(p *peer, old, now copies) {
			p.mustNotCommit(1, old[1], old[0], old[3], old[4])
			p.mustNotCommit(2, old[1], old[0], old[3], old[4])
		}, []string{"1+", "2+", "3+", "4+"}},
		"credit is no confirmation": {func(p *peer, old, now copies) {
			p.mustSucceed(ack(wire.AckDelivered, now[1]))
			p.mustSucceed(ack(wire.AckDelivered, now[3]))
			p.mustNotCommit(1, old[1], now[1], now[2])
			p.mustSucceed(ack(wire.AckStandard, old[1], now[1], now[2])) // CLIENT_ACKNOWLEDGE
		}, []string{"3+", "4+"}},
		"part of the confirmed copies": {func(p *peer, old, now copies) {
			p.confirmResent(now[1:]...)
			p.ackAndFinish(1, wire.Rollback, old[1], old[4], old[3], old[2])
			p.mustNotCommit(2, old[1], old[4], old[3])
			p.ackAndFinish(3, wire.CommitOnePhase, old[1], old[4], old[3], old[2])
		}, nil},
		"whole batch in another order": {func(p *peer, old, now copies) {
			p.confirmResent(now[1:4]...)
			p.finish(1, wire.Begin)
			p.finish(1, wire.Rollback)
			p.ackAndFinish(2, wire.CommitOnePhase, old[2], old[1], old[3])
		}, []string{"4+"}},
		"unreported rollback": {func(p *peer, old, now copies) {
			p.confirmResent(now[1], now[3], now[4])
			p.finish(1, wire.Begin)
			p.finish(1, wire.Rollback)
			p.mustNotCommit(2, old[1:4]...)
		}, []string{"1+", "2+", "3+", "4+"}},
		"second copy of a consumed message": {func(p *peer, old, now copies) {
			p.ackAndFinish(1, wire.CommitOnePhase, old[2])
			p.mustSucceed(ack(wire.AckRedelivered, now[1:]...))
			p.mustNotCommit(2, now[1:4]...)
		}, []string{"1+", "3+", "4+"}},
		"a second copy is no overlap of branches": {func(p *peer, old, now copies) {
			p.ackAndFinish(1, wire.CommitOnePhase, old[1])
			a := ack(wire.AckStandard, now[1:]...)
			a.TransactionID = &wire.XATransactionID{GlobalTransactionID: "g", BranchQualifier: "b"}
			p.mustSucceed(&wire.TransactionInfo{TransactionID: a.TransactionID, Step: wire.Begin})
			p.mustSucceed(a)
			p.mustSucceed(&wire.TransactionInfo{TransactionID: a.TransactionID, Step: wire.Rollback})
			time.Sleep(3 * strayWait) // simulated time
			p.ackAndFinish(2, wire.CommitOnePhase, now[2:]...)
		}, nil},
		"smaller batch after an interrupted commit": {func(p *peer, old, now copies) {
			p.confirmResent(now[1:]...)
			p.ackAndFinish(1, wire.Rollback, old[1:]...)
			p.ackAndFinish(2, wire.CommitOnePhase, old[1:4]...)
		}, []string{"4+"}},
		"smaller batch after an unreported rollback": {func(p *peer, old, now copies) {
			p.confirmResent(now[1:]...)
			p.finish(1, wire.Rollback)
			p.ackAndFinish(2, wire.CommitOnePhase, old[1:4]...)
		}, []string{"4+"}},
		"unconfirmed first copy": {func(p *peer, old, now copies) {
			p.confirmResent(now[2], now[4])
			p.finish(1, wire.Rollback)
			p.mustNotCommit(2, old[1], old[3], old[4])
		}, []string{"1+", "2+", "3+", "4+"}},
		"poison spares the new copies": {func(p *peer, old, now copies) {
			p.mustNotCommit(1, old[1:4]...)
			p.mustSucceed(ack(wire.AckPoison, old[1:4]...))
			p.ackAndFinish(2, wire.CommitOnePhase, now[1:]...)
		}, nil},
	} {
		solo.Run(t, name, func(t *testing.T) {
			var log strings.Builder
			p, old := reconnectedWith(t, Options{Logger: slog.New(slog.NewTextHandler(&log, nil))}, "0", "1", "2", "3", "4")
			p.consume("q", 5, 1)
			now := p.receive("0+")
			id := p.consume("q", 1, 10)
			c.run(p, old, append(now, p.receive("1+", "2+", "3+", "4+")...))
			p.closeAndExpect(id, c.left...)
			if synctest.Wait(); strings.Contains(log.String(), "interrupted batch") != strings.HasPrefix(name, "smaller batch") {
				t.Errorf("only a smaller batch must cause a warning:\n%s", &log)
			}
		})
	}
}

// The ends and the count fit the confirmed messages 1, 4 and 3, but the range contains the unconfirmed message 2.
func TestOvertakingRedeliveryIsNotCommitted(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p, old := reconnected(t, "1", "2", "3", "4")
		early := p.consume("q", 5, 2)
		p.receive("1+", "2+")
		late := p.consume("q", 6, 1)
		p.receive("3+")
		p.mustSucceed(&wire.RemoveInfo{ObjectID: early, LastDeliveredSequenceID: wire.NothingDelivered})
		id := p.consume("q", 1, 10)
		now := p.receive("1+", "2+", "4+")
		p.write(&wire.RemoveInfo{ObjectID: late, LastDeliveredSequenceID: wire.NothingDelivered})
		p.confirmResent(now[0], now[2], p.receive("3+")[0])
		p.finish(1, wire.Rollback)
		p.mustNotCommit(2, old[:3]...)
		p.closeAndExpect(id, "1+", "2+", "3+", "4+")
	})
}

func TestRolledBackSuspectsStayWithTheClient(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p, old := reconnected(t, "1", "2")
		id := p.consume("q", 1, 10)
		p.ackEach(1, p.receive("1+", "2+")...)
		p.finish(1, wire.Rollback)
		p.mustSucceed(ack(wire.AckRedelivered, old...))
		p.ackEach(2, old[1], old[0]) // sorted by priority
		p.finish(2, wire.CommitOnePhase)
		p.closeAndExpect(id)
	})
}

func TestSuspectsThatTheClientDroppedComeAgain(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p, _ := reconnected(t, "1", "2")
		id := p.consume("q", 1, 10)
		p.ackEach(1, p.receive("1+", "2+")...)
		p.finish(1, wire.Rollback)
		p.ackEach(2, p.receive("1+", "2+")...)
		p.finish(2, wire.CommitOnePhase)
		p.closeAndExpect(id)
	})
}

// A rollback can separate two confirmations. The application then commits without having received anything.
func TestStrayConfirmationsInTwoTransactions(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p, _ := reconnected(t, "1", "2")
		id := p.consume("q", 1, 10)
		now := p.receive("1+", "2+")
		p.ackEach(1, now[0])
		p.finish(1, wire.Rollback)
		p.ackEach(2, now[1])
		p.mustFail(&wire.TransactionInfo{TransactionID: p.transaction(2), Step: wire.CommitOnePhase})
		p.ackEach(3, p.receive("1+", "2+")...)
		p.finish(3, wire.CommitOnePhase)
		p.closeAndExpect(id)
	})
}

// A client that has lost its rollback action confirms any copy that it recognizes, even much later.
func TestLaterRedeliveriesHaveAnAlias(t *testing.T) {
	start := func(t *testing.T) (p *peer, id *wire.ConsumerID, old, first, later []*wire.MessageDispatch) {
		p, old = reconnectedAs(t, Options{}, "ID:c", "1", "2", "3")
		id = p.consume("q", 1, 2)
		first = p.receive("1+", "2+")
		p.finish(1, wire.Rollback)
		p.ackEach(2, first[0])
		later = p.receive("3+")
		if was, is := old[2].Message.MessageID, later[0].Message.MessageID; *is.ProducerID == *was.ProducerID || is.String() != was.String() {
			t.Fatalf("message %+v was redelivered as %+v, want a new identity with the same JMSMessageID", was, is)
		}
		p.mustFail(&wire.TransactionInfo{TransactionID: p.transaction(2), Step: wire.CommitOnePhase})
		return p, id, old, first, later
	}
	solo.Run(t, "an alias is no suspect", func(t *testing.T) {
		p, id, _, _, later := start(t)
		p.ackEach(3, later[0])
		p.finish(3, wire.CommitOnePhase)
		p.closeAndExpect(id, "1+", "2+")
	})
	solo.Run(t, "the old copy still names it", func(t *testing.T) {
		p, id, old, _, _ := start(t)
		p.ackEach(3, old[2])
		p.finish(3, wire.CommitOnePhase)
		p.closeAndExpect(id, "1+", "2+")
	})
	solo.Run(t, "it returns with the suspect of its transaction", func(t *testing.T) {
		p, _, _, first, later := start(t)
		p.ackEach(3, later[0], first[1])
		p.mustFail(&wire.TransactionInfo{TransactionID: p.transaction(3), Step: wire.CommitOnePhase})
		time.Sleep(3 * strayWait) // the client drops all three
		var got []string
		for range 3 {
			d := p.next()
			got = append(got, d.Message.MessageID.String())
			p.ackEach(4, d)
		}
		p.finish(4, wire.CommitOnePhase)
		if slices.Sort(got); !slices.Equal(got, []string{"ID:c:1:1:1", "ID:c:1:1:2", "ID:c:1:1:3"}) {
			t.Errorf("the redeliveries are %q", got)
		}
	})
}

// An alias would add "ID:" to the JMSMessageID, so it waits until the client has dropped a message.
func TestAliasForAnIDWithoutThePrefix(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p, _ := reconnected(t, "1", "2", "3")
		p.consume("q", 1, 1)
		p.finish(1, wire.Rollback)
		p.ackEach(2, p.receive("1+")...)
		before := p.receive("2+")
		p.mustFail(&wire.TransactionInfo{TransactionID: p.transaction(2), Step: wire.CommitOnePhase})
		time.Sleep(3 * strayWait)
		p.ackEach(3, before...)
		p.ackEach(3, p.receive("1+")...)
		if after := p.receive("3+"); before[0].Message.MessageID.TextView != "" || after[0].Message.MessageID.TextView != "c:1:1:3" {
			t.Errorf("the ids are %+v and %+v, and only the second must be an alias", *before[0].Message.MessageID, *after[0].Message.MessageID)
		}
	})
}

// A confirmation that follows the rollback of its own transaction stays in a transaction that never ends.
func TestStrayConfirmationsAroundARollback(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p, _ := reconnected(t, "1", "2", "3")
		p.consume("q", 1, 10)
		now := p.receive("1+", "2+", "3+")
		p.ackEach(1, now[0])
		p.finish(1, wire.Rollback)
		p.ackEach(1, now[1])
		p.ackEach(2, now[2])
		p.mustFail(&wire.TransactionInfo{TransactionID: p.transaction(2), Step: wire.CommitOnePhase})
	})
}

func TestStrayConfirmationOfALaterRestoredConsumer(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p, _ := reconnected(t, "1", "2")
		p.consume("q", 1, 1)
		p.receive("1+")
		p.consume("q", 2, 1)
		second := p.receive("2+")
		p.finish(1, wire.Rollback)
		p.ackEach(2, second...)
		p.mustFail(&wire.TransactionInfo{TransactionID: p.transaction(2), Step: wire.CommitOnePhase})
	})
}

func TestPoisonInOrderSparesLaterMessages(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p, id, pick := prefetched(t, 4, 0, 4, 9)
		p.mustSucceed(ack(wire.AckPoison, pick(1, 2, 3)...))
		p.consume("ActiveMQ.DLQ", 3, 10)
		p.receive("1", "2", "3")
		p.closeAndExpect(id, "4")
	})
}

func TestClientIDIsFreeAfterClose(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		same := func(info *wire.ConnectionInfo) { info.ClientID = "same" }
		p := login(t, address, "c", same)
		p.mustSucceed(&wire.RemoveInfo{ObjectID: &wire.ConnectionID{Value: p.id}})
		login(t, address, "d", same)
	})
}

func TestConfirmationRepeatsThePull(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p, _ := reconnected(t, "1", "2")
		id := p.consume("q", 1, 0)
		p.write(&wire.MessagePull{ConsumerID: id})
		got := p.receive("1+")
		a := ack(wire.AckIndividual, got...)
		a.FirstMessageID, a.TransactionID = nil, p.transaction(1)
		p.write(a)
		p.receive("2+")
	})
}

func TestPullClosesAConsumerThatWasNotRestored(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c", func(info *wire.ConnectionInfo) { info.FailoverReconnect = true })
		id := &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}
		p.mustFail(&wire.ConsumerInfo{ConsumerID: id, Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, Selector: "("})
		p.write(&wire.MessagePull{ConsumerID: id})
		if !p.expect(wire.TypeConsumerControl).(*wire.ConsumerControl).Close || p.next().Message != nil {
			t.Error("the consumer stays open, or has received a message")
		}
	})
}

func TestPlannedDisconnectDuringReplayClosesNoConsumer(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		cluster := new(Cluster)
		_, address := serve(t, master.Config{}, Options{Cluster: cluster})
		p := login(t, address, "c", func(info *wire.ConnectionInfo) { info.Manageable, info.FailoverReconnect = true, true })
		synctest.Wait()
		for server := range cluster.clients {
			server.Quiesce(t.Context())
		}
		id, awaited := &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}, wire.Head{ResponseRequired: true}
		p.write(&wire.ConsumerInfo{Head: awaited, ConsumerID: id, Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "q"}}, &wire.MessagePull{ConsumerID: id})
		p.mustSucceed(&wire.RemoveInfo{ObjectID: &wire.ProducerID{ConnectionID: "c"}}) // no ConsumerControl precedes the response
	})
}

// A transacted send enqueues at its commit, so an earlier arrival proves no earlier delivery.
func TestHigherPriorityOfAnotherProducerMayHaveOvertaken(t *testing.T) {
	other, last := messageKey{producer: wire.ProducerID{Value: 1}}, messageKey{producer: wire.ProducerID{Value: 2}}
	r := new(redeliveries)
	r.all = map[messageKey][]resentCopy{other: {{delivery: 1, arrived: 1}}, last: {{delivery: 2, arrived: 2}}}
	if !r.overtaken([]broker.Unacked{{ID: 1, Priority: 9}, {ID: 2, Priority: 4}}, last, false) {
		t.Error("the range counts as ordered")
	}
}

// The messages of such a connection would share their keys with those of another.
func TestConnectionIDOfAnAliasIsRefused(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		dial(t, address, javaOptions).mustFail(&wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: aliasPrefix + "1-ID:c"}})
		login(t, address, "ID:redelivery-worker-0-40211-1700000000000-1:1")
	})
}
