package amqp

import (
	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/amqp"
)

// AMQP has no redelivered flag, so a possible redelivery is signalled by a non-zero delivery-count.
// After a failover, every message in a queue has a count of at least 1, and Qpid JMS with
// maxRedeliveries=0 refuses them all. If the client refuses a message whose count is non-zero only
// because of a failover, the broker therefore delivers the message again with a count of 0
// ("without the flag").

// maxUnflagged limits how many refused messages a consumer remembers in order to redeliver them
// without the redelivered flag. At the limit, the consumer forgets these messages, so they are
// delivered with the flag and refused once more.
const maxUnflagged = 10_000

// A messageRef identifies a message by its queue and its sequence number in that queue.
type messageRef struct{ queue, seq uint64 }

// refusesRedelivery reports whether state is the outcome with which a client refuses a message that
// was redelivered too often.
func refusesRedelivery(state wire.State) bool {
	m, ok := state.(*wire.Modified)
	return ok && m.DeliveryFailed && m.UndeliverableHere
}

// clearFlag arranges for the next delivery of a message to omit the redelivered flag. connection.mu
// is held.
func (k *consumer) clearFlag(p messageRef) {
	if k.unflagged == nil || len(k.unflagged) >= maxUnflagged {
		k.unflagged = make(map[messageRef]struct{})
	}
	k.unflagged[p] = struct{}{}
}

// applyFlag returns the delivery as the client should see it. If the delivery is flagged as
// redelivered only because of a failover, applyFlag also returns a reference to the message.
// connection.mu is held.
func (k *consumer) applyFlag(d *broker.Delivery) (messageRef, *broker.Delivery) {
	if !d.Inherited {
		return messageRef{}, d
	}
	var p messageRef
	p.queue, p.seq = d.Number()
	if _, ok := k.unflagged[p]; !ok {
		return p, d
	}
	delete(k.unflagged, p)
	plain := *d
	plain.Redelivered = false
	return messageRef{}, &plain
}
