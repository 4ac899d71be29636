package edge

import (
	"cmp"
	"errors"
	"slices"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/storage/store"
)

// A transaction is the state of a transaction on an edge. Edge.mu guards it.
//
// The edge keeps the requests that the master has accepted, and repeats them at the next master.
// The master's limits on transactions therefore also bound the edge's memory.
type transaction struct {
	xid     *store.Xid // nil for a local transaction
	line    *line
	number  uint64
	journal []relaywire.Request // the answered requests of a local transaction
	acks    []*request          // the settlements, whose deliveries the transaction holds
	failure error               // why the transaction can no longer commit
	cause   error               // the argument of Fail, which the protocol may look for in the error of the commit
	ended   bool                // Commit or Rollback was called
	void    bool                // the transaction's requests need not be repeated, because its outcome is known

	tracked  bool // the commit promises that something is in the log
	acksOnly bool // see repeatOnlyAcks
	hasSends bool
	hasNew   bool // a send has Producer.New
	noReply  bool // NoReply was called
}

func (c *line) Begin() (broker.Tx, error) {
	if err := c.Usable("begin"); err != nil {
		return nil, err
	}
	ec := c.ec
	ec.e.mu.Lock()
	defer ec.e.mu.Unlock()
	ec.lastTx += 2
	return c.newTransaction(ec.lastTx, nil), nil
}

// newTransaction registers a transaction. The master begins it at its first request. Edge.mu is held.
func (c *line) newTransaction(number uint64, x *store.Xid) *transaction {
	t := &transaction{xid: x, line: c, number: number}
	put(&c.ec.txs, number, t)
	return t
}

// transactionOf returns nil if tx is nil.
func transactionOf(tx broker.Tx) *transaction {
	t, _ := tx.(*transaction)
	return t
}

func (t *transaction) newRequest(kind relaywire.RequestKind, flags relaywire.RequestFlags) *request {
	q := t.line.newRequest(kind, flags)
	q.Tx, q.inTx = t.number, t
	return q
}

// record adds an answered request to the journal.
func (t *transaction) record(q *request) {
	omitted := q.Kind == relaywire.RequestSend && (t.failure != nil || t.acksOnly)
	if t.xid != nil || t.void || omitted {
		return
	}
	entry := q.Request
	entry.Number, entry.Flags = 0, entry.Flags&^relaywire.FlagAwaited
	t.journal = append(t.journal, entry)
}

// settleAnswered records the answer to a settlement. After an error, the master has detached the
// deliveries from the transaction.
func (t *transaction) settleAnswered(q *request, err error) {
	if err == nil {
		t.record(q)
	} else if i := slices.Index(t.acks, q); i >= 0 {
		t.acks = slices.Delete(t.acks, i, i+1)
		held := slices.DeleteFunc(slices.Clone(q.held), func(d *delivery) bool { return d.Tx() != t }) // relaywire.NoticeReleased may have come first
		q.onSub.unstage(held, !q.onSub.spec.Redelivers)
	}
}

// markFailed records that the transaction can no longer commit. err may be nil.
func (t *transaction) markFailed(err error) {
	if t.failure == nil {
		t.failure = cmp.Or(err, error(broker.Errorf(broker.KindTxRolledBack, "commit", "the previous master had refused a request of the transaction")))
		t.dropSends()
	}
}

func (t *transaction) Fail(err error) {
	e := t.line.ec.e
	e.mu.Lock()
	defer e.mu.Unlock()
	t.failLocked(err)
}

// failLocked is Fail for a caller that holds Edge.mu.
func (t *transaction) failLocked(err error) {
	if t.failure == nil && !t.ended {
		t.cause = err
		t.markFailed(err)
		t.reportFailure()
	}
}

func (t *transaction) reportFailure() {
	c := t.line
	c.ec.e.report(c.ec, relaywire.Request{Kind: relaywire.RequestFail, Line: c.number, Tx: t.number, Value: relaywire.Encode(relaywire.ToError(t.failure))})
}

// withdraw removes the acknowledgement of exactly one delivery, and reports whether there was one.
func (t *transaction) withdraw(d *delivery) bool {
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
func (t *transaction) repeatOnlyAcks() bool {
	t.dropSends()
	t.acksOnly = len(t.acks) > 0 && !slices.ContainsFunc(t.acks, func(q *request) bool { return t.line.ec.subs[q.Sub] == nil })
	return t.acksOnly
}

func (t *transaction) dropSends() {
	t.journal = slices.DeleteFunc(t.journal, func(q relaywire.Request) bool { return q.Kind == relaywire.RequestSend })
}

// releaseAcks detaches the deliveries from the transaction, which has ended.
func (t *transaction) releaseAcks(committed bool) {
	for _, q := range t.acks {
		q.onSub.unstage(q.held, committed || !q.onSub.spec.Redelivers)
	}
	t.acks, t.journal, t.void = nil, nil, true
}

// sendsAgain reports whether a new master receives sends of the transaction.
func (t *transaction) sendsAgain() bool { return t.hasSends && !t.acksOnly }

func (t *transaction) NoReply() {
	e := t.line.ec.e
	e.mu.Lock()
	defer e.mu.Unlock()
	t.noReply = true
}

func (t *transaction) Commit(done func(error))   { t.end(relaywire.RequestCommit, "commit", done) }
func (t *transaction) Rollback(done func(error)) { t.end(relaywire.RequestRollback, "rollback", done) }

func (t *transaction) end(kind relaywire.RequestKind, op string, done func(error)) {
	c := t.line
	ec := c.ec
	ec.e.mu.Lock()
	if t.ended {
		c.echo(0, broker.Errorf(broker.KindNotFound, op, "the transaction has already ended"), done)
		return
	}
	t.ended = true
	q := t.newRequest(kind, 0)
	if kind == relaywire.RequestCommit {
		q.Flags = relaywire.FlagIf(t.hasSends, relaywire.FlagOrdered) | relaywire.FlagIf(t.tracked || ec.e.storesAll && t.sendsAgain(), relaywire.FlagTracked)
		q.Flags |= relaywire.FlagIf(t.noReply, relaywire.FlagNoReply)
	} else {
		t.releaseAcks(false)
	}
	q.done, q.update = done, func(a *answer) {
		if e, ok := a.err.(*broker.Error); ok && e.Kind == broker.KindTxRolledBack && t.cause != nil {
			e.Err = t.cause
		}
		committed := a.flags&relaywire.AnswerCommitted != 0
		if !committed && slices.ContainsFunc(t.acks, (*request).failsAgain) {
			ec.dismiss(whyDelivery)
		}
		if a.err != nil && !committed && relaywire.StopsAt(&ec.login, a.err) {
			ec.ended = true // the next master must not execute the later sends either
		}
		t.releaseAcks(committed)
		delete(ec.txs, t.number)
	}
	ec.e.submit(q)
}

// branchEnded forgets an XA branch that any connection has prepared, committed or rolled back.
func (ec *connection) branchEnded(number uint64) {
	ec.e.mu.Lock()
	defer ec.e.mu.Unlock()
	if t := ec.txs[number]; t != nil {
		t.ended = true
		delete(ec.txs, number)
	}
}

func (c *line) Branch(x store.Xid, again bool) (tx broker.Tx, err error) {
	ec := c.ec
	q := c.request(relaywire.CallBranch, relaywire.PairOf(x, again))
	q.update = func(a *answer) {
		numbers, err := a.decode(relaywire.CallBranch)
		if err != nil {
			if errors.Is(err, broker.ErrTorn) {
				ec.tornBranches.Add(x)
			}
			return
		}
		for _, number := range numbers.Ended {
			if t := ec.txs[number]; t != nil { // no notice has reported its end, so it was abandoned
				ec.tornBranches.Add(*t.xid)
				delete(ec.txs, number)
			}
		}
		if t := ec.txs[numbers.Number]; t != nil {
			tx = t
		} else {
			tx = c.newTransaction(numbers.Number, &x)
		}
	}
	_, err = q.roundTrip().decode(relaywire.CallBranch)
	return tx, err
}

func (c *line) RepeatBranch(x store.Xid) error {
	_, err := c.askAndRecord(relaywire.CallRepeatBranch, x, func(relaywire.None) { c.ec.tornBranches.Add(x) })
	return err
}

// SyncBranches makes a round trip with a request that has no effect. Unlike After, it does not wait for blocked sends.
func (c *line) SyncBranches() error {
	return c.newRequest(relaywire.RequestWritten, 0).roundTrip().err
}

// endBranch submits a call that prepares or ends a branch. result receives the answer.
func (q *request) endBranch(x store.Xid, result func(*answer)) {
	ec := q.ec
	q.result = result
	q.update = func(a *answer) {
		if a.err != nil && broker.KindOf(a.err) != broker.KindTxRolledBack {
			return // the branch may still be open
		}
		ec.tornBranches.Delete(x)
		for number, t := range ec.txs {
			if t.xid != nil && *t.xid == x {
				delete(ec.txs, number)
			}
		}
	}
	ec.e.mu.Lock()
	ec.e.submit(q)
}

func (c *line) Prepare(x store.Xid, done func(readOnly bool, err error)) {
	c.request(relaywire.CallPrepare, x).endBranch(x, func(a *answer) { done(a.decode(relaywire.CallPrepare)) })
}

func (c *line) CommitBranch(x store.Xid, onePhase bool, done func(error)) {
	c.request(relaywire.CallCommitBranch, relaywire.PairOf(x, onePhase)).endBranch(x, func(a *answer) { done(a.err) })
}

func (c *line) RollbackBranch(x store.Xid, done func(error)) {
	c.request(relaywire.CallRollbackBranch, x).endBranch(x, func(a *answer) { done(a.err) })
}

func (c *line) ForgetBranch(x store.Xid, done func(error)) {
	c.request(relaywire.CallForgetBranch, x).endBranch(x, func(a *answer) { done(a.err) })
}
