package openwire

import (
	"testing"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// afterFailedEnd restores a consumer, whose first branch ends without an acknowledgement.
func afterFailedEnd(t *testing.T) (p *peer, held []*wire.MessageDispatch) {
	t.Helper()
	p, _ = reconnected(t, "1", "2")
	p.consume("q", 1, 10)
	held = p.receive("1+1", "2+1")
	p.send("other", "ends the replay")
	p.steps(branchID("failed"), wire.Begin, "done", wire.End, "done")
	return p, held
}

// sendFrom sends a message of a session in a branch.
func (p *peer) sendFrom(session int64, x *wire.XATransactionID) {
	p.t.Helper()
	m := p.message("out", "result")
	m.TransactionID, m.ProducerID.SessionID = x, session
	p.mustSucceed(m)
}

func TestMuteConsumerCommitsNothingAndIsClosed(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p, held := afterFailedEnd(t)
		p.steps(branchID("receives"), wire.Begin, "done", wire.End, "done", wire.Prepare, "100")
		x := branchID("also sends")
		p.steps(x, wire.Begin, "done")
		p.sendFrom(1, x)
		p.steps(x, wire.End, "done", wire.CommitOnePhase, "100")

		id := held[0].ConsumerID
		if got := p.expect(wire.TypeConsumerControl).(*wire.ConsumerControl); !got.Close || *got.ConsumerID != *id {
			t.Fatalf("got %+v, want a ConsumerControl that closes the consumer", got)
		}
		p.receive("nothing")
		p.mustSucceed(&wire.RemoveInfo{ObjectID: id, LastDeliveredSequenceID: wire.NothingDelivered})
		p.steps(branchID("after the close"), wire.Begin, "done", wire.End, "done", wire.Prepare, "vote 3")
		p.consume("q", 2, 10)
		p.receive("1+1", "2+1")
	})
}

// These branches follow one without acknowledgements too, but must commit without a delay.
func TestBranchesOfAHealthyClient(t *testing.T) {
	x, failed := branchID("x"), branchID("failed")
	for name, work := range map[string]func(p *peer, held []*wire.MessageDispatch){
		"after a rollback": func(p *peer, _ []*wire.MessageDispatch) {
			p.steps(failed, wire.Rollback, "done")
			p.steps(x, wire.Begin, "done", wire.End, "done")
		},
		"with an acknowledgement": func(p *peer, held []*wire.MessageDispatch) {
			p.steps(x, wire.Begin, "done")
			a := ack(wire.AckStandard, held[0])
			a.TransactionID = x
			p.mustSucceed(a)
			p.steps(x, wire.End, "done")
		},
		"of another session": func(p *peer, _ []*wire.MessageDispatch) {
			p.steps(x, wire.Begin, "done")
			p.sendFrom(2, x)
			p.steps(x, wire.End, "done")
		},
		"while the first one awaits its commit": func(p *peer, _ []*wire.MessageDispatch) {
			p.steps(x, wire.Begin, "done")
			p.write(&wire.TransactionInfo{ResponseRequired: true, TransactionID: x, Step: wire.End},
				&wire.TransactionInfo{TransactionID: failed, Step: wire.CommitOnePhase})
			p.expect(wire.TypeResponse)
		},
	} {
		solo.Run(t, name, func(t *testing.T) {
			p, held := afterFailedEnd(t)
			began := time.Now()
			work(p, held)
			if p.steps(x, wire.CommitOnePhase, "done"); time.Since(began) >= abandonWait/2 {
				t.Errorf("the branch took %v", time.Since(began))
			}
		})
	}
}

func TestConsumerThatAcknowledgesAgainStaysOpen(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p, held := afterFailedEnd(t)
		p.steps(branchID("empty"), wire.Begin, "done", wire.End, "done", wire.Prepare, "100")
		p.mustSucceed(ack(wire.AckRedelivered, held[0]))
		time.Sleep(2 * muteWait)
		p.steps(branchID("x"), wire.Begin, "done", wire.End, "done", wire.Prepare, "vote 3")
	})
}
