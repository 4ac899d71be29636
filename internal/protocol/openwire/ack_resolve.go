package openwire

import (
	"cmp"
	"math"
	"slices"
	"sync/atomic"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

const maxPriority = 9

// An ackState holds the state that a consumer needs to map an acknowledgement to deliveries.
// consumer.calls guards all fields except redeliveries and the atomic ones.
type ackState struct {
	priorities atomic.Uint32 // a bit for each priority that was delivered
	confirms   atomic.Bool   // see consumesOutsideBranch
	mode       atomic.Int32  // an ackMode
	rangeIn    atomic.Int64  // the number of the latest local transaction with a range; see openRollbacks

	scratch   []broker.Unacked    // reused by consumer.unacked
	ambiguous map[uint64]struct{} // deliveries that an ambiguous range may have covered
	missing   int                 // number of ambiguous deliveries that the range did cover
	passed    uint64              // see ackRange

	// inTx lists the deliveries that tx, the latest transaction, acknowledged individually. After a
	// rollback the client refers to them as a range.
	tx   broker.Tx
	inTx []uint64

	resent       resentIndex
	redeliveries redeliveries
	old          oldCopies
	stray        strayAcks
	overlaps     overlaps
	lastRange    lastRange
}

// delivered records the priority of a delivery.
func (b *ackState) delivered(priority uint8) {
	if bit := uint32(1) << min(priority, maxPriority); b.priorities.Load()&bit == 0 {
		b.priorities.Or(bit)
	}
}

// mixed reports whether the consumer has received messages of different priorities.
func (b *ackState) mixed() bool {
	p := b.priorities.Load()
	return p&(p-1) != 0
}

func byID(a, b broker.Unacked) int { return cmp.Compare(a.ID, b.ID) }

func find(held []broker.Unacked, id uint64) (broker.Unacked, bool) {
	i, ok := slices.BinarySearchFunc(held, broker.Unacked{ID: id}, byID)
	if !ok {
		return broker.Unacked{ID: id}, false
	}
	return held[i], true
}

// An ackSet is the set of deliveries that an acknowledgement applies to: those in list, and those
// from first to last.
type ackSet struct {
	list        []broker.Unacked
	first, last uint64 // first is 0 for the oldest delivery; last is 0 for none
	incomplete  bool   // the acknowledgement also covers messages that are not in the set
}

// unacked lists the outstanding deliveries that were written to the client. The result is valid until
// the next call.
func (k *consumer) unacked(first, last uint64, tx broker.Tx) []broker.Unacked {
	k.acks.scratch = k.sub.AppendUnacked(k.acks.scratch[:0], first, min(last, k.c.newest.Load()), tx)
	return k.acks.scratch
}

// resolve returns the deliveries that an acknowledgement of any type applies to. The caller holds
// k.calls.
func (k *consumer) resolve(a *wire.MessageAck, result broker.Result, tx broker.Tx) ackSet {
	b := &k.acks
	last := k.delivery(a.LastMessageID, a.Destination)
	if result == broker.Rejected || result == broker.Expired {
		delete(b.ambiguous, last) // the client still had it, so it is not a missing one
	}
	if a.AckType == wire.AckIndividual || a.AckType == wire.AckUnmatched || a.FirstMessageID == nil && a.MessageCount == 1 && a.AckType != wire.AckStandard {
		return ackSet{first: last, last: last}
	}
	if a.FirstMessageID == nil { // by the protocol, a range without a first message starts at the oldest delivery
		return ackSet{last: last}
	}
	first, count := k.delivery(a.FirstMessageID, nil), int(a.MessageCount)
	k.noteOldRange(a, first, last)
	settles := result == broker.Consumed && tx == nil
	if settles && count > 1 && k.reorders(first, last, count) {
		k.warnOfRanges()
	}
	switch {
	case first == last && count <= 1 && (b.missing == 0 || !settles):
		if settles && b.mixed() {
			k.detectPriorityOrder(last)
		}
		return ackSet{first: last, last: last}
	case k.browser:
		return ackSet{first: min(first, last), last: max(first, last)}
	case result == broker.Received:
		return k.resolveReceived(first, last, count)
	case result != broker.Consumed && count > 0 && len(b.inTx) == count && b.inTx[0] == first && b.inTx[count-1] == last:
		return k.outstandingAmong(slices.Sorted(slices.Values(b.inTx)), tx)
	case k.isOldCopy(a.FirstMessageID) || k.isOldCopy(a.LastMessageID) || first <= b.old.adopted && b.tx == nil:
		return k.resolveAcrossConnections(a, first, last, tx)
	}
	// In a transaction, a Java client that reorders messages acknowledges them individually.
	if first <= last && (tx != nil || !b.mixed() && b.missing == 0) {
		held := k.unacked(first, last, tx)
		if n := len(held); n > 0 && held[0].ID == first && held[n-1].ID == last && (n == count || count <= 0) {
			return ackSet{first: first, last: last}
		}
		if !settles && len(held) < count && first < b.overlaps.returned.Load() { // the count may include a returned message
			return ackSet{list: held, incomplete: true}
		}
	}
	return k.resolveRange(first, last, count, result, tx)
}

// reorders reports whether the client is known to leave the delivery order, or whether a range shows that. Such a
// range ends before it begins, or omits an earlier delivery.
func (k *consumer) reorders(first, last uint64, count int) bool {
	if first == 0 || last == 0 || k.browser || k.pooled() || k.c.bridge != "" || k.c.out.outgoing.quorateClient {
		return false
	}
	return k.c.byPriority.Load() || first > last || len(k.unacked(0, last, nil)) > count+len(k.acks.ambiguous)
}

func (k *consumer) warnOfRanges() {
	k.c.warnedRanges.Do(func() {
		k.c.opt.Logger.Warn("A client with messagePrioritySupported or nonBlockingRedelivery acknowledges ranges of messages, which can cover a message that it has not processed: use transactions, or prioritizedMessages instead of the former option",
			"client", k.c.clientID, "remote", k.c.remote, "destination", k.from.String())
	})
}

// detectPriorityOrder records that the client sorts by priority if the acknowledged delivery id has
// overtaken an earlier delivery of a lower priority.
func (k *consumer) detectPriorityOrder(id uint64) {
	if k.c.byPriority.Load() || k.pooled() {
		return
	}
	held := k.unacked(0, id, nil)
	if acked, ok := find(held, id); ok && slices.ContainsFunc(held, func(u broker.Unacked) bool { return !u.Retrying && u.Priority < acked.Priority }) {
		k.c.byPriority.Store(true)
	}
}

// outstandingAmong returns the outstanding deliveries among ids, which must be sorted.
func (k *consumer) outstandingAmong(ids []uint64, tx broker.Tx) ackSet {
	return ackSet{list: slices.DeleteFunc(k.unacked(ids[0], ids[len(ids)-1], tx), func(u broker.Unacked) bool {
		_, ok := slices.BinarySearch(ids, u.ID)
		return !ok
	})}
}

// resolveReceived returns the deliveries for which a "delivered" acknowledgement restores prefetch
// credit. Too little credit would stall the consumer, so the set includes every delivery that the
// application may have received.
func (k *consumer) resolveReceived(first, last uint64, count int) ackSet {
	if !k.acks.mixed() {
		if first > last {
			first, last = 0, first
		}
		return ackSet{first: first, last: last}
	}
	held := k.unacked(0, math.MaxUint64, nil)
	latest, _ := find(held, last)
	inRange := 0
	for _, u := range held {
		if first <= u.ID && u.ID <= last {
			inRange++
		}
	}
	if inRange == count && !k.c.byPriority.Load() {
		return ackSet{first: first, last: last}
	}
	return ackSet{list: slices.DeleteFunc(held, func(u broker.Unacked) bool { return precedes(latest, u) && u.ID != first })}
}

// resolveRange resolves a range whose messages may have reached the application out of delivery
// order.
func (k *consumer) resolveRange(first, last uint64, count int, result broker.Result, tx broker.Tx) ackSet {
	k.forgetSettled()
	b, held := &k.acks, k.unacked(0, math.MaxUint64, tx)
	settles := result == broker.Consumed && tx == nil
	r := ackRange{count: count, settles: settles}
	if settles {
		r.count, r.ambiguous, r.missing, r.passed = count+b.missing, b.ambiguous, b.missing, b.passed
	}
	var hasFirst, hasLast bool
	r.first, hasFirst = find(held, first)
	r.last, hasLast = find(held, last)
	if !hasFirst || !hasLast { // the count includes messages that are already settled
		set := ackSet{incomplete: true}
		for _, u := range held {
			if r.isEndpoint(u) || !b.mixed() && first < u.ID && u.ID < last && !r.mayWait(u) {
				set.list = append(set.list, u)
			}
		}
		return set
	}
	// If the range fits the delivery order, assume that order. Only a range that consumes messages
	// must also be checked against the priority order.
	if inOrder, fits := r.inDeliveryOrder(held); fits && result != broker.Consumed && !k.c.byPriority.Load() {
		return ackSet{list: inOrder}
	}
	res := r.resolve(held, k.c.byPriority.Load())
	if res.reordered {
		if k.c.byPriority.Store(true); settles {
			k.warnOfRanges()
		}
	}
	set := ackSet{list: res.covered, incomplete: res.missing > 0 || len(res.covered) < count && k.c.reconnected}
	switch {
	case settles:
		b.passed = r.passed
		k.markAmbiguous(res.ambiguous, res.missing)
	case result == broker.Rejected:
		// The client will not refer to these messages again, so all candidates go to the dead
		// letter queue.
		set.list = append(set.list, res.ambiguous...)
		slices.SortFunc(set.list, byID)
		delete(b.ambiguous, first) // like last, it is not a missing one
	}
	return set
}

// maxMissing limits the acknowledged deliveries that stay outstanding for a client that always has
// a redelivery pending. The oldest candidates beyond the limit go back to their queue.
const maxMissing = 1000

// markAmbiguous handles an acknowledgement that covers n of the deliveries in list, when the broker
// cannot determine which n. All listed deliveries stay outstanding until a later acknowledgement
// identifies them. In the meantime they do not count against the prefetch limit.
func (k *consumer) markAmbiguous(list []broker.Unacked, n int) {
	b := &k.acks
	for ; n > maxMissing && list[0].ID <= b.passed; list, n = list[1:], n-1 {
		k.settleList(list[:1], broker.Outcome{Result: broker.Returned}, nil)
	}
	b.ambiguous, b.missing = nil, n
	if n == 0 {
		return
	}
	b.ambiguous = make(map[uint64]struct{}, len(list))
	for _, u := range list {
		b.ambiguous[u.ID] = struct{}{}
	}
	k.settleList(list, broker.Outcome{Result: broker.Received}, nil)
}

// forgetSettled drops the ambiguous deliveries that another acknowledgement has settled. Each may have been
// a missing one, whose place in the count must not go to a message that the application has not seen.
func (k *consumer) forgetSettled() {
	b := &k.acks
	if b.missing == 0 {
		return
	}
	held := k.unacked(0, math.MaxUint64, nil)
	for id := range b.ambiguous {
		if _, ok := find(held, id); !ok {
			delete(b.ambiguous, id)
			b.missing--
		}
	}
	if b.missing <= 0 {
		b.ambiguous, b.missing = nil, 0
	}
}

// settleList settles each delivery in list.
func (k *consumer) settleList(list []broker.Unacked, outcome broker.Outcome, tx broker.Tx) {
	for _, u := range list {
		k.sub.Settle(u.ID, u.ID, outcome, tx, nil)
	}
}

// noteIndividual records a delivery that was acknowledged individually in a transaction.
func (b *ackState) noteIndividual(tx broker.Tx, delivery uint64) {
	if b.tx != tx {
		b.tx, b.inTx = tx, b.inTx[:0]
	}
	if len(b.inTx) < maxTracked {
		b.inTx = append(b.inTx, delivery)
	}
}

// withdraw removes a delivery from an open transaction if a later acknowledgement contradicts the
// individual acknowledgement in that transaction. The Java client causes this in two cases:
//
//   - It acknowledges a message before it checks whether the message has expired.
//   - It confirms a resent message while another thread rolls back. The confirmation then lands in
//     the next transaction, or in the one that has just ended, although the application has to
//     process the message again.
func (k *consumer) withdraw(a *wire.MessageAck) {
	b := &k.acks
	if b.tx == nil || rejectsDuplicate(a) {
		return
	}
	last := k.delivery(a.LastMessageID, a.Destination)
	switch a.AckType {
	case wire.AckExpired:
		b.inTx = slices.DeleteFunc(b.inTx, func(d uint64) bool { return d == last })
	case wire.AckRedelivered, wire.AckPoison:
		if k.isOldCopy(a.FirstMessageID) && a.MessageCount > 1 { // the range covers all resent messages
			for _, d := range k.acks.resent.confirmed(k.sub) {
				k.sub.Withdraw(d)
			}
		}
	case wire.AckIndividual:
		if _, local := a.TransactionID.(*wire.LocalTransactionID); !local || !k.isOldCopy(a.LastMessageID) {
			return
		}
	default:
		return
	}
	k.sub.Withdraw(last)
}

// returnOutOfOrder prepares to close a consumer whose application may have received messages out of
// delivery order. last is the delivery that the application received most recently. On close, the
// broker assumes that the application saw exactly the deliveries up to last. returnOutOfOrder
// returns the deliveries for which that assumption may be wrong to their queue, flagged as
// redelivered but not counted as failed. The caller holds k.calls.
func (k *consumer) returnOutOfOrder(last uint64) {
	b := &k.acks
	if k.browser || !b.mixed() && b.missing == 0 && len(b.inTx) == 0 {
		return
	}
	held := k.unacked(0, math.MaxUint64, nil)
	latest, unsettled := find(held, last)
	inTx := slices.Sorted(slices.Values(b.inTx))
	byPriority, transacted := k.c.byPriority.Load(), k.progress.Load() == progressTransacted || b.tx != nil
	held = slices.DeleteFunc(held, func(u broker.Unacked) bool {
		if u.ID <= last {
			return !byPriority || u.Priority >= latest.Priority
		}
		_, ambiguous := b.ambiguous[u.ID]
		_, rolledBack := slices.BinarySearch(inTx, u.ID)
		return !ambiguous && !rolledBack && (!unsettled || transacted || u.Priority <= latest.Priority)
	})
	if len(held) > 0 {
		k.sub.SetPrefetch(0) // otherwise they are immediately redelivered to this consumer
		k.settleList(held, broker.Outcome{Result: broker.Returned}, nil)
	}
}
