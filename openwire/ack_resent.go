package openwire

import (
	"cmp"
	"math"
	"slices"
	"sync"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/openwire/wire"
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
	delivery uint64
	from     message.Destination
}

func (r *resentIndex) deliveries() (list []uint64) {
	for _, copies := range r.all {
		for _, c := range copies {
			list = append(list, c.delivery)
		}
	}
	return list
}

// A messageKey identifies a message independently of the connection that delivered it.
type messageKey struct {
	producer wire.ProducerID
	sequence int64
}

func keyOf(id *wire.MessageID) messageKey { return messageKey{*id.ProducerID, id.ProducerSequenceID} }

// isOldCopy reports whether id refers to a delivery on an earlier connection.
func (k *consumer) isOldCopy(id *wire.MessageID) bool {
	return id != nil && k.c.delivery(id.BrokerSequenceID) == 0
}

// delivery returns the ID of the delivery that a message ID refers to, or 0 if there is none. in is
// the destination of the message, or nil if the client does not name it.
func (k *consumer) delivery(id *wire.MessageID, in *wire.Destination) uint64 {
	if d := k.c.delivery(id.BrokerSequenceID); d != 0 {
		return d
	}
	return k.acks.resent.find(id, in, k.sub)
}

// find returns the outstanding delivery of sub for an old copy, or 0.
func (r *resentIndex) find(id *wire.MessageID, in *wire.Destination, sub *broker.Subscription) uint64 {
	if id.ProducerID == nil {
		return 0
	}
	for _, c := range r.all[keyOf(id)] {
		if (in == nil || c.from == fromDestination(in)) && sub.Holds(c.delivery) {
			return c.delivery
		}
	}
	return 0
}

// noteResent adds the acknowledged delivery to the resentIndex if the acknowledgement may be the
// client's confirmation of a message that was resent after a failover.
func (k *consumer) noteResent(a *wire.MessageAck) {
	id, r := a.LastMessageID, &k.acks.resent
	if !k.c.reconnected || id.ProducerID == nil || a.MessageCount > 1 {
		return
	}
	c := resentCopy{delivery: k.c.delivery(id.BrokerSequenceID), from: k.from}
	if a.Destination != nil {
		c.from = fromDestination(a.Destination)
	}
	if c.delivery != 0 && !k.sub.Fresh(c.delivery) {
		r.add(keyOf(id), c, k.sub)
	}
}

// add records a delivery of sub.
func (r *resentIndex) add(key messageKey, c resentCopy, sub *broker.Subscription) {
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
func (r *resentIndex) prune(sub *broker.Subscription) {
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
	r.add(keyOf(sent.Message.MessageID), resentCopy{d.ID, fromDestination(sent.Destination)}, d.Sub)
}

// adoptRedeliveries adds a redelivery to the index of resent messages if the acknowledgement names
// its old copy, as though the client had confirmed the redelivery. It leaves a range of more than
// two messages to resolveAcrossConnections, because a range names only its ends. The caller holds k.calls.
func (k *consumer) adoptRedeliveries(a *wire.MessageAck) {
	if !k.c.reconnected || a.MessageCount > 2 {
		return
	}
	r := &k.acks.redeliveries
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range []*wire.MessageID{a.FirstMessageID, a.LastMessageID} {
		if k.isOldCopy(id) && id.ProducerID != nil {
			for _, c := range r.all[keyOf(id)] {
				k.acks.resent.add(keyOf(id), c, k.sub)
			}
		}
	}
}

// resolveAcrossConnections resolves a range that names a message from an earlier connection. first
// or last is 0 if the client has not confirmed a redelivery of that message.
//
// The client repeats a refused range until it dead-letters the messages, so unconfirmed redeliveries
// must count too. That is safe once the client has noticed the reconnect, because it then drops the
// old copies that were not redelivered to it. Only its first range can be older than the reconnect.
func (k *consumer) resolveAcrossConnections(a *wire.MessageAck, first, last uint64, tx *broker.Tx) ackSet {
	b, continues := &k.acks, !k.isOldCopy(a.LastMessageID)
	noticed := b.hadOldRange || continues && tx != nil
	b.hadOldRange = b.hadOldRange || tx != nil
	set := k.resolveResent(a, first, last, tx)
	if !set.incomplete || !noticed || tx == nil && a.AckType == wire.AckStandard {
		return set
	}
	b.redeliveries.mu.Lock()
	first = cmp.Or(first, b.redeliveries.find(a.FirstMessageID, nil, k.sub))
	last = cmp.Or(last, b.redeliveries.find(a.LastMessageID, a.Destination, k.sub))
	b.redeliveries.mu.Unlock()
	if continues {
		return k.resolveResent(a, first, last, tx)
	}
	// The messages between two old copies are certain only if the range needs every redelivery.
	all := slices.DeleteFunc(k.sub.AppendUnacked(nil, 0, k.c.newest.Load(), tx), func(u broker.Unacked) bool { return k.sub.Fresh(u.ID) })
	if n := len(all); n > 0 && n == int(a.MessageCount) && all[0].ID == first && all[n-1].ID == last && fromOneConnection(a) {
		return ackSet{list: all}
	}
	return set
}

// fromOneConnection reports whether the ends of a range are close enough to share a login time. A range
// with copies from two connections can contain one message twice.
func fromOneConnection(a *wire.MessageAck) bool {
	distance := a.LastMessageID.BrokerSequenceID - a.FirstMessageID.BrokerSequenceID
	return 0 < distance && distance < maxTracked
}

// resolveResent returns the ends of a range, the confirmed resent messages, and the new messages up to last.
func (k *consumer) resolveResent(a *wire.MessageAck, first, last uint64, tx *broker.Tx) ackSet {
	resent := map[uint64]bool{}
	for _, d := range k.acks.resent.deliveries() {
		resent[d] = true
	}
	held, count := k.unacked(0, math.MaxUint64, tx), int(a.MessageCount)
	latest, _ := find(held, last)
	continues := !k.isOldCopy(a.LastMessageID)
	// Outside a transaction, the count includes an unknown number of old messages, so it cannot
	// show whether the client sorts by priority.
	byPriority := k.c.byPriority.Load() || tx == nil && a.AckType == wire.AckStandard && k.acks.mixed()
	if byPriority && continues {
		k.sub.Settle(0, last, broker.Outcome{Result: broker.Received}, nil, nil) // restore the prefetch credit, so that deliveries omitted from the result do not stall the consumer
	}
	isEnd := func(u broker.Unacked) bool { return u.ID == first || u.ID == last }
	isNew := func(u broker.Unacked) bool {
		return continues && !resent[u.ID] && u.ID < last && (!byPriority || precedes(u, latest))
	}
	// After a rollback, the application may have received only some of the resent messages again.
	for _, covers := range []func(broker.Unacked) bool{
		func(u broker.Unacked) bool { return resent[u.ID] },
		func(u broker.Unacked) bool { return resent[u.ID] && u.ID >= first && (continues || u.ID <= last) },
	} {
		list := slices.DeleteFunc(slices.Clone(held), func(u broker.Unacked) bool { return !isEnd(u) && !isNew(u) && !covers(u) })
		if len(list) <= count {
			return ackSet{list: list, incomplete: len(list) < count || first == 0 || last == 0}
		}
	}
	list := slices.DeleteFunc(held, func(u broker.Unacked) bool { return !isEnd(u) })
	return ackSet{list: list, incomplete: len(list) < count || first == 0 || last == 0}
}
