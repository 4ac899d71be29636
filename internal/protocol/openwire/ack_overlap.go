package openwire

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// overlaps recovers the messages of a Java consumer that works in a second XA branch while its first is unresolved. The
// consumer has one list of received messages. The second range therefore begins with a message of the first branch, and
// the broker refuses it. The commit of the first branch clears the list, so the rollback of the second redelivers nothing.
//
// The messages of the refused range go back to their queue at least strayWait after that commit, unless the client has
// reported their rollback or acknowledged them again.
type overlaps struct {
	refused  map[uint64]uint64 // for each delivery, the first one of its range; 0 once that one is settled
	returned atomic.Uint64     // the highest returned delivery. The client may still hold it, or reject it as a duplicate
}

// noteOverlap records the deliveries of a refused range, if they lack its first delivery. The caller holds k.calls.
func (k *consumer) noteOverlap(a *wire.MessageAck, list []broker.Unacked, tx broker.Tx) {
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
		o.refused = make(map[uint64]uint64)
		time.AfterFunc(strayWait, k.sweepOverlaps)
	}
	for _, u := range list {
		o.refused[u.ID] = first
	}
}

// noteRollback forgets the refused deliveries that the client reports as rolled back. The caller holds k.calls.
func (k *consumer) noteRollback(a *wire.MessageAck) {
	if o := &k.acks.overlaps; len(o.refused) > 0 && a.AckType == wire.AckRedelivered && a.FirstMessageID != nil {
		first, last := k.delivery(a.FirstMessageID, nil), k.delivery(a.LastMessageID, a.Destination)
		maps.DeleteFunc(o.refused, func(id, _ uint64) bool { return min(first, last) <= id && id <= max(first, last) })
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
		switch {
		case len(k.unacked(id, id, nil)) == 0:
			delete(o.refused, id)
		case o.refused[id] == 0:
			delete(o.refused, id)
			o.returned.Store(max(o.returned.Load(), id))
			k.sub.Settle(id, id, broker.Outcome{Result: broker.Returned}, nil, nil)
		case !k.sub.Holds(o.refused[id]):
			o.refused[id] = 0
		}
	}
	if len(o.refused) > 0 {
		time.AfterFunc(strayWait, k.sweepOverlaps)
	}
}
