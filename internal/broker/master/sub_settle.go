package master

import (
	"slices"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/storage/store"
)

// eventFor returns the shard event for the outcome of a message in box.
func eventFor(o broker.Outcome, box *mailbox) (eventKind, queue.Reason) {
	switch o.Result {
	case broker.Received, broker.Kept:
		return evExtend, 0
	case broker.Retrying:
		return evRetry, 0
	case broker.Unread:
		return evReturn, queue.Unread
	case broker.Returned:
		return evReturn, queue.Seen
	case broker.Failed:
		return evReturn, queue.Failed
	case broker.Tried:
		return evReturn, queue.Tried
	case broker.Rejected:
		// ActiveMQ's redelivery plug-in also intercepts messages that would be dead-lettered.
		if box.policy().RedeliveryDelay > 0 {
			return evReturn, queue.Failed
		}
		return evReject, 0
	case broker.Poisoned:
		return evReject, 0
	case broker.Expired:
		return evExpire, 0
	}
	return evAck, 0
}

func (s *subscription) Settle(first, last uint64, how broker.Outcome, tx broker.Tx, done func(error)) {
	if how.Note != "" {
		s.conn.consumeWithNote(s, broker.Span{First: first, Last: last}, how.Note, done)
		return
	}
	o := newAckOp("settle", done)
	o.noReply = how.NoReply || done == nil
	if s.browser == nil && how.Result.Open() { // a browser's deliveries need no later settlement
		s.notifyShards(first, last, how)
		s.conn.submit(o)
		return
	}
	s.settle(o, broker.Span{First: first, Last: last}, how, transactionOf(tx), nil)
}

func (s *subscription) Ack(d *broker.Delivery, cumulative bool, tx broker.Tx, done func(error)) {
	const op = "ack"
	if d == nil || d.Sub != s {
		s.conn.submit(failedOp(op, done, s.spec.NotOutstanding(op)))
		return
	}
	s.settle(newAckOp(op, done), broker.AckSpan(d, cumulative), broker.Outcome{}, transactionOf(tx), d)
}

// notifyShards posts an outcome that leaves the deliveries outstanding.
func (s *subscription) notifyShards(first, last uint64, how broker.Outcome) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	var a ackSet
	for _, d := range s.Between(first, last) {
		if own := deliveryOf(d); !d.Taken() && own.source != nil {
			a.add(own)
			s.Mark(d, how.Result)
		}
	}
	a.notifyShards(how)
	s.conn.search.noteSettled() // a trial does not wait for a kept delivery
}

// settle settles a range and submits o. If d is not nil, it must be outstanding.
func (s *subscription) settle(o *op, sel broker.Span, how broker.Outcome, tx *transaction, d *broker.Delivery) {
	a := o.ack
	if tx != nil {
		a = new(ackSet) // the transaction keeps the set
	}
	a.outcome = how
	n, err := s.take(o.name, a, sel, tx, d)
	switch {
	case err != nil:
		o.err = err
		s.conn.submit(o)
	case tx != nil && n == 0 && s.browser == nil:
		tx.Fail(s.spec.NotOutstanding(o.name))
		s.conn.submit(o)
	case a.source == nil:
		s.conn.submit(o)
	case tx != nil:
		tx.settle(o, a)
	case how.Result != broker.Consumed:
		s.conn.submitReturn(o)
	default:
		s.consume(o)
	}
}

// maxBatchOps limits a batch whose operations need not be atomic. The deliveries of a consumer and the entries of the bin
// can outnumber store.Options.MaxTransactionOps. Only a test changes it.
var maxBatchOps = 50_000

// consume logs the removal of the acknowledged messages.
func (s *subscription) consume(o *op) {
	if o.ack.size() > maxBatchOps {
		s.consumeInParts(o.ack, o.ack.outcome)
	}
	o.applied, o.undo = ackApplied, undoAck
	b := store.NewBatch()
	if o.ack.remove(b) == 0 {
		o.local = func() { o.ack.settled(o.ack.outcome, nil) }
		s.conn.submit(o)
		return
	}
	o.noReply = o.noReply && o.ack.mayDelay()
	s.conn.propose(o, b)
}

// consumeInParts moves the messages of a into requests of their own. The pipeline completes a later request after them, and
// passes it a failure of the log.
func (s *subscription) consumeInParts(a *ackSet, how broker.Outcome) {
	for entries := range slices.Chunk(a.entries, maxBatchOps) {
		part := newAckOp("settle", nil)
		*part.ack = ackSet{source: a.source, entries: entries, outcome: how}
		s.consume(part)
	}
	for i := range a.more {
		s.consumeInParts(&a.more[i], how)
	}
	a.entries, a.more, a.moreAt = nil, nil, nil
}

func ackApplied(o *op, res store.Result) error {
	o.ack.settled(o.ack.outcome, res.Ops)
	return nil
}

// undoAck requeues the messages of an acknowledgement that failed.
func undoAck(o *op) { o.ack.post(evReturn, queue.Seen) }

// take collects the deliveries of a span in a, and notifies their shards. Both happen under the
// subscription's lock, so that the shards get the outcome before they get the end of the subscription.
// take returns the result of Window.Take, or an error if d is not nil and cannot be settled.
func (s *subscription) take(op string, a *ackSet, span broker.Span, tx *transaction, d *broker.Delivery) (int, error) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	if d != nil {
		if err := s.CheckTake(op, &s.spec, d, tx.public()); err != nil {
			return 0, err
		}
	}
	if s.browser != nil {
		tx = nil // a browser consumes nothing
	}
	n := s.Take(span, tx.public(), func(taken *broker.Delivery) {
		d := deliveryOf(taken)
		d.countInFlight(-1)
		if tx != nil {
			a.held = append(a.held, d)
		} else {
			s.countUnacked(-d.cost())
			s.conn.search.noteOutcome(d, a.outcome)
		}
		if d.source != nil {
			a.add(d)
		}
	})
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

// release detaches deliveries from a transaction that has ended. If settled is true, they are no
// longer outstanding.
func (s *subscription) release(a *ackSet, settled bool) {
	s.reportReleased(a.held, settled)
	s.Mu.Lock()
	closed := s.Closed()
	for _, d := range a.held {
		switch s.Unstage(&d.Delivery, settled); {
		case closed:
		case settled:
			s.countUnacked(-d.cost())
		default:
			d.countInFlight(1)
		}
	}
	s.Mu.Unlock()
	if closed {
		s.conn.master.orphanAcks.remove(a.held)
	}
}
