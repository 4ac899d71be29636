package broker

import (
	"fmt"
	"sort"

	"github.com/quorate/quorate/broker/queue"
	"github.com/quorate/quorate/store"
)

// A Result says what became of deliveries at the client.
type Result uint8

// The results. Received, Retrying and Kept leave the deliveries outstanding.
const (
	Consumed Result = iota // the messages are gone for good
	Received               // the client has them and will settle them later: the prefetch has room for as many more
	Retrying               // the client failed to handle them, and tries again by itself: that is counted
	Kept                   // as Received, but a range does not settle them: it takes a Settle for one alone
	Unread                 // nobody looked at them: they go back, neither marked nor counted
	Returned               // somebody may have looked at them: they go back, marked as redelivered
	Failed                 // they go back with a failed delivery more, or become dead letters if that is once too often
	Rejected               // they become dead letters at once, or go back as Failed if the policy has a delay for that
	Poisoned               // they become dead letters at once: the client has tried often enough
	Expired                // the client found them expired, which makes them dead letters as well
	Tried                  // they go back with a failed delivery more, however often: the client decides when that is enough
)

// open reports whether the deliveries stay outstanding.
func (r Result) open() bool { return r == Received || r == Retrying || r == Kept }

// An Outcome is a Result with what is to be noted about it.
type Outcome struct {
	Result Result
	Cause  string // of Rejected and Poisoned: noted in the dead letter; with Skipped: noted in the trace

	// Skipped says, with Consumed, that no application saw the messages because the subscription
	// does not apply to them. They are counted as ReasonSkipped.
	Skipped bool
}

// event says what the shard of a message has to be told.
func (o *Outcome) event(box *mailbox) (eventKind, queue.Reason) {
	switch o.Result {
	case Received, Kept:
		return evExtend, 0
	case Retrying:
		return evRetry, 0
	case Unread:
		return evReturn, queue.Unread
	case Returned:
		return evReturn, queue.Seen
	case Failed:
		return evReturn, queue.Failed
	case Tried:
		return evReturn, queue.Tried
	case Rejected:
		// ActiveMQ's redelivery plug-in catches what would go to the dead letters in
		// the same way.
		if box.policy.RedeliveryDelay > 0 {
			return evReturn, queue.Failed
		}
		return evReject, 0
	case Poisoned:
		return evReject, 0
	case Expired:
		return evExpire, 0
	}
	return evAck, 0
}

// Settle tells what became of the deliveries whose ID is from first to last; first 0
// means the oldest that is outstanding. Those that were settled before are passed
// over, and so is a range of which nothing is outstanding: a client may acknowledge
// late what went back to its queue meanwhile. done, which may be nil, is called in the
// order of the connection's requests, for Consumed when the majority knows that
// persistent messages are gone.
//
// With tx the outcome takes effect when the transaction is committed. Until then the
// deliveries stay outstanding, but have made room in the prefetch. There a range of
// which nothing is outstanding makes the commit fail, since somebody else gets the
// messages. Received, Retrying and Kept take effect at once, and are part of no transaction.
func (s *Subscription) Settle(first, last uint64, how Outcome, tx *Tx, done func(error)) {
	o := &op{name: "settle", done: done}
	if s.browser == nil && how.Result.open() { // a browser's client has nothing to settle later
		s.notifyShards(first, last, how)
		s.conn.submit(o)
		return
	}
	s.settle(o, first, last, how, tx, nil)
}

// Fresh reports whether a delivery is outstanding whose message is not marked: nobody had it before
// from this place in its queue.
func (s *Subscription) Fresh(id uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := s.between(id, id)
	return len(list) > 0 && !list[0].taken && !list[0].Redelivered
}

// tell tells the shards about deliveries that stay outstanding.
func (s *Subscription) notifyShards(first, last uint64, how Outcome) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var a ackSet
	for _, d := range s.between(first, last) {
		if !d.taken && d.source != nil {
			a.add(d.source, d.entry)
			d.counted = d.counted || how.Result == Retrying
			if how.Result == Kept && !d.kept {
				d.kept = true
				s.kept++
			}
		}
	}
	a.notifyShards(how)
}

// settle settles a range, and submits o. If d is not nil it has to be outstanding.
func (s *Subscription) settle(o *op, first, last uint64, how Outcome, tx *Tx, d *Delivery) {
	a := &o.ack
	if tx != nil {
		a = new(ackSet) // the transaction keeps it
	}
	a.outcome = how
	n, err := s.take(a, first, last, tx, d)
	switch {
	case err != nil:
		err.Op = o.name
		o.err = err
		s.conn.submit(o)
	case tx != nil && n == 0 && s.browser == nil:
		tx.Fail(s.notOutstandingError(o.name))
		s.conn.submit(o)
	case a.source == nil:
		s.conn.submit(o)
	case tx != nil:
		tx.settle(o, a)
	case how.Result != Consumed:
		s.conn.submitReturn(o)
	default:
		s.consume(o)
	}
}

// consume logs that messages are gone.
func (s *Subscription) consume(o *op) {
	o.applied, o.undo = ackApplied, undoAck
	var b store.Batch
	if o.ack.remove(&b) == 0 {
		o.local = func() { o.ack.settled(o.ack.outcome, nil) }
		s.conn.submit(o)
		return
	}
	s.conn.propose(o, &b)
}

func ackApplied(o *op, res store.Result) error {
	o.ack.settled(o.ack.outcome, res.Ops)
	return nil
}

// unacked gives back what was acknowledged in vain.
func undoAck(o *op) { o.ack.post(evReturn, queue.Lost) }

// between gives the deliveries in the list with an ID from first to last, some of
// which are taken. mu is held.
func (s *Subscription) between(first, last uint64) []*Delivery {
	list := s.pending[s.head:]
	from := 0
	if first > 0 {
		from = sort.Search(len(list), func(i int) bool { return list[i].ID >= first })
	}
	list = list[from:]
	return list[:sort.Search(len(list), func(i int) bool { return list[i].ID > last })]
}

// take collects what is settled, and tells the shards in the same breath, so that
// they know before they hear of the subscription's end. It returns how many
// deliveries are settled, those that tx has already among them, and an error if d,
// which may be nil, is not.
func (s *Subscription) take(a *ackSet, first, last uint64, tx *Tx, d *Delivery) (n int, err *Error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case d == nil:
	case d.taken || s.closed:
		return 0, &Error{Kind: KindNotFound, Detail: fmt.Sprintf("the message is not outstanding on the subscription to %s", s.spec.Destination)}
	case d.tx != nil && d.tx != tx:
		return 0, &Error{Kind: KindInUse, Detail: "another transaction, which has not ended, has acknowledged the message"}
	}
	if s.browser != nil {
		tx = nil // it takes nothing
	}
	if tx != nil && first == 0 {
		if s.upTo.tx == tx {
			first = s.upTo.id + 1 // the transaction has what is before
		}
		if last < first {
			return 1, nil
		}
		s.upTo.tx, s.upTo.id = tx, last
	}
	for _, d := range s.between(first, last) {
		switch {
		case d.taken || d.tx != nil && d.tx != tx, d.kept && first != last:
			continue
		case d.kept:
			d.kept = false
			s.kept--
		}
		switch {
		case d.tx != nil: // by an earlier range
		case tx != nil:
			d.tx = tx
			s.staged++
			a.held = append(a.held, d)
			a.add(d.source, d.entry)
		default:
			d.taken = true
			s.taken++
			s.countUnacked(-d.cost())
			if d.source != nil {
				a.add(d.source, d.entry)
			}
		}
		n++
	}
	s.acks += uint64(n)
	s.trim()
	switch {
	case s.browser != nil:
		s.browser.post(func() { s.browser.grant(n) })
	case tx != nil:
		a.post(evAck, 0)
	default:
		a.notifyShards(a.outcome)
	}
	return n, nil
}

// release lets go of what a transaction had, which has ended. What is gone leaves the
// list of outstanding deliveries.
func (s *Subscription) release(a *ackSet, settled bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.upTo.tx != nil && len(a.held) > 0 && s.upTo.tx == a.held[0].tx {
		s.upTo.tx = nil
	}
	if s.closed {
		s.conn.r.orphanAcks.remove(a.held)
	}
	for _, d := range a.held {
		d.tx = nil
		if s.closed {
			continue
		}
		s.staged--
		if settled {
			d.taken = true
			s.taken++
			s.countUnacked(-d.cost())
		}
	}
	s.trim()
}

// trim drops what was taken from the list of outstanding deliveries.
func (s *Subscription) trim() {
	for s.head < len(s.pending) && s.pending[s.head].taken {
		s.pending[s.head] = nil
		s.head++
		s.taken--
	}
	live := len(s.pending) - s.head
	switch {
	case live == 0:
		s.pending, s.head = s.pending[:0], 0
	case s.head > 64 && s.head > live:
		n := copy(s.pending, s.pending[s.head:])
		clear(s.pending[n:])
		s.pending, s.head = s.pending[:n], 0
	case s.taken > 64 && s.taken > live/2:
		n := 0
		for _, d := range s.pending[s.head:] {
			if !d.taken {
				s.pending[n] = d
				n++
			}
		}
		clear(s.pending[n:])
		s.pending, s.head, s.taken = s.pending[:n], 0, 0
	}
}

// Outstanding gives the number of deliveries that are not acknowledged, not in an
// open transaction either.
func (s *Subscription) Outstanding() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.pending) - s.head - s.taken - s.staged
}
