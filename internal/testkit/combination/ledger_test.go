package combination

import (
	"slices"
	"testing"
	"time"
)

// Each case starts with one confirmed message that has a required copy for the targets a and b.
func TestLedger(t *testing.T) {
	now := time.Now()
	handle := func(l *ledger, target string, outcomes ...outcome) {
		for _, o := range outcomes {
			l.deliver("m1", target, now).at(target).settle(o)
		}
	}
	for _, c := range []struct {
		name   string
		ledger ledger
		a, b   []outcome // outcomes of the deliveries to each target
		dead   int
		before func(*ledger, *entry)
		want   string
	}{
		{name: "consumed", a: []outcome{confirmed}, b: []outcome{unknown}},
		{name: "redelivered after a rollback", a: []outcome{refused, confirmed}, b: []outcome{unknown, confirmed}},
		{name: "one copy missing", a: []outcome{confirmed}, want: lost},
		{name: "another target's redelivery is no substitute", a: []outcome{unknown, confirmed}, want: lost},
		{name: "missing after a rollback", a: []outcome{confirmed}, b: []outcome{refused}, want: lost},
		{name: "committed twice", a: []outcome{confirmed, confirmed}, b: []outcome{confirmed}, want: duplicated},
		{name: "committed twice where that is allowed", ledger: ledger{atLeastOnce: true}, a: []outcome{confirmed, confirmed}, b: []outcome{confirmed}},
		{name: "rejected", a: []outcome{confirmed}, b: []outcome{refused}, dead: 1},
		{name: "dead letter without a failure", a: []outcome{confirmed}, dead: 1, want: deadLetter},
		{name: "dead letter before the last attempt", ledger: ledger{minDeliveries: 3}, a: []outcome{confirmed}, b: []outcome{refused}, dead: 1, want: deadLetter},
		{name: "both committed and dead-lettered", a: []outcome{confirmed}, b: []outcome{refused, confirmed}, dead: 1, want: duplicated},
		{name: "discarded after a failure", ledger: ledger{discards: true}, a: []outcome{confirmed}, b: []outcome{refused}},
		{name: "discarded without a failure", ledger: ledger{discards: true}, a: []outcome{confirmed}, want: lost},
		{name: "expired twice", dead: 2, before: func(_ *ledger, e *entry) { e.expiring = true }},
		{name: "one of two dead letters missing", dead: 1, before: func(_ *ledger, e *entry) { e.expiring = true }, want: lost},
		{name: "expired before the fan-out", dead: 1, before: func(_ *ledger, e *entry) { e.expiring, e.expiresOnce = true, true }},
		{name: "unconfirmed send", before: func(_ *ledger, e *entry) { e.sent = unknown }},
		{name: "rolled back send", a: []outcome{confirmed}, before: func(_ *ledger, e *entry) { e.sent = refused }, want: unexpected},
		{name: "cancelled", a: []outcome{confirmed}, b: []outcome{unknown}, before: func(_ *ledger, e *entry) { *e.at("b") = copies{} }, want: unexpected},
		{name: "subscription deleted", a: []outcome{confirmed}, before: func(l *ledger, _ *entry) { l.release("b") }},
		{name: "operator's copy missing", a: []outcome{confirmed}, b: []outcome{confirmed}, before: func(_ *ledger, e *entry) { e.expect("b", 1, true) }, want: lost},
		{name: "invented", a: []outcome{confirmed}, b: []outcome{confirmed}, before: func(l *ledger, _ *entry) { l.deliver("x", "a", now) }, want: unexpected},
		{name: "changed", a: []outcome{confirmed}, b: []outcome{confirmed}, before: func(l *ledger, _ *entry) { l.deliver("m1 x", "a", now) }, want: unexpected},
		{name: "delay ignored", a: []outcome{confirmed}, b: []outcome{confirmed}, before: func(_ *ledger, e *entry) { e.at("b").notBefore = now.Add(time.Second) }, want: early},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := &c.ledger
			e := l.add()
			e.sent, e.dead = confirmed, c.dead
			e.expect("a", 1, true)
			e.expect("b", 1, true)
			if c.before != nil {
				c.before(l, e)
			}
			handle(l, "a", c.a...)
			handle(l, "b", c.b...)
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
