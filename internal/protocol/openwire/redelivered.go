package openwire

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// A Java client remembers the messages that it has received. If a message is redelivered after a
// failover, the client rejects it as a duplicate, without reporting whether the application
// finished processing the first delivery. Perhaps only the acknowledgement was lost, or perhaps
// another consumer is still working on the message. ActiveMQ dead-letters such a message.
//
// If the first copy may belong to a transaction, the client gets the message again at once, under an alias. That
// transaction has not committed, or the message would be gone, and only one commit can consume the message.
//
// Otherwise the message stays assigned to the client until one of these events:
//
//   - The client shows that it uses transactions; see mayBeInTransactionLocked.
//   - The client acknowledges the copy from the earlier connection. The message is then consumed.
//     The acknowledgement may also arrive before the rejection.
//   - Every consumer of the message's queue on this connection has made progress, which means that
//     it has acknowledged a message that was delivered on this connection. No consumer can then
//     still be working on the rejected message. The message is dead-lettered, because the
//     application may have failed to process it. Individual acknowledgements do not count as
//     progress, because they say nothing about other messages. A connection consumer cannot show
//     progress, so the broker waits for it only for pooledWait.
//
// A consumer that acknowledges in batches gets the message again under an alias instead of a dead
// letter. It has processed most such messages, and JMS lets it receive duplicates [JMS 1.1 §4.4.11].
//
// If none of that happens, the message is redelivered with the redelivered flag after the connection
// closes. The message is also dead-lettered, as in ActiveMQ, in these cases:
//
//   - A consumer of its queue closed without making progress and may have left the message
//     unfinished.
//   - The consumer that rejected it has closed, and the next consumer rejects it too. Every further
//     consumer would do the same.
//   - The client rejects maxAliases aliases, or its protocol version has none.
//   - The message has entered its queue a second time, for example because an operator moved it
//     back from the dead letter queue.

const (
	maxTracked    = 10_000 // limit on tracked messages, such as those in seenMessages.acked
	maxReturned   = 10_000 // limit on seenMessages.returned
	maxUnfinished = 1000   // limit on seenMessages.unfinished
	maxAliases    = 3      // limit on the rejected aliases of one message
)

// pooledWait is the time for a session of an application server to finish the first copy of a rejected message.
const pooledWait = 30 * time.Second

// seenMessages tracks the messages that the client received before this connection.
type seenMessages struct {
	numRejected atomic.Int32 // len(rejected)
	transacts   atomic.Bool  // see noteTransactions

	mu         sync.Mutex
	rejected   map[copyKey]rejectedDuplicate
	acked      map[copyKey]struct{}             // the old copy was acknowledged, and the new copy is not yet rejected
	returned   map[copyKey]struct{}             // rejected by a consumer that has since closed
	unfinished map[message.Destination]struct{} // destinations of consumers that closed without making progress
	aliases    map[messageKey]int               // the number of rejected aliases
}

// A copyKey identifies a message in one queue, or for one consumer of a topic. Virtual topics and
// composite destinations create several copies with the same message ID.
type copyKey struct {
	messageKey
	from     message.Destination
	consumer wire.ConsumerID // set only for a topic
}

// copyOf returns the key of the copy of message id that the acknowledgement refers to.
func (k *consumer) copyOf(a *wire.MessageAck, id *wire.MessageID) copyKey {
	key := copyKey{messageKey: keyOf(id), from: k.destinationOf(a)}
	if key.from.Name = shortened(key.from.Name, maxProducerName); key.from.Kind.IsTopic() {
		key.consumer = k.id
	}
	return key
}

func (k *consumer) destinationOf(a *wire.MessageAck) message.Destination {
	if a.Destination != nil {
		return fromDestination(a.Destination)
	}
	return k.from
}

// A rejectedDuplicate is a message that the client has rejected as a duplicate and whose outcome is
// still open.
type rejectedDuplicate struct {
	consumer    *consumer
	delivery    uint64
	destination message.Destination
	key         messageKey
	overdue     time.Time // the end of pooledWait
}

// A progress describes how a consumer has acknowledged messages that were delivered on this
// connection.
type progress = int32

const (
	progressUnknown    progress = iota // not at all, or only individually
	progressModeOpen                   // once, in a way that does not show whether the consumer acknowledges in batches
	progressAcked                      // outside a transaction, so the consumer has finished with its earlier messages
	progressTransacted                 // in a transaction, so its earlier messages may have been rolled back
)

// An ackMode describes how a consumer has consumed its latest message, whichever connection has delivered it.
type ackMode = int32

const (
	modeUnknown ackMode = iota
	modePlain           // outside a transaction
	modeTransacted
)

// duplicateCauses are the beginnings of the texts with which ActiveMQ's clients reject a duplicate.
var duplicateCauses = []string{wording.SuppressedDuplicate, wording.UntransactedDuplicate, wording.PooledDuplicate}

// rejectsDuplicate reports whether a is a client's rejection of a message that it has already
// received.
func rejectsDuplicate(a *wire.MessageAck) bool {
	return a.AckType == wire.AckPoison && a.PoisonCause != nil &&
		slices.ContainsFunc(duplicateCauses, func(cause string) bool { return strings.HasPrefix(a.PoisonCause.Message, cause) })
}

// handleDuplicate returns the outcome for a message that the client has rejected as a duplicate.
func (c *connection) handleDuplicate(k *consumer, a *wire.MessageAck) broker.Outcome {
	delivery := c.delivery(a.LastMessageID.BrokerSequenceID)
	switch {
	case a.LastMessageID.ProducerID == nil:
		return broker.Outcome{Result: broker.Kept}
	case k.fresh(delivery):
		return giveUp(" after it re-entered this queue")
	case hasAlias(a.LastMessageID) && c.seenMessages.countAlias(keyOf(a.LastMessageID)) >= maxAliases:
		return giveUp(" under several identities")
	case k.acks.mode.Load() == modeTransacted:
		return c.deliverAgain(keyOf(a.LastMessageID))
	case delivery == 0:
		return broker.Outcome{Result: broker.Kept}
	}
	key, h := k.copyOf(a, a.LastMessageID), &c.seenMessages
	r := rejectedDuplicate{consumer: k, delivery: delivery, destination: k.destinationOf(a), key: key.messageKey, overdue: time.Now().Add(pooledWait)}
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
		return giveUp(" twice")
	}
	if h.rejected == nil {
		h.rejected = make(map[copyKey]rejectedDuplicate)
	}
	h.rejected[key] = r
	h.numRejected.Store(int32(len(h.rejected)))
	if k.pooled() {
		time.AfterFunc(pooledWait, c.settleDuplicates)
	}
	return broker.Outcome{Result: broker.Kept}
}

func hasAlias(id *wire.MessageID) bool {
	_, isAlias := cutAlias(id.ProducerID.ConnectionID)
	return isAlias
}

// countAlias records the rejection of an alias, and returns how many the message has had.
func (h *seenMessages) countAlias(key messageKey) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, known := h.aliases[key]; h.aliases == nil || !known && len(h.aliases) >= maxTracked {
		h.aliases = make(map[messageKey]int)
	}
	h.aliases[key]++
	return h.aliases[key]
}

// deliverAgain returns the outcome that gives a rejected duplicate another delivery, which the client accepts.
func (c *connection) deliverAgain(key messageKey) broker.Outcome {
	if c.agreed.Version < textViewVersion {
		return giveUp(", and may not have processed the first delivery")
	}
	c.aliases.add(key)
	return broker.Outcome{Result: broker.Returned}
}

// noteTransactions records that the client may have received messages in a transaction that does not commit, although
// none of its open consumers may show that.
func (c *connection) noteTransactions() {
	if h := &c.seenMessages; !h.transacts.Load() && !h.transacts.Swap(true) {
		c.settleDuplicates()
	}
}

// giveUp returns the outcome that dead-letters a rejected duplicate.
func giveUp(why string) broker.Outcome {
	return broker.Outcome{Result: broker.Poisoned, Cause: broker.CauseDuplicate + why}
}

func (k *consumer) fresh(delivery uint64) bool {
	k.calls.Lock()
	defer k.calls.Unlock()
	return k.sub != nil && k.sub.Fresh(delivery)
}

// decideLocked returns the outcome for a rejected duplicate. known is false while a consumer may still be
// processing the first delivery outside a transaction.
func (h *seenMessages) decideLocked(r *rejectedDuplicate, all []*consumer) (outcome broker.Outcome, known bool) {
	c := r.consumer.c
	holders := slices.DeleteFunc(slices.Clone(all), func(k *consumer) bool { return k != r.consumer && !k.sharesQueue(r.destination) })
	if h.mayBeInTransactionLocked(r, holders) {
		return c.deliverAgain(r.key), true
	}
	if slices.ContainsFunc(holders, r.awaits) {
		return outcome, false
	}
	needsAlias := func(k *consumer) bool { return k.lazy.Load() || k.pooled() && k.acks.mode.Load() == modeUnknown }
	switch {
	case slices.ContainsFunc(holders, needsAlias):
		return c.deliverAgain(r.key), true
	case h.isUnfinishedLocked(r.destination):
		return giveUp(", and closed a consumer that may not have finished processing it"), true
	}
	return giveUp(", and may have failed to process the first delivery"), true
}

// mayBeInTransactionLocked reports whether the first copy may belong to a transaction. holders are the open consumers
// that may have received it. Where a consumer has not shown its mode, the rest of the connection decides.
func (h *seenMessages) mayBeInTransactionLocked(r *rejectedDuplicate, holders []*consumer) bool {
	anyHas := func(mode ackMode) bool {
		return slices.ContainsFunc(holders, func(k *consumer) bool { return k.acks.mode.Load() == mode })
	}
	unknown := anyHas(modeUnknown) || h.isUnfinishedLocked(r.destination)
	return anyHas(modeTransacted) || unknown && h.transacts.Load()
}

// awaits reports whether k may still be processing the first copy.
func (r *rejectedDuplicate) awaits(k *consumer) bool {
	if k.pooled() {
		return time.Now().Before(r.overdue)
	}
	progress := k.progress.Load()
	return progress == progressUnknown || progress == progressModeOpen
}

// isUnfinishedLocked reports whether a closed consumer may have left a message of d unfinished.
func (h *seenMessages) isUnfinishedLocked(d message.Destination) bool {
	for from := range h.unfinished {
		if consumesFrom(from, d) {
			return true
		}
	}
	return false
}

// sharesQueue reports whether the consumer may have received a message of queue d. It returns false
// for a topic, because each topic consumer has its own copies.
func (k *consumer) sharesQueue(d message.Destination) bool {
	return !k.browser && !d.Kind.IsTopic() && consumesFrom(k.from, d)
}

// consumesFrom reports whether a consumer of from, which may be a composite destination or a
// wildcard, receives messages of d.
func consumesFrom(from, d message.Destination) bool {
	all, err := from.Split()
	if err != nil {
		return false // the broker has refused this subscription
	}
	for _, part := range all {
		if part.Kind == d.Kind && wildcard.Match(part.Name, d.Name) {
			return true
		}
	}
	return false
}

// noteProgress is called for each acknowledgement that consumes messages, before the
// acknowledgement takes effect. It settles the rejected duplicates whose outcome the
// acknowledgement decides.
func (c *connection) noteProgress(k *consumer, a *wire.MessageAck, transacted bool) {
	next, mode := progressAcked, modePlain
	switch {
	case transacted:
		next, mode = progressTransacted, modeTransacted
	case k.leavesModeOpen(a):
		next = progressModeOpen
	}
	if k.acks.mode.Load() != mode {
		k.acks.mode.Store(mode)
	}
	onThisConnection := c.delivery(a.LastMessageID.BrokerSequenceID) != 0
	if onThisConnection && a.AckType != wire.AckIndividual && !k.pooled() && k.progress.Load() != next {
		k.progress.Store(next)
	}
	if c.reconnected && !transacted && k.acknowledgesLazily(a) {
		k.lazy.Store(true)
	}
	if !onThisConnection && !transacted {
		c.ackOldCopy(k, a, a.LastMessageID)
	}
	if a.FirstMessageID != nil && !transacted && c.delivery(a.FirstMessageID.BrokerSequenceID) == 0 {
		c.ackOldCopy(k, a, a.FirstMessageID)
	}
	c.settleDuplicates()
}

// leavesModeOpen reports whether a is the first acknowledgement of a consumer of unknown mode, and covers one message. A
// consumer with optimizeAcknowledge begins like that too, because its timeout passes during a failover.
func (k *consumer) leavesModeOpen(a *wire.MessageAck) bool {
	if !k.batches.unknownMode || a.MessageCount != 1 || k.progress.Load() != progressUnknown {
		return false
	}
	k.calls.Lock()
	defer k.calls.Unlock()
	return k.pull == nil // a consumer that pulls never acknowledges in batches
}

// acknowledgesLazily reports whether a comes from a consumer with optimizeAcknowledge, or may come from a DUPS_OK subscriber.
func (k *consumer) acknowledgesLazily(a *wire.MessageAck) bool {
	return k.batches.optimized || a.MessageCount > 1 && (k.from.Kind.IsTopic() || k.batches.unknownMode)
}

// pooled reports whether an application server distributes the consumer's messages to several
// concurrent sessions. Progress in one of these sessions says nothing about the others.
func (k *consumer) pooled() bool { return k.id.SessionID == pooledSession }

// pooledSession is the session number of connection consumers. Any session may process their messages.
const pooledSession = -1

// ackOldCopy handles the acknowledgement of a message that was delivered on an earlier connection.
// If the client has already rejected the new copy, that copy is consumed. Otherwise the
// acknowledgement is recorded.
func (c *connection) ackOldCopy(k *consumer, a *wire.MessageAck, id *wire.MessageID) {
	if !c.reconnected || id.ProducerID == nil || k.browser || k.closed.Load() || k.doubtsOldCopies.Load() { // a ConsumerControl provokes the acknowledgement of unfinished messages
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

// settleDuplicates settles the rejected duplicates whose outcome is now known.
func (c *connection) settleDuplicates() {
	h := &c.seenMessages
	if h.numRejected.Load() == 0 || c.Turns.Closed() {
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
	byDelivery := func(a, b rejectedDuplicate) int { return cmp.Compare(a.delivery, b.delivery) }
	for _, r := range slices.SortedFunc(maps.Keys(known), byDelivery) { // the dead letters keep their order
		r.settle(known[r])
	}
}

// settle reports the outcome to the broker. If the consumer has closed, the message is already back
// in its queue.
func (r *rejectedDuplicate) settle(outcome broker.Outcome) {
	r.consumer.calls.Lock()
	defer r.consumer.calls.Unlock()
	if r.consumer.sub != nil {
		r.consumer.sub.Settle(r.delivery, r.delivery, outcome, nil, nil)
	}
}

// consumerClosed records that a consumer is closing after it has seen the messages up to the broker
// sequence last. The duplicates that it rejected go back to their queue.
func (h *seenMessages) consumerClosed(k *consumer, last int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if k.acks.mode.Load() == modeTransacted {
		h.transacts.Store(true)
	}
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

// returnLocked records that a rejected duplicate goes back to its queue.
func (h *seenMessages) returnLocked(key copyKey) {
	if h.returned == nil {
		h.returned = make(map[copyKey]struct{})
	}
	if len(h.returned) >= maxReturned {
		clear(h.returned) // a forgotten message is rejected once more and recorded again
	}
	h.returned[key] = struct{}{}
}

// markUnfinishedLocked records a destination in which a consumer may have left a message
// unfinished.
func (h *seenMessages) markUnfinishedLocked(from message.Destination) {
	if h.unfinished == nil {
		h.unfinished = make(map[message.Destination]struct{})
	}
	if len(h.unfinished) >= maxUnfinished { // too many to track: mark every destination
		clear(h.unfinished)
		h.unfinished[message.Destination{Kind: message.Queue, Name: ">"}] = struct{}{}
		h.unfinished[message.Destination{Kind: message.Topic, Name: ">"}] = struct{}{}
	}
	h.unfinished[from] = struct{}{}
}
