package edge

import (
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/relaywire"
)

// A subscription is a Subscription on an edge. Edge.mu guards its fields. Every change of the Window
// holds Edge.mu and then Window.Mu, so either lock is enough for reading it.
type subscription struct {
	broker.Window
	ec       *connection
	line     *line
	number   uint64      // unique within the connection
	spec     broker.Spec // constant once Subscribe has returned
	prefetch int         // the current one

	open      bool               // the master has answered Subscribe
	early     []*delivery        // deliveries that arrived before that answer
	ended     bool               // the subscription is closed, but the master may not know that yet
	remaining []*broker.Delivery // the deliveries that were outstanding when it was closed
	masterID  string             // the ID that the master has given to it
	rank      uint64
	noLocal   *bool
	suspended int64 // bytes
	flow      flow

	assignments map[relaywire.QueueRef]*relaywire.Assignment
}

// A flow is the latest call of Flow or Pull.
type flow struct {
	number   uint64
	left     int   // credit that no delivery has used
	received int64 // deliveries under any Flow that the current master has sent
	wait     time.Duration
	deadline time.Time // set if wait is positive
	empty    func()
}

func (c *line) Subscribe(spec broker.Spec) (broker.Subscription, error) {
	if err := c.Usable("subscribe"); err != nil {
		return nil, err
	}
	ec, e := c.ec, c.ec.e
	es := &subscription{ec: ec, line: c, spec: spec}
	spec.Value = nil
	q := c.request(relaywire.CallSubscribe, spec)
	q.owned = spec.IsDurable() || c.Info().ClientID != "" // otherwise no later connection inherits anything
	var early []*delivery
	q.update = func(a *answer) { early = es.subscribed(a) }
	outcome := make(chan error, 1)
	q.done = func(err error) {
		for _, d := range early {
			c.Outlet.Deliver(&d.Delivery)
		}
		outcome <- err
	}
	e.mu.Lock()
	ec.lastSub++
	es.number, q.Sub = ec.lastSub, ec.lastSub
	put(&ec.subs, es.number, es)
	e.submit(q)
	if err := <-outcome; err != nil {
		return nil, err
	}
	return es, nil
}

// subscribed records the answer to Subscribe. It returns the deliveries that have already arrived.
func (es *subscription) subscribed(a *answer) (early []*delivery) {
	var result relaywire.Subscribed
	if a.err == nil {
		result, a.err = a.decode(relaywire.CallSubscribe)
	}
	if a.err != nil || es.ended {
		es.dropEarly()
		delete(es.ec.subs, es.number)
		return nil
	}
	result.Spec.Value, es.ec.lastMasterSub = es.spec.Value, max(es.ec.lastMasterSub, result.Number)
	es.spec, es.prefetch = result.Spec, result.Spec.Prefetch
	early, es.early, es.open, es.masterID, es.rank = es.early, nil, true, result.ID, result.Rank
	for _, d := range early {
		es.add(d)
	}
	return early
}

func (es *subscription) dropEarly() {
	for _, d := range es.early {
		es.ec.written(d.size)
	}
	es.early, es.assignments = nil, nil
}

// deliver passes a delivery of the master to its Outlet.
func (e *Edge) deliver(conn, sub uint64, d *delivery) {
	d.At = e.host.Now().UnixMilli()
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
		e.callbacks.post(callback{delivery: d})
	}
}

// add records an outstanding delivery.
func (es *subscription) add(d *delivery) {
	if d.Sub, d.Dispatch = es, d; !d.origin.Has(relaywire.DeliveryHoldsCredit) {
		es.flow.received++
		es.flow.left = max(es.flow.left-1, 0)
	}
	if !d.End {
		es.ec.exposed = es.ec.exposed || d.origin.Queue == 0 && d.Message.Persistent // dead letters and retroactive messages have no tag
		es.Mu.Lock()
		es.Add(&d.Delivery, d.Message.Priority)
		es.Mu.Unlock()
	}
}

// end closes the subscription on the edge. Its deliveries are still claimed in a resume, until the
// master has answered the request that closes it.
func (es *subscription) end() {
	if es.ended {
		return
	}
	es.Mu.Lock()
	defer es.Mu.Unlock()
	es.ended, es.remaining, es.flow.left = true, es.Window.Close(), 0
}

func (es *subscription) Conn() broker.Conn { return es.line }
func (es *subscription) Spec() broker.Spec { return es.spec }
func (es *subscription) Value() any        { return es.spec.Value }
func (es *subscription) ID() string        { return es.masterID }

func (es *subscription) Close(done func(error))                  { es.unsubscribe(relaywire.FlagSeen, 0, done) }
func (es *subscription) CloseAfter(last int64, done func(error)) { es.unsubscribe(0, last, done) }

func (es *subscription) unsubscribe(flags relaywire.RequestFlags, last int64, done func(error)) {
	ec := es.ec
	ec.e.mu.Lock()
	if es.ended {
		es.line.echo(0, nil, done)
		return
	}
	es.end()
	q := es.line.newRequest(relaywire.RequestUnsubscribe, flags)
	q.Sub, q.onSub, q.Args[0], q.done = es.number, es, last, done
	q.update = func(*answer) { delete(ec.subs, es.number) }
	ec.e.submit(q)
}

// notified handles an event of the subscription.
func (es *subscription) notified(n *relaywire.Notice) {
	c, e := es.ec.main, es.ec.e
	switch n.Kind {
	case relaywire.NoticeAborted:
		es.Close(nil)
		if out, ok := c.Outlet.(broker.Aborter); ok {
			e.later(func() { out.Abort(es, relaywire.FromError(n.Err)) })
		}
	case relaywire.NoticeBacklogLost:
		es.ec.backlogLost(es)
	case relaywire.NoticeReleased:
		e.mu.Lock()
		defer e.mu.Unlock()
		es.unstage(es.staged(n.IDs), n.Settled)
	case relaywire.NoticeClaimsLost:
		e.mu.Lock()
		defer e.mu.Unlock()
		es.markLost(n.IDs)
	default:
		es.assignmentChanged(n)
	}
}

func (es *subscription) SetPrefetch(n int) {
	e := es.ec.e
	e.mu.Lock()
	defer e.mu.Unlock()
	if !es.ended && n != es.prefetch {
		es.prefetch = n
		e.report(es.ec, relaywire.Request{Kind: relaywire.RequestPrefetch, Sub: es.number, Args: [4]int64{int64(n)}})
	}
}

func (es *subscription) Pull(wait time.Duration, empty func()) error {
	es.ec.e.mu.Lock()
	defer es.ec.e.mu.Unlock()
	if err := es.spec.CheckPull(es.ended, es.prefetch, es.flow.left > 0); err != nil {
		return err
	}
	es.requestCredit(1, wait, empty)
	return nil
}

func (es *subscription) Flow(n int, wait time.Duration, empty func()) error {
	es.ec.e.mu.Lock()
	defer es.ec.e.mu.Unlock()
	if err := es.spec.CheckFlow("flow", es.ended); err != nil {
		return err
	}
	es.requestCredit(n, wait, empty)
	return nil
}

// requestCredit replaces the latest Flow. Edge.mu is held.
func (es *subscription) requestCredit(n int, wait time.Duration, empty func()) {
	f := &es.flow
	if f.number, f.left, f.wait, f.empty = f.number+1, n, wait, empty; wait > 0 {
		f.deadline = time.Now().Add(wait)
	}
	es.reportFlow()
}

// reportFlow asks the master for the remaining credit of the latest Flow.
func (es *subscription) reportFlow() {
	f := &es.flow
	wait := f.wait
	if wait > 0 {
		wait = max(time.Until(f.deadline), time.Millisecond)
	}
	es.ec.e.report(es.ec, relaywire.Request{Kind: relaywire.RequestFlow, Sub: es.number, Args: [4]int64{int64(f.left), int64(wait), int64(f.number), f.received}})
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

func (es *subscription) SetNoLocal(on bool) {
	e := es.ec.e
	e.mu.Lock()
	defer e.mu.Unlock()
	es.noLocal = &on
	es.ec.report(relaywire.CallSetNoLocal, es.number, on)
}

func (es *subscription) Prefetched() (queue, first, last uint64, err error) {
	q := es.line.request(relaywire.CallPrefetched, relaywire.None{})
	q.Sub = es.number
	r, err := q.roundTrip().decode(relaywire.CallPrefetched)
	return r[0], r[1], r[2], err
}
