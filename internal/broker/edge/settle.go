package edge

import (
	"slices"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/relaywire"
)

func (es *subscription) Settle(first, last uint64, how broker.Outcome, tx broker.Tx, done func(error)) {
	es.settle("settle", broker.Span{First: first, Last: last}, how, tx, nil, 0, done)
}

func (es *subscription) Ack(d *broker.Delivery, cumulative bool, tx broker.Tx, done func(error)) {
	if d == nil || d.Sub != es {
		es.ec.e.mu.Lock()
		es.line.echo(0, es.spec.NotOutstanding("ack"), done)
		return
	}
	es.settle("ack", broker.AckSpan(d, cumulative), broker.Outcome{}, tx, d, 0, done)
}

func (es *subscription) Decline(d *broker.Delivery, cause string) {
	es.settle("settle", broker.AckSpan(d, false), broker.Outcome{Result: broker.Unread, Cause: cause}, nil, nil, relaywire.FlagDecline, nil)
}

// settle implements Settle, Ack and Decline. The edge resolves the range against its
// own list, and sends the master the IDs of the deliveries. If d is not nil, it must be outstanding.
func (es *subscription) settle(op string, span broker.Span, how broker.Outcome, tx broker.Tx, d *broker.Delivery, flags relaywire.RequestFlags, done func(error)) {
	e := es.ec.e
	if es.spec.Browser || how.Result.Open() {
		tx = nil
	}
	e.mu.Lock()
	if tx != nil && transactionOf(tx).ended {
		es.line.echo(0, broker.Errorf(broker.KindNotFound, op, "the transaction has already ended"), done)
		return
	}
	held, err := es.take(op, span, how, tx, d)
	if len(held) == 0 && how.Note != "" {
		if err := es.line.Usable(op); err != nil { // the message may be back in its queue
			es.line.echo(0, err, done)
			return
		}
		e.mu.Unlock()
		es.line.start(relaywire.CallNote, [2]string{es.line.Info().ClientID, how.Note}, done)
		return
	}
	if len(held) == 0 {
		es.line.echo(0, err, done)
		return
	}
	flags |= relaywire.FlagIf(how.Skipped, relaywire.FlagSkipped) | relaywire.FlagIf(tx == nil && (how.NoReply || done == nil), relaywire.FlagNoReply)
	q := es.line.newRequest(relaywire.RequestSettle, flags)
	q.Sub, q.onSub, q.held, q.Text, q.done = es.number, es, held, how.Cause, done
	q.Args[0], q.Value, q.owned = int64(how.Result), []byte(how.Note), how.Note != ""
	q.MakeIDs(len(held))
	for i, d := range held {
		if q.IDs[i] = d.ID; !d.origin.Has(relaywire.DeliveryVolatile) {
			q.Args[1]++
		}
	}
	if tx == nil {
		e.submit(q)
		return
	}
	t := transactionOf(tx)
	q.Tx, q.inTx, t.tracked = t.number, t, t.tracked || q.Args[1] > 0
	q.Line = t.line.number // the master begins the transaction on the line of its first request
	t.acks = append(t.acks, q)
	q.update = func(a *answer) { t.settleAnswered(q, a.err) }
	if t.xid == nil {
		e.submit(q)
		return
	}
	if slices.ContainsFunc(held, func(d *delivery) bool { return d.origin.Lost }) { // the master would never release it
		es.ec.dismiss(whyDelivery)
	}
	started := q.await() // another connection may prepare the branch as soon as this call returns
	e.submit(q)
	<-started
}

// take returns the deliveries that a settlement covers, and changes their state. Edge.mu is held.
func (es *subscription) take(op string, span broker.Span, how broker.Outcome, tx broker.Tx, d *broker.Delivery) (held []*delivery, err error) {
	es.Mu.Lock()
	defer es.Mu.Unlock()
	if how.Result.Open() && !es.spec.Browser {
		return es.keep(span, how.Result), nil
	}
	if d != nil {
		if err := es.CheckTake(op, &es.spec, d, tx); err != nil {
			return nil, err
		}
	}
	n := es.Take(span, tx, func(d *broker.Delivery) { held = append(held, deliveryOf(d)) })
	if tx != nil && n == 0 {
		transactionOf(tx).failLocked(es.spec.NotOutstanding(op))
	}
	return held, nil
}

// keep applies a result that leaves the deliveries outstanding, and returns them. Mu is held.
func (es *subscription) keep(span broker.Span, result broker.Result) (all []*delivery) {
	for _, d := range es.Between(span.First, span.Last) {
		if d.Taken() {
			continue
		}
		if es.Mark(d, result); result != broker.Retrying {
			deliveryOf(d).origin.Flags &^= relaywire.DeliveryHoldsCredit
		}
		all = append(all, deliveryOf(d))
	}
	return all
}

// unstage detaches deliveries from their transaction. If settled is true, they are no longer outstanding.
func (es *subscription) unstage(held []*delivery, settled bool) {
	es.Mu.Lock()
	defer es.Mu.Unlock()
	for _, d := range held {
		es.Unstage(&d.Delivery, settled)
	}
}

// outstanding returns the deliveries that are not taken. Edge.mu is held.
func (es *subscription) outstanding() (all []*delivery) {
	list := es.All()
	if es.ended {
		list = es.remaining
	}
	for _, d := range list {
		if !d.Taken() {
			all = append(all, deliveryOf(d))
		}
	}
	return all
}

func (es *subscription) Withdraw(id uint64) {
	e := es.ec.e
	e.mu.Lock()
	held := es.staged([]uint64{id})
	if len(held) == 0 {
		e.mu.Unlock()
		return
	}
	if !transactionOf(held[0].Tx()).withdraw(held[0]) {
		e.mu.Unlock()
		return
	}
	es.unstage(held, !es.spec.Redelivers)
	q := es.line.newRequest(relaywire.RequestWithdraw, 0)
	q.Sub, q.IDs, q.outcome = es.number, []uint64{id}, new(answer) // the next master learns of neither request
	e.submit(q)
}

// staged returns the deliveries among ids that a transaction holds.
func (es *subscription) staged(ids []uint64) (all []*delivery) {
	es.Mu.Lock()
	defer es.Mu.Unlock()
	for _, id := range ids {
		if d := es.Find(id); d != nil && d.Tx() != nil {
			all = append(all, deliveryOf(d))
		}
	}
	return all
}

// markLost records that the messages of some deliveries no longer exist. They are not claimed again,
// because a later master may use their places for other messages.
func (es *subscription) markLost(ids []uint64) {
	es.Mu.Lock()
	defer es.Mu.Unlock()
	for _, id := range ids {
		if list := es.Between(id, id); len(list) > 0 {
			deliveryOf(list[0]).origin.Lost = true
		}
	}
}
