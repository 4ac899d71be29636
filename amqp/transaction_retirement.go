package amqp

import (
	"encoding/binary"

	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/broker"
)

// Transactional retirement [AMQP 4.4.2]: a client gives deliveries an outcome in a transaction. It may
// settle them in the same frame, in a later frame before or after the discharge, or not at all.

// restated handles a disposition for a delivery whose outcome is in an open transaction, and reports whether
// u is such a delivery. The outcome cannot change any more, so only the settlement counts. mu is held.
func (u *unsettled) restated(d *wire.Disposition) bool {
	if u.tx != nil && d.Settled {
		u.gone = true
		u.consumer.s.forget(u)
	}
	return u.tx != nil
}

// declared reports whether the connection has ever had a transaction with this identifier. mu is held.
func (c *conversation) declared(id []byte) bool {
	return len(id) == 8 && binary.BigEndian.Uint64(id)-1 < c.mu.lastTx
}

// stage puts the outcome of a delivery into the transaction. mu is held.
func (t *transaction) stage(u *unsettled, state *wire.TransactionalState) {
	k := u.consumer
	u.count(-1)
	u.tx, u.txID, u.outcome, u.alone = t, string(state.TxnID), state.Outcome, k.taking > 0
	if u.outcome == nil {
		u.outcome = k.outcome // as outside a transaction
	}
	t.settled = append(t.settled, u)
	t.bytes += u.bytes
	if k.txs == nil {
		k.txs = make(map[*transaction]struct{})
	}
	k.txs[t] = struct{}{}
}

// A retirement is a transactional disposition, sorted by what has to happen to its deliveries.
type retirement struct {
	tx       *transaction // nil if the transaction is not open
	staged   []*unsettled // their outcome enters tx
	failed   []*unsettled // settled after tx was rolled back
	excess   []*unsettled // tx would retain too many bytes with them
	conflict bool         // another transaction has the outcome of a delivery
	unknown  bool         // the disposition needs a transaction that is not open
}

// sortRetirement applies a transactional disposition to the session. mu is held.
func (s *session) sortRetirement(d *wire.Disposition, state *wire.TransactionalState) retirement {
	c := s.c
	r := retirement{tx: c.transactionOf(state), unknown: !c.declared(state.TxnID)}
	if r.unknown || !final(d) {
		return r
	}
	for _, u := range s.between(d.First, d.Last.Or(d.First)) {
		same := u.txID == string(state.TxnID)
		switch {
		case u.restated(d):
			r.conflict = r.conflict || !same
		case r.tx == nil && !same:
			r.unknown = true
		case r.tx == nil:
			if d.Settled { // the frame has crossed the rollback
				s.forget(u)
				r.failed = append(r.failed, u)
			}
		case r.excess != nil || u.bytes > 0 && r.tx.bytes >= transactionShare*c.opt.UnsettledBytes:
			r.excess = append(r.excess, u)
		default:
			r.tx.stage(u, state)
			u.restated(d)
			r.staged = append(r.staged, u)
		}
	}
	c.relieve()
	return r
}

// settleWithin handles a disposition with a transactional state.
func (s *session) settleWithin(d *wire.Disposition, state *wire.TransactionalState) {
	c := s.c
	c.mu.Lock()
	r := s.sortRetirement(d, state)
	if r.tx != nil {
		r.tx.pending++ // a discharge on another goroutine waits
		defer r.tx.worked(c)
	}
	if !d.Settled && len(r.staged) > 0 {
		c.out.add(item{session: s, body: &wire.Disposition{Role: wire.RoleSender, First: d.First, Last: d.Last, State: state}})
	}
	c.mu.Unlock()
	for _, run := range runs(r.staged) {
		run[0].consumer.settle(run[0].delivery, run[len(run)-1].delivery, outcome(run[0].outcome), r.tx.tx, nil)
	}
	for _, u := range r.failed {
		u.consumer.settle(u.delivery, u.delivery, broker.Outcome{Result: broker.Tried}, nil, nil)
	}
	if r.conflict {
		r.tx.refused(problem(wire.TransactionRollback, "a delivery already has an outcome in another transaction"))
	}
	for _, run := range runs(r.excess) {
		err := problem(wire.ResourceLimitExceeded, "a transaction may consume %d bytes of non-persistent messages", transactionShare*c.opt.UnsettledBytes)
		r.tx.refused(err)
		s.dismiss(run[0].consumer.peer, run[0].consumer, err)
	}
	if r.unknown {
		s.fail(wire.UnknownTransaction, "there is no transaction %x", state.TxnID)
	}
}
