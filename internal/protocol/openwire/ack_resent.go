package openwire

import (
	"math"
	"slices"
	"sync"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
)

// A resentIndex finds the new deliveries of messages that the client already received on an earlier
// connection. A consumer whose transaction was open during a failover receives its messages again,
// and confirms each with a "delivered" or an individual acknowledgement. The client keeps the old
// copies, however, and all its later acknowledgements refer to them. The index maps each old copy
// to its new delivery.
type resentIndex struct {
	all   map[messageKey][]resentCopy // a wildcard consumer may hold copies from several queues
	size  int
	limit int // the size at which settled deliveries are removed
}

type resentCopy struct {
	delivery  uint64
	from      message.Destination
	arrived   int64 // see Message.ReceivedAt; only redeliveries records it
	confirmed bool  // the client has discarded the new copy, because it holds an old one
}

// confirmed returns the outstanding deliveries of sub that the client has confirmed, in ascending order.
func (r *resentIndex) confirmed(sub broker.Subscription) (list []uint64) {
	for _, copies := range r.all {
		for _, c := range copies {
			if c.confirmed && sub.Holds(c.delivery) {
				list = append(list, c.delivery)
			}
		}
	}
	slices.Sort(list)
	return list
}

// A messageKey identifies a message independently of the connection that delivered it, and of its alias.
type messageKey struct {
	producer wire.ProducerID
	sequence int64
}

func keyOf(id *wire.MessageID) messageKey {
	key := messageKey{*id.ProducerID, id.ProducerSequenceID}
	connection, _ := cutAlias(key.producer.ConnectionID)
	key.producer.ConnectionID = shortened(connection, maxProducerName) // only the number of keys is limited
	return key
}

// isOldCopy reports whether id refers to a delivery on an earlier connection.
func (k *consumer) isOldCopy(id *wire.MessageID) bool {
	return id != nil && k.c.delivery(id.BrokerSequenceID) == 0
}

// delivery returns the ID of the delivery that a message ID refers to, or 0 if there is none. in is
// the destination of the message, or nil if the client does not name it.
func (k *consumer) delivery(id *wire.MessageID, in *wire.Destination) uint64 {
	d := k.c.delivery(id.BrokerSequenceID)
	if d != 0 || id.ProducerID == nil {
		return d
	}
	for _, c := range k.acks.resent.all[keyOf(id)] {
		if (in == nil || c.from == fromDestination(in)) && k.sub.Holds(c.delivery) {
			return c.delivery
		}
	}
	return 0
}

// noteResent adds the acknowledged delivery to the resentIndex if the acknowledgement may be the
// client's confirmation of a message that was resent after a failover. A "delivered" acknowledgement
// with a first message only asks for prefetch credit.
func (k *consumer) noteResent(a *wire.MessageAck) {
	id, r := a.LastMessageID, &k.acks.resent
	if !k.c.reconnected || id.ProducerID == nil || a.MessageCount > 1 || a.AckType == wire.AckDelivered && a.FirstMessageID != nil {
		return
	}
	c := resentCopy{delivery: k.c.delivery(id.BrokerSequenceID), from: k.from, confirmed: true}
	if a.Destination != nil {
		c.from = fromDestination(a.Destination)
	}
	if c.delivery != 0 && !k.sub.Fresh(c.delivery) {
		r.add(keyOf(id), c, k.sub)
	}
}

// add records a delivery of sub.
func (r *resentIndex) add(key messageKey, c resentCopy, sub broker.Subscription) {
	if slices.Contains(r.all[key], c) {
		return
	}
	if r.size >= r.limit {
		r.prune(sub)
	}
	r.all[key] = append(r.all[key], c)
	r.size++
}

// prune removes the deliveries that are settled.
func (r *resentIndex) prune(sub broker.Subscription) {
	kept := make(map[messageKey][]resentCopy)
	r.size = 0
	for key, copies := range r.all {
		if copies = slices.DeleteFunc(copies, func(c resentCopy) bool { return !sub.Holds(c.delivery) }); len(copies) > 0 {
			kept[key] = copies
			r.size += len(copies)
		}
	}
	r.all, r.limit = kept, 2*r.size+64
}

// redeliveries indexes all redelivered messages that were written to a consumer after a reconnect.
// The client does not confirm a redelivery if it had rolled back the old copy, but it may
// acknowledge that old copy later.
type redeliveries struct {
	mu sync.Mutex
	resentIndex
}

// written records a delivery. The writer calls it.
func (r *redeliveries) written(d *broker.Delivery, sent *wire.MessageDispatch) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.add(keyOf(sent.Message.MessageID), resentCopy{delivery: d.ID, from: fromDestination(sent.Destination), arrived: d.Message.ReceivedAt()}, d.Sub)
}

// sources returns the destination of each redelivery, by its ID.
func (r *redeliveries) sources() map[uint64]message.Destination {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := make(map[uint64]message.Destination, r.size)
	for _, copies := range r.all {
		for _, c := range copies {
			all[c.delivery] = c.from
		}
	}
	return all
}

// overtaken reports whether the last redelivery in list may have preceded one of the others on an earlier connection.
// Concurrent producers do not enqueue in the order of arrival, so a higher priority always counts, and the times only if strict is set.
func (r *redeliveries) overtaken(list []broker.Unacked, last messageKey, strict bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.all[last]) == 0 {
		return true
	}
	end, priority := r.all[last][0], list[len(list)-1].Priority
	for key, copies := range r.all {
		for _, c := range copies {
			u, listed := find(list, c.delivery)
			later := key.sequence > last.sequence
			if key.producer != last.producer {
				later = u.Priority > priority || strict && c.arrived > end.arrived
			}
			if listed && (later || c.from != end.from) {
				return true
			}
		}
	}
	return false
}

// adoptRedeliveries adds a redelivery to the index of resent messages if the acknowledgement names
// its old copy. A connection consumer gives the redelivery to another session, so the two copies stay apart. The caller holds k.calls.
func (k *consumer) adoptRedeliveries(a *wire.MessageAck) {
	if !k.c.reconnected || k.pooled() {
		return
	}
	b := &k.acks
	b.redeliveries.mu.Lock()
	defer b.redeliveries.mu.Unlock()
	for _, id := range []*wire.MessageID{a.FirstMessageID, a.LastMessageID} {
		if k.isOldCopy(id) && id.ProducerID != nil {
			for _, c := range b.redeliveries.all[keyOf(id)] {
				b.resent.add(keyOf(id), c, k.sub)
				b.old.adopted = max(b.old.adopted, c.delivery)
			}
		}
	}
}

// oldCopies holds the evidence about a consumer's copies from earlier connections.
type oldCopies struct {
	end        int64  // the last sequence number of the first range with an old copy
	unreported bool   // a rollback that the client did not report may have preceded that range
	reordered  bool   // a range has shown that the old copies and their redeliveries differ in order
	adopted    uint64 // the client may still hold the new copies of settled deliveries up to this ID
}

// noteOldRange updates oldCopies from a range that begins with an old copy. The first such range belongs to the interrupted transaction.
func (k *consumer) noteOldRange(a *wire.MessageAck, first, last uint64) {
	if a.AckType == wire.AckDelivered || a.AckType == wire.AckExpired || !k.isOldCopy(a.FirstMessageID) {
		return
	}
	o, end := &k.acks.old, a.LastMessageID.BrokerSequenceID
	if o.end == 0 {
		o.end, o.unreported = end, a.AckType == wire.AckStandard && k.c.rolledBack.Load()
	}
	confirmed := k.acks.resent.confirmed(k.sub)
	if i, ok := slices.BinarySearch(confirmed, last); ok {
		endsEarly := end == o.end && !o.unreported && i < len(confirmed)-1
		o.reordered = o.reordered || endsEarly || first > confirmed[0] || first == confirmed[0] && i+1 != int(a.MessageCount)
	}
}

// confirmedUpTo returns the ID up to which a range contains the old copies of the confirmed deliveries, or 0 if that is unknown.
func (k *consumer) confirmedUpTo(a *wire.MessageAck, first, last uint64, held []broker.Unacked, isConfirmed func(broker.Unacked) bool) uint64 {
	o, end := &k.acks.old, a.LastMessageID.BrokerSequenceID
	switch {
	case !k.isOldCopy(a.FirstMessageID):
		return 0
	case !k.isOldCopy(a.LastMessageID) || end == o.end && (!o.unreported || k.isWholeBatch(a, first, last, held, isConfirmed)):
		return math.MaxUint64
	case o.reordered || end <= a.FirstMessageID.BrokerSequenceID:
		return 0
	}
	list := filter(held, func(u broker.Unacked) bool { return u.ID <= last && isConfirmed(u) })
	if len(list) < 2 || list[0].ID != first || list[len(list)-1].ID != last {
		return 0
	}
	other := slices.IndexFunc(held, func(u broker.Unacked) bool { return (u.ID > last || !isConfirmed(u)) && !k.sub.Fresh(u.ID) })
	if other < 0 && end-a.FirstMessageID.BrokerSequenceID < maxTracked { // copies from one connection are distinct, and no other redelivery exists
		return last
	}
	if k.acks.redeliveries.overtaken(list[1:], keyOf(a.LastMessageID), other >= 0 && held[other].ID < last) {
		return 0
	}
	return last
}

// isWholeBatch reports whether a range from one connection has as many messages as the client has confirmed, including
// its ends, and no unconfirmed redelivery precedes one of them in its source.
func (k *consumer) isWholeBatch(a *wire.MessageAck, first, last uint64, held []broker.Unacked, isConfirmed func(broker.Unacked) bool) bool {
	confirmed := filter(held, isConfirmed)
	_, hasFirst := find(confirmed, first)
	_, hasLast := find(confirmed, last)
	if !hasFirst || !hasLast || len(confirmed) != int(a.MessageCount) || uint64(a.LastMessageID.BrokerSequenceID-a.FirstMessageID.BrokerSequenceID) >= maxTracked {
		return false
	}
	sources, skipped := k.acks.redeliveries.sources(), map[message.Destination]bool{}
	for _, u := range held {
		from, redelivered := sources[u.ID]
		if isConfirmed(u) && skipped[from] {
			return false
		}
		skipped[from] = skipped[from] || redelivered && !isConfirmed(u)
	}
	return true
}

// resolveAcrossConnections resolves a range that may contain an old copy, or the second copy of a settled message.
// first or last is 0 if that message has no delivery. The count can include a message twice, or one that another
// consumer has now, so the count alone never selects a delivery. See DESIGN.md.
func (k *consumer) resolveAcrossConnections(a *wire.MessageAck, first, last uint64, tx broker.Tx) ackSet {
	b, count := &k.acks, int(a.MessageCount)
	held, confirmed := k.unacked(0, math.MaxUint64, tx), b.resent.confirmed(k.sub)
	latest, _ := find(held, last)
	beginsOld, continues := k.isOldCopy(a.FirstMessageID), !k.isOldCopy(a.LastMessageID)
	settles := tx == nil && a.AckType == wire.AckStandard
	// Outside a transaction, the count includes an unknown number of old messages, so it cannot
	// show whether the client sorts by priority.
	byPriority := k.c.byPriority.Load() || settles && b.mixed()
	if byPriority && continues {
		k.sub.Settle(0, last, broker.Outcome{Result: broker.Received}, nil, nil) // restore the prefetch credit, so that deliveries omitted from the result do not stall the consumer
	}
	isEnd := func(u broker.Unacked) bool { return u.ID == first || u.ID == last }
	isConfirmed := func(u broker.Unacked) bool { _, ok := slices.BinarySearch(confirmed, u.ID); return ok }
	isPassed := func(u broker.Unacked) bool {
		return continues && (beginsOld || first < u.ID) && u.ID < last && (!byPriority || precedes(u, latest))
	}
	upTo := k.confirmedUpTo(a, first, last, held, isConfirmed)
	list := filter(held, func(u broker.Unacked) bool { return isEnd(u) || isPassed(u) || isConfirmed(u) && u.ID <= upTo })
	if len(list) > count {
		list = filter(held, isEnd)
	}
	set := ackSet{list: list, incomplete: len(list) < count || first == 0 || last == 0}
	if !set.incomplete && a.AckType == wire.AckStandard && count > 2 && upTo == last && count < len(confirmed) {
		k.warnOfPart()
	}
	if set.incomplete && b.tx == nil && (a.AckType == wire.AckRedelivered || a.AckType == wire.AckPoison) {
		// The failure applies to all candidates, except unconfirmed old copies: the client may still commit their new copies.
		set.list = filter(held, func(u broker.Unacked) bool {
			return isPassed(u) || continues && isEnd(u) || beginsOld && isConfirmed(u) && (upTo == 0 || u.ID <= upTo)
		})
	}
	return set
}

// warnOfPart reports a range that only the assumed order of the old copies resolves.
func (k *consumer) warnOfPart() {
	k.c.warnedPart.Do(func() {
		k.c.opt.Logger.Warn("After a reconnect, a client acknowledges a part of its interrupted batch, which can cover the wrong message if the order has changed: replace the session after a failed commit",
			"client", k.c.clientID, "remote", k.c.remote, "destination", k.from.String())
	})
}

func filter(list []broker.Unacked, keep func(broker.Unacked) bool) []broker.Unacked {
	return slices.DeleteFunc(slices.Clone(list), func(u broker.Unacked) bool { return !keep(u) })
}
