package broker

import (
	"github.com/quorate/quorate/broker/queue"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// topPriority is the most urgent priority [JMS 1.1 §3.4.10].
const topPriority = 9

// lane gives the lane that a message stands in: the most urgent first if the
// policy has priorities served strictly, else all of them in one.
func (b *mailbox) lane(m *message.Message) uint8 {
	if !b.policy.Prioritized {
		return b.baseLane()
	}
	return topPriority - min(m.Priority, topPriority)
}

// unknownLane is the base lane of a mailbox that has to look into the store for it.
const unknownLane = -1

// baseLane returns the lane of all messages of a mailbox without priorities, the same
// for the whole reign. It is 0, unless messages wait that came while the mailbox had
// priorities: then it is the last lane that has some, so that what comes now overtakes
// none of them. The first call may read from the store, so whoever may wait calls it before a
// shard does.
func (b *mailbox) baseLane() uint8 {
	if n := b.base.Load(); n != unknownLane {
		return uint8(n)
	}
	last := store.Lane(0)
	for last < topPriority {
		next, err := b.shard.r.cfg.Store.Load(b.id, store.Pos{Lane: last + 1}, 1, 1)
		if err != nil {
			b.shard.r.logFailure(err, "cannot find out in which order messages wait", "destination", b.dest.String())
		}
		if len(next) == 0 {
			break
		}
		last = next[0].Lane
	}
	b.base.CompareAndSwap(unknownLane, int32(last))
	return uint8(b.base.Load())
}

// layered reports whether a message that came earlier may stand behind one that came
// later.
func (b *mailbox) hasPriorityLanes() bool { return b.policy.Prioritized || b.base.Load() != 0 }

// entry makes the entry of a message that was sent in this reign, seq its place
// in the store or 0.
func (b *mailbox) entry(m *message.Message, seq uint64) *queue.Entry {
	return b.entryAt(queue.Place{Lane: b.lane(m), Seq: seq}, m)
}

// entryAt makes the entry of a message at a known place.
func (b *mailbox) entryAt(p queue.Place, m *message.Message) *queue.Entry {
	e := &queue.Entry{Place: p, Size: m.Size(), Expires: m.Expiration, Value: m}
	if !b.dest.Kind.IsTopic() {
		e.Group, e.GroupSeq = groupKey(m.GroupID), m.GroupSeq
	}
	return e
}
