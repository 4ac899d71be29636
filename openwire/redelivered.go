package openwire

import (
	"strings"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/openwire/wire"
)

// A Java client remembers the messages that its connection has had, and refuses one that comes
// again after a failover. It does not say what became of it: the application may be done with it
// and only the acknowledgement got lost, or another consumer still works on it. ActiveMQ makes a
// dead letter of it. Here it stays with the client until that is known:
//
//   - An acknowledgement names it, as it came on the earlier connection. That may also happen
//     before the client refuses it.
//   - All consumers of the connection that take from its queue have gone on: they have
//     acknowledged a message that this connection brought. Where they do so one by one that says
//     nothing about others.
//
// If neither happens it comes again, marked, when the connection has ended. Where that will never be
// known, a dead letter keeps it, as in ActiveMQ:
//
//   - A consumer of its queue has ended that had not gone on, and may have left it undone, or one of
//     them works in transactions.
//   - The consumer that refused it has ended, and the next one refuses it, too: all of them would.
//   - It has come to its queue a second time: an operator has sent a dead letter back, for example.

const (
	maxTracked    = 10_000 // messages that were named and not refused yet
	maxReturned   = 10_000 // messages that were refused and went back
	maxUnfinished = 1000   // destinations where something may be undone
)

// had are the messages that the client had before this connection.
type seenMessages struct {
	numRejected atomic.Int32 // len(refused)

	mu         sync.Mutex
	rejected   map[copyKey]rejectedDuplicate
	acked      map[copyKey]struct{}             // acknowledged as an earlier connection brought them, and not refused
	returned   map[copyKey]struct{}             // refused by a consumer that has ended since
	unfinished map[message.Destination]struct{} // from where consumers took that ended and had not gone on
}

// A copyKey is a message in one queue, or for one consumer of a topic. Virtual topics and composite
// destinations make several copies with the same identifier.
type copyKey struct {
	messageKey
	from     message.Destination
	consumer wire.ConsumerID // of a topic
}

// copyOf returns which copy an acknowledgement is about that names a message.
func (k *consumer) copyOf(a *wire.MessageAck, id *wire.MessageID) copyKey {
	key := copyKey{messageKey: keyOf(id), from: k.from}
	if a.Destination != nil {
		key.from = fromDestination(a.Destination)
	}
	if key.from.Kind.IsTopic() {
		key.consumer = k.id
	}
	return key
}

// An undecided is a message that waits for a decision.
type rejectedDuplicate struct {
	consumer    *consumer
	delivery    uint64
	destination message.Destination
}

// A pace is how a consumer has acknowledged messages that this connection brought.
type progress = int32

const (
	progressUnknown    progress = iota // not at all, or one by one
	progressAcked                      // it goes on, and is done with what it had before
	progressTransacted                 // so it does, but what it had may have been rolled back
)

// duplicate reports whether a Java client refuses a message because it had it before.
func rejectsDuplicate(a *wire.MessageAck) bool {
	return a.AckType == wire.AckPoison && a.PoisonCause != nil &&
		(strings.HasPrefix(a.PoisonCause.Message, "Suppressing duplicate delivery on connection") ||
			strings.HasPrefix(a.PoisonCause.Message, "Duplicate non transacted delivery"))
}

// refuse returns what becomes of a message that the client had before.
func (c *connection) handleDuplicate(k *consumer, a *wire.MessageAck) broker.Outcome {
	delivery := c.delivery(a.LastMessageID.BrokerSequenceID)
	switch {
	case a.LastMessageID.ProducerID == nil:
		return broker.Outcome{Result: broker.Kept}
	case k.fresh(delivery):
		return broker.Outcome{Result: broker.Poisoned, Cause: "the client had it before it came to this queue again"}
	case k.acksIndividuallyInTransactions() && c.agreed.Version >= textViewVersion:
		c.aliases.add(keyOf(a.LastMessageID))
		return broker.Outcome{Result: broker.Returned}
	case delivery == 0:
		return broker.Outcome{Result: broker.Kept}
	}
	key, h := k.copyOf(a, a.LastMessageID), &c.seenMessages
	r := rejectedDuplicate{consumer: k, delivery: delivery, destination: key.from}
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, ok := h.acked[key]; ok {
		delete(h.acked, key)
		return broker.Outcome{Result: broker.Consumed}
	}
	if outcome, known := h.decideLocked(&r, c.consumersOf(nil)); known {
		return outcome
	}
	if _, wasReturned := h.returned[key]; wasReturned {
		delete(h.returned, key)
		return broker.Outcome{Result: broker.Poisoned, Cause: "the client had it before, and has refused it twice"}
	}
	if h.rejected == nil {
		h.rejected = make(map[copyKey]rejectedDuplicate)
	}
	h.rejected[key] = r
	h.numRejected.Store(int32(len(h.rejected)))
	return broker.Outcome{Result: broker.Kept}
}

func (k *consumer) fresh(delivery uint64) bool {
	k.calls.Lock()
	defer k.calls.Unlock()
	return k.sub != nil && k.sub.Fresh(delivery)
}

// decideLocked returns what becomes of a refused message, if the consumers of the connection let
// that be known.
func (h *seenMessages) decideLocked(r *rejectedDuplicate, all []*consumer) (outcome broker.Outcome, known bool) {
	outcome = broker.Outcome{Result: broker.Poisoned, Cause: "the client had it before, and may have failed at it"}
	for d := range h.unfinished {
		if consumesFrom(d, r.destination) {
			outcome = broker.Outcome{Result: broker.Poisoned, Cause: "the client had it before, and has closed a consumer that may have left it undone"}
		}
	}
	for _, k := range all {
		if k != r.consumer && !k.sharesQueue(r.destination) {
			continue
		}
		switch k.progress.Load() {
		case progressUnknown:
			return outcome, false
		case progressTransacted:
			outcome = broker.Outcome{Result: broker.Poisoned, Cause: "the client had it before, in a transaction that may have been rolled back"}
		}
	}
	return outcome, true
}

// shares reports whether a consumer may have had a message of a queue. Of a topic each has its
// own copies.
func (k *consumer) sharesQueue(d message.Destination) bool {
	return !k.browser && !d.Kind.IsTopic() && consumesFrom(k.from, d)
}

// takes reports whether a consumer of a destination, which may be several or a pattern, gets
// messages of another one.
func consumesFrom(from, d message.Destination) bool {
	all, err := from.Split()
	if err != nil {
		return false // it was refused
	}
	for _, part := range all {
		if part.Kind == d.Kind && broker.Match(part.Name, d.Name) {
			return true
		}
	}
	return false
}

// goOn is told of each acknowledgement that consumes messages, before it takes effect, and
// settles the refused ones that it decides.
func (c *connection) noteProgress(k *consumer, a *wire.MessageAck, transacted bool) {
	next := progressAcked
	if transacted {
		next = progressTransacted
	}
	onThisConnection := c.delivery(a.LastMessageID.BrokerSequenceID) != 0
	if onThisConnection && a.AckType != wire.AckIndividual && !k.pooled() && k.progress.Load() != next {
		k.progress.Store(next)
	}
	if !onThisConnection && !transacted {
		c.ackOldCopy(k, a, a.LastMessageID)
	}
	if a.FirstMessageID != nil && !transacted && c.delivery(a.FirstMessageID.BrokerSequenceID) == 0 {
		c.ackOldCopy(k, a, a.FirstMessageID)
	}
	c.settleDuplicates()
}

// pooled reports whether an application server gives the consumer's messages to several sessions at
// the same time: one that goes on says nothing about the others.
func (k *consumer) pooled() bool { return k.id.SessionID == -1 }

// name settles a message that the client had before and has acknowledged now.
func (c *connection) ackOldCopy(k *consumer, a *wire.MessageAck, id *wire.MessageID) {
	if !c.reconnected || id.ProducerID == nil {
		return
	}
	key, h := k.copyOf(a, id), &c.seenMessages
	h.mu.Lock()
	r, refused := h.rejected[key]
	if refused {
		h.dropLocked(key)
	} else if len(h.acked) < maxTracked {
		if h.acked == nil {
			h.acked = make(map[copyKey]struct{})
		}
		h.acked[key] = struct{}{}
	}
	h.mu.Unlock()
	if refused {
		r.settle(broker.Outcome{Result: broker.Consumed})
	}
}

func (h *seenMessages) dropLocked(key copyKey) {
	delete(h.rejected, key)
	h.numRejected.Store(int32(len(h.rejected)))
}

// decideRefused settles the refused messages of which it is known now what became of them.
func (c *connection) settleDuplicates() {
	h := &c.seenMessages
	if h.numRejected.Load() == 0 {
		return
	}
	all := c.consumersOf(nil)
	known := make(map[rejectedDuplicate]broker.Outcome)
	h.mu.Lock()
	for key, r := range h.rejected {
		if outcome, ok := h.decideLocked(&r, all); ok {
			known[r] = outcome
			h.dropLocked(key)
		}
	}
	h.mu.Unlock()
	for r, outcome := range known {
		r.settle(outcome)
	}
}

// settle tells the broker, unless the consumer has ended: then the message has gone back.
func (r *rejectedDuplicate) settle(outcome broker.Outcome) {
	r.consumer.calls.Lock()
	defer r.consumer.calls.Unlock()
	if r.consumer.sub != nil {
		r.consumer.sub.Settle(r.delivery, r.delivery, outcome, nil, nil)
	}
}

// leave is told that a consumer ends, which has seen the messages up to a broker sequence. What
// it had refused goes back.
func (h *seenMessages) consumerClosed(k *consumer, last int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if k.progress.Load() == progressUnknown && last != wire.NothingDelivered && !k.browser {
		h.markUnfinishedLocked(k.from)
	}
	for key, r := range h.rejected {
		if r.consumer == k {
			h.dropLocked(key)
			h.returnLocked(key)
		}
	}
}

// returnLocked notes that a refused message goes back.
func (h *seenMessages) returnLocked(key copyKey) {
	if h.returned == nil {
		h.returned = make(map[copyKey]struct{})
	}
	if len(h.returned) >= maxReturned {
		clear(h.returned) // what comes again is refused once more, and noted again
	}
	h.returned[key] = struct{}{}
}

// leaveUndoneLocked notes where a consumer may have left something undone.
func (h *seenMessages) markUnfinishedLocked(from message.Destination) {
	if h.unfinished == nil {
		h.unfinished = make(map[message.Destination]struct{})
	}
	if len(h.unfinished) >= maxUnfinished { // anywhere, then
		clear(h.unfinished)
		h.unfinished[message.Destination{Kind: message.Queue, Name: ">"}] = struct{}{}
		h.unfinished[message.Destination{Kind: message.Topic, Name: ">"}] = struct{}{}
	}
	h.unfinished[from] = struct{}{}
}
