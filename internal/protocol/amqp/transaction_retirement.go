package amqp

import (
	"encoding/binary"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/amqp"
)

// Transactional retirement [AMQP 4.4.2]: a client gives deliveries an outcome in a transaction. It may
// settle them in the same frame, in a later frame before or after the discharge, or not at all.

// updateStaged reports whether u already has an outcome in an open transaction. If so, the outcome
// cannot change, and only the settled flag of d is applied. mu is held.
func (u *unsettled) updateStaged(d *wire.Disposition) bool {
	if u.tx != nil && d.Settled {
		u.settledInTx = true
		u.consumer.s.forget(u)
	}
	return u.tx != nil
}

// wasDeclared reports whether a transaction with this id was ever declared on the connection. mu is
// held.
func (c *connection) wasDeclared(id []byte) bool {
	return len(id) == 8 && binary.BigEndian.Uint64(id)-1 < c.mu.lastTx
}

// stage puts the outcome of a delivery into the transaction. mu is held.
func (t *transaction) stage(u *unsettled, state *wire.TransactionalState) {
	k := u.consumer
	u.count(-1)
	u.tx, u.txID, u.outcome, u.separate = t, string(state.TxnID), state.Outcome, k.returning > 0
	if u.outcome == nil {
		u.outcome = k.defaultOutcome // the same default as outside a transaction
	}
	t.staged = append(t.staged, u)
	if k.txs == nil {
		k.txs = make(map[*transaction]struct{})
	}
	k.txs[t] = struct{}{}
}

// An idSpan is a range of delivery ids, which may wrap around.
type idSpan struct{ first, count uint32 }

// include extends the span to id.
func (r *idSpan) include(id uint32) {
	switch offset := id - r.first; {
	case r.count == 0 || offset > 1<<30 && -offset > 1<<30: // no client holds a delivery for so long
		*r = idSpan{id, 1}
	case int32(offset) < 0:
		*r = idSpan{id, r.count - offset}
	default:
		r.count = max(r.count, offset+1)
	}
}

// within returns the part of the span that a disposition names.
func (r idSpan) within(d *wire.Disposition) idSpan {
	from := int64(int32(r.first - d.First))
	to := min(from+int64(r.count), int64(int32(d.Last.Or(d.First)-d.First))+1)
	from = max(from, 0)
	return idSpan{d.First + uint32(from), uint32(max(to-from, 0))}
}

// trim removes the ids of a disposition if they are at the start of the span.
func (r *idSpan) trim(d *wire.Disposition) {
	if part := r.within(d); part.first == r.first {
		*r = idSpan{r.first + part.count, r.count - part.count}
	}
}

// namesReturned reports whether a disposition names a delivery that an ended link may have returned to its queue.
// mu is held.
func (s *session) namesReturned(d *wire.Disposition) bool {
	part := s.returned.within(d)
	return part.count > 0 && len(s.unsettledRange(part.first, part.first+part.count-1)) < int(part.count)
}

// A retirement holds the deliveries of a transactional disposition, grouped by the action that they
// need.
type retirement struct {
	tx       *transaction // nil if the transaction is not open
	staged   []*unsettled // their outcomes were added to tx
	failed   []*unsettled // the client settled them after the transaction was rolled back
	conflict bool         // a delivery already has an outcome in another transaction
	returned bool         // a delivery is back in its queue, because its link has ended
	unknown  bool         // the disposition needs a transaction that is not open
}

// classifyRetirement applies a transactional disposition to the session state and groups its
// deliveries. mu is held.
func (s *session) classifyRetirement(d *wire.Disposition, state *wire.TransactionalState) retirement {
	c := s.c
	r := retirement{tx: c.transactionOf(state), unknown: !c.wasDeclared(state.TxnID)}
	if r.unknown || !isFinal(d) {
		return r
	}
	r.returned = s.namesReturned(d)
	for _, u := range s.unsettledRange(d.First, d.Last.Or(d.First)) {
		same := u.txID == string(state.TxnID)
		switch {
		case u.updateStaged(d):
			r.conflict = r.conflict || !same
		case r.tx == nil && !same:
			r.unknown = true
		case r.tx == nil:
			if d.Settled { // the frame was sent before the client saw the rollback
				s.forget(u)
				r.failed = append(r.failed, u)
			}
		default:
			r.tx.stage(u, state)
			u.updateStaged(d)
			r.staged = append(r.staged, u)
		}
	}
	c.resumeConsumers()
	return r
}

// handleTxDisposition handles a disposition with a transactional state.
func (s *session) handleTxDisposition(d *wire.Disposition, state *wire.TransactionalState) {
	c := s.c
	state.Outcome = essential(state.Outcome, maxErrorText)
	c.mu.Lock()
	r := s.classifyRetirement(d, state)
	if r.tx != nil {
		r.tx.pending++ // makes a concurrent discharge wait
		defer r.tx.finishWork(c)
	}
	if !d.Settled && len(r.staged) > 0 {
		c.out.add(item{session: s, body: &wire.Disposition{Role: wire.RoleSender, First: d.First, Last: d.Last, State: state}})
	}
	c.mu.Unlock()
	for _, run := range groupByConsumer(r.staged) {
		if !run[0].consumer.settle(run[0].delivery, run[len(run)-1].delivery, brokerOutcome(run[0].outcome), r.tx.tx, nil) {
			r.returned = true
		}
	}
	if r.returned {
		r.tx.markRollbackOnly(newError(wire.TransactionRollback, "the link of a delivery has ended, and its message has returned to its queue"))
	}
	for _, u := range r.failed {
		u.consumer.settle(u.delivery, u.delivery, broker.Outcome{Result: broker.Tried}, nil, nil)
	}
	if r.conflict {
		r.tx.markRollbackOnly(newError(wire.TransactionRollback, "a delivery already has an outcome in another transaction"))
	}
	if r.unknown {
		s.fail(wire.UnknownTransaction, "unknown transaction %x", state.TxnID)
	}
}
