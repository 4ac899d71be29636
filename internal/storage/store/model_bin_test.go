package store

import (
	"maps"
	"slices"

	"github.com/quorate/quorate/internal/storage/wal"
)

// open returns a queue that is not in the bin, or nil.
func (m *model) open(id QueueID) *modelQueue {
	if q := m.queues[id]; q != nil && q.binned == nil {
		return q
	}
	return nil
}

// enqueueTarget returns a queue that accepts messages, or nil.
func (m *model) enqueueTarget(id QueueID) *modelQueue {
	if q := m.queues[id]; q != nil && (q.binned == nil || q.binned.How == HowRemoved) {
		return q
	}
	return nil
}

// queueHolding returns the queue that holds the message at p of queue id: that queue itself or,
// after a purge, a queue in the bin.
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

// ends returns the source queue and the target queue of an operation.
func (m *model) ends(o *op) (from, to *modelQueue) {
	switch o.typ {
	case opMove:
		return m.open(o.queue), m.open(o.to.Queue)
	case opShift:
		return m.queues[o.queue], m.enqueueTarget(o.to.Queue)
	}
	return m.queueHolding(o.queue, o.pos), nil
}

// bin copies a queue into the bin, and then empties or deletes the queue.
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
		b.marks, b.marked = nil, nil
	}
	m.queues[out.Bin] = &b
	return out
}
