package master

import (
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
)

// droppable returns the part of an excess that OverflowDropOldest may drop now. Only the shard calls it.
func (b *mailbox) droppable(excess volume) volume {
	if paused := &b.intake.overflowPaused; paused.Load() && excess != (volume{}) {
		return volume{}
	} else if paused.Swap(false) {
		b.gate.open()
	}
	return excess
}

// binsOverflow reports whether a message that OverflowDropOldest discards goes to the bin. The bin
// keeps what exceeded the limit at the start of the term, or at a reload. Only the shard calls it.
func (b *mailbox) binsOverflow(e *queue.Entry, m *message.Message) bool {
	hasExcess := b.startExcess.messages > 0 || b.startExcess.bytes > 0
	if b.id == 0 || b.shard.master.cfg.Bin.Keep <= 0 || !hasExcess {
		return false
	}
	b.startExcess = b.startExcess.minus(pendingVolume(e, m))
	return true
}

// dropLimit returns the limits above which a policy drops the oldest messages, or zero.
func dropLimit(p *policy.Policy) volume {
	if !p.DropsOldest() {
		return volume{}
	}
	return volume{p.QueueMessages, p.QueueBytes}
}

// noteLimit measures the start excess again if a reload has changed the limit. The shard calls it before each trim,
// because it can see a new policy before the reload notifies it.
func (b *mailbox) noteLimit(p *policy.Policy) {
	limit := dropLimit(p)
	if limit == b.dropLimit {
		return
	}
	if b.dropLimit, b.startExcess = limit, (volume{}); p.DropsOldest() {
		b.startExcess = b.volume().over(p)
	}
}

// preserveStartExcess adds an oversized arrival to the start excess. It is dropped before the older messages, and
// would otherwise use up their share of the bin. Only the shard calls it.
func (b *mailbox) preserveStartExcess(e *queue.Entry, m *message.Message) {
	if start := &b.startExcess; (start.messages > 0 || start.bytes > 0) && oversized(b.policy(), e) {
		*start = start.plus(pendingVolume(e, m))
	}
}

// pendingVolume returns the share of a message in the volume of its mailbox.
func pendingVolume(e *queue.Entry, m *message.Message) volume {
	if e.Volatile {
		return volume{1, int64(e.Size)}
	}
	return storedVolume(e, m)
}

func storedVolume(e *queue.Entry, m *message.Message) volume {
	return volume{1, int64(storedSize(m, max(len(m.Body), e.Missing)))}
}
