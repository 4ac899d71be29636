package combination

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// A Finding is one violation in a run.
type Finding struct {
	Kind   string
	Detail string
}

// The kinds of findings.
const (
	lost        = "lost"                    // a confirmed copy cannot be found
	stranded    = "stranded"                // a copy was not delivered to a consumer that was waiting for it
	duplicated  = "duplicated"              // more committed consumptions than copies
	unexpected  = "unexpected"              // delivered although rolled back, cancelled or not addressed to the consumer
	deadLetter  = "unjustified dead letter" // neither expired nor failed often enough
	early       = "early redelivery"        // delivered during the broker's redelivery delay
	leftover    = "leftover"                // a queue or subscription still holds messages after the drain
	unserved    = "unserved"                // a new subscription receives nothing
	unbalanced  = "unbalanced"              // the broker's own counters do not add up
	interrupted = "error"                   // a broker or client call failed or did not return
)

func (f Finding) String() string { return f.Kind + ": " + f.Detail }

// An outcome is the result of a send or an acknowledgement, as seen by the client.
type outcome int

const (
	unknown outcome = iota
	confirmed
	refused
)

// A ledger holds the test's own records of all messages. It uses no counter of a broker.
type ledger struct {
	// discards is true if the dead letter policy drops messages.
	discards bool
	// atLeastOnce is true if a broker in the scenario does not promise to recognise a resend.
	atLeastOnce bool
	// minDeliveries is the number of deliveries that must precede a dead letter caused by failures.
	minDeliveries int

	entries   []*entry
	immediate []Finding // violations that were evident at the time of a delivery
}

// An entry is the record of one message.
type entry struct {
	body             string // the message's name, which is the first word of its body
	padding          string // follows the name in the body
	extra            int    // copies for each target beyond the first, such as repeats
	sent             outcome
	began            time.Time // when the send began
	blue             bool      // the message has color=blue, which the selector rejects
	maybeAtOldBroker bool      // the message may be at the old broker of a migration
	expiring         bool
	// expiresOnce is true if the message can expire before it is copied for its targets.
	expiresOnce bool
	copies      map[string]*copies // by target: a queue or a subscription
	dead        int                // dead letters that were read
}

// copies counts the copies of one message for one target.
type copies struct {
	min, max    int // required and allowed number of copies
	delivered   int
	committed   int // consumptions that the broker confirmed
	unconfirmed int // acknowledgements without a confirmation
	failed      int // deliveries that were rolled back, rejected or abandoned
	notBefore   time.Time
}

func (l *ledger) add() *entry {
	e := &entry{body: fmt.Sprintf("m%d", len(l.entries)+1), copies: map[string]*copies{}}
	l.entries = append(l.entries, e)
	return e
}

func (e *entry) at(target string) *copies {
	if e.copies[target] == nil {
		e.copies[target] = &copies{}
	}
	return e.copies[target]
}

// expect adds n intended copies. An optional copy may arrive, but need not.
func (e *entry) expect(target string, n int, required bool) {
	c := e.at(target)
	c.max += n
	if required {
		c.min += n
	}
}

// timesSeen returns how often the message was delivered or read from a dead letter queue.
func (e *entry) timesSeen() int {
	n := e.dead
	for _, c := range e.copies {
		n += c.delivered
	}
	return n
}

// find returns the entry of a received body. A body that was never sent, or was changed, is a violation.
func (l *ledger) find(body string) *entry {
	if i := slices.IndexFunc(l.entries, func(e *entry) bool { return e.body+e.padding == body }); i >= 0 {
		return l.entries[i]
	}
	l.immediate = append(l.immediate, Finding{unexpected, fmt.Sprintf("%.40q (%d bytes) was never sent", body, len(body))})
	return &entry{body: messageName(body), copies: map[string]*copies{}}
}

// deliver records that an application received a message.
func (l *ledger) deliver(body, target string, now time.Time) *entry {
	e := l.find(body)
	c := e.at(target)
	c.delivered++
	if c.max == 1 && now.Before(c.notBefore) {
		l.immediate = append(l.immediate, Finding{early, fmt.Sprintf("%s reached %s %v before the end of its delay", e.body, target, c.notBefore.Sub(now))})
	}
	return e
}

// settle records the outcome of the acknowledgement of one delivery.
func (c *copies) settle(o outcome) {
	switch o {
	case confirmed:
		c.committed++
	case unknown:
		c.unconfirmed++
	case refused:
		c.failed++
	}
}

// release makes all copies for a target optional, for example because its owner deleted it.
func (l *ledger) release(target string) {
	for _, e := range l.entries {
		e.at(target).min = 0
	}
}

// allow raises the number of permitted copies at target for every message sent so far: by one for
// the message, and by one for each of its repeats.
func (l *ledger) allow(target string) {
	for _, e := range l.entries {
		e.at(target).max += 1 + e.extra
	}
}

// missing returns the targets that still lack a copy of a message, unless dead letters account for them.
// The ledger does not know the target of a dead letter, so one absent dead letter makes all of them
// lack a copy. The excused targets need neither a copy nor a dead letter.
func (l *ledger) missing(e *entry, excused ...string) (targets []string) {
	if e.sent != confirmed || e.expiring && (l.discards || e.expiresOnce && e.dead > 0) {
		return nil
	}
	lacking := 0
	for _, target := range slices.Sorted(maps.Keys(e.copies)) {
		c := e.copies[target]
		if n := c.min - c.committed - c.unconfirmed; n > 0 && !(l.discards && c.failed > 0) && !slices.Contains(excused, target) {
			lacking += n
			targets = append(targets, target)
		}
	}
	if lacking <= e.dead {
		return nil
	}
	return targets
}

func (l *ledger) complete() bool {
	return !slices.ContainsFunc(l.entries, func(e *entry) bool { return len(l.missing(e)) > 0 })
}

// check returns all violations. It is called after the final drain.
func (l *ledger) check() []Finding {
	findings := slices.Clone(l.immediate)
	for _, e := range l.entries {
		if kind := l.violation(e); kind != "" {
			findings = append(findings, Finding{kind, e.String()})
		}
	}
	return findings
}

func (l *ledger) violation(e *entry) string {
	var total copies
	for _, target := range slices.Sorted(maps.Keys(e.copies)) {
		c := e.copies[target]
		if c.delivered > 0 && (c.max == 0 || e.sent == refused) {
			return unexpected
		}
		if c.committed > c.max && !l.atLeastOnce {
			return duplicated
		}
		total.max += c.max
		total.committed += c.committed
		total.delivered += c.delivered
		total.failed += c.failed
	}
	switch {
	case len(l.missing(e)) > 0:
		return lost
	case e.dead > 0 && e.sent == refused:
		return unexpected
	case e.dead == 0 || e.expiring || l.atLeastOnce:
		return ""
	case total.failed == 0 || total.delivered < l.minDeliveries:
		return deadLetter
	case total.committed+e.dead > total.max:
		return duplicated
	}
	return ""
}

func (e *entry) String() string {
	text := fmt.Sprintf("%s (send %v, dead letters %d)", e.body, e.sent, e.dead)
	for _, target := range slices.Sorted(maps.Keys(e.copies)) {
		c := e.copies[target]
		text += fmt.Sprintf("; %s: expected %d to %d, delivered %d, committed %d, unconfirmed %d, failed %d",
			target, c.min, c.max, c.delivered, c.committed, c.unconfirmed, c.failed)
	}
	return text
}

func (o outcome) String() string { return [...]string{"unknown", "confirmed", "refused"}[o] }
