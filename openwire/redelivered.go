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
	maxNamed    = 10_000 // messages that were named and not refused yet
	maxReturned = 10_000 // messages that were refused and went back
	maxUndone   = 1000   // destinations where something may be undone
)

// had are the messages that the client had before this connection.
type had struct {
	waiting atomic.Int32 // len(refused)

	mu       sync.Mutex
	refused  map[copyKey]undecided
	named    map[copyKey]struct{}             // acknowledged as an earlier connection brought them, and not refused
	returned map[copyKey]struct{}             // refused by a consumer that has ended since
	undone   map[message.Destination]struct{} // from where consumers took that ended and had not gone on
}

// A copyKey is a message in one queue, or for one consumer of a topic. Virtual topics and composite
// destinations make several copies with the same identifier.
type copyKey struct {
	messageKey
	from message.Destination
	by   wire.ConsumerID // of a topic
}

// copyOf returns which copy an acknowledgement is about that names a message.
func (k *consumer) copyOf(a *wire.MessageAck, id *wire.MessageID) copyKey {
	key := copyKey{messageKey: keyOf(id), from: k.from}
	if a.Destination != nil {
		key.from = from(a.Destination)
	}
	if key.from.Kind.IsTopic() {
		key.by = k.id
	}
	return key
}

// An undecided is a message that waits for a decision.
type undecided struct {
	by       *consumer
	delivery uint64
	from     message.Destination
}

// A pace is how a consumer has acknowledged messages that this connection brought.
type pace = int32

const (
	paceUnknown      pace = iota // not at all, or one by one
	paceOn                       // it goes on, and is done with what it had before
	paceTransactions             // so it does, but what it had may have been rolled back
)

// duplicate reports whether a Java client refuses a message because it had it before.
func duplicate(a *wire.MessageAck) bool {
	return a.AckType == wire.AckPoison && a.PoisonCause != nil &&
		(strings.HasPrefix(a.PoisonCause.Message, "Suppressing duplicate delivery on connection") ||
			strings.HasPrefix(a.PoisonCause.Message, "Duplicate non transacted delivery"))
}

// refuse returns what becomes of a message that the client had before.
func (c *conversation) refuse(k *consumer, a *wire.MessageAck) broker.Outcome {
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
	key, h := k.copyOf(a, a.LastMessageID), &c.had
	r := undecided{by: k, delivery: delivery, from: key.from}
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, ok := h.named[key]; ok {
		delete(h.named, key)
		return broker.Outcome{Result: broker.Consumed}
	}
	if how, known := h.decideLocked(&r, c.ofSession(nil)); known {
		return how
	}
	if _, again := h.returned[key]; again {
		delete(h.returned, key)
		return broker.Outcome{Result: broker.Poisoned, Cause: "the client had it before, and has refused it twice"}
	}
	if h.refused == nil {
		h.refused = make(map[copyKey]undecided)
	}
	h.refused[key] = r
	h.waiting.Store(int32(len(h.refused)))
	return broker.Outcome{Result: broker.Kept}
}

func (k *consumer) fresh(delivery uint64) bool {
	k.calls.Lock()
	defer k.calls.Unlock()
	return k.sub != nil && k.sub.Fresh(delivery)
}

// decideLocked returns what becomes of a refused message, if the consumers of the connection let
// that be known.
func (h *had) decideLocked(r *undecided, all []*consumer) (how broker.Outcome, known bool) {
	how = broker.Outcome{Result: broker.Poisoned, Cause: "the client had it before, and may have failed at it"}
	for d := range h.undone {
		if takes(d, r.from) {
			how = broker.Outcome{Result: broker.Poisoned, Cause: "the client had it before, and has closed a consumer that may have left it undone"}
		}
	}
	for _, k := range all {
		if k != r.by && !k.shares(r.from) {
			continue
		}
		switch k.pace.Load() {
		case paceUnknown:
			return how, false
		case paceTransactions:
			how = broker.Outcome{Result: broker.Poisoned, Cause: "the client had it before, in a transaction that may have been rolled back"}
		}
	}
	return how, true
}

// shares reports whether a consumer may have had a message of a queue. Of a topic each has its
// own copies.
func (k *consumer) shares(d message.Destination) bool {
	return !k.browser && !d.Kind.IsTopic() && takes(k.from, d)
}

// takes reports whether a consumer of a destination, which may be several or a pattern, gets
// messages of another one.
func takes(from, d message.Destination) bool {
	all, err := from.Split()
	if err != nil {
		return false // it was refused
	}
	for _, one := range all {
		if one.Kind == d.Kind && broker.Match(one.Name, d.Name) {
			return true
		}
	}
	return false
}

// goOn is told of each acknowledgement that consumes messages, before it takes effect, and
// settles the refused ones that it decides.
func (c *conversation) goOn(k *consumer, a *wire.MessageAck, transacted bool) {
	pace := paceOn
	if transacted {
		pace = paceTransactions
	}
	brought := c.delivery(a.LastMessageID.BrokerSequenceID) != 0
	if brought && a.AckType != wire.AckIndividual && !k.pooled() && k.pace.Load() != pace {
		k.pace.Store(pace)
	}
	if !brought && !transacted {
		c.name(k, a, a.LastMessageID)
	}
	if a.FirstMessageID != nil && !transacted && c.delivery(a.FirstMessageID.BrokerSequenceID) == 0 {
		c.name(k, a, a.FirstMessageID)
	}
	c.decideRefused()
}

// pooled reports whether an application server gives the consumer's messages to several sessions at
// the same time: one that goes on says nothing about the others.
func (k *consumer) pooled() bool { return k.id.SessionID == -1 }

// name settles a message that the client had before and has acknowledged now.
func (c *conversation) name(k *consumer, a *wire.MessageAck, id *wire.MessageID) {
	if !c.again || id.ProducerID == nil {
		return
	}
	key, h := k.copyOf(a, id), &c.had
	h.mu.Lock()
	r, refused := h.refused[key]
	if refused {
		h.dropLocked(key)
	} else if len(h.named) < maxNamed {
		if h.named == nil {
			h.named = make(map[copyKey]struct{})
		}
		h.named[key] = struct{}{}
	}
	h.mu.Unlock()
	if refused {
		r.settle(broker.Outcome{Result: broker.Consumed})
	}
}

func (h *had) dropLocked(key copyKey) {
	delete(h.refused, key)
	h.waiting.Store(int32(len(h.refused)))
}

// decideRefused settles the refused messages of which it is known now what became of them.
func (c *conversation) decideRefused() {
	h := &c.had
	if h.waiting.Load() == 0 {
		return
	}
	all := c.ofSession(nil)
	known := make(map[undecided]broker.Outcome)
	h.mu.Lock()
	for key, r := range h.refused {
		if how, ok := h.decideLocked(&r, all); ok {
			known[r] = how
			h.dropLocked(key)
		}
	}
	h.mu.Unlock()
	for r, how := range known {
		r.settle(how)
	}
}

// settle tells the broker, unless the consumer has ended: then the message has gone back.
func (r *undecided) settle(how broker.Outcome) {
	r.by.calls.Lock()
	defer r.by.calls.Unlock()
	if r.by.sub != nil {
		r.by.sub.Settle(r.delivery, r.delivery, how, nil, nil)
	}
}

// leave is told that a consumer ends, which has seen the messages up to a broker sequence. What
// it had refused goes back.
func (h *had) leave(k *consumer, last int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if k.pace.Load() == paceUnknown && last != wire.NothingDelivered && !k.browser {
		h.leaveUndoneLocked(k.from)
	}
	for key, r := range h.refused {
		if r.by == k {
			h.dropLocked(key)
			h.returnLocked(key)
		}
	}
}

// returnLocked notes that a refused message goes back.
func (h *had) returnLocked(key copyKey) {
	if h.returned == nil {
		h.returned = make(map[copyKey]struct{})
	}
	if len(h.returned) >= maxReturned {
		clear(h.returned) // what comes again is refused once more, and noted again
	}
	h.returned[key] = struct{}{}
}

// leaveUndoneLocked notes where a consumer may have left something undone.
func (h *had) leaveUndoneLocked(from message.Destination) {
	if h.undone == nil {
		h.undone = make(map[message.Destination]struct{})
	}
	if len(h.undone) >= maxUndone { // anywhere, then
		clear(h.undone)
		h.undone[message.Destination{Kind: message.Queue, Name: ">"}] = struct{}{}
		h.undone[message.Destination{Kind: message.Topic, Name: ">"}] = struct{}{}
	}
	h.undone[from] = struct{}{}
}
