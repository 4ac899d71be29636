package openwire

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/testkit/solo"
	"github.com/quorate/quorate/openwire/wire"
)

// Branch x has the first message, and is rolled back. The range of branch y has both messages.
func TestRangeAfterARollback(t *testing.T) {
	x, y := branchID("x"), branchID("y")
	for steps, want := range map[string]string{
		"rollback":                  "done",
		"prepare rollback":          "done",
		"prepare elsewhere report":  "done",
		"prepare elsewhere":         "100",
		"prepare next rollback":     "100",
		"resume rollback":           "100",
		"prepare elsewhere expired": "100",
	} {
		solo.Run(t, steps, func(t *testing.T) {
			_, address := serve(t, broker.Config{}, Options{})
			p := login(t, address, "c")
			p.send("q", "1", "2")
			p.consume("q", 1, 10)
			all := p.receive("1", "2")
			p.steps(x, wire.Begin, "done")
			p.take(x, all[0])
			p.steps(x, wire.End, "done")
			for step := range strings.FieldsSeq(steps) {
				map[string]func(){
					"prepare":   func() { p.steps(x, wire.Prepare, "vote 0") },
					"rollback":  func() { p.steps(x, wire.Rollback, "done") },
					"elsewhere": func() { login(t, address, "recovery").steps(x, wire.Rollback, "done") },
					"report":    func() { p.mustSucceed(ack(wire.AckRedelivered, all[0])) },
					"next":      func() { p.steps(y, wire.Begin, "done") },
					"resume":    func() { p.steps(x, wire.Begin, "done", wire.End, "done") },
					"expired":   func() { p.mustSucceed(ack(wire.AckExpired, all[1])); all = all[:1] },
				}[step]()
			}
			p.take(y, all...)
			if p.steps(y, wire.CommitOnePhase, want); want != "done" { // the client has seen this rollback
				p.take(branchID("z"), all...)
				p.steps(branchID("z"), wire.CommitOnePhase, "done")
			}
		})
	}
}

// The client confirms the redelivery of a message whose branch an operator has rolled back after a failover.
func TestFirstRangeAfterAReconnect(t *testing.T) {
	for name, want := range map[string]string{"reported": "done", "unreported": "100"} {
		solo.Run(t, name, func(t *testing.T) {
			p, old := reconnected(t, "1")
			p.consume("q", 1, 10)
			p.confirmResent(p.receive("1+")...)
			p.send("q", "2")
			p.steps(branchID("y"), wire.Begin, "done")
			if name == "reported" {
				p.mustSucceed(ack(wire.AckRedelivered, old...))
			}
			p.take(branchID("y"), append(old, p.receive("2")...)...)
			p.steps(branchID("y"), wire.CommitOnePhase, want)
		})
	}
}

func TestClosingAfterAMissedRollbackConsumesNothing(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, broker.Config{}, Options{})
		p, x := login(t, address, "c"), branchID("x")
		p.send("q", "1")
		id := p.consume("q", 1, 10)
		all := p.receive("1")
		p.take(x, all...)
		p.steps(x, wire.End, "done", wire.Begin, "done", wire.End, "done", wire.Rollback, "done")
		p.mustSucceed(ack(wire.AckStandard, all...))
		p.closeAndExpect(id, "1+")
	})
}
