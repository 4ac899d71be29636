package amqp

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/amqp"
)

// maxTransactions limits the number of open transactions per connection. A JMS client has one for each session.
const maxTransactions = 1 << 15

// A transaction is a local transaction declared by the client. Any link of the connection may send
// or settle messages in it. Its fields are guarded by connection.mu.
type transaction struct {
	tx          broker.Tx
	controlLink *producer    // the coordinator link that declared the transaction
	pending     int          // messages received but not yet passed to the broker
	staged      []*unsettled // deliveries that have an outcome in the transaction
}

// errIncomplete is the error for a transaction in which a message was dropped or only partly
// received.
var errIncomplete = newError(wire.TransactionRollback, "a message in the transaction was not received completely")

// transactionOf returns the open transaction that a state names, or nil. mu is held.
func (c *connection) transactionOf(state wire.State) *transaction {
	if ts, ok := state.(*wire.TransactionalState); ok {
		return c.mu.txs[string(ts.TxnID)]
	}
	return nil
}

// hasPartial reports whether any link has a partly received message that belongs to t. mu is held.
func (c *connection) hasPartial(t *transaction) bool {
	for p := range c.mu.receiving {
		if c.transactionOf(p.current.state) == t {
			return true
		}
	}
	return false
}

// brokerTx returns the broker's transaction, or nil if t is nil.
func (t *transaction) brokerTx() broker.Tx {
	if t == nil {
		return nil
	}
	return t.tx
}

// enlist returns the transaction that state names, and increments its pending count. It returns nil
// if state is not transactional.
func (c *connection) enlist(state wire.State) (*transaction, error) {
	ts, ok := state.(*wire.TransactionalState)
	if !ok {
		return nil, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.mu.txs[string(ts.TxnID)]
	if t == nil {
		return nil, unknownTransaction(ts.TxnID)
	}
	t.pending++
	return t, nil
}

// markRollbackOnly makes the commit fail because a message of the transaction was refused. Qpid JMS
// reports such an error only to the caller of commit. t may be nil.
func (t *transaction) markRollbackOnly(err error) {
	if t != nil {
		t.tx.Fail(err)
	}
}

// dropWork fails the transaction of a frame that an ended session drops. Another session can still commit it.
func (c *connection) dropWork(body wire.Composite) {
	var state wire.State
	switch body := body.(type) {
	case *wire.Transfer:
		state = body.State
	case *wire.Disposition:
		state = body.State
	}
	if inTx, ok := state.(*wire.TransactionalState); ok {
		c.mu.Lock()
		t := c.transactionOf(inTx)
		c.mu.Unlock()
		t.markRollbackOnly(newError(wire.TransactionRollback, "a session of the transaction has ended"))
	}
}

// finishWork records that the broker has accepted or refused a pending message of the transaction.
// t may be nil.
func (t *transaction) finishWork(c *connection) {
	if t == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if t.pending--; t.pending == 0 {
		c.Room.Broadcast()
	}
}

func unknownTransaction(id []byte) error {
	return newError(wire.UnknownTransaction, "unknown transaction %x", id)
}

// A coordinator is a link on which the client begins and ends transactions [AMQP 4.1].
type coordinator struct{ *producer }

// attachCoordinator creates a link to the transaction coordinator.
func (s *session) attachCoordinator(a *wire.Attach) {
	c := s.c
	b := s.attachReply(a)
	l := coordinator{newProducer(s, a, b.Handle)}
	l.process = l.handleRequest
	// Most clients list no outcomes but still expect errors as rejections [AMQP 4.2].
	l.detachOnError = a.Source != nil && len(a.Source.Outcomes) > 0 && !slices.Contains(a.Source.Outcomes, "amqp:rejected:list")
	b.Coordinator = &wire.Coordinator{Capabilities: []wire.Symbol{"amqp:local-transactions", "amqp:multi-txns-per-ssn", "amqp:multi-ssns-per-txn"}}
	s.addLink(a.Handle, l.producer)
	c.mu.Lock()
	defer c.mu.Unlock()
	l.controlBytes = 2*limits.StateBytes + len(l.name)
	c.mu.controlBytes += l.controlBytes
	c.out.add(item{session: s, body: b})
	l.replenish()
}

// handleRequest handles a Declare or Discharge message.
func (l coordinator) handleRequest(in *incoming) {
	in.tx.finishWork(l.s.c) // a Declare or Discharge must not count as pending work of a transaction, or a discharge would wait for itself
	m, err := wire.DecodeMessage(in.payload)
	if err != nil {
		l.settle(in, err)
		return
	}
	v, _ := m.Body.(wire.Value)
	switch request := v.Value.(type) {
	case *wire.Declare:
		l.declare(in, request)
	case *wire.Discharge:
		l.discharge(in, request)
	default:
		l.settle(in, newError(wire.InvalidField, "the transaction coordinator accepts only declare and discharge, not %T", v.Value))
	}
}

// declare begins a transaction [AMQP 4.2].
func (l coordinator) declare(in *incoming, d *wire.Declare) {
	if in.settled {
		l.detachWithError(in, newError(wire.IllegalState, "a declare must not be presettled, because its outcome carries the transaction id"))
		return
	}
	if d.GlobalID != nil {
		l.settle(in, newError(wire.NotImplemented, "distributed transactions are not supported"))
		return
	}
	tx, err := l.conn.Begin()
	if err != nil {
		l.settle(in, err)
		return
	}
	c := l.s.c
	c.mu.Lock()
	if len(c.mu.txs) >= maxTransactions {
		c.mu.Unlock()
		tx.Rollback(nil)
		l.settle(in, newError(wire.ResourceLimitExceeded, "a connection can have at most %d open transactions", maxTransactions))
		return
	}
	c.mu.lastTx++
	id := binary.BigEndian.AppendUint64(nil, c.mu.lastTx)
	c.mu.txs[string(id)] = &transaction{tx: tx, controlLink: l.producer}
	l.s.sendOutcome(wire.RoleReceiver, in.id, &wire.Declared{TxnID: id})
	l.outcomeQueued(in)
	c.mu.Unlock()
}

// discharge commits or rolls back a transaction [AMQP 4.3]. It first waits until the messages
// already received for the transaction have reached the broker.
func (l coordinator) discharge(in *incoming, d *wire.Discharge) {
	c := l.s.c
	c.mu.Lock()
	t := c.mu.txs[string(d.TxnID)]
	partial := t != nil && c.hasPartial(t)
	delete(c.mu.txs, string(d.TxnID))
	for t != nil && t.pending > 0 && !c.isClosed() {
		c.Room.Wait()
	}
	incomplete := t != nil && t.pending > 0
	c.mu.Unlock()
	switch {
	case t == nil:
		l.settle(in, unknownTransaction(d.TxnID))
	case incomplete:
		t.tx.Rollback(nil) // the connection is closed, so the transaction cannot be completed
	case partial: // [AMQP 4.4.4]
		l.s.forceDetach(l.remoteHandle, l.producer, errIncomplete)
		t.tx.Rollback(nil)
		t.complete(c, false, func() { l.settle(in, errIncomplete) })
	case d.Fail:
		t.tx.Rollback(nil)
		t.complete(c, false, func() { l.settle(in, nil) })
	default:
		t.tx.Commit(func(err error) {
			end := func() { t.complete(c, err == nil, func() { l.settle(in, rolledBack(err)) }) }
			if err == nil {
				end()
			} else if !mustNotReply(err) { // use a new goroutine: this one may be inside consumer.settle, which complete calls again after a rollback
				c.mu.Lock()
				defer c.mu.Unlock()
				c.spawn(end)
			}
		})
	}
}

// rolledBack returns the error of a failed commit as a transaction error [AMQP 4.3]. It returns nil for nil.
func rolledBack(err error) error {
	if err == nil {
		return nil
	}
	return &wire.Error{Condition: wire.TransactionRollback, Description: conditionOf(err).Description}
}

// rollbackTransactions rolls back the open transactions of a control link that is ending.
func (p *producer) rollbackTransactions() {
	c := p.s.c
	var left []*transaction
	c.mu.Lock()
	for id, t := range c.mu.txs {
		if t.controlLink == p {
			delete(c.mu.txs, id)
			left = append(left, t)
		}
	}
	c.mu.Unlock()
	for _, t := range left {
		t.tx.Rollback(nil)
		t.complete(c, false, func() {})
	}
}

// complete updates the deliveries of a discharged transaction and then calls answer. After a
// rollback, a delivery that the client has settled returns to its queue as a failed delivery. An
// unsettled delivery stays with the client, which may give it an outcome in another transaction
// [AMQP 4.4.4].
func (t *transaction) complete(c *connection, committed bool, answer func()) {
	var failed []*unsettled
	c.mu.Lock()
	slices.SortFunc(t.staged, func(a, b *unsettled) int { return cmp.Compare(a.delivery, b.delivery) })
	for _, u := range t.staged {
		s := u.consumer.s
		switch open := s.unsettled[u.id] == u; {
		case open && u.consumer.detached:
			if s.forget(u); !committed {
				s.returned.include(u.id)
			}
		case committed && open:
			s.forget(u)
			s.sendOutcome(wire.RoleSender, u.id, u.outcome)
		case open:
			u.tx = nil
			u.count(1)
		case !committed && u.settledInTx:
			failed = append(failed, u)
		}
	}
	c.mu.Unlock()
	for _, u := range failed {
		u.consumer.settle(u.delivery, u.delivery, broker.Outcome{Result: broker.Tried}, nil, nil)
	}
	answer()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, u := range t.staged {
		delete(u.consumer.txs, t)
	}
}
