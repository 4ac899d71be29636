package openwire

import (
	"testing"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/testkit/solo"
	"github.com/quorate/quorate/openwire/wire"
)

// The first branch has the copy of an earlier connection, which the range of the second branch names too.
func TestOverlapAfterAReconnectStrandsNothing(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		x, y := branchID("x"), branchID("y")
		p, old := reconnected(t, "1")
		p.consume("q", 1, 10)
		p.confirmResent(p.receive("1+")...)
		p.send("q", "2")
		both := append(old, p.receive("2")...)
		first, second := ack(wire.AckStandard, old...), ack(wire.AckStandard, both...)
		first.TransactionID, second.TransactionID = x, y
		p.mustSucceed(first)
		p.mustSucceed(second)
		p.steps(x, wire.CommitOnePhase, "done")
		p.steps(y, wire.Prepare, "100")
		time.Sleep(2 * strayWait)
		p.receive("2+")
	})
}

// The report of an earlier rollback does not show that the client still holds a message.
func TestOverlapAfterARollbackStrandsNothing(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		x, y := branchID("x"), branchID("y")
		_, address := serve(t, broker.Config{}, Options{})
		p := login(t, address, "c")
		p.send("q", "1", "2", "3")
		p.consume("q", 1, 10)
		all := p.receive("1", "2", "3")
		p.mustSucceed(ack(wire.AckRedelivered, all...))
		first, second := ack(wire.AckStandard, all[0]), ack(wire.AckStandard, all...)
		first.TransactionID, second.TransactionID = x, y
		p.mustSucceed(first)
		p.mustSucceed(second)
		p.steps(x, wire.CommitOnePhase, "done")
		p.steps(y, wire.Prepare, "100")
		time.Sleep(2 * strayWait)
		p.receive("2+", "3+")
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
			_, address := serve(t, broker.Config{}, Options{})
			p := login(t, address, "c")
			take := func(id *wire.XATransactionID, all []*wire.MessageDispatch) {
				a := ack(wire.AckStandard, all...)
				a.TransactionID = id
				p.mustSucceed(a)
			}
			p.send("q", "1", "2")
			p.consume("q", 1, 10)
			got := p.receive("1", "2")
			take(x, got[:1])
			take(y, got)
			again := end(p, got)
			time.Sleep(3 * strayWait)
			take(z, again)
			p.steps(z, wire.CommitOnePhase, "done")
			p.send("q", "last")
			p.receive("last")
		})
	}
}
