package openwire

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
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
		"other rollback":            "100",
		"sessions other rollback":   "done",
		"5.18 rollback":             "100",
		"5.18 rollback report":      "done",
	} {
		solo.Run(t, steps, func(t *testing.T) {
			_, address := serve(t, master.Config{}, Options{})
			steps, reports := strings.CutPrefix(steps, "5.18")
			o := javaOptions
			if o.ProviderVersion = "5.17.7"; reports {
				o.ProviderVersion = "5.18.0"
			}
			p := loginWith(t, address, "c", o)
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
					"other":     func() { p.steps(branchID("other"), wire.Begin, "done") },
					"sessions":  func() { p.mustSucceed(&wire.SessionInfo{}); p.mustSucceed(&wire.SessionInfo{}) },
					"resume":    func() { p.steps(x, wire.Begin, "done", wire.End, "done") },
					"expired":   func() { p.mustSucceed(ack(wire.AckExpired, all[1])); all = all[:1] },
				}[step]()
			}
			p.take(y, all...)
			if p.steps(y, wire.CommitOnePhase, want); want != "done" { // the client has seen this rollback
				if reports {
					p.mustSucceed(ack(wire.AckRedelivered, all...))
				}
				p.take(branchID("z"), all...)
				p.steps(branchID("z"), wire.CommitOnePhase, "done")
			}
		})
	}
}

// The client confirms the redelivery of a message whose branch an operator has rolled back after a failover.
func TestFirstRangeAfterAReconnect(t *testing.T) {
	for name, want := range map[string]string{"reported": "done", "another rollback": "100", "missed": "100"} {
		solo.Run(t, name, func(t *testing.T) {
			p, old := reconnected(t, "1")
			p.consume("q", 1, 10)
			p.steps(branchID("x"), wire.Begin, "done", wire.End, "done", wire.Prepare, "100") // the replay
			p.confirmResent(p.receive("1+")...)
			p.send("q", "2")
			switch name {
			case "reported":
				p.mustSucceed(ack(wire.AckRedelivered, old...))
			case "another rollback":
				p.steps(branchID("x"), wire.Rollback, "done")
			}
			p.take(branchID("y"), append(old, p.receive("2")...)...)
			p.steps(branchID("y"), wire.CommitOnePhase, want)
		})
	}
}

func TestClosingAfterAMissedRollbackConsumesNothing(t *testing.T) {
	for name, kind := range map[string]wire.AckType{"range": wire.AckStandard, "individual": wire.AckIndividual} {
		solo.Run(t, name, func(t *testing.T) {
			_, address := serve(t, master.Config{}, Options{})
			p, x := login(t, address, "c"), branchID("x")
			p.send("q", "1")
			id := p.consume("q", 1, 10)
			all := p.receive("1")
			a := ack(kind, all...)
			a.TransactionID = x
			p.mustSucceed(a)
			p.steps(x, wire.End, "done", wire.Begin, "done", wire.End, "done", wire.Rollback, "done")
			p.mustSucceed(ack(wire.AckStandard, all...))
			p.closeAndExpect(id, "1+")
		})
	}
	solo.Run(t, "reconnected", func(t *testing.T) {
		p, old := reconnected(t, "1")
		id := p.consume("q", 1, 10)
		p.confirmResent(p.receive("1+")...)
		p.mustSucceed(ack(wire.AckStandard, old...))
		p.closeAndExpect(id, "1+")
	})
}

func TestWarningForAResumedBranch(t *testing.T) {
	for steps, want := range map[string]int{
		"ack end rollback": 0, "end begin end rollback": 0, "ack end begin ack end rollback": 0, "ack end begin end commit": 1,
		"ack begin end end rollback": 0, "ack end begin end rollback": 1,
	} {
		solo.Run(t, steps, func(t *testing.T) {
			var log strings.Builder
			p, _, pick := prefetchedWith(t, Options{Logger: slog.New(slog.NewTextHandler(&log, nil))}, []uint8{4, 4})
			x, left := branchID("x"), pick(1, 2)
			named := map[string]wire.TransactionStep{"begin": wire.Begin, "end": wire.End, "commit": wire.CommitOnePhase, "rollback": wire.Rollback}
			for name := range strings.FieldsSeq("begin " + steps) {
				if step, ok := named[name]; ok {
					p.steps(x, step, "done")
					continue
				}
				a := ack(wire.AckStandard, left[0])
				a.TransactionID, left = x, left[1:]
				p.mustSucceed(a)
			}
			synctest.Wait()
			if got := strings.Count(log.String(), "resumed XA branch"); got != want {
				t.Errorf("%d warnings, want %d", got, want)
			}
		})
	}
}
