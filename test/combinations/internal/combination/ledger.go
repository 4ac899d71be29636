package combination

import (
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/testkit/checker"
)

// An outcome is the result of a send or an acknowledgement, as seen by the client.
type outcome int

const (
	unknown outcome = iota
	confirmed
	refused
)

func (o outcome) String() string { return [...]string{"unknown", "confirmed", "refused"}[o] }

// A ledger lists the messages of a run. It tells a history which copies the scenario's routing
// produces and what the clients have seen, and the history judges.
type ledger struct {
	*checker.History
	// discards is true if the dead letter policy drops messages.
	discards bool
	// atLeastOnce is true if a broker in the scenario does not promise to recognise a resend.
	atLeastOnce bool

	entries []*entry
	targets map[string]*checker.Target // queues and subscriptions, by name
}

// newLedger returns an empty ledger. attempts is the number of deliveries that must precede a dead letter
// caused by failures.
func newLedger(discards, atLeastOnce bool, attempts int) *ledger {
	return &ledger{
		History:  checker.Under(checker.Rules{LateAcks: true, Discards: discards, Attempts: attempts}),
		discards: discards, atLeastOnce: atLeastOnce, targets: map[string]*checker.Target{},
	}
}

// An entry describes one message.
type entry struct {
	key              checker.Key
	request          *checker.Request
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
	seenAt      []string // the target of each delivery, or "" for a dead letter
}

func (l *ledger) add() *entry {
	n := len(l.entries) + 1
	e := &entry{key: checker.Key{Producer: "m", Seq: n}, request: l.Begin(), body: fmt.Sprint("m", n)}
	e.request.Send(checker.Message{Key: e.key})
	e.request.Submit()
	l.entries = append(l.entries, e)
	return e
}

func (l *ledger) target(name string) *checker.Target {
	if l.targets[name] == nil {
		// Not all clients of a scenario reveal the redelivered flag.
		l.targets[name] = &checker.Target{Name: name, Unflagged: true, Repeats: l.atLeastOnce}
	}
	return l.targets[name]
}

// expect adds n intended copies. An optional copy may arrive, but need not.
func (l *ledger) expect(e *entry, target string, n int, required bool) {
	least := n
	if !required || e.expiring && l.discards {
		least = 0
	}
	l.Expect(e.key, l.target(target), least, n)
}

// release makes all copies for a target optional, for example because its owner deleted it.
func (l *ledger) release(target string) { l.Emptied(l.target(target)) }

// allow raises the number of permitted copies at target for every message sent so far: by one for
// the message, and by one for each of its repeats.
func (l *ledger) allow(target string) {
	for _, e := range l.entries {
		l.expect(e, target, 1+e.extra, false)
	}
}

// sent records the outcome of a send.
func (l *ledger) sent(e *entry, o outcome) {
	switch e.sent = o; o {
	case confirmed:
		e.request.Confirm()
	case refused:
		e.request.Refuse()
	case unknown:
		l.Excuse(e.key) // the broker may accept the message at a time when other targets exist
	}
}

// receive records a delivery from a target, or a dead letter if target is empty.
func (l *ledger) receive(body, target string) (*entry, *checker.Delivery) {
	e := &entry{key: checker.Key{Producer: fmt.Sprintf("%.40q (%d bytes)", body, len(body))}}
	if i := slices.IndexFunc(l.entries, func(e *entry) bool { return e.body+e.padding == body }); i >= 0 {
		e = l.entries[i]
	}
	e.seenAt = append(e.seenAt, target)
	// A client library may pass on a message that it fetched long ago, so only a confirmed
	// acknowledgement proves a duplicate. The history assumes that of a connection as old as this.
	d := checker.Delivery{Key: e.key, Queue: target, Conn: checker.Conn{Opened: time.Unix(0, 0)}}
	if target != "" {
		d.Target = l.target(target)
	} else {
		d.Queue, d.Cause = "a dead letter queue", checker.Rejected
		d.Target = &checker.Target{Unflagged: true, Repeats: l.atLeastOnce || e.expiring} // a message can expire while a consumer holds it
	}
	return e, l.Received(d)
}

// deadLetter records that a dead letter was consumed.
func (l *ledger) deadLetter(body string) {
	e, d := l.receive(body, "")
	l.Acked(d)
	if e.expiring && e.expiresOnce {
		l.Excuse(e.key)
	}
}

// settle records the outcome of the acknowledgement of one delivery.
func (l *ledger) settle(d *checker.Delivery, o outcome) {
	switch o {
	case confirmed:
		l.Acked(d)
	case unknown:
		l.Taking(d)
	case refused:
		l.Rejecting(d)
	}
}

// lacks reports whether a target must still deliver a message. The excused targets need neither a copy
// nor a dead letter.
func (l *ledger) lacks(target string, e *entry, excused ...*checker.Target) bool {
	return slices.Contains(l.Lacking(e.key, excused...), l.target(target))
}

// check returns all violations. It is called after the final drain.
func (l *ledger) check() (findings []Finding) {
	for _, violation := range l.Check(false) {
		findings = append(findings, findingOf(violation))
	}
	return findings
}
