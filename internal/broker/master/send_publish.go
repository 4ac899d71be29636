package master

import (
	"slices"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// This file has the cases of publish other than the arrival of a stored message in a queue.

// publishUnlogged is publish for a message without a log entry. The last shard that receives the message releases
// its in-flight bytes.
func (c *localConn) publishUnlogged(s *outgoing) {
	if c.master.duplicates.resent(s) {
		c.duplicate(s)
		c.master.admission.release(s.size)
		return
	}
	c.traceTopics(s)
	c.publishInMemory(s, s.size, false)
	c.countMissing(s, nil)
}

func (c *localConn) traceTopics(s *outgoing) {
	for i := range s.topics {
		c.master.trace.published(s.topics[i].topic, s, c)
	}
}

// publishInMemory passes a message to the non-durable subscribers of its topics, and to the mailboxes that do not store it.
// Those share the in-flight bytes, and release them. arrived says whether a mailbox has received a stored copy.
func (c *localConn) publishInMemory(s *outgoing, bytes int64, arrived bool) {
	rest := s.boxes[s.stored:]
	each := bytes / int64(max(len(rest)+min(len(s.topics), 1), 1)) // a copy counts until its own shard has handled it
	bytes -= each * int64(len(rest))
	enqueued, targets := arrived || len(rest)+len(s.late) > 0, append(slices.Clip(s.boxes), s.late...)
	audit, published := c.master.duplicates.published.audit(s), forReplay(s.msg, s.topics)
	for i := len(s.topics) - 1; i >= 0; i-- {
		t := c.master.registry.currentTopic(s.topics[i].topic)
		if s.epoch.publish(t, published, targets, c, bytes, enqueued, audit) {
			bytes = 0
		}
	}
	for _, box := range rest {
		c.adviseQueue(s, box)
		box.enqueueVolatile(s.msg, c, each, s.failed)
	}
	if bytes > 0 {
		c.master.admission.release(bytes)
	}
}

// notStored returns the result of a send that the store has refused. A duplicate is confirmed.
func (c *localConn) notStored(s *outgoing, out *store.Outcome) error {
	switch {
	case out.Code != store.Duplicate:
		return broker.Errorf(broker.KindInternal, "send", "the message was not stored in %s: %v", s.msg.Destination, out.Code)
	case s.producer.New:
		return &broker.Error{Kind: broker.KindInvalidArgument, Op: "send", Detail: "message " + s.msg.ID, Err: errNumberUsed}
	}
	c.duplicate(s)
	return nil
}

// duplicate counts a message that is confirmed and dropped as a duplicate.
func (c *localConn) duplicate(s *outgoing) {
	l := c.master.registry.ledgerOf(s.msg.Destination)
	if l == nil && len(s.boxes) > 0 {
		l = &s.boxes[0].ledger
	}
	c.master.accounts.notEnqueued(ledger.Duplicate, s.msg.Destination, l, s.msg, c)
}

// countMissing counts a confirmed message without a target, and each target that was deleted
// before the log applied the message.
func (c *localConn) countMissing(s *outgoing, out *store.Outcome) {
	if to := s.msg.Destination; !s.hasTargets() {
		c.master.accounts.notEnqueued(ledger.NoRoute, to, c.master.registry.ledgerOf(to), s.msg, c)
	}
	for i, box := range s.boxes[:s.stored] {
		if out != nil && (i >= len(out.Seqs) || out.Seqs[i] == 0) {
			c.master.accounts.notEnqueued(ledger.DestinationDeleted, box.dest, box.topicLedger, s.msg, c)
		}
	}
}

// missed reports whether a target queue was deleted as inactive just before the message was
// applied.
func (s *outgoing) missed(out *store.Outcome) bool {
	for i, box := range s.boxes[:s.stored] {
		if i < len(out.Seqs) && out.Seqs[i] == 0 && box.lastUse.ended() {
			return true
		}
	}
	return out.Code == store.NoQueue && s.stored > 0 && s.boxes[0].lastUse.ended()
}

// A storedCopy is the position of a message in one mailbox.
type storedCopy struct {
	box  *mailbox
	lane uint8
	seq  uint64
}

// arriveOffline posts the copies for many mailboxes without consumers as one event. A mailbox gets a
// machine only if it has work for one, because the machines would take more memory than the copies.
func (s *shard) arriveOffline(m *message.Message, missing int, copies []storedCopy) {
	s.inbox.post(event{kind: evFunc, call: func() {
		now := s.now()
		for i, c := range copies {
			if box := c.box; !box.handlesArrivals() {
				box.tail = max(box.tail, c.seq)
				s.expireLater(box, m.Expiration, now)
			} else {
				s.handle(&event{kind: evArrive, box: box, msg: m, missing: missing, lane: c.lane, seq: c.seq})
			}
			if i%roundEvents == roundEvents-1 {
				s.dispatch()
			}
		}
	}})
}

// handlesArrivals reports whether the mailbox has work to do for each stored message that arrives.
func (b *mailbox) handlesArrivals() bool {
	p := b.policy()
	inUse := b.machine != nil || len(b.browsers) > 0
	return inUse || p.Advise.Delivery || p.Overflow == policy.OverflowDropOldest
}
