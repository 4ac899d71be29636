package master

import (
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/broker/trace"
	"github.com/quorate/quorate/internal/message"
)

// A deadLetterRouter is the part of a master that decides where a dead letter goes, and where a retry returns
// it. The pending moves belong to the shards; see dlqMoves.
type deadLetterRouter struct{ master *master }

// moveToDLQ moves an undeliverable message to its dead letter queue, or discards it. The machine
// holds the entry until the move completes. by is the consumer that has caused the move, or nil.
func (s *shard) moveToDLQ(box *mailbox, e *queue.Entry, cause queue.Cause, by *trace.Label) {
	if e.Expires == rejectedExpiry && e.Note != "" {
		cause, e.Expires = queue.Rejected, 0
		if m, ok := e.Value.(*message.Message); ok {
			e.Expires = m.Expiration // the message may stay in its queue
		}
	}
	box.pendingMoves++
	put(&box.dying, e, nil)
	if e.Volatile {
		box.dyingBytes += e.Size
	}
	// A move to a queue reuses the stored body. A topic or a composite destination needs the body
	// in memory.
	needsBody := func(to message.Destination) bool { return to.Kind.IsTopic() || s.master.rules().routesDeadLetters(to) }
	if m, ok := e.Value.(*message.Message); ok && !(e.Bare && needsBody(box.fateOf(e, m, cause).to)) {
		s.moveMessageToDLQ(box, e, m, e.Bare, cause, by)
		return
	}
	s.loadForMove(box, e, func(m *message.Message) { s.moveMessageToDLQ(box, e, m, false, cause, by) })
}

// loadForMove reads the message of a pending move with its body, and passes it to fn. If the
// message no longer exists, it ends the move instead. The read may wait; see moveReads.
func (s *shard) loadForMove(box *mailbox, e *queue.Entry, fn func(*message.Message)) {
	box.reads.waiting = append(box.reads.waiting, request{box: box, query: &queue.Query{Entries: []*queue.Entry{e}}, key: box.offloaded, retry: true, then: func(p *page) {
		if len(p.entries) == 0 {
			// The message no longer exists. If it was persistent, it was counted when it left the
			// store. If it was non-persistent and offloaded to disk, it is lost.
			s.settleMoved(&exit{box: box, entry: e, reason: ledger.SpillLost})
			return
		}
		fn(p.entries[0].Value.(*message.Message))
	}})
	box.startReads()
}

// moveReads limits the bodies that a mailbox reads for its dead letters, because a whole prefetch can fail or expire at once.
type moveReads struct {
	waiting []request
	started map[*queue.Entry]int // the size of each message, until its move ends or its read fails
	bytes   int                  // the sum of started
}

// startReads starts the waiting reads up to maxDyingBytes, or all of them before an ended mailbox drops its offloaded messages.
func (b *mailbox) startReads() {
	r := &b.reads
	for len(r.waiting) > 0 && (r.bytes < maxDyingBytes || b.deleted.Load()) {
		e := r.waiting[0].query.Entries[0]
		put(&r.started, e, e.Size)
		r.bytes += e.Size
		b.shard.loader.inbox.post(r.waiting[0])
		r.waiting[0], r.waiting = request{}, r.waiting[1:]
	}
	if len(r.started) == 0 {
		*r = moveReads{}
	}
}

// endRead lets the next reads use the memory of e.
func (b *mailbox) endRead(e *queue.Entry) {
	b.reads.bytes -= b.reads.started[e]
	delete(b.reads.started, e)
	b.startReads()
}

// moveMessageToDLQ continues moveToDLQ. bare means that m lacks its body.
func (s *shard) moveMessageToDLQ(box *mailbox, e *queue.Entry, m *message.Message, bare bool, cause queue.Cause, by *trace.Label) {
	if cause == queue.AfterPurge {
		s.moves.add(s, dlqMove{box: box, entry: e, msg: m, reason: ledger.Purged, bin: box.purgeBin})
		return
	}
	fate := box.fateOf(e, m, cause)
	to := fate.to
	failed := cause == queue.Rejected || cause == queue.Exhausted
	if failed && to.IsZero() && !fate.discarded {
		s.hold(box, e, "A consumer rejected a message that has no further dead letter queue: the message stays in its queue")
		return
	}
	b := dlqMove{box: box, entry: e, msg: m, bare: bare, reason: deadLetterReasons[cause].moved, actor: by, cause: causeText(m, e, box, cause), fate: fate, unreported: &cause}
	if to.IsZero() {
		b.reason = deadLetterReasons[cause].discarded
		duplicate := cause == queue.Rejected && !e.Volatile && strings.HasPrefix(e.Note, broker.CauseDuplicate)
		if duplicate || cause == queue.Overflow && box.binsOverflow(e, m) {
			s.moveToBin(b)
		} else {
			s.moves.add(s, b)
		}
		return
	}
	if start := &box.startExcess; cause == queue.Overflow && (start.messages > 0 || start.bytes > 0) {
		*start, b.startExcess = start.minus(pendingVolume(e, m)), true
	}
	s.addDeadLetter(b)
}

// passOnStartExcess adds a dead letter to the start excess of its targets, so that the bin keeps the
// message that the letter displaces there; see binsOverflow.
func (b *dlqMove) passOnStartExcess() {
	if !b.startExcess || b.letter == nil { // a move that only goes to the bin has no letter
		return
	}
	b.startExcess = false // the move may be retried
	v := storedVolume(b.entry, b.letter)
	for _, box := range b.to.boxes {
		if box.policy().Overflow == policy.OverflowDropOldest {
			box.shard.inbox.post(event{kind: evFunc, box: box, call: func() { box.startExcess = box.startExcess.plus(v) }})
		}
	}
}

// addDeadLetter resolves the destination of a dead letter, and queues its move.
func (s *shard) addDeadLetter(b dlqMove) {
	letter := deadLetter(s.master.identities.asCopy(b.msg), b.box, b.fate, b.cause, s.master.now())
	if retryable(b.msg) && s.master.deadLetters.keepsOriginIn(b.box.dest, b.box.dest, b.msg) {
		keepOrigin(letter, b.msg)
	} else if b.box.durable != nil && !b.box.isOriginOf(letter) { // the rule that led to the subscription is gone
		letter.Properties = append(letter.Properties, message.Property{Name: propTopic, Value: b.box.dest.Name})
	} else if b.box.dest.Kind == message.Queue && hasWildcard(b.box.dest.Name) {
		seen := s.master.router.asDelivered(b.box.dest, b.msg)
		from := seen.Original
		if seen.Destination.Kind == message.Topic && session.IsQueue(b.box.dest.Name) { // see VirtualTopic.Original
			from = seen.Destination
		}
		if from.Kind == message.Topic {
			letter.Properties = append(letter.Properties, message.Property{Name: propTopic, Value: from.Name})
		}
	}
	b.letter = b.box.withDelay(letter, b.entry)
	s.resolveDLQ(b)
}

// deadLetterReasons maps each cause to two exit reasons: one if the message is dead-lettered, and
// one if it is discarded.
var deadLetterReasons = [...]struct{ moved, discarded ledger.Reason }{
	queue.Expired:   {ledger.Expired, ledger.ExpiredDiscarded},
	queue.Exhausted: {ledger.RedeliveryLimit, ledger.FailedDiscarded},
	queue.Rejected:  {ledger.Rejected, ledger.FailedDiscarded},
	queue.Overflow:  {ledger.QueueFull, ledger.QueueFullDiscarded},
}
