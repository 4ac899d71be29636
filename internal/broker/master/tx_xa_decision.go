package master

import (
	"cmp"
	"slices"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// An xaDecision is the decision to commit or roll back a prepared branch.
type xaDecision struct {
	commit   bool
	twoPhase bool // the transaction manager has seen a prepare succeed
	operator bool // an operator made the decision
}

// decide ends a branch. If the branch is not prepared, decide calls open instead, which must call
// done.
func (c *localConn) decide(op string, x store.Xid, done func(error), open func(*transaction), v xaDecision) {
	b, err := c.master.branches.claim(c.Ctx, op, x)
	if err != nil {
		done(err)
		return
	}
	if reused, err := c.hasReused(b); err != nil || reused && !v.twoPhase {
		if reused && v.commit {
			err = stateError(op, x, store.BranchPrepared)
		} else if reused {
			err = c.setReused(op, x, false)
		}
		c.master.branches.release(b)
		done(err)
		return
	}
	repeated := v.twoPhase && c.master.cfg.Store.Branch(x).State == store.BranchCommitted
	if err = c.auth().mayEnd(b); err == nil && !v.commit {
		err = c.auth().mayRollBack(b)
	}
	if err != nil && !repeated {
		c.master.branches.release(b)
		done(err)
		return
	}
	tx, prepared := c.master.branches.get(b)
	switch {
	case prepared != nil, repeated:
	case tx != nil:
		c.master.branches.release(b)
		open(tx)
		return
	case c.master.branches.endRollbackOnly(c.Sender(), x):
		c.master.branches.release(b)
		if v.commit {
			done(rollbackOnlyError(op, x))
		} else {
			done(nil)
		}
		return
	}
	c.master.branches.endPrepared(op, b, v, done)
}

// endPrepared ends a prepared branch that the caller has claimed. done is called by the goroutine
// that applies the log.
func (bs *branches) endPrepared(op string, b *branch, v xaDecision, done func(error)) {
	ms := bs.master
	tx, prepared := bs.get(b)
	touches := ms.cfg.Store.Touches(b.xid)
	if prepared == nil && touches == nil {
		s := ms.cfg.Store.Branch(b.xid).State
		if s != store.BranchPrepared {
			bs.release(b)
			done(v.result(op, b.xid, s))
			return
		}
	}
	if prepared == nil {
		// Wait until the index of retained messages is loaded. Otherwise a committed message could
		// enter the index twice: once by loading and once by its arrival.
		<-ms.retained.loaded
	}
	var batch store.Batch
	var inFlight int64
	if v.commit {
		inFlight = copyBytesOf(touches)
	}
	if inFlight > 0 && ms.admission.acquire(ms.ctx, inFlight) != nil {
		bs.release(b)
		done(&broker.Error{Kind: broker.KindNotMaster, Op: op, Detail: "this node is not the master"})
		return
	}
	var sends []outgoing
	var err error
	switch {
	case v.commit && prepared != nil:
		sends, err = prepared.reloadPrepared(ms, touches)
	case v.commit:
		sends, err = bs.recoverSends(op, b.xid, touches)
	}
	if err == nil {
		err = ms.handover.checkGrowth(op, sends)
	}
	for i := 0; i < len(sends) && err == nil; i++ { // subscribers may have joined since the prepare
		if s := &sends[i]; s.msg != nil && s.msg.Persistent {
			err = ms.relays.exposeRecipients(ms.ctx, op, s)
		}
	}
	var late lateCopies
	if err == nil {
		defer ms.registry.enterEpoch(sends).leave()
		late, err = bs.findLateCopies(op, sends, tx, touches)
	}
	if err != nil {
		ms.admission.release(inFlight)
		bs.release(b)
		done(err)
		return
	}
	if v.commit {
		inFlight += late.log(ms, &batch)
		batch.CommitBranch(b.xid, v.operator, ms.now())
	} else {
		batch.RollbackBranch(b.xid, v.operator, ms.now())
	}
	ms.propose(&batch, func(res store.Result, err error) {
		if err = storeError(op, err); err == nil {
			res.Ops = late.arrive(res.Ops)
			n := len(res.Ops) - 1
			switch out := &res.Ops[n]; out.Code {
			case store.Done:
				bs.applyDecision(b, v, touches, sends, res.Ops[:n])
			default:
				err = v.result(op, b.xid, out.Branch)
			}
		}
		ms.admission.release(inFlight)
		bs.release(b)
		done(err)
	})
}

// copyBytesOf is outgoing.copyBytes for a prepared branch, whose copies take memory only at its commit.
// It includes the messages for volatile targets.
func copyBytesOf(touches []store.Touch) (n int64) {
	overhead := new(message.Message).Size()
	for _, t := range touches {
		n += int64(max(len(t.Targets)-1, 0)) * int64(overhead+len(t.Header))
		if slices.Contains(t.Targets, volatileTarget) {
			n += int64(overhead + t.BodySize)
		}
	}
	return n
}

// result returns the outcome of the decision for a branch in state s, which is not the prepared
// state.
func (v xaDecision) result(op string, x store.Xid, s store.BranchState) error {
	switch {
	case !v.commit || v.operator || s != store.BranchCommitted:
		return stateError(op, x, s)
	case v.twoPhase:
		return nil // a repeated commit
	}
	return reusedIDError(op, x)
}

// applyDecision applies the effects of the commit or rollback of a prepared branch.
func (bs *branches) applyDecision(b *branch, v xaDecision, touches []store.Touch, sends []outgoing, outs []store.Outcome) {
	tx, g := bs.get(b)
	bs.set(b, nil, nil)
	if bs.countPrepared(touches, -1); g != nil {
		bs.memory.add(-g.unlogged)
	}
	if !v.operator { // an operator's decision may have failed after recordUses
		bs.master.retained.state.set(brokerRecords, endedBranchKey(b.xid), "")
		for _, user := range bs.reusers(b.xid) { // the id is free, but the new branch lacks its refused work
			bs.markRollbackOnly(user, b.xid)
		}
	}
	bs.setReusers(b.xid, nil)
	switch {
	case g == nil && v.commit:
		bs.commitRecovered(touches, sends, outs)
	case g == nil:
		bs.rollBackRecovered(touches)
	case v.commit:
		// The error is ignored: a message for a durable subscription that was deleted in the
		// meantime is correctly dropped. A queue cannot be deleted while a branch sends to it.
		_ = tx.applyCommit(&txWork{sends: sends, acks: g.acks}, store.Result{Ops: outs})
	case v.operator, tx.c.Migrates(): // no consumer has failed
		g.giveBack()
	default:
		g.undo(queue.Failed)
	}
}

// boxOf returns the mailbox of a stored queue, or nil if the queue was deleted.
func (d *registry) boxOf(id store.QueueID) *mailbox {
	info, ok := d.master.cfg.Store.Queue(id)
	if !ok {
		return nil
	}
	d.mu.RLock()
	defer d.mu.RUnlock()
	box := cmp.Or(d.queues[info.Name], d.collecting[info.Name])
	if s := info.Subscription; s != nil {
		box = d.subs[subscriber{s.Client, s.Name}]
	}
	if box == nil || box.id != id {
		return nil
	}
	return box
}
