package broker

import (
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/storage/store"
)

// A relayRequest is a request of an edge while the master executes it.
type relayRequest struct {
	relaywire.Request
	rc     *relayConn
	onLine *relayLine // nil before the login
	onSub  *relaySub  // nil if the request names no subscription, or one that has ended
	inTx   *relayTx   // nil if the request names no transaction, or one that has ended
	reply  relaywire.Answer
}

// execute starts the request. Every path ends in exactly one call of done.
func (q *relayRequest) execute() {
	switch {
	case q.Kind == relaywire.RequestCall:
		q.call()
	case q.onLine == nil:
		q.refuse(errConnectionClosed)
	case q.inTx == nil && (q.Tx != 0 || q.Kind == relaywire.RequestCommit || q.Kind == relaywire.RequestRollback || q.Kind == relaywire.RequestFail):
		q.refuse(q.missing("transaction"))
	case q.Kind == relaywire.RequestSend:
		q.send()
	case q.Kind == relaywire.RequestCommit:
		q.commit()
	case q.Kind == relaywire.RequestRollback:
		q.inTx.rolledBack.Store(true)
		q.inTx.tx.Rollback(q.done)
	case q.Kind == relaywire.RequestFail:
		cause, err := relaywire.Decode[relaywire.Error](q.Value)
		q.inTx.tx.Fail(fromWireError(&cause))
		q.done(err)
	case q.Kind == relaywire.RequestEcho:
		q.onLine.conn.After(q.done)
	case q.Kind == relaywire.RequestWritten:
		q.onLine.conn.room.Empty(q.Args[0])
		q.done(nil)
	case q.Kind == relaywire.RequestSettle && len(q.Value) > 0 && len(q.IDs) > 0:
		q.consumeWithNote()
	case q.onSub == nil:
		if q.Kind == relaywire.RequestSuspend && q.Args[0] > 0 {
			q.onLine.conn.room.Empty(q.Args[0])
		}
		if q.Kind == relaywire.RequestSettle && q.inTx != nil && q.Args[1] > 0 { // the commit could not remove the stored messages
			q.inTx.tx.Fail(q.missing("subscription"))
		}
		q.onLine.conn.After(q.done)
	default:
		q.executeOnSub(q.onSub.sub)
	}
}

func (q *relayRequest) executeOnSub(s *Subscription) {
	switch q.Kind {
	case relaywire.RequestSettle:
		q.settle(s)
		return
	case relaywire.RequestUnsubscribe:
		q.unsubscribe(s)
		return
	case relaywire.RequestWithdraw:
		for _, id := range q.IDs {
			s.Withdraw(id)
		}
	case relaywire.RequestPrefetch:
		s.SetPrefetch(int(q.Args[0]))
	case relaywire.RequestFlow:
		q.flow(s)
	case relaywire.RequestSuspend:
		q.onSub.suspend(q.Args[0])
	default:
		q.refuse(errorf(KindInternal, "request", "the master does not support requests of kind %d", q.Kind))
		return
	}
	q.done(nil)
}

// missing returns the error for a request whose transaction or subscription has ended.
func (q *relayRequest) missing(what string) error {
	if err := q.onLine.conn.usable("request"); err != nil {
		return err
	}
	return errorf(KindNotFound, "request", "the %s has already ended", what)
}

// done sends the answer. If the node has lost its leadership, done ends the stream instead, because
// the request may still take effect.
func (q *relayRequest) done(err error) {
	rl := q.rc.rl
	switch {
	case rl.termEnds(err):
		rl.end()
	case q.Number == 0:
	case rl.frozen.Load() && endsConnection(err):
		rl.mu.Lock()
		rl.canceled = append(rl.canceled, q.Number)
		rl.mu.Unlock()
	default:
		q.reply.Number, q.reply.Err = q.Number, toWireError(err)
		q.reply.Flags |= flagIf(q.inTx != nil && q.inTx.tx.failed(), relaywire.AnswerTxFailed)
		rl.out.Add(relaywire.FrameAnswer, q.reply.AppendFields, q.reply.Result)
	}
	if q.onLine != nil {
		q.onLine.open.Add(-1)
	}
	rl.active.Add(-1)
}

// refuse answers a request that the broker has not started.
func (q *relayRequest) refuse(err error) {
	q.reply.Flags |= relaywire.AnswerRefused
	if q.onLine == nil || q.Has(relaywire.FlagAwaited) || endsConnection(err) {
		q.done(err)
		return
	}
	q.onLine.conn.submit(failedOp("request", q.done, err))
}

// accept notifies a waiting edge that the request has started.
func (q *relayRequest) accept() {
	if q.Has(relaywire.FlagAwaited) && q.Number != 0 {
		a := relaywire.Answer{Number: q.Number, Flags: relaywire.AnswerAccepted}
		q.rc.rl.out.Add(relaywire.FrameAnswer, a.AppendFields, nil)
	}
}

func (q *relayRequest) tag() requestTag {
	return requestTag{store.Tag{Owner: q.rc.rl.session, Number: q.Number}, q.Has(relaywire.FlagTracked)}
}

func (q *relayRequest) transaction() *Tx {
	if q.inTx == nil {
		return nil
	}
	return q.inTx.tx
}

func (q *relayRequest) send() {
	c, tx := q.onLine.conn, q.transaction()
	if tx == nil {
		c.nextTag = q.tag()
	}
	err := q.startSend(c, tx)
	if tx == nil {
		c.nextTag = requestTag{}
	}
	switch {
	case err == nil:
		q.accept()
	case tx != nil && q.inTx.rolledBack.Load():
		c.After(q.done)
	default:
		if stopsAt(&q.rc.login, err) && !q.Has(relaywire.FlagAwaited) {
			c.limitRefusal.Store(new(err))
		}
		if tx != nil && !q.Has(relaywire.FlagAwaited) { // the commit may already be on its way, and must not succeed without the message
			tx.Fail(err)
		}
		q.refuse(err)
	}
}

func (q *relayRequest) startSend(c *localConn, tx *Tx) error {
	switch {
	case q.Value != nil:
		note, err := relaywire.Decode[[2]string](q.Value)
		if err != nil {
			return err
		}
		return c.SendOnce(note[0], note[1], q.Message, q.done)
	case q.Sub == 0:
		if q.Has(relaywire.FlagWorker) {
			c.worker.Store(true)
		}
		return c.SendFrom(Producer(q.Producer), q.Message, tx, q.done)
	case q.onSub == nil:
		return q.missing("subscription")
	}
	return c.SendTo(q.onSub.sub, q.Message, uint32(q.Args[0]), tx, q.done)
}

func (q *relayRequest) commit() {
	tx := q.transaction()
	tx.tag = q.tag()
	tx.Commit(func(err error) {
		q.reply.Flags |= flagIf(tx.committed, relaywire.AnswerCommitted)
		q.done(err)
	})
}

// settle settles exactly the deliveries that the edge names.
func (q *relayRequest) settle(s *Subscription) {
	how := Outcome{Result: Result(q.Args[0]), Cause: q.Text, Skipped: q.Has(relaywire.FlagSkipped)}
	if len(q.IDs) == 0 {
		s.conn.After(q.done)
		return
	}
	first, last := q.IDs[0], q.IDs[len(q.IDs)-1]
	if q.Has(relaywire.FlagDecline) {
		if d := s.delivery(first); d != nil {
			s.Decline(d, how.Cause)
		}
		s.conn.After(q.done)
		return
	}
	if how.Result.open() {
		s.Settle(first, last, how, nil, q.done)
		return
	}
	o := newAckOp("settle", q.done)
	tx := q.transaction()
	stored, found := 0, len(q.IDs)
	if tx != nil {
		stored, found = s.countNamed(q.IDs, tx)
	}
	if tx != nil && (stored < int(q.Args[1]) || found == 0 && s.hasEnded()) {
		tx.Fail(s.notOutstandingError(o.name)) // another consumer may have received the message
	}
	if found == 0 {
		s.conn.submit(o)
	} else {
		s.settle(o, selection{first: first, last: last, only: q.IDs}, how, tx, nil)
	}
	q.accept()
}

// delivery returns an outstanding delivery, or nil.
func (s *Subscription) delivery(id uint64) *Delivery {
	s.mu.Lock()
	defer s.mu.Unlock()
	if list := s.between(id, id); len(list) > 0 && !list[0].taken {
		return list[0]
	}
	return nil
}

// hasEnded reports whether the subscription is closed. The edge learns of an abort only later.
func (s *Subscription) hasEnded() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed
}

// countNamed returns how many of the given deliveries tx can settle, and how many
// of those are stored messages.
func (s *Subscription) countNamed(ids []uint64, tx *Tx) (stored, all int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range s.between(ids[0], ids[len(ids)-1]) {
		if _, named := slices.BinarySearch(ids, d.ID); named && !d.taken && (d.tx == nil || d.tx == tx) {
			if all++; d.entry != nil && !d.entry.Volatile {
				stored++
			}
		}
	}
	return stored, all
}

func (q *relayRequest) unsubscribe(s *Subscription) {
	rc := q.rc
	rc.mu.Lock()
	delete(rc.subs, q.Sub)
	rc.mu.Unlock()
	q.onSub.suspend(-q.onSub.suspended - q.onSub.overflow)
	if q.Has(relaywire.FlagSeen) {
		s.Close(q.done)
	} else {
		s.CloseAfter(q.Args[0], q.done)
	}
}

// flow grants credit. Deliveries that were on their way when the edge asked count toward it.
func (q *relayRequest) flow(s *Subscription) {
	rc, sub, number := q.rc, q.Sub, uint64(q.Args[2])
	credit := max(q.Args[0]-(q.onSub.flowed.Load()-q.Args[3]), 0)
	_ = s.Flow(int(credit), time.Duration(q.Args[1]), func() { // an error means that the subscription has ended
		rc.rl.out.Add(relaywire.FrameEmpty, func(b []byte) []byte { return relaywire.AppendNumbers(b, rc.number, sub, number) }, nil)
	})
}

// failed reports whether the transaction can no longer commit.
func (t *Tx) failed() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.err != nil
}

// stopsAt reports whether the refusal of a send ends the connection.
func stopsAt(l *relaywire.Login, err error) bool {
	return l.StopsAtLimit && KindOf(err) == KindResourceLimit
}
