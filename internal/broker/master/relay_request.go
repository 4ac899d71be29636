package master

import (
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker"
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
		q.refuse(broker.ErrConnectionClosed)
	case q.inTx == nil && q.needsTx():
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
		q.inTx.tx.Fail(relaywire.FromError(&cause))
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

// needsTx reports whether the request names a transaction, or should name one.
func (q *relayRequest) needsTx() bool {
	switch q.Kind {
	case relaywire.RequestCommit, relaywire.RequestRollback, relaywire.RequestFail:
		return true
	}
	return q.Tx != 0
}

func (q *relayRequest) executeOnSub(s *subscription) {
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
		q.refuse(broker.Errorf(broker.KindInternal, "request", "the master does not support requests of kind %d", q.Kind))
		return
	}
	q.done(nil)
}

// missing returns the error for a request whose transaction or subscription has ended.
func (q *relayRequest) missing(what string) error {
	if err := q.onLine.conn.usable("request"); err != nil {
		return err
	}
	return broker.Errorf(broker.KindNotFound, "request", "the %s has already ended", what)
}

// done sends the answer. If the node has lost its leadership, done ends the stream instead, because
// the request may still take effect.
func (q *relayRequest) done(err error) {
	rl := q.rc.rl
	switch {
	case rl.termEnds(err):
		rl.end()
	case q.Number == 0:
	case rl.frozen.Load() && broker.EndsConnection(err):
		rl.mu.Lock()
		rl.canceled = append(rl.canceled, q.Number)
		rl.mu.Unlock()
	default:
		q.reply.Number, q.reply.Err = q.Number, relaywire.ToError(err)
		q.reply.Flags |= relaywire.FlagIf(q.inTx != nil && q.inTx.tx.failed(), relaywire.AnswerTxFailed)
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
	if q.onLine == nil || q.Has(relaywire.FlagAwaited) || broker.EndsConnection(err) {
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

func (q *relayRequest) transaction() *transaction {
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
		if relaywire.StopsAt(&q.rc.login, err) && !q.Has(relaywire.FlagAwaited) {
			c.limitRefusal.Store(new(err))
		}
		if tx != nil && !q.Has(relaywire.FlagAwaited) { // the commit may already be on its way, and must not succeed without the message
			tx.Fail(err)
		}
		q.refuse(err)
	}
}

func (q *relayRequest) startSend(c *localConn, tx *transaction) error {
	switch {
	case q.Value != nil:
		note, err := relaywire.Decode[[2]string](q.Value)
		if err != nil {
			return err
		}
		return c.SendOnce(note[0], note[1], q.Message, q.done)
	case q.Sub == 0:
		return c.Send(q.Producer, q.Message, tx, q.done)
	case q.onSub == nil:
		return q.missing("subscription")
	}
	return c.SendTo(q.onSub.sub, q.Message, uint32(q.Args[0]), tx, q.done)
}

func (q *relayRequest) commit() {
	tx := q.transaction()
	tx.tag = q.tag()
	if q.Has(relaywire.FlagNoReply) {
		tx.NoReply()
	}
	tx.Commit(func(err error) {
		q.reply.Flags |= relaywire.FlagIf(tx.committed, relaywire.AnswerCommitted)
		q.done(err)
	})
}

// settle settles exactly the deliveries that the edge names.
func (q *relayRequest) settle(s *subscription) {
	how := broker.Outcome{Result: broker.Result(q.Args[0]), Cause: q.Text, Skipped: q.Has(relaywire.FlagSkipped), NoReply: q.Has(relaywire.FlagNoReply)}
	if len(q.IDs) == 0 {
		s.conn.After(q.done)
		return
	}
	first, last := q.IDs[0], q.IDs[len(q.IDs)-1]
	if q.Has(relaywire.FlagDecline) {
		if d := s.delivery(first); d != nil {
			s.Decline(&d.Delivery, how.Cause)
		}
		s.conn.After(q.done)
		return
	}
	if how.Result.Open() {
		s.Settle(first, last, how, nil, q.done)
		return
	}
	o := newAckOp("settle", q.done)
	o.noReply = how.NoReply
	tx := q.transaction()
	found := len(q.IDs)
	if tx != nil {
		var stored int
		stored, found = s.countNamed(q.IDs, tx)
		if stored < int(q.Args[1]) || found == 0 && s.isClosed() {
			tx.Fail(s.spec.NotOutstanding(o.name)) // another consumer may have received the message
		}
	}
	if found == 0 {
		s.conn.submit(o)
	} else {
		s.settle(o, broker.Span{First: first, Last: last, Only: q.IDs}, how, tx, nil)
	}
	q.accept()
}

// countNamed returns how many of the given deliveries tx can settle, and how many
// of those are stored messages.
func (s *subscription) countNamed(ids []uint64, tx *transaction) (stored, all int) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	for _, d := range s.Between(ids[0], ids[len(ids)-1]) {
		if _, named := slices.BinarySearch(ids, d.ID); named && d.FreeFor(tx) {
			all++
			if e := deliveryOf(d).entry; e != nil && !e.Volatile {
				stored++
			}
		}
	}
	return stored, all
}

func (q *relayRequest) unsubscribe(s *subscription) {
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
func (q *relayRequest) flow(s *subscription) {
	rc, sub, number := q.rc, q.Sub, uint64(q.Args[2])
	credit := max(q.Args[0]-(q.onSub.flowed.Load()-q.Args[3]), 0)
	_ = s.Flow(int(credit), time.Duration(q.Args[1]), func() { // an error means that the subscription has ended
		rc.rl.out.Add(relaywire.FrameEmpty, func(b []byte) []byte { return relaywire.AppendNumbers(b, rc.number, sub, number) }, nil)
	})
}

// failed reports whether the transaction can no longer commit.
func (t *transaction) failed() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.err != nil
}

func (q *relayRequest) consumeWithNote() {
	var s *subscription
	if q.onSub != nil {
		s = q.onSub.sub
	}
	q.onLine.conn.consumeWithNote(s, broker.Span{First: q.IDs[0], Last: q.IDs[len(q.IDs)-1], Only: q.IDs}, string(q.Value), q.done)
}
