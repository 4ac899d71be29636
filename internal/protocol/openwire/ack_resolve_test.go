package openwire

import (
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// prefetched returns a consumer that has prefetched the messages "1", "2", … with the given
// priorities.
func prefetched(t *testing.T, priorities ...uint8) (p *peer, id *wire.ConsumerID, pick func(...int) []*wire.MessageDispatch) {
	t.Helper()
	return prefetchedWith(t, Options{}, priorities)
}

func prefetchedWith(t *testing.T, o Options, priorities []uint8) (p *peer, id *wire.ConsumerID, pick func(...int) []*wire.MessageDispatch) {
	t.Helper()
	_, address := serve(t, master.Config{}, o)
	p = login(t, address, "c")
	id = p.consume("q", 1, int32(len(priorities)))
	var got []*wire.MessageDispatch
	for i, priority := range priorities {
		text := strconv.Itoa(i + 1)
		m := p.message("q", text)
		m.Priority = priority
		p.mustSucceed(m)
		got = append(got, p.receive(text)...)
	}
	return p, id, func(numbers ...int) (list []*wire.MessageDispatch) {
		for _, n := range numbers {
			list = append(list, got[n-1])
		}
		return list
	}
}

func (p *peer) transaction(number int64) *wire.LocalTransactionID {
	return &wire.LocalTransactionID{Value: number, ConnectionID: wire.ConnectionID{Value: p.id}}
}

// ackEach acknowledges messages individually in a transaction, as with transactedIndividualAck.
func (p *peer) ackEach(number int64, all ...*wire.MessageDispatch) {
	p.t.Helper()
	for _, d := range all {
		a := ack(wire.AckIndividual, d)
		a.FirstMessageID, a.TransactionID = nil, p.transaction(number)
		p.mustSucceed(a)
	}
}

func (p *peer) finish(number int64, step wire.TransactionStep) {
	p.t.Helper()
	p.mustSucceed(&wire.TransactionInfo{TransactionID: p.transaction(number), Step: step})
}

func TestRangeCoversOnlyWhatWasSeen(t *testing.T) {
	for _, c := range []struct {
		name       string
		priorities []uint8
		redelivers []int   // the client reports these as rolled back first
		acks       [][]int // in the order in which the application saw the messages
		left       []string
	}{
		{"skips a lower priority", []uint8{9, 4, 9}, nil, [][]int{{1, 3}}, []string{"2"}},
		{"ends before it begins", []uint8{4, 4, 9}, nil, [][]int{{3, 1}}, []string{"2"}},
		{"includes a later message", []uint8{4, 4, 9, 4}, nil, [][]int{{1, 3, 2}}, []string{"4"}},
		{"includes an earlier message", []uint8{4, 9, 0, 4, 4}, nil, [][]int{{2, 1, 4}}, []string{"1", "3", "5"}},
		{"has the count of its span by chance", []uint8{0, 4, 0, 4}, nil, [][]int{{2, 1, 4}}, []string{"1", "3"}},
		{"follows a single message that overtook another", []uint8{4, 9, 0, 4, 9, 9}, nil, [][]int{{2}, {1, 5, 4}}, []string{"3", "5", "6"}},
		{"in the order of delivery", []uint8{4, 0, 9, 4}, nil, [][]int{{1, 2, 3}}, []string{"4"}},
		{"two orders fit", []uint8{4, 0, 4, 9}, nil, [][]int{{1, 4, 3}}, []string{"2", "4"}},
		{"a later range fits priorities or a redelivery", []uint8{4, 0, 4, 9, 4}, nil, [][]int{{1, 4, 3}, {5}}, []string{"2", "4"}},
		{"a later range decides for the order of delivery", []uint8{4, 0, 4, 9, 4}, nil, [][]int{{1, 2, 3}, {4}}, []string{"5"}},
		{"skips a message that waits for its redelivery", []uint8{4, 4, 4, 4}, []int{1, 2}, [][]int{{1, 3, 4}}, []string{"2+1"}},
		{"includes a redelivery that was not reported", []uint8{4, 4, 4, 4}, nil, [][]int{{2, 1, 3}}, []string{"4"}},
		{"follows an unreported redelivery of a lower priority", []uint8{4, 5, 0, 6, 4}, nil, [][]int{{2, 3, 4}, {5}}, []string{"1", "3"}},
		{"a later range names the unreported redelivery", []uint8{4, 5, 0, 6, 4}, nil, [][]int{{2, 3, 4}, {5}, {1}}, nil},
		{"follows one of two unreported redeliveries", []uint8{4, 4, 4, 4, 4}, nil, [][]int{{3, 4, 1}, {5}}, []string{"2", "4"}},
		{"names two unreported redeliveries in turn", []uint8{4, 4, 4, 4, 4}, nil, [][]int{{3, 4, 5, 1}, {2}}, nil},
		{"ends with a redelivered message", []uint8{4, 4, 4}, []int{1}, [][]int{{2, 1}}, []string{"3"}},
	} {
		solo.Run(t, c.name, func(t *testing.T) {
			p, id, pick := prefetched(t, c.priorities...)
			if c.redelivers != nil {
				p.mustSucceed(ack(wire.AckRedelivered, pick(c.redelivers...)...))
			}
			for _, seen := range c.acks {
				p.mustSucceed(ack(wire.AckStandard, pick(seen...)...))
			}
			p.closeAndExpect(id, c.left...)
		})
	}
}

// The application sees 1, 4 and 3. Message 5 arrives before it acknowledges them.
func TestRangeThatPrecedesALaterDelivery(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p, id, pick := prefetched(t, 4, 0, 4, 9)
		p.mustSucceed(&wire.ConsumerControl{ConsumerID: id, Prefetch: 5})
		time.Sleep(burstGap * time.Millisecond)
		m := p.message("q", "5")
		m.Priority = 9
		p.mustSucceed(m)
		p.receive("5")
		p.mustSucceed(ack(wire.AckStandard, pick(1, 4, 3)...))
		p.closeAndExpect(id, "2", "4", "5")
	})
}

func TestDeliveredByPriorityOpensTheWindow(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p, _, pick := prefetched(t, 4, 9)
		p.send("q", "3", "4")
		p.mustSucceed(ack(wire.AckDelivered, pick(2, 1)...))
		p.receive("3", "4")
	})
}

func TestPoisonAfterIndividualAcknowledgements(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p, id, pick := prefetched(t, 4, 0, 4, 9)
		p.ackEach(1, pick(1, 4, 3)...)
		p.finish(1, wire.Rollback)
		p.mustSucceed(ack(wire.AckPoison, pick(1, 4, 3)...))
		p.consume("ActiveMQ.DLQ", 3, 10)
		p.receive("1", "3", "4")
		p.closeAndExpect(id, "2")
	})
}

func TestCloseMarksWhatWasSeenOutOfOrder(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p, id, pick := prefetched(t, 4, 4, 9) // the application sees 3 and 1
		p.mustSucceed(&wire.RemoveInfo{ObjectID: id, LastDeliveredSequenceID: pick(1)[0].Message.MessageID.BrokerSequenceID})
		p.consume("q", 2, 10)
		p.receive("1+1", "2", "3+1")
	})
}

func TestExpiredAfterIndividualAcknowledgement(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		for _, step := range []wire.TransactionStep{wire.CommitOnePhase, wire.Rollback} {
			_, address := serve(t, master.Config{}, Options{})
			p := login(t, address, "c")
			m := p.message("q", "1")
			m.Expiration = time.Now().Add(time.Hour).UnixMilli()
			p.mustSucceed(m)
			id := p.consume("q", 1, 10)
			got := p.receive("1")
			p.ackEach(1, got...)
			p.mustSucceed(ack(wire.AckExpired, got...))
			p.finish(1, step)
			p.consume("ActiveMQ.DLQ", 3, 10)
			p.receive("1")
			p.closeAndExpect(id)
		}
	})
}

// reconnected returns a client that has received the messages and then reconnected after a
// failover.
func reconnected(t *testing.T, texts ...string) (p *peer, old []*wire.MessageDispatch) {
	t.Helper()
	return reconnectedWith(t, Options{}, texts...)
}

func reconnectedWith(t *testing.T, o Options, texts ...string) (p *peer, old []*wire.MessageDispatch) {
	t.Helper()
	return reconnectedAs(t, o, "c", texts...)
}

func reconnectedAs(t *testing.T, o Options, id string, texts ...string) (p *peer, old []*wire.MessageDispatch) {
	t.Helper()
	n, address := serve(t, master.Config{}, o)
	p = login(t, address, id, failover(false))
	p.send("q", texts...)
	p.consume("q", 1, 10)
	old = p.receive(texts...)
	n.Failover()
	sent := p.sent
	p = login(t, address, id, failover(true))
	p.sent = sent
	return p, old
}

func TestResentAndConfirmedIndividually(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p, old := reconnected(t, "1", "2", "3")
		id := p.consume("q", 1, 10)
		p.ackEach(1, p.receive("1+", "2+", "3+")[:2]...)
		p.finish(1, wire.Rollback)
		p.ackEach(2, old[0])
		p.finish(2, wire.CommitOnePhase)
		p.mustSucceed(ack(wire.AckPoison, old[1]))
		p.consume("ActiveMQ.DLQ", 3, 10)
		p.receive("2")
		p.closeAndExpect(id, "3+")
	})
}

// strayAck acknowledges the copy of "2" from before the failover in a transaction, and rolls back.
// It then acknowledges the redelivered copy in the next transaction.
func strayAck(t *testing.T) (p *peer, id *wire.ConsumerID, old, now []*wire.MessageDispatch) {
	t.Helper()
	p, old = reconnected(t, "1", "2")
	id = p.consume("q", 1, 10)
	now = p.receive("1+", "2+")
	p.ackEach(1, old[1])
	p.finish(1, wire.Rollback)
	p.ackEach(2, now[1]) // ambiguous: the client library or the application may have sent this
	return p, id, old, now
}

func TestStrayConfirmation(t *testing.T) {
	commit := func(p *peer) wire.Command {
		return &wire.TransactionInfo{TransactionID: p.transaction(2), Step: wire.CommitOnePhase}
	}
	solo.Run(t, "the client has dropped the message", func(t *testing.T) {
		p, id, _, now := strayAck(t)
		p.ackEach(2, now[0])
		p.mustFail(commit(p))
		p.ackEach(3, now[0])
		p.finish(3, wire.CommitOnePhase)
		resent := p.receive("2+")
		if was, replayed := now[1].Message.MessageID, resent[0].Message.MessageID; replayed.TextView != was.String() || *replayed.ProducerID == *was.ProducerID {
			t.Errorf("message %+v was redelivered as %+v, want a new identity with the same JMSMessageID", was, replayed)
		}
		p.mustSucceed(duplicateAck(resent[0]))
		p.ackEach(4, p.receive("2+")...)
		p.finish(4, wire.CommitOnePhase)
		p.closeAndExpect(id)
	})
	solo.Run(t, "the application has both messages", func(t *testing.T) {
		p, id, _, now := strayAck(t)
		p.ackEach(2, now[0])
		p.mustFail(commit(p))
		p.ackEach(3, now[1], now[0])
		p.finish(3, wire.CommitOnePhase)
		time.Sleep(3 * strayWait) // the sweep must not return a consumed message
		p.closeAndExpect(id)
	})
	solo.Run(t, "the transaction has only that message", func(t *testing.T) {
		p, id, _, now := strayAck(t)
		p.mustFail(commit(p))
		p.ackEach(3, now[1])
		p.finish(3, wire.CommitOnePhase)
		p.closeAndExpect(id, "1+")
	})
	solo.Run(t, "it lands in a transaction that never ends", func(t *testing.T) {
		p, id, old, _ := strayAck(t)
		p.ackEach(3, old[1])
		p.finish(3, wire.CommitOnePhase)
		p.closeAndExpect(id, "1+")
	})
}

func TestCommitOfMessageThatAnotherConsumerTook(t *testing.T) {
	for name, order := range map[string][]int{"first": {0, 1}, "in the middle": {1, 0, 2}, "last": {1, 0}} {
		solo.Run(t, name, func(t *testing.T) {
			p, all := reconnected(t, "1")
			other := p.consume("q", 5, 10)
			p.mustSucceed(ack(wire.AckIndividual, p.receive("1+")...))
			p.mustSucceed(&wire.RemoveInfo{ObjectID: other, LastDeliveredSequenceID: wire.NothingDelivered})
			p.send("q", "2", "3")
			id := p.consume("q", 1, 10)
			all = append(all, p.receive("2", "3")...)
			var batch []*wire.MessageDispatch
			for _, i := range order {
				batch = append(batch, all[i])
			}
			a := ack(wire.AckStandard, batch...)
			a.TransactionID = p.transaction(1)
			p.mustSucceed(a)
			if e := p.mustFail(&wire.TransactionInfo{TransactionID: a.TransactionID, Step: wire.CommitOnePhase}); e.Class != "javax.jms.TransactionRolledBackException" {
				t.Errorf("the commit failed with %+v", e)
			}
			p.closeAndExpect(id, "2", "3")
		})
	}
}

// The first range is ambiguous between the messages 1 and 3. Its count must not consume the unread message 7 later.
func TestPoisonAfterAnAmbiguousRange(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		id := p.consume("q", 1, 1000)
		var got []*wire.MessageDispatch
		for i, priority := range []uint8{4, 0, 4, 9, 4, 0, 0, 9} {
			m := p.message("q", fmt.Sprint(i))
			m.Priority = priority
			p.mustSucceed(m)
			got = append(got, p.next())
			time.Sleep(5 * burstGap * time.Millisecond)
		}
		p.mustSucceed(ack(wire.AckStandard, got[:3]...))
		p.mustSucceed(ack(wire.AckPoison, got[3:6]...))
		p.mustSucceed(ack(wire.AckStandard, got[6]))
		p.mustSucceed(&wire.RemoveInfo{ObjectID: id, LastDeliveredSequenceID: got[6].Message.MessageID.BrokerSequenceID})
		p.consume("q", 2, 1000)
		p.receive("7")
		p.consume("ActiveMQ.DLQ", 3, 1000)
		p.receive("1", "3", "4", "5") // a poison acknowledgement covers all candidates
	})
}

// With nonBlockingRedelivery, message 1 awaits its redelivery. It must not take the place of the ambiguous message 4.
func TestRedeliveryAfterAnAmbiguousRange(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p, id, pick := prefetched(t, 4, 4, 4, 0, 4)
		p.mustSucceed(ack(wire.AckRedelivered, pick(1, 2)...))
		p.mustSucceed(ack(wire.AckStandard, pick(3, 4, 5)...))
		p.mustSucceed(ack(wire.AckRedelivered, pick(1)...))
		p.mustSucceed(ack(wire.AckStandard, pick(2)...))
		p.mustSucceed(&wire.RemoveInfo{ObjectID: id, LastDeliveredSequenceID: pick(2)[0].Message.MessageID.BrokerSequenceID})
		p.consume("q", 2, 1000)
		p.receive("1+2")
	})
}

// The first range is ambiguous between the messages 2 and 4. The client then discards 4, so it had acknowledged 2.
func TestDiscardDecidesAnAmbiguousRange(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		for _, discarded := range [][]int{{4}, {4, 5}} {
			p, id, pick := prefetched(t, 4, 0, 4, 9, 4, 0)
			p.mustSucceed(ack(wire.AckStandard, pick(1, 2, 3)...))
			p.mustSucceed(ack(wire.AckPoison, pick(discarded...)...))
			p.mustSucceed(ack(wire.AckStandard, pick(4, 5, 6)[len(discarded):]...))
			p.closeAndExpect(id)
		}
	})
}

func TestAmbiguousDeliveriesAreLimited(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		const n = maxMissing + 4
		p, _, pick := prefetched(t, slices.Repeat([]uint8{4}, n)...)
		a := ack(wire.AckStandard, pick(1, n)...)
		a.MessageCount = n - 1
		p.mustSucceed(a)
		p.receive("2+")
	})
}

func TestWarningForReorderedRanges(t *testing.T) {
	for _, c := range []struct {
		name       string
		priorities []uint8
		acks       [][]int
		warnings   int
	}{
		{"delivery order", []uint8{4, 4, 4, 4}, [][]int{{1, 2}, {3, 4}}, 0},
		{"delivery order after an ambiguous range", []uint8{4, 0, 4, 9, 4}, [][]int{{1, 2, 3}, {4, 5}}, 0},
		{"single messages", []uint8{4, 9}, [][]int{{2}, {1}}, 0},
		{"priority order", []uint8{4, 4, 9, 4}, [][]int{{1, 3, 2}}, 1},
		{"priority order of an earlier single message", []uint8{4, 9, 4}, [][]int{{2}, {1, 3}}, 1},
		{"redelivery before the range", []uint8{4, 4, 4, 4, 4}, [][]int{{2, 3}, {4, 5}}, 1},
		{"redelivery at the end of the range", []uint8{4, 4}, [][]int{{2, 1}}, 1},
	} {
		solo.Run(t, c.name, func(t *testing.T) {
			var log strings.Builder
			p, _, pick := prefetchedWith(t, Options{Logger: slog.New(slog.NewTextHandler(&log, nil))}, c.priorities)
			for _, seen := range c.acks {
				p.mustSucceed(ack(wire.AckStandard, pick(seen...)...))
			}
			synctest.Wait()
			if got := strings.Count(log.String(), "acknowledges ranges"); got != c.warnings {
				t.Errorf("%d warnings, want %d", got, c.warnings)
			}
		})
	}
}
