package broker

import (
	"github.com/quorate/quorate/broker/queue"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// topPriority is the highest message priority [JMS 1.1 §3.4.10].
const topPriority = 9

// lane returns the lane of a message. With a prioritized policy, each priority has a lane, and the
// highest priority has lane 0. Otherwise all messages share the base lane.
func (b *mailbox) lane(m *message.Message) uint8 {
	if !b.prioritized {
		return b.baseLane()
	}
	return topPriority - min(m.Priority, topPriority)
}

// unknownLane marks a base lane that has not been read from the store yet.
const unknownLane = -1

// baseLane returns the lane for all new messages of a mailbox without priorities. The lane is
// constant during a term as master. It is 0, unless messages are pending from a time when the
// mailbox had priorities. Then it is the last non-empty lane, so that new messages do not overtake
// the pending ones.
//
// The first call may read from the store, and a shard must not wait for the disk. Goroutines that
// may block therefore call baseLane before a shard does.
func (b *mailbox) baseLane() uint8 {
	if n := b.base.Load(); n != unknownLane {
		return uint8(n)
	}
	last := store.Lane(0)
	for last < topPriority {
		next, err := b.shard.r.cfg.Store.Load(b.id, store.Pos{Lane: last + 1}, 1, 1)
		if err != nil {
			b.shard.r.logFailure(err, "Cannot read the priority order of pending messages", "destination", b.dest.String())
		}
		if len(next) == 0 {
			break
		}
		last = next[0].Lane
	}
	b.base.CompareAndSwap(unknownLane, int32(last))
	return uint8(b.base.Load())
}

// keepLanesOf raises the base lane to the last lane of the messages that a master with priorities has
// handed over. It must be called before the mailbox receives a new message.
func (b *mailbox) keepLanesOf(list []queue.Carried) {
	if b.prioritized {
		return
	}
	last := b.baseLane()
	for i := range list {
		last = max(last, list[i].Lane)
	}
	b.base.Store(int32(last))
}

// hasPriorityLanes reports whether the queue order can differ from the order of arrival.
func (b *mailbox) hasPriorityLanes() bool { return b.prioritized || b.base.Load() != 0 }

// entry creates the entry for a message that was sent to this master. seq is its sequence number in
// the store, or 0.
func (b *mailbox) entry(m *message.Message, seq uint64) *queue.Entry {
	return b.entryAt(queue.Place{Lane: b.lane(m), Seq: seq}, m)
}

// entryAt creates the entry for a message at a known place.
func (b *mailbox) entryAt(p queue.Place, m *message.Message) *queue.Entry {
	e := new(queue.Entry)
	b.initEntry(e, p, m)
	return e
}

// initEntry overwrites e with the entry for a message at a known place.
func (b *mailbox) initEntry(e *queue.Entry, p queue.Place, m *message.Message) {
	*e = queue.Entry{Place: p, Size: m.Size(), Expires: m.Expiration, Value: m}
	if !b.dest.Kind.IsTopic() {
		e.Group, e.GroupSeq = groupKey(m.GroupID), m.GroupSeq
	}
}
