package broker

import (
	"github.com/quorate/quorate/broker/queue"
	"github.com/quorate/quorate/store"
)

// acking is deliveries of one subscription that are settled together: those of one
// link, and what follows them.
type ackSet struct {
	source  *source // nil: none
	entries []*queue.Entry
	one     [1]*queue.Entry
	more    []ackSet // of other links
	outcome Outcome
	held    []*Delivery // of a transaction, which has them until it ends
}

// Ack acknowledges d, with cumulative also every earlier delivery of the
// subscription that is outstanding. The consumer may get the next message at
// once; done, which may be nil, is called in the order of the connection's
// requests, when the majority knows that persistent messages are consumed.
// With tx the acknowledgement is part of the transaction, and done says only
// that the transaction has it. The error has KindNotFound if d is not outstanding,
// and KindInUse if another transaction has it.
func (s *Subscription) Ack(d *Delivery, cumulative bool, tx *Tx, done func(error)) {
	s.settleOne("ack", d, cumulative, Outcome{}, tx, done)
}

// Nack gives d back, with cumulative also every earlier delivery that is
// outstanding: redelivered, with its count raised, and a dead letter when that
// was once too often. With tx it happens when the transaction is committed.
func (s *Subscription) Nack(d *Delivery, cumulative bool, tx *Tx, done func(error)) {
	s.settleOne("nack", d, cumulative, Outcome{Result: Failed}, tx, done)
}

// Reject makes d a dead letter at once, or has it redelivered if the policy of
// its destination gives a delay for that.
func (s *Subscription) Reject(d *Delivery, done func(error)) {
	s.settleOne("reject", d, false, Outcome{Result: Rejected}, nil, done)
}

func (s *Subscription) settleOne(name string, d *Delivery, cumulative bool, how Outcome, tx *Tx, done func(error)) {
	o := &op{name: name, done: done}
	if d == nil || d.Sub != s {
		o.err = s.notOutstandingError(name)
		s.conn.submit(o)
		return
	}
	first := d.ID
	if cumulative {
		first = 0
	}
	s.settle(o, first, d.ID, how, tx, d)
}

// missing is the error for what is not outstanding.
func (s *Subscription) notOutstandingError(op string) error {
	return errorf(KindNotFound, op, "the message is not outstanding on the subscription to %s", s.spec.Destination)
}

// add notes one message.
func (a *ackSet) add(l *source, e *queue.Entry) {
	if a.source == nil {
		a.source, a.entries = l, a.one[:0]
	}
	if a.source == l {
		a.entries = append(a.entries, e)
		return
	}
	for i := range a.more {
		if m := &a.more[i]; m.source == l {
			m.entries = append(m.entries, e)
			return
		}
	}
	a.more = append(a.more, ackSet{source: l, entries: []*queue.Entry{e}})
}

// remove adds the removal of what is in the store to a batch, and says how
// much that is.
func (a *ackSet) remove(b *store.Batch) int {
	n := 0
	for _, e := range a.entries {
		if !e.Volatile {
			x := a.exit(a.outcome, e)
			x.log(b)
			n++
		}
	}
	for i := range a.more {
		n += a.more[i].remove(b)
	}
	return n
}

// exit returns the exit of one of the consumed messages.
func (a *ackSet) exit(how Outcome, e *queue.Entry) exit {
	x := exit{box: a.source.box, reason: ReasonAcknowledged, entry: e, actor: a.source.sub.conn.label}
	if how.Skipped {
		x.reason, x.cause = ReasonSkipped, how.Cause
	}
	return x
}

// settled counts the consumed messages, and tells the shards that they have left. outs begins
// with the outcomes of the operations that remove added. settled returns the remaining outcomes.
func (a *ackSet) settled(how Outcome, outs []store.Outcome) []store.Outcome {
	x := a.exit(how, nil)
	for _, e := range a.entries {
		if !e.Volatile && len(outs) > 0 {
			x.entry = e
			x.applied(&outs[0])
			outs = outs[1:]
		}
	}
	n := uint64(len(a.entries))
	l := a.source
	l.box.stats.dequeued.Add(n)
	l.sub.conn.stats.dequeued.Add(n)
	l.sub.dequeued.Add(n)
	if t := l.topic.Load(); t != nil {
		t.stats.dequeued.Add(n)
	}
	l.box.shard.inbox.post(event{kind: evSettle, box: l.box, entries: a.entries, reason: x.reason, note: x.cause, from: l.sub.conn})
	for i := range a.more {
		outs = a.more[i].settled(how, outs)
	}
	return outs
}

// tell tells the shards of the messages what became of them.
func (a *ackSet) notifyShards(how Outcome) {
	if a.source == nil {
		return
	}
	kind, why := how.event(a.source.box)
	a.source.box.shard.inbox.post(event{kind: kind, box: a.source.box, consumer: a.source.consumer, entries: a.entries, why: why, note: how.Cause})
	for i := range a.more {
		a.more[i].notifyShards(how)
	}
}

// post posts an event for the messages of each link.
func (a *ackSet) post(kind eventKind, why queue.Reason) {
	if a.source == nil {
		return
	}
	a.source.box.shard.inbox.post(event{kind: kind, box: a.source.box, consumer: a.source.consumer, entries: a.entries, why: why})
	for i := range a.more {
		a.more[i].post(kind, why)
	}
}
