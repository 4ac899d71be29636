package amqp

import (
	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/broker"
)

// AMQP has no mark for what may have come before but a delivery-count. After a failover that is 1 for the whole queue, and Qpid JMS with
// maxRedeliveries=0 refuses all of it. What it refuses comes again without the mark.

// maxSpared is how many messages a consumer has at most that are to come without the mark. Others are refused once more.
const maxSpared = 10_000

// A place is a queue and the number of a message there.
type place struct{ queue, seq uint64 }

// spurns reports whether a client refuses a message as one that has come too often.
func spurns(state wire.State) bool {
	m, ok := state.(*wire.Modified)
	return ok && m.DeliveryFailed && m.UndeliverableHere
}

// spare has a message come without the mark. conversation.mu is held.
func (k *consumer) spare(p place) {
	if k.spared == nil || len(k.spared) >= maxSpared {
		k.spared = make(map[place]struct{})
	}
	k.spared[p] = struct{}{}
}

// mark returns a delivery as the client is to see it, and its place if a failover is all that it is marked for. conversation.mu is held.
func (k *consumer) mark(d *broker.Delivery) (place, *broker.Delivery) {
	if !d.Inherited {
		return place{}, d
	}
	var p place
	p.queue, p.seq = d.Number()
	if _, ok := k.spared[p]; !ok {
		return p, d
	}
	delete(k.spared, p)
	plain := *d
	plain.Redelivered = false
	return place{}, &plain
}
