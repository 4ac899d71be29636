package openwire

import (
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// take acknowledges a range in a branch.
func (p *peer) take(id *wire.XATransactionID, all ...*wire.MessageDispatch) {
	p.t.Helper()
	a := ack(wire.AckStandard, all...)
	a.TransactionID = id
	p.mustSucceed(a)
}

// overlap commits the first message in one branch, and has a second branch with all messages refused.
func (p *peer) overlap(all []*wire.MessageDispatch) {
	p.t.Helper()
	p.take(branchID("x"), all[0])
	p.take(branchID("y"), all...)
	p.steps(branchID("x"), wire.CommitOnePhase, "done")
	p.steps(branchID("y"), wire.Prepare, "100")
}

// The first branch has the copy of an earlier connection, which the range of the second branch names too.
func TestOverlapAfterAReconnectStrandsNothing(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		p, old := reconnected(t, "1")
		p.consume("q", 1, 10)
		p.confirmResent(p.receive("1+")...)
		p.send("q", "2")
		p.overlap(append(old, p.receive("2")...))
		time.Sleep(2 * strayWait)
		p.receive("2+")
	})
}

// Only a report that follows the refusal shows that the client still holds a message.
func TestOverlapAfterARollback(t *testing.T) {
	for name, reportsAgain := range map[string]bool{"dropped": false, "held": true} {
		solo.Run(t, name, func(t *testing.T) {
			_, address := serve(t, master.Config{}, Options{})
			p := login(t, address, "c")
			p.send("q", "1", "2", "3")
			p.consume("q", 1, 10)
			all, want := p.receive("1", "2", "3"), []string{"2+", "3+", "last"}
			p.mustSucceed(ack(wire.AckRedelivered, all...))
			if p.overlap(all); reportsAgain {
				p.mustSucceed(ack(wire.AckRedelivered, all...))
				want = want[2:]
			}
			time.Sleep(3 * strayWait)
			p.send("q", "last")
			p.receive(want...)
		})
	}
}

// The client has rolled back without a report, and so still holds the returned message. Another message must not take its place in a range.
func TestRangeWithAReturnedMessageIsRefused(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		p.send("q", "1", "2", "3", "4", "5")
		p.consume("q", 1, 10)
		all := p.receive("1", "2", "3", "4", "5")
		p.take(branchID("x"), all[2])
		p.take(branchID("y"), all[2:4]...)
		p.steps(branchID("x"), wire.CommitOnePhase, "done")
		p.steps(branchID("y"), wire.Prepare, "100")
		time.Sleep(2 * strayWait)
		p.receive("4+")
		p.take(branchID("z"), all[1], all[3], all[4])
		p.steps(branchID("z"), wire.Prepare, "100")
	})
}

func TestOverlappingBranchesStrandNothing(t *testing.T) {
	x, y, z := branchID("x"), branchID("y"), branchID("z")
	// Each case ends both branches, and returns the messages that the client then processes again.
	for name, end := range map[string]func(*peer, []*wire.MessageDispatch) []*wire.MessageDispatch{
		"dropped by the client": func(p *peer, _ []*wire.MessageDispatch) []*wire.MessageDispatch {
			p.steps(x, wire.CommitOnePhase, "done")
			p.steps(y, wire.Prepare, "100")
			time.Sleep(2 * strayWait)
			rejection := ack(wire.AckPoison, p.receive("2+")...)
			rejection.PoisonCause = &wire.Throwable{Class: "java.lang.Throwable", Message: "Suppressing duplicate delivery on connection"}
			p.write(rejection)
			return p.receive("2+")
		},
		"reported rollback": func(p *peer, got []*wire.MessageDispatch) []*wire.MessageDispatch {
			p.steps(y, wire.Prepare, "100")
			p.mustSucceed(ack(wire.AckRedelivered, got...))
			p.steps(x, wire.CommitOnePhase, "done")
			return got[1:]
		},
		"unreported rollback of both": func(p *peer, got []*wire.MessageDispatch) []*wire.MessageDispatch {
			p.steps(x, wire.Rollback, "done")
			p.steps(y, wire.Rollback, "done")
			return got
		},
	} {
		solo.Run(t, name, func(t *testing.T) {
			_, address := serve(t, master.Config{}, Options{})
			p := login(t, address, "c")
			p.send("q", "1", "2")
			p.consume("q", 1, 10)
			got := p.receive("1", "2")
			p.take(x, got[0])
			p.take(y, got...)
			again := end(p, got)
			time.Sleep(3 * strayWait)
			p.take(z, again...)
			p.steps(z, wire.CommitOnePhase, "done")
			p.send("q", "last")
			p.receive("last")
		})
	}
}
