package stomp

import (
	"cmp"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	frame "github.com/quorate/quorate/internal/codec/stomp"
)

// An unacked is a delivery that waits for the client's ACK or NACK, or for the end of the transaction that has
// acknowledged it. The functions of this file need session.mu.
type unacked struct {
	id   uint64 // d.ID
	d    *broker.Delivery
	sub  *subscription
	tx   *transaction // the open transaction that has acknowledged the delivery, if any
	name *messageName // set before STOMP 1.2
}

func (u unacked) Compare(o unacked) int { return cmp.Compare(u.id, o.id) }

// A messageName finds a delivery by its message ID, which an ACK names before STOMP 1.2. Several messages may have one
// ID, and so do the copies of a message in several queues.
type messageName struct {
	messageID string
	sub       uint64 // subscription.number
	staged    bool   // a transaction has acknowledged the delivery
	order     uint64 // the place among the deliveries of all subscriptions
	delivery  uint64
}

func (n *messageName) Compare(o *messageName) int {
	if c := cmp.Or(strings.Compare(n.messageID, o.messageID), cmp.Compare(n.sub, o.sub)); c != 0 {
		return c
	}
	return n.preference(o)
}

// preference orders the deliveries that an ACK may mean. It prefers those that no transaction has acknowledged, and then
// the oldest, because the client may not have read the later ones yet.
func (n *messageName) preference(o *messageName) int {
	switch {
	case n.staged == o.staged:
		return cmp.Compare(n.order, o.order)
	case n.staged:
		return 1
	}
	return -1
}

// expectAck records a new delivery that the client must acknowledge.
func (s *session) expectAck(sub *subscription, d *broker.Delivery) {
	u := unacked{id: d.ID, d: d, sub: sub}
	if s.version < frame.V12 {
		s.mu.delivered++
		u.name = &messageName{messageID: s.echoedID(d.Message.JMSMessageID()), sub: sub.number, order: s.mu.delivered, delivery: d.ID}
	}
	s.track(u)
}

// track adds u to the lists in which an ACK finds it.
func (s *session) track(u unacked) {
	if u.tx == nil {
		u.sub.open.Add(u)
	} else {
		u.sub.staged.Add(u)
	}
	if u.name != nil {
		u.name.staged = u.tx != nil
		s.mu.names.Add(u.name)
	}
}

// untrack undoes track, and reports whether u was still tracked.
func (s *session) untrack(u unacked) bool {
	if u.name != nil {
		s.mu.names.Delete(u.name)
	}
	if u.tx == nil {
		return u.sub.open.Delete(u)
	}
	return u.sub.staged.Delete(u)
}

// untrackAll forgets the deliveries of a subscription that has ended, and reports whether it had any.
func (s *session) untrackAll(sub *subscription) bool {
	all := slices.Concat(sub.open.Slice(), sub.staged.Slice())
	for _, u := range all {
		s.untrack(u)
	}
	return len(all) > 0
}

// find returns the unacknowledged delivery with an ID. sub may be nil.
func (sub *subscription) find(delivery uint64) (unacked, bool) {
	if sub == nil {
		return unacked{}, false
	}
	if u, ok := sub.open.Find(unacked{id: delivery}); ok {
		return u, true
	}
	return sub.staged.Find(unacked{id: delivery})
}

// byMessageID returns the preferred delivery with a message ID among some subscriptions, or among all if among is nil.
func (s *session) byMessageID(id string, among []*subscription) (unacked, bool) {
	var best *messageName
	// seek considers the preferred delivery of the first subscription from the given number on that has one.
	seek := func(number uint64, exactly bool) (next uint64, more bool) {
		n, ok := s.mu.names.Seek(&messageName{messageID: id, sub: number})
		if !ok || n.messageID != id || exactly && n.sub != number {
			return 0, false
		}
		if best == nil || n.preference(best) < 0 {
			best = n
		}
		return n.sub + 1, true
	}
	for _, sub := range among {
		seek(sub.number, true)
	}
	for number, more := uint64(0), among == nil; more; {
		number, more = seek(number, false)
	}
	if best == nil {
		return unacked{}, false
	}
	return s.mu.numbers[best.sub].find(best.delivery)
}

// settle removes u from the unacknowledged deliveries. If cumulative is set, it also removes all
// earlier deliveries. If t is not nil, the removal is deferred until t commits. Deliveries that a
// transaction has acknowledged stay until that transaction ends.
func (s *session) settle(u unacked, cumulative bool, t *transaction) {
	for first, ok := u.sub.open.First(); cumulative && ok && first.id < u.id; first, ok = u.sub.open.First() {
		s.settle(first, false, t)
	}
	if u.tx != nil {
		return
	}
	if s.untrack(u); t != nil {
		u.tx = t
		t.acks = append(t.acks, u)
		s.track(u)
	}
}

// release applies or discards the acknowledgements of a finished transaction. Unlike the other functions, it locks mu.
func (s *session) release(t *transaction, committed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, u := range t.acks {
		switch {
		case !s.untrack(u): // the subscription has ended
		case committed:
			u.sub.committed = max(u.sub.committed, u.id)
		default:
			u.tx = nil
			s.track(u)
		}
	}
	t.acks = nil
}
