package openwire

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/openwire/wire"
)

// overlaps recovers the messages of a Java consumer that works in a second XA branch while its first is unresolved. The
// consumer has one list of received messages. The second range therefore begins with a message of the first branch, and
// the broker refuses it. The commit of the first branch clears the list, so the rollback of the second redelivers nothing.
//
// The messages of the refused range go back to their queue at least strayWait after that commit, unless the client has
// reported their rollback or acknowledged them again.
type overlaps struct {
	refused  map[uint64]*refusedDelivery
	returned atomic.Bool // the client may reject a returned message as a duplicate
}

type refusedDelivery struct {
	first   uint64 // the first delivery of its range; 0 once that one is settled
	retried bool   // the client had reported a rollback before, so a further report does not show
}

// noteOverlap records the deliveries of a refused range, if they lack its first delivery. The caller holds k.calls.
func (k *consumer) noteOverlap(a *wire.MessageAck, list []broker.Unacked, tx *broker.Tx) {
	o := &k.acks.overlaps
	first, last := k.delivery(a.FirstMessageID, nil), k.delivery(a.LastMessageID, a.Destination)
	if 0 < first && first < last { // list omits the deliveries that may await their redelivery
		list = k.unacked(first, last, tx)
	}
	settledOldCopy := first <= k.acks.old.adopted && !k.sub.Holds(first) // explains the missing delivery
	if _, has := find(list, first); has || settledOldCopy || len(list) == 0 {
		return
	}
	if len(o.refused) == 0 {
		o.refused = make(map[uint64]*refusedDelivery)
		time.AfterFunc(strayWait, k.sweepOverlaps)
	}
	for _, u := range list {
		o.refused[u.ID] = &refusedDelivery{first, u.Retrying}
	}
}

// sweepOverlaps returns the deliveries that the client has dropped. It repeats while any delivery is undecided.
func (k *consumer) sweepOverlaps() {
	k.calls.Lock()
	defer k.calls.Unlock()
	if k.closed.Load() || k.c.Turns.Closed() {
		return
	}
	o := &k.acks.overlaps
	for _, id := range slices.Sorted(maps.Keys(o.refused)) {
		switch r, held := o.refused[id], k.unacked(id, id, nil); {
		case len(held) == 0 || held[0].Retrying && !r.retried:
			delete(o.refused, id)
		case r.first == 0:
			delete(o.refused, id)
			o.returned.Store(true)
			k.sub.Settle(id, id, broker.Outcome{Result: broker.Returned}, nil, nil)
		case !k.sub.Holds(r.first):
			r.first = 0
		}
	}
	if len(o.refused) > 0 {
		time.AfterFunc(strayWait, k.sweepOverlaps)
	}
}

// followsOverlap reports whether sweepOverlaps may have returned a message that k has received from d. The consumers of
// a queue on one connection share the client's duplicate detection.
func (k *consumer) followsOverlap(d message.Destination) bool {
	return slices.ContainsFunc(k.c.consumersOf(nil), func(other *consumer) bool {
		return other.acks.overlaps.returned.Load() && (other == k || other.sharesQueue(d))
	})
}
