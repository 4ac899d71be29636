package amqp

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/broker"
)

// maxTransactions bounds what a connection may have open at the same time.
const maxTransactions = 1000

// A transaction is one that the client has declared. What is sent and settled in it may belong to any link of the
// connection. Its fields are guarded by conversation.mu.
type transaction struct {
	tx      *broker.Tx
	by      *producer    // the link that controls it
	pending int          // messages that have come, and that the broker has not taken yet
	settled []*unsettled // the deliveries that have an outcome in it
	bytes   int          // that these deliveries retain
}

// errIncomplete fails a transaction that lacks a message, or a part of one.
var errIncomplete = problem(wire.TransactionRollback, "a message of the transaction has not arrived completely")

// transactionOf returns the open transaction that a state names, or nil. mu is held.
func (c *conversation) transactionOf(state wire.State) *transaction {
	if ts, ok := state.(*wire.TransactionalState); ok {
		return c.mu.txs[string(ts.TxnID)]
	}
	return nil
}

// hasPartial reports whether a link is in the middle of a message of the transaction. mu is held.
func (c *conversation) hasPartial(t *transaction) bool {
	if c.mu.parts == 0 {
		return false
	}
	for _, s := range c.mu.sessions {
		for _, l := range s.links {
			if p, ok := l.(*producer); ok && p.current != nil && c.transactionOf(p.current.state) == t {
				return true
			}
		}
	}
	return false
}

// of returns the broker's transaction, nil for none.
func (t *transaction) of() *broker.Tx {
	if t == nil {
		return nil
	}
	return t.tx
}

// enlist returns the transaction that a state names, with a message more in it; nil for no transaction.
func (c *conversation) enlist(state wire.State) (*transaction, error) {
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

// refused has the commit fail, since one of the messages does not arrive: Qpid JMS tells nobody but the one who commits.
func (t *transaction) refused(err error) {
	if t != nil {
		t.tx.Fail(err)
	}
}

// worked notes that the broker has taken a message of the transaction, or refused it.
func (t *transaction) worked(c *conversation) {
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
	return problem(wire.UnknownTransaction, "there is no transaction %x", id)
}

// A coordinator is a link on which the client begins and ends transactions [AMQP 4.1].
type coordinator struct{ *producer }

// coordinate makes a link that controls transactions.
func (s *session) coordinate(a *wire.Attach) {
	c := s.c
	b := s.answer(a)
	l := coordinator{newProducer(s, a, b.Handle)}
	l.work = l.order
	// Most clients list no outcomes, and expect a rejection all the same [AMQP 4.2].
	l.detaches = a.Source != nil && len(a.Source.Outcomes) > 0 && !slices.Contains(a.Source.Outcomes, "amqp:rejected:list")
	b.Coordinator = &wire.Coordinator{Capabilities: []wire.Symbol{"amqp:local-transactions", "amqp:multi-txns-per-ssn", "amqp:multi-ssns-per-txn"}}
	s.add(a.Handle, l.producer)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out.add(item{session: s, body: b})
	l.replenish()
}

// order handles a message to the coordinator.
func (l coordinator) order(in *incoming) {
	in.tx.worked(l.s.c) // it belongs to none, whatever its state says: a discharge would wait for itself
	m, err := wire.DecodeMessage(in.payload)
	if err != nil {
		l.settle(in, err)
		return
	}
	v, _ := m.Body.(wire.Value)
	switch order := v.Value.(type) {
	case *wire.Declare:
		l.declare(in, order)
	case *wire.Discharge:
		l.discharge(in, order)
	default:
		l.settle(in, problem(wire.InvalidField, "a %T for the coordinator of transactions, which knows declare and discharge", v.Value))
	}
}

// declare begins a transaction [AMQP 4.2].
func (l coordinator) declare(in *incoming, d *wire.Declare) {
	if in.settled {
		l.end(in, problem(wire.IllegalState, "a declare must not be settled, because its outcome has the identifier of the transaction"))
		return
	}
	if d.GlobalID != nil {
		l.settle(in, problem(wire.NotImplemented, "distributed transactions are not served"))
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
		l.settle(in, problem(wire.ResourceLimitExceeded, "a connection may have %d transactions at the same time", maxTransactions))
		return
	}
	c.mu.lastTx++
	id := binary.BigEndian.AppendUint64(nil, c.mu.lastTx)
	c.mu.txs[string(id)] = &transaction{tx: tx, by: l.producer}
	l.s.outcome(wire.RoleReceiver, in.id, &wire.Declared{TxnID: id})
	l.answered(in)
	c.mu.Unlock()
}

// discharge commits a transaction, or rolls it back [AMQP 4.3], after what came for it before.
func (l coordinator) discharge(in *incoming, d *wire.Discharge) {
	c := l.s.c
	c.mu.Lock()
	t := c.mu.txs[string(d.TxnID)]
	partial := t != nil && c.hasPartial(t)
	delete(c.mu.txs, string(d.TxnID))
	for t != nil && t.pending > 0 && !c.isOver() {
		c.Room.Wait()
	}
	torn := t != nil && t.pending > 0
	c.mu.Unlock()
	switch {
	case t == nil:
		l.settle(in, unknownTransaction(d.TxnID))
	case torn:
		t.tx.Rollback(nil) // the connection is over, and the rest of the transaction will not come
	case partial: // [AMQP 4.4.4]
		l.s.dismiss(l.peer, l.producer, errIncomplete)
		t.tx.Rollback(nil)
		t.ended(c, false, func() { l.settle(in, errIncomplete) })
	case d.Fail:
		t.tx.Rollback(nil)
		t.ended(c, false, func() { l.settle(in, nil) })
	default:
		t.tx.Commit(func(err error) {
			end := func() { t.ended(c, err == nil, func() { l.settle(in, rolledBack(err)) }) }
			if err == nil {
				end()
			} else if !silent(err) { // this goroutine may be inside consumer.settle, which a rollback calls again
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

// abandon rolls back what a link has begun that ends: nobody will discharge it.
func (p *producer) abandon() {
	c := p.s.c
	var left []*transaction
	c.mu.Lock()
	for id, t := range c.mu.txs {
		if t.by == p {
			delete(c.mu.txs, id)
			left = append(left, t)
		}
	}
	c.mu.Unlock()
	for _, t := range left {
		t.tx.Rollback(nil)
		t.ended(c, false, func() {})
	}
}

// ended completes the deliveries of a transaction, and then calls answer. After a rollback, a delivery that the
// client has settled returns to its queue as failed. An unsettled one stays with the client, which may give
// it an outcome in another transaction [AMQP 4.4.4].
func (t *transaction) ended(c *conversation, committed bool, answer func()) {
	var failed []*unsettled
	c.mu.Lock()
	slices.SortFunc(t.settled, func(a, b *unsettled) int { return cmp.Compare(a.delivery, b.delivery) })
	for _, u := range t.settled {
		s := u.consumer.s
		switch open := s.unsettled[u.id] == u; {
		case committed && open:
			s.forget(u)
			s.outcome(wire.RoleSender, u.id, u.outcome)
		case open:
			u.tx = nil
			u.count(1)
		case !committed && u.gone:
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
	for _, u := range t.settled {
		delete(u.consumer.txs, t)
	}
}
