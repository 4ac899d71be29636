package master

import (
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/storage/store"
)

// A transaction is a Tx at the master.
type transaction struct {
	xid       *store.Xid // id of an XA branch; nil for a local transaction
	c         *localConn
	principal *broker.Principal // the connection's principal when the transaction began
	tag       requestTag        // set by a relay before Commit
	committed bool              // the commit has taken effect

	mu    sync.Mutex
	ended bool
	err   error // set by Fail
	sends []outgoing
	acks  []*ackSet
	bytes int64 // size of sends
	held  int64 // bytes charged for acks, and for removed properties that an edge still stores

	memory int64 // bytes taken from connection.txMemory

	abandoned bool     // the connection that began the transaction has closed
	onEnd     []func() // see afterEnd
}

func (c *localConn) newTx(x *store.Xid) *transaction {
	return &transaction{c: c, xid: x, principal: c.Principal.Load()}
}

// transactionOf returns nil if tx is nil.
func transactionOf(tx broker.Tx) *transaction {
	t, _ := tx.(*transaction)
	return t
}

// public is the inverse of transactionOf.
func (t *transaction) public() broker.Tx {
	if t == nil {
		return nil
	}
	return t
}

func (c *localConn) Begin() (broker.Tx, error) {
	tx, err := c.begin()
	return tx.public(), err
}

func (c *localConn) begin() (*transaction, error) {
	if err := c.usable("begin"); err != nil {
		return nil, err
	}
	tx := c.newTx(nil)
	if !own(c, &c.mu.txs, tx) {
		return nil, broker.ClosedError("begin")
	}
	return tx, nil
}

// sendIn is sendTo for a transaction. It accepts and routes the message, and the commit continues with routing. The commit
// also reports the connection's limitRefusal, in request order.
func (c *localConn) sendIn(tx *transaction, s outgoing, done func(error)) error {
	var journaled int64 // an edge keeps a transacted message as it was before accept
	if c.Info().Node != "" {
		journaled = int64(s.msg.Size())
	}
	if answered, err := c.accept(&s, done); answered || err != nil {
		return err
	}
	if err := c.route(&s); err != nil {
		return err
	}
	s.shared = nil // a commit does not merge routes
	return tx.send(s, max(journaled-s.size, 0), done)
}

// send adds a message to the transaction. The extra bytes count only toward the limits of open transactions.
func (t *transaction) send(s outgoing, extra int64, done func(error)) error {
	t.mu.Lock()
	if t.ended {
		t.mu.Unlock()
		return broker.Errorf(broker.KindNotFound, "send", "the transaction has already ended")
	}
	if t.err != nil {
		t.mu.Unlock()
		t.c.submit(&op{name: "send", done: done})
		return nil
	}
	if err := t.reserve("send", s.size+extra, s.size+extra); err != nil {
		t.mu.Unlock()
		return err
	}
	t.bytes, t.held = t.bytes+s.size, t.held+extra
	s.boxes, s.stored, s.epoch = nil, 0, nil // the commit routes the message again, and the lists can be long
	t.sends = append(t.sends, s)
	t.mu.Unlock()
	t.c.submit(&op{name: "send", done: done})
	return nil
}

// sources returns the sources of the messages that t has acknowledged.
func (t *transaction) sources() (all map[*source]struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, a := range t.acks {
		for _, d := range a.held {
			put(&all, d.source, struct{}{})
		}
	}
	return all
}

func (c *localConn) transactions() []*transaction {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.mu.txs))
}

// ackBytes is the charge for one acknowledgement in an open transaction.
const ackBytes = 512

// reserve lets the transaction grow by bytes, and takes memory from the account of its connection. mu is held.
func (t *transaction) reserve(op string, bytes, memory int64) error {
	if one := t.c.master.cfg.Limits.Transaction; t.bytes+t.held+bytes > one {
		return broker.Errorf(broker.KindResourceLimit, op, "the transaction would have %d bytes, "+wording.TransactionLimit+" is %d (transactionLimit)", t.bytes+t.held+bytes, one)
	}
	if memory > 0 && !t.c.takeForTransaction(memory) {
		return broker.Errorf(broker.KindResourceLimit, op, "the open transactions of the connection would have %d bytes, and %s", t.c.txMemory.Held()+memory, t.c.txMemory.Shortage())
	}
	t.memory += memory
	return nil
}

// takeForTransaction takes n bytes for an open transaction. Others can use up all that the budget offers to transactions,
// so a connection with very little in its transactions goes on for as long as new clients can connect.
func (c *connection) takeForTransaction(n int64) bool {
	if c.txMemory.Held()+n <= limits.ConnectionBytes && !c.master.memory.overdrawn() {
		c.txMemory.Force(n)
		return true
	}
	return c.txMemory.Take(n)
}

// settle adds the acknowledgements of a to the transaction, and submits o. The shards have already
// been notified.
func (t *transaction) settle(o *op, a *ackSet) {
	t.mu.Lock()
	switch bytes := int64(ackBytes*len(a.held) + len(a.outcome.Cause)); {
	case t.ended:
		o.err = broker.Errorf(broker.KindNotFound, o.name, "the transaction has already ended")
	default: // even after Fail, because the acknowledgements take memory until the transaction ends
		if o.err = t.reserve(o.name, bytes, int64(len(a.outcome.Cause))); o.err == nil { // the deliveries are paid for already
			t.held += bytes
		}
	}
	if o.err == nil {
		t.acks = append(t.acks, a)
	}
	t.mu.Unlock()
	if o.err != nil {
		a.undo(queue.Seen)
		t.Fail(o.err)
	}
	t.c.submit(o)
}

func (t *transaction) Fail(err error) {
	t.mu.Lock()
	if t.err != nil || t.ended {
		t.mu.Unlock()
		return
	}
	t.err = err
	bytes := t.bytes
	t.sends, t.bytes, t.memory = nil, 0, t.memory-bytes
	t.mu.Unlock()
	t.c.txMemory.Give(bytes)
}

// A txWork holds the sends and acknowledgements of a transaction that has ended or is prepared.
type txWork struct {
	unlogged int64 // memory of a prepared branch that countPrepared cannot see

	sends  []outgoing
	acks   []*ackSet
	bytes  int64 // size of sends
	memory int64 // see transaction.memory
	err    error // set by Fail

	admitted // set by admit

	touched map[destinationUse]struct{} // destinations of a prepared branch; read-only
}

// take ends the transaction and returns its work. It reports false if the transaction had already
// ended.
func (t *transaction) take() (g txWork, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ended {
		return g, false
	}
	t.ended = true
	g = txWork{sends: t.sends, acks: t.acks, bytes: t.bytes, memory: t.memory, err: t.err}
	for _, fn := range t.onEnd {
		fn()
	}
	t.sends, t.acks, t.onEnd = nil, nil, nil
	return g, true
}

// undo reverts all acknowledgements of the transaction. The messages are requeued with the given
// reason, unless their client redelivers them itself.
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

func (t *transaction) NoReply() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range t.sends {
		if s := &t.sends[i]; s.kind == ordinarySend {
			s.kind = unconfirmedSend
		}
	}
}

func (t *transaction) Commit(done func(error)) {
	c := t.c
	g, ok := t.take()
	if !ok {
		c.submit(failedOp("commit", done, broker.Errorf(broker.KindNotFound, "commit", "the transaction has already ended")))
		return
	}
	disown(c, &c.mu.txs, t)
	t.forgetBranch()
	defer c.txMemory.Give(g.memory) // after admission, the bytes count as in flight
	var rejected rejections
	err := g.err
	if err != nil {
		err = &broker.Error{Kind: broker.KindTxRolledBack, Op: "commit", Detail: "a request in the transaction was refused", Err: err}
	} else if rejected, err = g.rejections(c.master); err == nil {
		err = t.admit(&g)
	} else if errors.Is(err, broker.ErrUnknown) { // the term has ended, and an edge needs its deliveries to repeat the commit
		c.submit(failedOp("commit", done, err))
		return
	}
	if err != nil {
		if c.Info().StopsAtLimit && broker.KindOf(err) == broker.KindResourceLimit {
			c.limitRefusal.Store(new(err))
		}
		g.undo(queue.Seen)
		c.submit(failedOp("commit", done, err))
		return
	}
	defer g.leave()
	o := &op{name: "commit", done: done, room: g.room, claimed: g.claimed, work: &g, undo: func(*op) { g.undo(queue.Seen) }}
	sends := g.sends
	b := store.NewBatch()
	g.log(c, b)
	rejected.log(c.master, b)
	for i := range sends {
		if s := &sends[i]; s.logged() {
			o.bytes += s.size
		} else {
			o.shardBytes += s.size
		}
	}
	if t.tag.addTo(b); b.Len() == 0 {
		o.local = func() { _ = t.applyCommit(&g, store.Result{}) } // without logged messages, no target can be missed
		c.submitSends(o, requestTag{})
		return
	}
	o.applied = func(o *op, res store.Result) error {
		for i := range res.Ops {
			if c := res.Ops[i].Code; c == store.NoStage || c == store.NoUpload {
				return broker.Errorf(broker.KindTxRolledBack, "commit", "the store dropped the transaction before the commit: %v", c)
			}
		}
		o.shardBytes = 0
		rejected.applied(c.master, res)
		return t.applyCommit(&g, res)
	}
	c.propose(o, b)
}

// log adds the admitted sends of a connection to an empty batch, followed by the acknowledgements.
func (g *txWork) log(from *localConn, b *store.Batch) {
	if g.bytes > largeTransaction {
		b.Grow(int(g.bytes))
	}
	for i := range g.sends {
		if s := &g.sends[i]; s.logged() {
			s.addTo(from, b)
			if g.bytes > largeTransaction {
				s.unload()
			}
		}
	}
	for _, a := range g.acks {
		if a.outcome.Result == broker.Consumed {
			a.remove(b)
		}
	}
}

// largeTransaction is the size in bytes above which a commit releases the message bodies as soon as
// they are in the batch.
const largeTransaction = 1 << 20

// unload releases the body of a logged message whose targets are all in the store. The body is read
// again for delivery.
func (s *outgoing) unload() {
	if s.scheduled == nil && !s.publishesBody() {
		s.dropBody()
	}
}

// publishesBody reports whether publish needs the body.
func (s *outgoing) publishesBody() bool {
	return len(s.topics) > 0 || s.stored < len(s.boxes) || slices.ContainsFunc(s.boxes, func(b *mailbox) bool { return b.policy().Advise.Delivery })
}

func (s *outgoing) dropBody() {
	m := *s.msg
	m.Body = nil
	s.msg, s.missing = &m, s.bodySize()
}

// admit routes the transaction's messages and waits until flow control admits all of them. The
// messages count as sent at the commit, so subscriptions that were created since the send receive
// them. After success, the caller must release g.room and g.inFlight, and call g.leave.
func (t *transaction) admit(g *txWork) (err error) {
	sends, copies := g.sends, int64(0)
	if len(sends) == 0 {
		return nil // acknowledgements are never blocked, because they may free the space that senders wait for
	}
	if earlier := t.c.limitRefusal.Load(); earlier != nil {
		return *earlier
	}
	if err := t.c.recheckRequest(t.principal, sends, nil); err != nil { // routing can create destinations
		return err
	}
	for i := range sends {
		s := &sends[i]
		if s.scheduled == nil {
			if err := t.c.master.router.findTargets(t.c.Ctx, "commit", s, t.c); err != nil {
				return err
			}
		}
		t.c.master.duplicates.avoidUsedNumber(s, true)
		copies += s.copyBytes()
		if err := t.c.master.usage.checkCopies("commit", copies); err != nil { // before the lists of targets fill the memory
			return err
		}
	}
	t.c.admitting.Add(1)
	defer t.c.admitting.Add(-1)
	g.admitted, err = t.c.admit("commit", t.principal, sends, g.acks)
	return err
}

// applyCommit applies the effects of a commit: the arrivals in send order, and then the
// settlements. Its error names a message that was lost because its queue was deleted just before
// the commit.
func (t *transaction) applyCommit(g *txWork, res store.Result) (missed error) {
	t.committed = true
	n := 0
	for i := range g.sends {
		s := &g.sends[i]
		t.c.countSend(s.msg)
		var out *store.Outcome
		if s.logged() {
			out = &res.Ops[n]
			n++
		}
		if err := t.c.publish(s, out); err != nil && missed == nil {
			missed = &broker.Error{Kind: broker.KindOf(err), Op: "commit", Detail: "the transaction is committed except for message " + s.msg.ID, Err: err}
		}
	}
	outs := res.Ops[n:]
	for _, a := range g.acks {
		if a.outcome.Result == broker.Consumed {
			outs = a.settled(a.outcome, outs)
		} else {
			a.notifyShards(a.outcome)
		}
		a.source.sub.release(a, true)
	}
	return missed
}

func (t *transaction) Rollback(done func(error)) {
	g, ok := t.take()
	t.c.txMemory.Give(g.memory)
	if !ok {
		t.c.submit(failedOp("rollback", done, broker.Errorf(broker.KindNotFound, "rollback", "the transaction has already ended")))
		return
	}
	disown(t.c, &t.c.mu.txs, t)
	if t.forgetBranch(); t.c.Migrates() { // no consumer has failed
		g.giveBack()
	} else {
		g.undo(queue.Failed)
	}
	t.c.submit(&op{name: "rollback", done: done})
}

// abandon rolls back a transaction whose connection has closed. If the transaction is an XA branch,
// the branch becomes rollback-only, so that other connections that continue it get an error when
// they try to prepare or commit it. The acknowledgements that those connections made in the branch
// are reverted as in a rollback.
func (t *transaction) abandon() {
	t.mu.Lock()
	t.abandoned, t.onEnd = true, nil
	t.mu.Unlock()
	g, ok := t.take()
	if ok {
		if t.xid != nil {
			t.c.master.branches.markRollbackOnly(t.c.Sender(), *t.xid)
		}
		t.forgetBranch()
	}
	t.c.txMemory.Give(g.memory)
	for _, a := range g.acks {
		if a.source.sub.conn.is(t.c) {
			a.giveBack()
		} else {
			a.undo(queue.Seen)
		}
	}
}

// giveBack requeues all messages that the transaction has acknowledged, even if their client would
// redeliver them itself.
func (g *txWork) giveBack() {
	for _, a := range g.acks {
		a.giveBack()
	}
}

func (a *ackSet) giveBack() {
	a.post(evReturn, queue.Seen)
	a.source.sub.release(a, true)
}

// failedOp returns an op that completes with err in request order, without ending the connection.
func failedOp(name string, done func(error), err error) *op {
	return &op{name: name, done: done, err: err}
}
