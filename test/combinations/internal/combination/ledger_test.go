package combination

import (
	"cmp"
	"slices"
	"testing"
	"time"
)

// Each case starts with one message that has a required copy for the targets a and b.
func TestLedger(t *testing.T) {
	const invented, duplicated, deadLetter = "invented", "resurrected", "dead-lettered"
	handle := func(l *ledger, target string, outcomes ...outcome) {
		for _, o := range outcomes {
			_, d := l.receive("m1", target)
			l.settle(d, o)
		}
	}
	for _, c := range []struct {
		name     string
		ledger   *ledger
		sent     []outcome // of the send, if it is not confirmed
		expiring bool
		a, b     []outcome // outcomes of the deliveries to each target
		dead     int
		before   func(*ledger, *entry)
		want     string
	}{
		{name: "consumed", a: []outcome{confirmed}, b: []outcome{unknown}},
		{name: "redelivered after a rollback", a: []outcome{refused, confirmed}, b: []outcome{unknown, confirmed}},
		{name: "one copy missing", a: []outcome{confirmed}, want: lost},
		{name: "another target's redelivery is no substitute", a: []outcome{unknown, confirmed}, want: lost},
		{name: "missing after a rollback", a: []outcome{confirmed}, b: []outcome{refused}, want: lost},
		{name: "committed twice", a: []outcome{confirmed, confirmed}, b: []outcome{confirmed}, want: duplicated},
		{name: "committed twice where that is allowed", ledger: newLedger(false, true, 0), a: []outcome{confirmed, confirmed}, b: []outcome{confirmed}},
		{name: "rejected", a: []outcome{confirmed}, b: []outcome{refused}, dead: 1},
		{name: "dead letter without a failure", a: []outcome{confirmed}, dead: 1, want: deadLetter},
		{name: "dead letter before the last attempt", ledger: newLedger(false, false, 3), a: []outcome{confirmed}, b: []outcome{refused}, dead: 1, want: deadLetter},
		{name: "both committed and dead-lettered", a: []outcome{confirmed}, b: []outcome{refused, confirmed}, dead: 1, want: "both"},
		{name: "discarded after a failure", ledger: newLedger(true, false, 0), a: []outcome{confirmed}, b: []outcome{refused}},
		{name: "discarded without a failure", ledger: newLedger(true, false, 0), a: []outcome{confirmed}, want: lost},
		{name: "expired twice", dead: 2, expiring: true},
		{name: "one of two dead letters missing", dead: 1, expiring: true, want: lost},
		{name: "expired before the fan-out", dead: 1, expiring: true, before: func(_ *ledger, e *entry) { e.expiresOnce = true }},
		{name: "unconfirmed send", sent: []outcome{unknown}},
		{name: "unconfirmed send that reached one target", sent: []outcome{unknown}, a: []outcome{confirmed}},
		{name: "discarded after its expiry", ledger: newLedger(true, false, 0), expiring: true},
		{name: "expired while it was held", expiring: true, a: []outcome{confirmed}, b: []outcome{confirmed}, dead: 1},
		{name: "stale redelivery that is rolled back", a: []outcome{confirmed, refused}, b: []outcome{confirmed}},
		{name: "rolled back send", a: []outcome{confirmed}, sent: []outcome{refused}, want: invented},
		{name: "cancelled", b: []outcome{unknown}, before: func(l *ledger, e *entry) { l.Cancel(e.key) }, want: invented},
		{name: "subscription deleted", a: []outcome{confirmed}, before: func(l *ledger, _ *entry) { l.release("b") }},
		{name: "operator's copy missing", a: []outcome{confirmed}, b: []outcome{confirmed}, before: func(l *ledger, e *entry) { l.expect(e, "b", 1, true) }, want: lost},
		{name: "invented", a: []outcome{confirmed}, b: []outcome{confirmed}, before: func(l *ledger, _ *entry) { l.receive("x", "a") }, want: invented},
		{name: "changed", a: []outcome{confirmed}, b: []outcome{confirmed}, before: func(l *ledger, _ *entry) { l.receive("m1 x", "a") }, want: invented},
		{name: "delay ignored", a: []outcome{confirmed}, b: []outcome{confirmed}, before: func(l *ledger, e *entry) {
			_, d := l.receive(e.body, "b")
			l.settle(d, refused)
			l.Postponed(d, time.Now().Add(time.Hour))
		}, want: "early"},
		{name: "misrouted", a: []outcome{confirmed}, b: []outcome{confirmed}, before: func(l *ledger, e *entry) { l.receive(e.body, "c") }, want: invented},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := cmp.Or(c.ledger, newLedger(false, false, 0))
			e := l.add()
			e.expiring = c.expiring
			l.expect(e, "a", 1, true)
			l.expect(e, "b", 1, true)
			l.sent(e, append(c.sent, confirmed)[0])
			if c.before != nil {
				c.before(l, e)
			}
			handle(l, "a", c.a...)
			handle(l, "b", c.b...)
			for range c.dead {
				l.deadLetter(e.body)
			}
			var got, want []string
			for _, f := range l.check() {
				got = append(got, f.Kind)
			}
			if c.want != "" {
				want = []string{c.want}
			}
			if !slices.Equal(got, want) {
				t.Errorf("findings %v, want %v", l.check(), want)
			}
		})
	}
}
