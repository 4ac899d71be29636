package broker

import (
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker/relaywire"
)

// reportWrittenBytes is the amount of written deliveries that an edge reports in one frame. It is
// less than half of maxUnwritten, so the unreported rest never pauses dispatch.
const reportWrittenBytes = 128 << 10

// An edgeSub is the state of a subscription on an edge. The Subscription keeps the list of
// outstanding deliveries, as on the master. Edge.mu guards the fields.
type edgeSub struct {
	ec   *edgeConn
	line *edgeLine
	sub  *Subscription

	open      bool        // the master has answered Subscribe
	early     []*Delivery // deliveries that arrived before that answer
	ended     bool        // the subscription is closed, but the master may not know that yet
	remaining []*Delivery // the deliveries that were outstanding when it was closed
	masterID  string      // the ID that the master has given to it
	rank      uint64
	noLocal   *bool
	suspended int64 // bytes
	flow      edgeFlow

	assignments map[relaywire.QueueRef]*relaywire.Assignment
}

// An edgeFlow is the latest call of Flow or Pull.
type edgeFlow struct {
	number   uint64
	left     int   // credit that no delivery has used
	received int64 // deliveries under any Flow that the current master has sent
	wait     time.Duration
	deadline time.Time // set if wait is positive
	empty    func()
}

func (c *edgeLine) Subscribe(spec Spec) (*Subscription, error) {
	if err := c.usable("subscribe"); err != nil {
		return nil, err
	}
	ec, e := c.ec, c.ec.e
	s := &Subscription{spec: spec}
	es := &edgeSub{ec: ec, line: c, sub: s}
	s.impl, spec.Value = es, nil
	q := callSubscribe.request(c, spec)
	q.owned = spec.durable() || c.info.ClientID != "" // otherwise no later connection inherits anything
	var early []*Delivery
	q.update = func(a *answer) { early = es.subscribed(a) }
	outcome := make(chan error, 1)
	q.done = func(err error) {
		for _, d := range early {
			c.out.Deliver(d)
		}
		outcome <- err
	}
	e.mu.Lock()
	ec.lastSub++
	s.number, q.Sub = ec.lastSub, ec.lastSub
	put(&ec.subs, s.number, es)
	e.submit(q)
	if err := <-outcome; err != nil {
		return nil, err
	}
	return s, nil
}

// subscribed records the answer to Subscribe. It returns the deliveries that have already arrived.
func (es *edgeSub) subscribed(a *answer) (early []*Delivery) {
	var result subscribed
	if a.err == nil {
		result, a.err = callSubscribe.result(a)
	}
	s := es.sub
	if a.err != nil || es.ended {
		es.dropEarly()
		delete(es.ec.subs, s.number)
		return nil
	}
	result.Spec.Value, es.ec.lastMasterSub = s.spec.Value, max(es.ec.lastMasterSub, result.Number)
	s.spec, s.window = result.Spec, result.Spec.Prefetch
	early, es.early, es.open, es.masterID, es.rank = es.early, nil, true, result.ID, result.Rank
	for _, d := range early {
		es.add(d)
	}
	return early
}

func (es *edgeSub) dropEarly() {
	for _, d := range es.early {
		es.ec.written(d.size)
	}
	es.early, es.assignments = nil, nil
}

// deliver passes a delivery of the master to its Outlet.
func (e *Edge) deliver(conn, sub uint64, d *Delivery) {
	d.at = e.local.now()
	e.mu.Lock()
	ec := e.conns[conn]
	if ec == nil {
		e.mu.Unlock()
		return
	}
	ec.lastDelivery, ec.unwritten = max(ec.lastDelivery, d.ID), ec.unwritten+d.size
	es := ec.subs[sub]
	if es != nil {
		es.recordAssignment(d)
	}
	open := es != nil && es.open && !es.ended
	switch {
	case open:
		es.add(d)
	case es != nil && !es.ended:
		es.early = append(es.early, d)
	default:
		ec.written(d.size)
	}
	e.mu.Unlock()
	if open {
		e.callbacks.post(edgeCallback{delivery: d})
	}
}

// add records an outstanding delivery.
func (es *edgeSub) add(d *Delivery) {
	s := es.sub
	if d.Sub = s; !d.remote.Has(relaywire.DeliveryHoldsCredit) {
		es.flow.received++
		es.flow.left = max(es.flow.left-1, 0)
	}
	if !d.End {
		es.ec.exposed = es.ec.exposed || d.remote.Queue == 0 && d.Message.Persistent // dead letters and retroactive messages have no tag
		s.mu.Lock()
		s.pending = append(s.pending, d)
		s.mu.Unlock()
	}
}

// end closes the subscription on the edge. Its deliveries are still claimed in a resume, until the
// master has answered the request that closes it.
func (es *edgeSub) end() {
	if es.ended {
		return
	}
	s := es.sub
	s.mu.Lock()
	defer s.mu.Unlock()
	es.ended, es.remaining, es.flow.left = true, s.pending[s.head:], 0
	s.closed, s.pending, s.head, s.taken, s.staged = true, nil, 0, 0, 0
}

func (es *edgeSub) connection() *Conn { return &es.line.api }
func (es *edgeSub) id() string        { return es.masterID }

func (es *edgeSub) close(done func(error))                  { es.unsubscribe(relaywire.FlagSeen, 0, done) }
func (es *edgeSub) closeAfter(last int64, done func(error)) { es.unsubscribe(0, last, done) }

func (es *edgeSub) unsubscribe(flags relaywire.RequestFlags, last int64, done func(error)) {
	s, ec := es.sub, es.ec
	ec.e.mu.Lock()
	if es.ended {
		es.line.echo(0, nil, done)
		return
	}
	es.end()
	q := es.line.newRequest(relaywire.RequestUnsubscribe, flags)
	q.Sub, q.onSub, q.Args[0], q.done = s.number, es, last, done
	q.update = func(*answer) { delete(ec.subs, s.number) }
	ec.e.submit(q)
}

// notified handles an event of the subscription.
func (es *edgeSub) notified(n *relaywire.Notice) {
	s, c, e := es.sub, es.ec.main, es.ec.e
	switch n.Kind {
	case relaywire.NoticeAborted:
		es.close(nil)
		if out, ok := c.out.(Aborter); ok {
			e.later(func() { out.Abort(s, fromWireError(n.Err)) })
		}
	case relaywire.NoticeBacklogLost:
		es.ec.backlogLost(es)
	case relaywire.NoticeReleased:
		e.mu.Lock()
		defer e.mu.Unlock()
		s.unstage(es.staged(n.IDs), n.Settled)
	case relaywire.NoticeClaimsLost:
		e.mu.Lock()
		defer e.mu.Unlock()
		es.markLost(n.IDs)
	default:
		es.assignmentChanged(n)
	}
}

// staged returns the deliveries among ids that a transaction holds.
func (es *edgeSub) staged(ids []uint64) (all []*Delivery) {
	s := es.sub
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range ids {
		if list := s.between(id, id); len(list) > 0 && list[0].tx != nil {
			all = append(all, list[0])
		}
	}
	return all
}

// markLost records that the messages of some deliveries no longer exist. They are not claimed again,
// because a later master may use their places for other messages.
func (es *edgeSub) markLost(ids []uint64) {
	s := es.sub
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range ids {
		if list := s.between(id, id); len(list) > 0 {
			list[0].remote.Lost = true
		}
	}
}

func (es *edgeSub) setPrefetch(n int) {
	s, e := es.sub, es.ec.e
	e.mu.Lock()
	defer e.mu.Unlock()
	if !es.ended && n != s.window {
		s.window = n
		e.report(es.ec, relaywire.Request{Kind: relaywire.RequestPrefetch, Sub: s.number, Args: [4]int64{int64(n)}})
	}
}

// requestCredit implements Flow and Pull.
func (es *edgeSub) requestCredit(op string, n int, wait time.Duration, empty func(), again bool) error {
	s, e := es.sub, es.ec.e
	e.mu.Lock()
	defer e.mu.Unlock()
	if err := s.mayRequestCredit(op, again, es.ended, es.flow.left > 0); err != nil {
		return err
	}
	f := &es.flow
	if f.number, f.left, f.wait, f.empty = f.number+1, n, wait, empty; wait > 0 {
		f.deadline = time.Now().Add(wait)
	}
	es.reportFlow()
	return nil
}

// reportFlow asks the master for the remaining credit of the latest Flow.
func (es *edgeSub) reportFlow() {
	f := &es.flow
	wait := f.wait
	if wait > 0 {
		wait = max(time.Until(f.deadline), time.Millisecond)
	}
	es.ec.e.report(es.ec, relaywire.Request{Kind: relaywire.RequestFlow, Sub: es.sub.number, Args: [4]int64{int64(f.left), int64(wait), int64(f.number), f.received}})
}

// flowEnded handles a Flow whose credit the master has canceled, because no message is available.
func (e *Edge) flowEnded(conn, sub, number uint64) {
	var empty func()
	e.mu.Lock()
	if ec := e.conns[conn]; ec != nil {
		if es := ec.subs[sub]; es != nil && !es.ended && es.flow.number == number {
			empty, es.flow.empty, es.flow.left = es.flow.empty, nil, 0
		}
	}
	e.mu.Unlock()
	if empty != nil {
		e.later(empty)
	}
}

func (es *edgeSub) setNoLocal(on bool) {
	e := es.ec.e
	e.mu.Lock()
	defer e.mu.Unlock()
	es.noLocal = &on
	callSetNoLocal.report(es.ec, es.sub.number, on)
}

func (es *edgeSub) prefetched() (queue, first, last uint64, err error) {
	q := callPrefetched.request(es.line, none{})
	q.Sub = es.sub.number
	r, err := callPrefetched.result(q.roundTrip())
	return r[0], r[1], r[2], err
}

func (*edgeSub) storedNumber(d *Delivery) (queue, number uint64)   { return d.remote.Number(false) }
func (*edgeSub) volatileNumber(d *Delivery) (queue, number uint64) { return d.remote.Number(true) }
func (*edgeSub) redeliveryDelay(d *Delivery) time.Duration         { return d.remote.Delay }

func (*edgeSub) retained(d *Delivery) int {
	return int(flagIf(d.remote.Has(relaywire.DeliveryRetained), uint64(d.Message.Size())))
}

func (es *edgeSub) pin(d *Delivery, done func(error)) {
	q := callPin.request(es.line, d.ID)
	q.Sub, q.done = es.sub.number, done
	es.ec.e.mu.Lock()
	es.ec.e.submit(q)
}

// written releases bytes of the connection's budget for unwritten deliveries. Edge.mu is held.
func (ec *edgeConn) written(n int64) {
	ec.unwritten -= n
	if ec.unreported += n; ec.unreported >= reportWrittenBytes {
		ec.e.report(ec, relaywire.Request{Kind: relaywire.RequestWritten, Args: [4]int64{ec.unreported}})
		ec.unreported = 0
	}
}

func (es *edgeSub) written(d *Delivery) {
	ec, n := es.ec, d.size
	if d.size = 0; n == 0 {
		return
	}
	ec.e.mu.Lock()
	defer ec.e.mu.Unlock()
	if d.suspended {
		es.moveSuspended(-n)
	} else {
		ec.written(n)
	}
}

func (es *edgeSub) suspend(d *Delivery) {
	ec, n := es.ec, d.size
	if n == 0 || d.suspended {
		return
	}
	d.suspended = true
	ec.e.mu.Lock()
	defer ec.e.mu.Unlock()
	ec.unwritten -= n
	es.moveSuspended(n)
}

func (es *edgeSub) moveSuspended(n int64) {
	es.suspended += n
	es.ec.e.report(es.ec, relaywire.Request{Kind: relaywire.RequestSuspend, Sub: es.sub.number, Args: [4]int64{n}})
}

func (es *edgeSub) settleRange(first, last uint64, how Outcome, tx *Tx, done func(error)) {
	es.settle("settle", first, last, how, tx, nil, 0, done)
}

func (es *edgeSub) settleThrough(op string, first uint64, d *Delivery, how Outcome, tx *Tx, done func(error)) {
	es.settle(op, first, d.ID, how, tx, d, 0, done)
}

func (es *edgeSub) decline(d *Delivery, cause string) {
	es.settle("settle", d.ID, d.ID, Outcome{Result: Unread, Cause: cause}, nil, nil, relaywire.FlagDecline, nil)
}

func (es *edgeSub) refuse(_ string, err error, done func(error)) {
	es.ec.e.mu.Lock()
	es.line.echo(0, err, done)
}

// settle implements Settle, Ack, Nack and Reject on an edge. The edge resolves the range against its
// own list, and sends the master the IDs of the deliveries. If d is not nil, it must be outstanding.
func (es *edgeSub) settle(op string, first, last uint64, how Outcome, tx *Tx, d *Delivery, flags relaywire.RequestFlags, done func(error)) {
	s, e := es.sub, es.ec.e
	if s.spec.Browser || how.Result.open() {
		tx = nil
	}
	e.mu.Lock()
	if tx != nil && edgeTxOf(tx).ended {
		es.line.echo(0, errorf(KindNotFound, op, "the transaction has already ended"), done)
		return
	}
	held, err := es.take(op, first, last, how, tx, d)
	if len(held) == 0 && how.Note != "" {
		if err := es.line.usable(op); err != nil { // the message may be back in its queue
			es.line.echo(0, err, done)
			return
		}
		e.mu.Unlock()
		callNote.start(es.line, [2]string{es.line.info.ClientID, how.Note}, done)
		return
	}
	if len(held) == 0 {
		es.line.echo(0, err, done)
		return
	}
	q := es.line.newRequest(relaywire.RequestSettle, flags|flagIf(how.Skipped, relaywire.FlagSkipped))
	q.Sub, q.onSub, q.held, q.Text, q.done = s.number, es, held, how.Cause, done
	q.Args[0], q.Value, q.owned = int64(how.Result), []byte(how.Note), how.Note != ""
	q.MakeIDs(len(held))
	for i, d := range held {
		if q.IDs[i] = d.ID; !d.remote.Has(relaywire.DeliveryVolatile) {
			q.Args[1]++
		}
	}
	if tx == nil {
		e.submit(q)
		return
	}
	t := edgeTxOf(tx)
	q.Tx, q.inTx, t.tracked = t.number, t, t.tracked || q.Args[1] > 0
	q.Line = t.line.number // the master begins the transaction on the line of its first request
	t.acks = append(t.acks, q)
	q.update = func(a *answer) { t.settleAnswered(q, a.err) }
	if tx.xid == nil {
		e.submit(q)
		return
	}
	if slices.ContainsFunc(held, func(d *Delivery) bool { return d.remote.Lost }) { // the master would never release it
		es.ec.dismiss(whyDelivery)
	}
	started := q.await() // another connection may prepare the branch as soon as this call returns
	e.submit(q)
	<-started
}

// take returns the deliveries that a settlement covers, and changes their state. Edge.mu is held.
func (es *edgeSub) take(op string, first, last uint64, how Outcome, tx *Tx, d *Delivery) ([]*Delivery, error) {
	s := es.sub
	if how.Result.open() && !s.spec.Browser {
		return es.keep(first, last, how.Result), nil
	}
	a := &es.ec.e.taken
	defer func() { *a = ackSet{} }()
	n, err := s.take(a, selection{first: first, last: last}, tx, d)
	if err != nil {
		err.Op = op
		return nil, err
	}
	if tx != nil && n == 0 {
		edgeTxOf(tx).failLocked(s.notOutstandingError(op))
	}
	return a.held, nil
}

// keep applies a result that leaves the deliveries outstanding, and returns them.
func (es *edgeSub) keep(first, last uint64, result Result) (all []*Delivery) {
	s := es.sub
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range s.between(first, last) {
		if d.taken {
			continue
		}
		if s.markOpen(d, result); result != Retrying {
			d.remote.Flags &^= relaywire.DeliveryHoldsCredit
		}
		all = append(all, d)
	}
	return all
}

func (es *edgeSub) withdraw(id uint64) {
	s, e := es.sub, es.ec.e
	e.mu.Lock()
	held := es.staged([]uint64{id})
	if len(held) == 0 {
		e.mu.Unlock()
		return
	}
	if !edgeTxOf(held[0].tx).withdraw(held[0]) {
		e.mu.Unlock()
		return
	}
	s.unstage(held, !s.spec.Redelivers)
	q := es.line.newRequest(relaywire.RequestWithdraw, 0)
	q.Sub, q.IDs, q.outcome = s.number, []uint64{id}, new(answer) // the next master learns of neither request
	e.submit(q)
}
