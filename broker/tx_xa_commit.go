package broker

import (
	"context"
	"slices"

	"github.com/quorate/quorate/broker/queue"
	"github.com/quorate/quorate/store"
)

// lostAck is how deliveries go back whose acknowledgement has come to nothing.
const lostAck = queue.Lost

// CommitBranch makes everything in a branch happen. With onePhase the branch may still be
// gathered: then it is committed as a local transaction is, and not remembered. Else it has to be
// prepared, by whichever master. A commit that is repeated succeeds.
func (c *Conn) CommitBranch(x store.Xid, onePhase bool, done func(error)) {
	c.decide("commit", x, done, func(tx *Tx) {
		if onePhase {
			tx.Commit(done)
		} else {
			done(&Error{Kind: KindInvalidArgument, Op: "commit", Detail: "transaction " + x.String(), Err: ErrNotPrepared})
		}
	}, xaDecision{commit: true})
}

// RollbackBranch undoes a branch, prepared or not.
func (c *Conn) RollbackBranch(x store.Xid, done func(error)) {
	c.decide("rollback", x, done, func(tx *Tx) { tx.Rollback(done) }, xaDecision{})
}

// ForgetBranch confirms that the client knows how an operator ended the branch. A branch that is not
// prepared is rolled back, as in ActiveMQ. A prepared one stays: its transaction may have been committed.
// ForgetBranch may block while another request on the branch is under way.
func (c *Conn) ForgetBranch(x store.Xid, done func(error)) {
	const op = "forget"
	if s := c.r.cfg.Store.Branch(x).State; s != store.BranchForced && s != store.BranchRolledBack {
		c.forgetOpen(op, x, done)
		return
	}
	if err := c.mayForget(x); err != nil {
		done(err)
		return
	}
	var b store.Batch
	b.ForgetBranch(x)
	c.r.cfg.Store.Propose(&b, func(res store.Result, err error) {
		if err = storeError(op, err); err == nil && res.Ops[0].Code == store.KnownBranch {
			err = stateError(op, x, res.Ops[0].Branch)
		}
		done(err)
	})
}

// forgetOpen rolls a branch back if it is not prepared.
func (c *Conn) forgetOpen(op string, x store.Xid, done func(error)) {
	bs := &c.r.branches
	b, err := bs.claim(c.ctx, op, x)
	if err != nil {
		done(err)
		return
	}
	tx, prepared := bs.get(b)
	if tx == nil || prepared != nil {
		if !bs.endRollbackOnly(x) {
			err = stateError(op, x, c.r.cfg.Store.Branch(x).State)
		}
	} else if err = c.mayEnd(b); err == nil {
		bs.release(b)
		tx.Rollback(done)
		return
	}
	bs.release(b)
	done(err)
}

// Branches lists the branches that are prepared, and those that operators ended until their
// transaction managers know it; the oldest first. Those that the user may not end or forget are
// left out.
func (c *Conn) Branches() []store.Branch {
	return slices.DeleteFunc(c.r.cfg.Store.Branches(), func(b store.Branch) bool {
		if b.State == store.BranchPrepared {
			return c.mayEnd(c.r.branches.known(b.Xid)) != nil
		}
		return c.mayForget(b.Xid) != nil
	})
}

// Branches lists the same as Conn.Branches.
func (b *Broker) Branches() ([]store.Branch, error) {
	if r := b.current(); r != nil {
		return r.cfg.Store.Branches(), nil
	}
	return nil, &Error{Kind: KindNotMaster, Op: "list transactions", Detail: "the broker does not serve"}
}

// EndBranch commits a prepared branch, or rolls it back, in place of its transaction manager:
// that is told so when it asks, and may have decided otherwise for its other resources.
func (b *Broker) EndBranch(ctx context.Context, name string, commit bool) error {
	op := "roll back transaction"
	if commit {
		op = "commit transaction"
	}
	all, err := b.Branches()
	if err != nil {
		return err
	}
	r := b.current()
	for _, known := range all {
		if known.String() != name || r == nil {
			continue
		}
		if known.State != store.BranchPrepared {
			return stateError(op, known.Xid, known.State)
		}
		claimed, err := r.branches.claim(ctx, op, known.Xid)
		if err != nil {
			return err
		}
		ended := make(chan error, 1)
		r.endPrepared(op, claimed, xaDecision{commit: commit, operator: true}, func(err error) { ended <- err })
		select {
		case err := <-ended:
			return err
		case <-ctx.Done():
			return &Error{Kind: KindUnknown, Op: op, Err: ctx.Err()}
		}
	}
	return &Error{Kind: KindNotFound, Op: op, Detail: "transaction " + name, Err: ErrNoBranch}
}

// A verdict is how a prepared branch ends.
type xaDecision struct {
	commit   bool
	operator bool // … because an operator says so
}

// decide ends a branch: open does it for one that is not prepared, and calls done.
func (c *Conn) decide(op string, x store.Xid, done func(error), open func(*Tx), v xaDecision) {
	b, err := c.r.branches.claim(c.ctx, op, x)
	if err != nil {
		done(err)
		return
	}
	if err := c.mayEnd(b); err != nil {
		c.r.branches.release(b)
		done(err)
		return
	}
	tx, prepared := c.r.branches.get(b)
	switch {
	case prepared != nil:
	case tx != nil:
		c.r.branches.release(b)
		open(tx)
		return
	case c.r.branches.endRollbackOnly(x):
		c.r.branches.release(b)
		if v.commit {
			done(rollbackOnlyError(op, x))
		} else {
			done(nil)
		}
		return
	}
	c.r.endPrepared(op, b, v, done)
}

// end ends a prepared branch that the caller has claimed. done is called by the goroutine
// that applies the log.
func (r *master) endPrepared(op string, b *branch, v xaDecision, done func(error)) {
	_, prepared := r.branches.get(b)
	touches := r.cfg.Store.Touches(b.xid)
	if prepared == nil && touches == nil {
		s := r.cfg.Store.Branch(b.xid).State
		if s != store.BranchPrepared {
			r.branches.release(b)
			done(v.result(op, b.xid, s))
			return
		}
	}
	if prepared == nil {
		// The index of retained messages must not find a message both by loading and by its arrival.
		<-r.retained.loaded
	}
	var batch store.Batch
	if v.commit {
		batch.CommitBranch(b.xid, v.operator, r.now())
	} else {
		batch.RollbackBranch(b.xid, v.operator, r.now())
	}
	r.cfg.Store.Propose(&batch, func(res store.Result, err error) {
		if err = storeError(op, err); err == nil {
			n := len(res.Ops) - 1
			switch out := &res.Ops[n]; out.Code {
			case store.Done:
				r.applyDecision(b, v, touches, res.Ops[:n])
			default:
				err = v.result(op, b.xid, out.Branch)
			}
		}
		r.branches.release(b)
		done(err)
	})
}

// answer is the outcome of a verdict on a branch that is in state s and not prepared.
func (v xaDecision) result(op string, x store.Xid, s store.BranchState) error {
	if v.commit && !v.operator && s == store.BranchCommitted {
		return nil // it is repeated
	}
	return stateError(op, x, s)
}

// follow tells the shards what became of a prepared branch.
func (r *master) applyDecision(b *branch, v xaDecision, touches []store.Touch, outs []store.Outcome) {
	tx, g := r.branches.get(b)
	r.branches.set(b, nil, nil)
	switch {
	case g == nil && v.commit:
		r.commitRecovered(touches, outs)
	case g == nil:
		r.rollBackRecovered(touches)
	case v.commit:
		// A message whose durable subscription has gone meanwhile is nowhere, which is
		// right. Queues stay while a branch sends to them.
		_ = tx.applyCommit(g, store.Result{Ops: outs})
	case v.operator:
		g.giveBack()
	default:
		g.undo(queue.Failed)
	}
}

// boxOf returns the mailbox of a queue in the store, nil if that was deleted.
func (r *master) boxOf(id store.QueueID) *mailbox {
	info, ok := r.cfg.Store.Queue(id)
	if !ok {
		return nil
	}
	reg := &r.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	box := reg.queues[info.Name]
	if s := info.Subscription; s != nil {
		box = reg.subs[subscriber{s.Client, s.Name}]
	}
	if box == nil || box.id != id {
		return nil
	}
	return box
}
