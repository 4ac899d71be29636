package store

import (
	"maps"
	"slices"

	"github.com/quorate/quorate/wal"
)

// open gives a queue that is not in the bin.
func (m *model) open(id QueueID) *modelQueue {
	if q := m.queues[id]; q != nil && q.binned == nil {
		return q
	}
	return nil
}

// taking gives a queue that takes messages from senders.
func (m *model) enqueueTarget(id QueueID) *modelQueue {
	if q := m.queues[id]; q != nil && (q.binned == nil || q.binned.How == HowRemoved) {
		return q
	}
	return nil
}

// holder looks for who has the message that was at a place of a queue: the queue, or else what
// was purged from it.
func (m *model) queueHolding(id QueueID, p Pos) *modelQueue {
	q := m.queues[id]
	if q != nil && p.Seq > q.purged {
		return q
	}
	for _, at := range slices.Sorted(maps.Keys(m.queues)) {
		if b := m.queues[at]; b.binned != nil && b.binned.How == HowPurged && b.binned.Queue == id && p.Seq > b.purged && p.Seq < b.next {
			return b
		}
	}
	return q
}

// ends gives the queue that an operation takes a message from, and the one that it goes to.
func (m *model) ends(o *op) (from, to *modelQueue) {
	switch o.typ {
	case opMove:
		return m.open(o.queue), m.open(o.to.Queue)
	case opShift:
		return m.queues[o.queue], m.enqueueTarget(o.to.Queue)
	}
	return m.queueHolding(o.queue, o.pos), nil
}

// bin has a copy in the bin, and empties or deletes the queue.
func (m *model) bin(at wal.Index, o *op) Outcome {
	out := Outcome{Queue: o.queue, Index: at}
	q := m.open(o.queue)
	switch {
	case q == nil:
		out.Code = NoQueue
		return out
	case o.how == HowDeleted && m.neededByBranch(o.queue):
		out.Code = Locked
		return out
	case o.how == HowDeleted && len(q.msgs) == 0:
		delete(m.queues, o.queue)
		return out
	case o.how == HowPurged && len(q.msgs) == 0:
		q.purged = q.next - 1
		return out
	}
	if o.how != HowRemoved {
		out.Messages = uint64(len(q.msgs))
	}
	b := *q
	b.binned, b.kind = &Binned{Queue: o.queue, Kind: q.kind, How: o.how, User: string(o.name), Wall: o.wall}, KindBinned
	if out.Bin = o.queue; o.how != HowDeleted {
		m.last++
		out.Bin = m.last
	}
	if o.how == HowPurged {
		q.msgs, q.purged = map[Pos]modelMessage{}, q.next-1
	}
	if o.how == HowRemoved {
		b.msgs, b.next, b.purged = map[Pos]modelMessage{}, 1, 0
	}
	m.queues[out.Bin] = &b
	return out
}
