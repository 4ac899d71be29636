package openwire

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/message"
)

// overlaps recovers the messages of a Java consumer that works in a second XA branch while its first is unresolved. The
// consumer has one list of received messages. The second range therefore begins with a message of the first branch, and
// the broker refuses it. The commit of the first branch clears the list, so the rollback of the second redelivers nothing.
//
// The messages of the refused range go back to their queue at least strayWait after that commit, unless the client has
// reported their rollback or acknowledged them again.
type overlaps struct {
	refused  map[uint64]uint64 // for each delivery, the first one of its range; 0 once that one is settled
	returned atomic.Bool       // the client may reject a returned message as a duplicate
}

// noteOverlap records the deliveries of a refused range, if they lack its first delivery. The caller holds k.calls.
func (k *consumer) noteOverlap(first uint64, list []broker.Unacked) {
	o := &k.acks.overlaps
	settledOldCopy := first <= k.acks.old.adopted && !k.sub.Holds(first) // explains the missing delivery
	if _, has := find(list, first); has || settledOldCopy || len(list) == 0 {
		return
	}
	if len(o.refused) == 0 {
		o.refused = make(map[uint64]uint64)
		time.AfterFunc(strayWait, k.sweepOverlaps)
	}
	for _, u := range list {
		o.refused[u.ID] = first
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
		switch held := k.unacked(id, id, nil); {
		case len(held) == 0 || held[0].Retrying:
			delete(o.refused, id)
		case o.refused[id] == 0:
			delete(o.refused, id)
			o.returned.Store(true)
			k.sub.Settle(id, id, broker.Outcome{Result: broker.Returned}, nil, nil)
		case !k.sub.Holds(o.refused[id]):
			o.refused[id] = 0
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
