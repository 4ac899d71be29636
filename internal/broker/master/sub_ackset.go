package master

import (
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/storage/store"
)

// An ackSet holds deliveries of one subscription that are settled together, grouped by source.
type ackSet struct {
	source  *source // nil if the set is empty
	entries []*queue.Entry
	one     [1]*queue.Entry
	more    []ackSet        // deliveries from other sources
	moreAt  map[*source]int // the index in more
	topics  []*counters     // Delivery.topic of the deliveries from all sources
	topic   [1]*counters    // saves an allocation, like one
	outcome broker.Outcome
	held    []*delivery // deliveries that a transaction holds until it ends
}

// add adds one message to the set.
func (a *ackSet) add(d *delivery) {
	l, e := d.source, d.entry
	if d.topic != nil {
		if a.topics == nil {
			a.topics = a.topic[:0]
		}
		a.topics = append(a.topics, d.topic)
	}
	if a.source == nil {
		a.source, a.entries = l, a.one[:0]
	}
	if a.source == l {
		a.entries = append(a.entries, e)
		return
	}
	if i, known := a.moreAt[l]; known {
		a.more[i].entries = append(a.more[i].entries, e)
		return
	}
	put(&a.moreAt, l, len(a.more))
	a.more = append(a.more, ackSet{source: l, entries: []*queue.Entry{e}})
}

// size returns the number of messages from all sources.
func (a *ackSet) size() int {
	n := len(a.entries)
	for i := range a.more {
		n += len(a.more[i].entries)
	}
	return n
}

// remove adds the removal of the stored messages to a batch, and returns their number.
func (a *ackSet) remove(b *store.Batch) int {
	if a.source == nil {
		return 0
	}
	n, x := 0, a.exit(a.outcome, nil)
	for _, e := range a.entries {
		if !e.Volatile {
			x.entry = e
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
func (a *ackSet) exit(how broker.Outcome, e *queue.Entry) exit {
	x := exit{box: a.source.box, reason: ledger.Acknowledged, entry: e, actor: a.source.sub.conn.label}
	if how.Skipped {
		x.reason, x.cause = ledger.Skipped, how.Cause
	}
	return x
}

// settled counts the consumed messages and notifies their shards. outs begins with the outcomes of
// the operations that remove added. settled returns the remaining outcomes.
func (a *ackSet) settled(how broker.Outcome, outs []store.Outcome) []store.Outcome {
	for _, d := range a.held {
		d.sub().conn.search.noteOutcome(d, how)
	}
	x := a.exit(how, nil)
	x.at = a.source.box.shard.master.now()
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
	if l.sub.spec.Via != "" {
		l.box.stats.forwarded.Add(n)
	}
	l.sub.lastAck.Store(x.at)
	for _, c := range a.topics {
		c.dequeued.Add(1)
		c.left.Add(1)
		if l.sub.spec.Via != "" {
			c.forwarded.Add(1)
		}
	}
	l.box.shard.inbox.post(event{kind: evSettle, box: l.box, entries: a.entries, reason: x.reason, note: x.cause, from: l.sub.conn})
	for i := range a.more {
		outs = a.more[i].settled(how, outs)
	}
	return outs
}

// notifyShards posts the outcome of the messages to their shards.
func (a *ackSet) notifyShards(how broker.Outcome) {
	if a.source == nil {
		return
	}
	kind, why := eventFor(how, a.source.box)
	a.source.box.shard.inbox.post(event{kind: kind, box: a.source.box, consumer: a.source.consumer, entries: a.entries, why: why, note: how.Cause})
	for i := range a.more {
		a.more[i].notifyShards(how)
	}
}

// post posts one event for the messages of each source.
func (a *ackSet) post(kind eventKind, why queue.Reason) {
	if a.source == nil {
		return
	}
	a.source.box.shard.inbox.post(event{kind: kind, box: a.source.box, consumer: a.source.consumer, entries: a.entries, why: why})
	for i := range a.more {
		a.more[i].post(kind, why)
	}
}
