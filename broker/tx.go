package broker

import (
	"sync"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/broker/queue"
	"github.com/quorate/quorate/store"
)

// A Tx is a local transaction: what is sent and settled in it happens at Commit, all
// or nothing, or not at all. It ends with its connection. What it has settled stays
// outstanding until then: see Spec.Redelivers for what a rollback does with it.
type Tx struct {
	c   *Conn
	xid *store.Xid // of a branch of a distributed transaction; nil: it is local

	principal *principal // of the connection when the transaction began

	mu    sync.Mutex
	ended bool
	err   error // of Fail
	sends []outgoing
	acks  []*ackSet
	bytes int64 // of sends
	held  int64 // for acks
}

// Begin begins a transaction.
func (c *Conn) Begin() (*Tx, error) {
	if err := c.usable("begin"); err != nil {
		return nil, err
	}
	tx := &Tx{c: c, principal: c.principal.Load()}
	if !own(c, &c.mu.txs, tx) {
		return nil, c.usable("begin")
	}
	return tx, nil
}

// send adds a message to the transaction.
func (t *Tx) send(s outgoing, done func(error)) error {
	t.mu.Lock()
	if t.ended {
		t.mu.Unlock()
		return errorf(KindNotFound, "send", "the transaction has ended")
	}
	if t.err != nil {
		t.mu.Unlock()
		t.c.submit(&op{name: "send", done: done})
		return nil
	}
	if err := t.reserve("send", s.size); err != nil {
		t.mu.Unlock()
		return err
	}
	t.bytes += s.size
	t.sends = append(t.sends, s)
	t.mu.Unlock()
	t.c.submit(&op{name: "send", done: done})
	return nil
}

const (
	// maxGathered is how many transactions of the largest size may be open at once, all
	// connections together, or as many more smaller ones …
	maxOpenTxFactor = 4
	// … unless they would have more bytes than this, beyond what one may have.
	maxOpenTxBytes = 128 << 20
	// ackBytes is what an acknowledgement in an open transaction counts for.
	ackBytes = 512
)

// gather takes room for bytes of open transactions.
func (r *master) reserveTxBytes(op string, bytes int64) error {
	one := r.cfg.Limits.Transaction
	limit := max(one, min(maxOpenTxFactor*one, maxOpenTxBytes))
	if sum := r.openTxBytes.Add(bytes); sum > limit {
		r.openTxBytes.Add(-bytes)
		return errorf(KindResourceLimit, op, "the open transactions of all connections would have %d bytes, the limit for them is %d (transactionLimit, for one transaction, is %d)",
			sum, limit, one)
	}
	return nil
}

// gather takes room for more of the transaction. mu is held.
func (t *Tx) reserve(op string, bytes int64) error {
	if one := t.c.r.cfg.Limits.Transaction; t.bytes+t.held+bytes > one {
		return errorf(KindResourceLimit, op, "the transaction would have %d bytes, the limit for one transaction is %d (transactionLimit)", t.bytes+t.held+bytes, one)
	}
	return t.c.r.reserveTxBytes(op, bytes)
}

// settle adds what a settles, which the shards know already, and submits o.
func (t *Tx) settle(o *op, a *ackSet) {
	t.mu.Lock()
	switch bytes := ackBytes * int64(len(a.held)); {
	case t.ended:
		o.err = errorf(KindNotFound, o.name, "the transaction has ended")
	default: // also if the commit is to fail: until then they take memory
		if o.err = t.reserve(o.name, bytes); o.err == nil {
			t.held += bytes
		}
	}
	if o.err == nil {
		t.acks = append(t.acks, a)
	}
	t.mu.Unlock()
	if o.err != nil {
		a.undo(queue.Lost)
		t.Fail(o.err)
	}
	t.c.submit(o)
}

// Fail makes the commit fail with err: for a request within the transaction that was
// refused, and whose client asked for no answer. What is sent afterwards is dropped.
func (t *Tx) Fail(err error) {
	t.mu.Lock()
	if t.err != nil || t.ended {
		t.mu.Unlock()
		return
	}
	t.err = err
	bytes := t.bytes
	t.sends, t.bytes = nil, 0
	t.mu.Unlock()
	t.c.r.openTxBytes.Add(-bytes)
}

// A gathering is what a transaction had when it ended.
type txWork struct {
	sends []outgoing
	acks  []*ackSet
	bytes int64 // of sends
	held  int64 // for acks
	err   error // of Fail

	touched map[destinationUse]struct{} // by a prepared branch; it does not change
}

// take ends the transaction and gives what it gathered; false if it has ended.
func (t *Tx) take() (g txWork, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ended {
		return g, false
	}
	t.ended = true
	g = txWork{sends: t.sends, acks: t.acks, bytes: t.bytes, held: t.held, err: t.err}
	t.sends, t.acks = nil, nil
	return g, true
}

// undo lets go of all that the transaction has settled. Where the client does not
// handle it again it goes back to its queue, for the reason given.
func (g *txWork) undo(why queue.Reason) {
	for _, a := range g.acks {
		a.undo(why)
	}
}

func (a *ackSet) undo(why queue.Reason) {
	s := a.source.sub
	if s.spec.Redelivers {
		a.post(evResume, 0)
	} else {
		a.post(evReturn, why)
	}
	s.release(a, !s.spec.Redelivers)
}

// Commit makes everything in the transaction happen. It may block as Send
// does. done is called in the order of the connection's requests; with an
// error other than ErrUnknown nothing has happened, and it was rolled back. The exception is an error that names a message whose queue was
// deleted at the same moment: then all the rest is committed.
func (t *Tx) Commit(done func(error)) {
	c := t.c
	g, ok := t.take()
	if !ok {
		c.submit(failedOp("commit", done, errorf(KindNotFound, "commit", "the transaction has ended")))
		return
	}
	disown(c, &c.mu.txs, t)
	t.forgetBranch()
	defer c.r.openTxBytes.Add(-g.bytes - g.held) // from the admission on they are in flight
	err := g.err
	if err == nil {
		err = t.admit(g.sends, g.bytes)
	} else {
		err = &Error{Kind: KindTxRolledBack, Op: "commit", Detail: "a request in the transaction was refused", Err: err}
	}
	if err != nil {
		g.undo(queue.Lost)
		c.submit(failedOp("commit", done, err))
		return
	}
	o := &op{name: "commit", done: done, undo: func(*op) { g.undo(queue.Lost) }}
	sends := g.sends
	var b store.Batch
	if g.bytes > largeTransaction {
		b.Grow(int(g.bytes))
	}
	for i := range sends {
		if s := &sends[i]; s.logged() {
			s.log(c.r, &b)
			if g.bytes > largeTransaction {
				s.unload()
			}
		}
	}
	for _, a := range g.acks {
		if a.outcome.Result == Consumed {
			a.remove(&b)
		}
	}
	for i := range sends {
		if s := &sends[i]; s.logged() {
			o.bytes += s.size
		} else {
			o.shardBytes += s.size
		}
	}
	if b.Len() == 0 {
		o.local = func() { _ = t.applyCommit(&g, store.Result{}) } // nothing to log, nothing that can be missed
		c.submit(o)
		return
	}
	o.applied = func(o *op, res store.Result) error {
		for i := range res.Ops {
			if c := res.Ops[i].Code; c == store.NoStage || c == store.NoUpload {
				return errorf(KindTxRolledBack, "commit", "the transaction was dropped before its end: %v", c)
			}
		}
		o.shardBytes = 0
		return t.applyCommit(&g, res)
	}
	c.propose(o, &b)
}

// largeTransaction is above how many bytes a transaction's messages are not kept in memory
// beside what is logged of them.
const largeTransaction = 1 << 20

// unload lets go of the body of a logged message that goes to the store alone: it is read
// again when somebody is to get it.
func (s *outgoing) unload() {
	if s.scheduled != nil || len(s.topics) > 0 || s.stored < len(s.boxes) {
		return
	}
	for _, box := range s.boxes {
		if box.policy.Advise.Delivery {
			return
		}
	}
	m := *s.msg
	m.Body = nil
	s.msg, s.bare = &m, true
}

// admit finds where the transaction's messages go now, and waits for room for
// all of them. They count as sent when the transaction is committed: who came
// since gets them.
func (t *Tx) admit(sends []outgoing, bytes int64) error {
	if len(sends) == 0 {
		return nil // acknowledgements wait for nobody: they may be what makes room
	}
	for i := range sends {
		s := &sends[i]
		if p := t.c.principal.Load(); p != nil && p != t.principal { // the permissions have changed since
			if err := t.c.mayAll(access.Write, s.msg.Destination); err != nil {
				return err
			}
		}
		if s.scheduled == nil {
			if err := t.c.r.route(t.c.ctx, "commit", s, t.c); err != nil {
				return err
			}
		}
		if t.c.r.usage.full(s.logged(), bytes) != nil {
			if err := t.c.r.usage.awaitSpace(t.c.ctx, t.c, s.logged(), bytes, s.msg.Destination); err != nil {
				return t.c.closedError(err)
			}
		}
		for _, box := range s.boxes {
			if err := t.c.awaitQueueSpace(t.c.ctx, box, s.size); err != nil {
				return t.c.closedError(err)
			}
		}
	}
	if err := t.c.closedError(t.c.r.admission.acquire(t.c.ctx, bytes)); err != nil {
		return err
	}
	for i := range sends {
		if err := t.c.refreshRoute("commit", &sends[i]); err != nil {
			t.c.r.admission.release(bytes)
			return err
		}
		if s := &sends[i]; s.logged() {
			t.c.r.usage.take(s.size)
		}
	}
	return nil
}

// effect is what follows the commit: arrivals in the order of the sends, and
// settlements. Its error names a message that is nowhere, because its queue was deleted
// just before.
func (t *Tx) applyCommit(g *txWork, res store.Result) (missed error) {
	n := 0
	for i := range g.sends {
		s := &g.sends[i]
		t.c.stats.enqueued.Add(1)
		var out *store.Outcome
		if s.logged() {
			out = &res.Ops[n]
			n++
		}
		if err := t.c.publish(s, out); err != nil && missed == nil {
			missed = &Error{Kind: KindOf(err), Op: "commit", Detail: "all is committed but message " + s.msg.ID, Err: err}
		}
	}
	outs := res.Ops[n:]
	for _, a := range g.acks {
		if a.outcome.Result == Consumed {
			outs = a.settled(a.outcome, outs)
		} else {
			a.notifyShards(a.outcome)
		}
		a.source.sub.release(a, true)
	}
	return missed
}

// Rollback undoes the transaction: nothing was sent. What was settled is with the client
// again if its subscription has Redelivers, else it goes back as redelivered, its failed
// delivery counted.
func (t *Tx) Rollback(done func(error)) {
	g, ok := t.take()
	t.c.r.openTxBytes.Add(-g.bytes - g.held)
	if !ok {
		t.c.submit(failedOp("rollback", done, errorf(KindNotFound, "rollback", "the transaction has ended")))
		return
	}
	disown(t.c, &t.c.mu.txs, t)
	t.forgetBranch()
	g.undo(queue.Failed)
	t.c.submit(&op{name: "rollback", done: done})
}

// abandon is the rollback of a connection that has ended. Others that take part in a branch may
// go on with it, and are to hear of that at its end. They still have what they acknowledged.
func (t *Tx) abandon() {
	g, ok := t.take()
	if ok {
		if t.xid != nil {
			t.c.r.branches.markRollbackOnly(*t.xid)
		}
		t.forgetBranch()
	}
	t.c.r.openTxBytes.Add(-g.bytes - g.held)
	for _, a := range g.acks {
		if a.source.sub.conn.is(t.c) {
			a.giveBack()
		} else {
			a.undo(lostAck)
		}
	}
}

// giveBack returns all that the transaction has settled to the queues: nobody handles it
// any more.
func (g *txWork) giveBack() {
	for _, a := range g.acks {
		a.giveBack()
	}
}

func (a *ackSet) giveBack() {
	a.post(evReturn, queue.Lost)
	a.source.sub.release(a, true)
}

// failing gives an op that completes with err in its turn, without ending the
// connection.
func failedOp(name string, done func(error), err error) *op {
	return &op{name: name, done: done, err: err}
}
