package broker

import (
	"cmp"
	"errors"
	"slices"

	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/storage/store"
)

// An edgeTx is the state of a transaction on an edge. Edge.mu guards it.
//
// The edge keeps the requests that the master has accepted, and repeats them at the next master.
// The master's limits on transactions therefore also bound the edge's memory.
type edgeTx struct {
	tx      *Tx
	line    *edgeLine
	number  uint64
	journal []relaywire.Request // the answered requests of a local transaction
	acks    []*edgeRequest      // the settlements, whose deliveries the transaction holds
	failure error               // why the transaction can no longer commit
	cause   error               // the argument of Fail, which the protocol may look for in the error of the commit
	ended   bool                // Commit or Rollback was called
	void    bool                // the transaction's requests need not be repeated, because its outcome is known

	tracked  bool // the commit promises that something is in the log
	acksOnly bool // see repeatOnlyAcks
	hasSends bool
	hasNew   bool // a send has Producer.New
}

func (c *edgeLine) Begin() (*Tx, error) {
	if err := c.usable("begin"); err != nil {
		return nil, err
	}
	ec := c.ec
	ec.e.mu.Lock()
	defer ec.e.mu.Unlock()
	ec.lastTx += 2
	return c.newEdgeTx(ec.lastTx, nil), nil
}

// newEdgeTx registers a transaction. The master begins it at its first request. Edge.mu is held.
func (c *edgeLine) newEdgeTx(number uint64, x *store.Xid) *Tx {
	t := &edgeTx{line: c, number: number}
	t.tx = &Tx{impl: t, xid: x}
	put(&c.ec.txs, number, t)
	return t.tx
}

func edgeTxOf(tx *Tx) *edgeTx {
	return tx.impl.(*edgeTx)
}

func (t *edgeTx) newRequest(kind relaywire.RequestKind, flags relaywire.RequestFlags) *edgeRequest {
	q := t.line.newRequest(kind, flags)
	q.Tx, q.inTx = t.number, t
	return q
}

// record adds an answered request to the journal.
func (t *edgeTx) record(q *edgeRequest) {
	if t.tx.xid != nil || t.void || (t.failure != nil || t.acksOnly) && q.Kind == relaywire.RequestSend {
		return
	}
	entry := q.Request
	entry.Number, entry.Flags = 0, entry.Flags&^relaywire.FlagAwaited
	t.journal = append(t.journal, entry)
}

// settleAnswered records the answer to a settlement. After an error, the master has detached the
// deliveries from the transaction.
func (t *edgeTx) settleAnswered(q *edgeRequest, err error) {
	if err == nil {
		t.record(q)
	} else if i := slices.Index(t.acks, q); i >= 0 {
		t.acks = slices.Delete(t.acks, i, i+1)
		held := slices.DeleteFunc(slices.Clone(q.held), func(d *Delivery) bool { return d.tx != t.tx }) // relaywire.NoticeReleased may have come first
		q.onSub.sub.unstage(held, !q.onSub.sub.spec.Redelivers)
	}
}

// markFailed records that the transaction can no longer commit. err may be nil.
func (t *edgeTx) markFailed(err error) {
	if t.failure == nil {
		t.failure = cmp.Or(err, error(errorf(KindTxRolledBack, "commit", "the previous master had refused a request of the transaction")))
		t.dropSends()
	}
}

func (t *edgeTx) fail(err error) {
	e := t.line.ec.e
	e.mu.Lock()
	defer e.mu.Unlock()
	t.failLocked(err)
}

// failLocked is fail for a caller that holds Edge.mu.
func (t *edgeTx) failLocked(err error) {
	if t.failure == nil && !t.ended {
		t.cause = err
		t.markFailed(err)
		t.reportFailure()
	}
}

func (t *edgeTx) reportFailure() {
	c := t.line
	c.ec.e.report(c.ec, relaywire.Request{Kind: relaywire.RequestFail, Line: c.number, Tx: t.number, Value: relaywire.Encode(toWireError(t.failure))})
}

// withdraw removes the acknowledgement of exactly one delivery, and reports whether there was one.
func (t *edgeTx) withdraw(d *Delivery) bool {
	for i, q := range slices.Backward(t.acks) {
		if len(q.held) == 1 && q.held[0] == d && !t.ended {
			t.acks = slices.Delete(t.acks, i, i+1)
			t.journal = slices.DeleteFunc(t.journal, func(r relaywire.Request) bool { return r.Sub == q.Sub && slices.Equal(r.IDs, q.IDs) })
			q.outcome, q.update = new(answer), nil
			return true
		}
	}
	return false
}

// repeatOnlyAcks prepares to repeat, without its sends, a commit that leaves no tag. The acknowledged
// messages may have survived in a transfer that the edge has missed. It reports false if there is
// nothing to repeat, or if the commit would fail for a closed consumer.
func (t *edgeTx) repeatOnlyAcks() bool {
	t.dropSends()
	t.acksOnly = len(t.acks) > 0 && !slices.ContainsFunc(t.acks, func(q *edgeRequest) bool { return t.line.ec.subs[q.Sub] == nil })
	return t.acksOnly
}

func (t *edgeTx) dropSends() {
	t.journal = slices.DeleteFunc(t.journal, func(q relaywire.Request) bool { return q.Kind == relaywire.RequestSend })
}

// releaseAcks detaches the deliveries from the transaction, which has ended.
func (t *edgeTx) releaseAcks(committed bool) {
	for _, q := range t.acks {
		s := q.onSub.sub
		settled := committed || !s.spec.Redelivers
		s.unstage(q.held, settled)
		for _, d := range q.held {
			d.taken = d.taken || settled && q.onSub.ended
		}
	}
	t.acks, t.journal, t.void = nil, nil, true
}

// sendsAgain reports whether a new master receives sends of the transaction.
func (t *edgeTx) sendsAgain() bool { return t.hasSends && !t.acksOnly }

func (t *edgeTx) commit(done func(error))   { t.end(relaywire.RequestCommit, "commit", done) }
func (t *edgeTx) rollback(done func(error)) { t.end(relaywire.RequestRollback, "rollback", done) }

func (t *edgeTx) end(kind relaywire.RequestKind, op string, done func(error)) {
	c := t.line
	ec := c.ec
	ec.e.mu.Lock()
	if t.ended {
		c.echo(0, errorf(KindNotFound, op, "the transaction has already ended"), done)
		return
	}
	t.ended = true
	q := t.newRequest(kind, 0)
	if kind == relaywire.RequestCommit {
		q.Flags = flagIf(t.hasSends, relaywire.FlagOrdered) | flagIf(t.tracked || ec.e.storesAll && t.sendsAgain(), relaywire.FlagTracked)
	} else {
		t.releaseAcks(false)
	}
	q.done, q.update = done, func(a *answer) {
		if e, ok := a.err.(*Error); ok && e.Kind == KindTxRolledBack && t.cause != nil {
			e.Err = t.cause
		}
		committed := a.flags&relaywire.AnswerCommitted != 0
		if !committed && slices.ContainsFunc(t.acks, (*edgeRequest).failsAgain) {
			ec.dismiss(whyDelivery)
		}
		if a.err != nil && !committed && stopsAt(&ec.login, a.err) {
			ec.ended = true // the next master must not execute the later sends either
		}
		t.releaseAcks(committed)
		delete(ec.txs, t.number)
	}
	ec.e.submit(q)
}

// branchEnded forgets an XA branch that any connection has prepared, committed or rolled back.
func (ec *edgeConn) branchEnded(number uint64) {
	ec.e.mu.Lock()
	defer ec.e.mu.Unlock()
	if t := ec.txs[number]; t != nil {
		t.ended = true
		delete(ec.txs, number)
	}
}

func (c *edgeLine) Branch(x store.Xid, again bool) (tx *Tx, err error) {
	ec := c.ec
	q := callBranch.request(c, pairOf(x, again))
	q.update = func(a *answer) {
		numbers, err := callBranch.result(a)
		if err != nil {
			if errors.Is(err, ErrTorn) {
				ec.tornBranches.add(x)
			}
			return
		}
		for _, number := range numbers.Ended {
			if t := ec.txs[number]; t != nil { // no notice has reported its end, so it was abandoned
				ec.tornBranches.add(*t.tx.xid)
				delete(ec.txs, number)
			}
		}
		if t := ec.txs[numbers.Number]; t != nil {
			tx = t.tx
		} else {
			tx = c.newEdgeTx(numbers.Number, &x)
		}
	}
	_, err = callBranch.result(q.roundTrip())
	return tx, err
}

func (c *edgeLine) RepeatBranch(x store.Xid) error {
	_, err := callRepeatBranch.askAndRecord(c, x, func(none) { c.ec.tornBranches.add(x) })
	return err
}

// SyncBranches makes a round trip with a request that has no effect. Unlike After, it does not wait for blocked sends.
func (c *edgeLine) SyncBranches() error {
	return c.newRequest(relaywire.RequestWritten, 0).roundTrip().err
}

// endBranch submits a call that prepares or ends a branch. result receives the answer.
func (q *edgeRequest) endBranch(x store.Xid, result func(*answer)) {
	ec := q.ec
	q.result = result
	q.update = func(a *answer) {
		if a.err != nil && KindOf(a.err) != KindTxRolledBack {
			return // the branch may still be open
		}
		delete(ec.tornBranches.all, x)
		for number, t := range ec.txs {
			if t.tx.xid != nil && *t.tx.xid == x {
				delete(ec.txs, number)
			}
		}
	}
	ec.e.mu.Lock()
	ec.e.submit(q)
}

func (c *edgeLine) Prepare(x store.Xid, done func(readOnly bool, err error)) {
	callPrepare.request(c, x).endBranch(x, func(a *answer) { done(callPrepare.result(a)) })
}

func (c *edgeLine) CommitBranch(x store.Xid, onePhase bool, done func(error)) {
	callCommitBranch.request(c, pairOf(x, onePhase)).endBranch(x, func(a *answer) { done(a.err) })
}

func (c *edgeLine) RollbackBranch(x store.Xid, done func(error)) {
	callRollbackBranch.request(c, x).endBranch(x, func(a *answer) { done(a.err) })
}

func (c *edgeLine) ForgetBranch(x store.Xid, done func(error)) {
	callForgetBranch.request(c, x).endBranch(x, func(a *answer) { done(a.err) })
}
