package openwire

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol/duplex"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// TestBlockedSession blocks one session on a full queue, which another session of the same
// connection then drains.
func TestBlockedSession(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		full := policy.Default()
		full.QueueMessages = 1
		_, address := serve(t, master.Config{Policies: policy.Set{Entries: []policy.Entry{
			{Kind: message.Queue, Pattern: "small", Policy: full}}}}, Options{})
		p := login(t, address, "c")
		p.send("small", "1")
		for _, text := range []string{"2", "3"} {
			m := p.message("small", text)
			p.command++
			m.Head = wire.Head{CommandID: p.command, ResponseRequired: true}
			p.write(m)
		}
		p.mustSucceed(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: 2, Value: 1}, // answered before the blocked sends
			Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "small"}, PrefetchSize: 1})
		messages := len(p.queued)
		for _, d := range p.queued {
			p.write(ack(wire.AckStandard, d))
		}
		for responses := 0; messages < 3 || responses < 2; {
			d, err := p.read()
			switch d := d.(type) {
			case *wire.MessageDispatch:
				messages++
				p.write(ack(wire.AckStandard, d))
			case *wire.Response:
				responses++
			default:
				t.Fatalf("%d messages, %d responses, then %+v, %v", messages, responses, d, err)
			}
		}
	})
}

// TestConsumerThatWaits imitates the failover transport: it creates consumers with a prefetch of 0,
// and requests messages without waiting for the responses. The first consumer is blocked while its
// queue is created, so the second consumer does not exist yet.
func TestConsumerThatWaits(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		second := &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 2}
		for _, requested := range []wire.Data{&wire.ConsumerControl{ConsumerID: second, Prefetch: 10}, &wire.MessagePull{ConsumerID: second}} {
			n, address := serve(t, master.Config{}, Options{})
			p := login(t, address, "c")
			p.send("q", "1")
			n.Hold(true, false)
			for i, queue := range []string{"new", "q"} {
				p.write(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: int64(i + 1)},
					Destination: &wire.Destination{Kind: wire.TypeQueue, Name: queue}})
			}
			p.write(requested)
			p.write(&wire.KeepAliveInfo{ResponseRequired: true})
			p.expect(wire.TypeKeepAliveInfo) // the broker has read all commands
			n.Hold(false, false)
			p.receive("1")
		}
	})
}

// TestBranchesThatEndElsewhere has a connection join XA branches that another connection prepares
// and commits. The connection must not keep state for all of them.
func TestBranchesThatEndElsewhere(t *testing.T) {
	var s sessionQueues
	s.init()
	const limit = 1000
	for i := range 10 * limit {
		id := branchID(strconv.Itoa(i))
		s.forgetEnded(new(duplex.Turns).Busy)
		s.queueFor(&wire.Message{ProducerID: &wire.ProducerID{SessionID: 1}, TransactionID: id})
		s.queueFor(&wire.TransactionInfo{TransactionID: id, Step: wire.End})
	}
	if n := len(s.txs); n > limit {
		t.Errorf("state is kept for %d branches", n)
	}
}

func TestEachSessionKeepsAnEndedBranch(t *testing.T) {
	var s sessionQueues
	s.init()
	for i := range int64(2 * maxEndedBranches) {
		id := branchID(strconv.FormatInt(i, 10))
		s.sessions[i] = newSessionQueue(nil)
		s.queueFor(&wire.Message{ProducerID: &wire.ProducerID{SessionID: i}, TransactionID: id})
		s.queueFor(&wire.TransactionInfo{TransactionID: id, Step: wire.End})
		s.forgetEnded(func(*duplex.Line) bool { return false })
	}
	for i := range 4 * maxEndedBranches { // completed branches displace no other
		id := branchID("complete " + strconv.Itoa(i))
		s.queueFor(&wire.Message{ProducerID: &wire.ProducerID{}, TransactionID: id})
		s.queueFor(&wire.TransactionInfo{TransactionID: id, Step: wire.End})
		s.queueFor(&wire.TransactionInfo{TransactionID: id, Step: wire.CommitOnePhase})
		s.forgetEnded(func(*duplex.Line) bool { return false })
	}
	for i, l := range s.sessions {
		if s.queueFor(&wire.TransactionInfo{TransactionID: branchID(strconv.FormatInt(i, 10)), Step: wire.Prepare}) != l {
			t.Fatalf("the prepare of branch %d has left its session's queue", i)
		}
	}
}

// TestResumedBranchKeepsItsQueue resumes a branch, whose last send then waits for its queue to be created
// while other branches end. The commit must not overtake that send.
func TestResumedBranchKeepsItsQueue(t *testing.T) { testBranchKeepsItsQueue(t, wire.Begin, "done") }

// A second session has joined the branch, and continues after the End of the first.
func TestJoinedBranchKeepsItsQueue(t *testing.T) {
	testBranchKeepsItsQueue(t, wire.Begin, "done", wire.Begin, "done", wire.End, "done")
}

func testBranchKeepsItsQueue(t *testing.T, steps ...any) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		p, x := login(t, address, "c"), branchID("x")
		p.sendInBranch(x, "1")
		p.steps(x, steps...)
		for i := range maxEndedBranches {
			other, m := branchID(strconv.Itoa(i)), p.message("out", "other")
			if i == maxEndedBranches-1 {
				n.Hold(true, false)
				last := p.message("new", "2")
				last.TransactionID = x
				p.write(last)
			}
			m.TransactionID, m.ProducerID.SessionID = other, 2
			p.write(m)
			p.steps(other, wire.End, "done")
		}
		p.write(&wire.TransactionInfo{TransactionID: x, Step: wire.End},
			&wire.TransactionInfo{ResponseRequired: true, TransactionID: x, Step: wire.CommitOnePhase})
		time.Sleep(time.Second)
		n.Hold(false, false)
		p.expect(wire.TypeResponse)
		p.send("new", "last")
		p.consume("new", 1, 10)
		p.receive("2", "last")
	})
}

// A cumulative acknowledgement must not consume the message of a transactional one that waits before it.
func TestCumulativeAckStaysBehindATransaction(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{Limits: master.Limits{InFlight: 4 << 10}}, Options{})
		p := login(t, address, "c")
		p.send("q", "1", "2")
		p.send("out", "creates the queue")
		p.consume("q", 1, 10)
		got, tx := p.receive("1", "2"), branchID("x")
		n.Hold(true, false)
		for range 3 { // the second send waits for the log
			p.write(p.message("out", strings.Repeat("x", 3000)))
		}
		first, second := ack(wire.AckStandard, got[0]), ack(wire.AckStandard, got[1])
		first.TransactionID, first.FirstMessageID, second.FirstMessageID = tx, nil, nil
		p.write(first)
		p.write(second)
		time.Sleep(time.Second)
		n.Hold(false, false)
		p.mustSucceed(&wire.TransactionInfo{TransactionID: tx, Step: wire.Rollback})
		p.crashAndExpect(address, "1+")
	})
}
