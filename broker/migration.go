package broker

import (
	"strings"

	"github.com/quorate/quorate/message"
)

// IsMigrationQueue reports whether d is Quorate.Migration or a queue below that name. quorate migrate and
// quorate import keep their progress in these queues, and would duplicate messages if a record were lost. Wildcard
// consumers, bridges, policy entries, composite queues and a forced delivery mode therefore do not apply to them.
func IsMigrationQueue(d message.Destination) bool {
	rest, ok := strings.CutPrefix(d.Name, "Quorate.Migration")
	return ok && d.Kind == message.Queue && (rest == "" || rest[0] == '.')
}

// checkNoDrop returns an error if a message for SendTo would exceed a limit of a queue with overflow="dropOldest".
// The broker would confirm the message and then drop an older one, so a migration would lose messages unnoticed.
// The earlier messages of tx, which may be nil, count toward the limit.
func (b *mailbox) checkNoDrop(m *message.Message, tx *Tx) error {
	p := b.policy()
	if p.Overflow != OverflowDropOldest || p.QueueMessages <= 0 && p.QueueBytes <= 0 || b.isTopicSubscriber() {
		return nil
	}
	depth, bytes := max(b.stats.volatile.Load(), 0)+1, int64(m.Size())
	if info, ok := b.shard.r.cfg.Store.Queue(b.id); ok {
		depth, bytes = depth+int64(info.Depth), bytes+int64(info.Bytes)
	}
	if tx != nil {
		tx.mu.Lock()
		for i := range tx.sends {
			if s := &tx.sends[i]; s.only == b {
				depth, bytes = depth+1, bytes+s.size
			}
		}
		tx.mu.Unlock()
	}
	name, limit := "maxQueueMessages", p.QueueMessages
	if limit <= 0 || depth <= limit {
		if name, limit = "maxQueueBytes", p.QueueBytes; limit <= 0 || bytes <= limit {
			return nil
		}
	}
	return errorf(KindResourceLimit, "send", `%s would exceed its %s of %d, and overflow="dropOldest" would drop messages: raise the limit in the queue's <policyEntry>`, b.dest, name, limit)
}
