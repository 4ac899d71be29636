package master

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/relaywire"
)

const (
	// takeOverDelay is how long a request may block before another goroutine continues with the
	// connection's other requests. Package duplex applies the same rule to a socket.
	takeOverDelay = 20 * time.Millisecond
	// maxWaitingRequests limits the requests that wait behind a blocked request of one line.
	maxWaitingRequests = 1 << 16
	// minLineSweep is the number of lines from which a connection releases its unused lines.
	minLineSweep = 64
)

// A relayConn is the master's end of a connection whose socket is on an edge. One goroutine at a
// time executes its requests in order. If a request blocks, that goroutine stays with the request's
// line, and a new goroutine executes the requests that may overtake it.
type relayConn struct {
	rl       *relay
	number   uint64
	conn     atomic.Pointer[localConn] // nil until the login is accepted
	login    relaywire.Login
	leaving  atomic.Bool // the edge has sent Close
	exposed  atomic.Bool // see exposure
	replaced bool        // see relaywire.ReplacedConn; rl.replacing guards it
	drained  chan bool   // receives the edge's response to relaywire.NoticeDrain

	mu      sync.Mutex
	stopped bool
	queue   []*relayRequest
	running bool          // a goroutine takes requests from queue
	current *relayRequest // the request that this goroutine executes
	started uint64        // number of requests that were executed
	timed   uint64        // value of started when the timer was set
	timer   *time.Timer
	timing  bool
	busy    int           // goroutines that stayed with a blocked request
	closing *relayRequest // a Close that waits for them
	noted   bool          // the edge has sent a message with a note; see SendOnce
	lines   map[uint64]*relayLine
	sweepAt int
	subs    map[uint64]*relaySub
	txs     map[uint64]*relayTx

	lastBranch uint64 // number of the last XA branch
	unreserve  func() // ends a ReserveSubscriptions
}

// A relayLine is one request queue of a relayed connection.
type relayLine struct {
	conn     *localConn
	open     atomic.Int64 // requests that are not yet answered
	busy     bool         // an ordered request is blocked
	waiting  []*relayRequest
	replayed int // those that repeat an open transaction, which has its own limit
}

// A relayTx is a transaction of a relayed connection.
type relayTx struct {
	tx         *transaction
	line       *relayLine
	rolledBack atomic.Bool // the rollback may have overtaken sends of the transaction
}

// newConn registers a connection. rl.mu is held.
func (rl *relay) newConn(number uint64) *relayConn {
	rc := &relayConn{rl: rl, number: number, drained: make(chan bool, 1), stopped: rl.frozen.Load(), sweepAt: minLineSweep}
	rc.lines, rc.subs, rc.txs = map[uint64]*relayLine{}, map[uint64]*relaySub{}, map[uint64]*relayTx{}
	rl.conns[number] = rc
	return rc
}

// forget removes the connection from its relay.
func (rc *relayConn) forget() {
	rc.rl.mu.Lock()
	defer rc.rl.mu.Unlock()
	delete(rc.rl.conns, rc.number)
}

// stop discards the requests that have not started, and all later ones.
func (rc *relayConn) stop() {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	rc.stopped, rc.queue = true, nil
}

func (rc *relayConn) isStopped() bool {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	return rc.stopped
}

// usesXA reports whether the connection has ever taken part in an XA branch.
func (rc *relayConn) usesXA() bool {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	return rc.lastBranch > 0
}

// cancelBlocked ends the wait of any blocked request.
func (rc *relayConn) cancelBlocked() {
	rc.mu.Lock()
	blocked := rc.current != nil || rc.busy > 0
	rc.mu.Unlock()
	if c := rc.conn.Load(); c != nil && blocked {
		c.Cancel()
	}
}

func (rc *relayConn) enqueue(q *relayRequest) {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	if rc.stopped {
		return
	}
	if q.Calls(relaywire.CallClose.Name) {
		rc.leaving.Store(true)
	}
	rc.noted = rc.noted || q.Kind == relaywire.RequestSend && q.Value != nil
	q.rc, rc.queue = rc, append(rc.queue, q)
	if !rc.running {
		rc.running = true
		rc.rl.master.relays.served.Go(rc.work)
	}
}

// work executes the queued requests until none is left, or until another goroutine has taken over.
func (rc *relayConn) work() {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	for len(rc.queue) > 0 {
		q := rc.queue[0]
		rc.queue[0], rc.queue = nil, rc.queue[1:]
		rc.resolve(q)
		if line := q.onLine; line != nil && line.busy && q.Has(relaywire.FlagOrdered) {
			if len(line.waiting) == 0 {
				line.replayed = 0
			}
			if line.waiting = append(line.waiting, q); q.Number == 0 && q.Tx != 0 {
				line.replayed++
			} else if len(line.waiting)-line.replayed == maxWaitingRequests {
				rc.unlocked(func() {
					line.conn.Fail(broker.Errorf(broker.KindResourceLimit, "request", "%d requests are waiting behind a blocked send, which is the limit", maxWaitingRequests))
				})
			}
			continue
		}
		rc.current, rc.started = q, rc.started+1
		if !rc.timing {
			rc.setTimer()
		}
		rc.run(q)
		if rc.current != q {
			rc.finishBlocked(q)
			return
		}
		rc.current = nil
	}
	rc.running = false
}

// run executes a request. mu is held, and is released in the meantime.
func (rc *relayConn) run(q *relayRequest) {
	rc.rl.active.Add(1)
	rc.mu.Unlock()
	defer rc.mu.Lock()
	q.execute()
}

// unlocked calls fn without mu, which is held.
func (rc *relayConn) unlocked(fn func()) {
	rc.mu.Unlock()
	defer rc.mu.Lock()
	fn()
}

// setTimer schedules a check of whether the current request is still running. mu is held.
func (rc *relayConn) setTimer() {
	if rc.timing, rc.timed = true, rc.started; rc.timer == nil {
		rc.timer = time.AfterFunc(takeOverDelay, rc.takeOver)
	} else {
		rc.timer.Reset(takeOverDelay)
	}
}

// takeOver starts a new goroutine for the queue if the current request has blocked.
func (rc *relayConn) takeOver() {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	q := rc.current
	switch rc.timing = false; {
	case q == nil, q.onLine == nil, q.Has(relaywire.FlagBarrier): // nothing can overtake the login or a barrier
	case q.Kind != relaywire.RequestCall && !q.Has(relaywire.FlagOrdered): // it is only slow; a commit must not overtake its acknowledgement
	case q.Kind == relaywire.RequestCall && q.Number == 0: // a change of state never blocks, and later requests depend on it
	case rc.timed != rc.started:
		rc.setTimer()
	default:
		if q.Has(relaywire.FlagOrdered) {
			q.onLine.busy = true
		}
		rc.busy++
		rc.current = nil
		rc.rl.master.relays.served.Go(rc.work)
	}
}

// finishBlocked executes the requests that have waited for q. mu is held.
func (rc *relayConn) finishBlocked(q *relayRequest) {
	if line := q.onLine; q.Has(relaywire.FlagOrdered) {
		for len(line.waiting) > 0 && !rc.stopped {
			next := line.waiting[0]
			line.waiting[0], line.waiting = nil, line.waiting[1:]
			rc.run(next)
		}
		line.busy, line.waiting = false, nil
	}
	if rc.busy--; rc.busy == 0 && rc.closing != nil && !rc.stopped {
		closing := rc.closing
		rc.closing = nil
		rc.run(closing)
	}
}

// resolve finds the line, subscription and transaction of a request. It runs in the order of the
// requests, before any of them overtakes another. mu is held.
func (rc *relayConn) resolve(q *relayRequest) {
	if rc.conn.Load() == nil {
		return
	}
	q.onLine, q.onSub = rc.line(q.Line), rc.subs[q.Sub]
	q.onLine.open.Add(1)
	if q.Tx == 0 {
		return
	}
	if q.inTx = rc.txs[q.Tx]; q.inTx == nil && q.Tx%2 == 0 {
		if tx, err := q.onLine.conn.begin(); err == nil { // otherwise the connection is closed, and the request fails
			q.inTx = &relayTx{tx: tx, line: q.onLine}
			rc.txs[q.Tx] = q.inTx
		}
	}
	if q.Kind == relaywire.RequestCommit || q.Kind == relaywire.RequestRollback {
		delete(rc.txs, q.Tx)
	}
}

// line returns a request queue, which it creates if necessary. mu is held.
func (rc *relayConn) line(number uint64) *relayLine {
	line := rc.lines[number]
	if line == nil {
		if len(rc.lines) >= rc.sweepAt {
			rc.sweepLines()
		}
		if line = (&relayLine{conn: rc.conn.Load()}); number != 0 {
			line.conn = line.conn.newLine()
		}
		rc.lines[number] = line
	}
	return line
}

// sweepLines releases the lines that nothing uses, because a protocol does not report the end of a
// session. mu is held.
func (rc *relayConn) sweepLines() {
	used := map[*relayLine]bool{}
	for _, s := range rc.subs {
		used[s.line] = true
	}
	for _, t := range rc.txs {
		used[t.line] = true
	}
	for number, line := range rc.lines {
		if !used[line] && !line.busy && line.open.Load() == 0 {
			delete(rc.lines, number)
		}
	}
	rc.sweepAt = 2*len(rc.lines) + minLineSweep
}

// drainTimeout limits the wait for an edge's response to relaywire.NoticeDrain.
const drainTimeout = 3 * time.Second

// A relaySub is the master's end of a subscription of a relayed connection. It is the Spec.Value.
type relaySub struct {
	number uint64
	line   *relayLine
	sub    *subscription // nil until Subscribe returns
	flowed atomic.Int64  // deliveries that Flow requested

	// Only the goroutine that takes requests from the connection's queue uses these fields.
	suspended int64 // bytes that were moved to the subscription's budget
	overflow  int64 // bytes that the edge has suspended, but that did not fit into that budget
}

// Deliver implements Outlet. The delivery counts as unwritten until the edge reports otherwise.
func (rc *relayConn) Deliver(delivered *broker.Delivery) {
	d := deliveryOf(delivered)
	s, o := d.Sub.Value().(*relaySub), d.origin()
	if !o.Has(relaywire.DeliveryHoldsCredit) {
		s.flowed.Add(1)
	}
	var body []byte
	if !d.End {
		body = d.Message.Body
	}
	rc.rl.out.Add(relaywire.FrameDelivery, func(b []byte) []byte { return relaywire.AppendDelivery(b, rc.number, s.number, delivered, d.size, o) }, body)
	d.Message, d.size = nil, 0
}

// origin describes a delivery for an edge. A delivery that has waited for its turn is not on its
// shard, so origin reads only the constant fields of the entry.
func (d *delivery) origin() relaywire.Origin {
	if d.source == nil {
		return relaywire.Origin{Flags: relaywire.DeliveryVolatile | relaywire.DeliveryHoldsCredit}
	}
	o := relaywire.Origin{Queue: uint64(d.source.box.id), Place: d.entry.Place}
	o.Flags = relaywire.FlagIf(d.entry.Volatile, relaywire.DeliveryVolatile) | relaywire.FlagIf(d.credited, relaywire.DeliveryHoldsCredit)
	if !d.source.box.dest.Kind.IsTopic() {
		o.Flags |= relaywire.FlagIf(d.entry.Group != "", relaywire.DeliveryGrouped) | relaywire.FlagIf(d.exclusive, relaywire.DeliveryExclusive)
	}
	return o
}

// Close implements Outlet. The end of the term does not close the client, because the edge resumes
// the connection at the next master.
func (rc *relayConn) Close(err error) {
	switch rl := rc.rl; {
	case rl.termEnds(err):
		rl.end()
	case !rl.frozen.Load() || !broker.EndsConnection(err):
		rl.notify(relaywire.Notice{Kind: relaywire.NoticeClosed, Conn: rc.number, Err: relaywire.ToError(err)})
	}
}

// Abort implements Aborter.
func (rc *relayConn) Abort(s broker.Subscription, reason error) {
	if !rc.login.Aborter {
		s.(*subscription).conn.Fail(reason)
		return
	}
	rc.rl.notify(relaywire.Notice{Kind: relaywire.NoticeAborted, Conn: rc.number, Sub: s.Value().(*relaySub).number, Err: relaywire.ToError(reason)})
}

// Drain implements Drainer.
func (rc *relayConn) Drain(stop <-chan struct{}) (ended bool) {
	c := rc.conn.Load()
	if c == nil || !rc.login.Drainer && !rc.leaving.Load() {
		return false
	}
	select {
	case <-rc.drained: // the response to an earlier notice
	default:
	}
	rc.rl.notify(relaywire.Notice{Kind: relaywire.NoticeDrain, Conn: rc.number})
	timeout, poll := time.NewTimer(timing.Timeout(drainTimeout)), time.NewTicker(freezeGrace)
	defer timeout.Stop()
	defer poll.Stop()
	for {
		select {
		case ended = <-rc.drained:
		case <-c.done:
			ended = true
		case <-poll.C:
			if !c.edgeFrozen() { // a frozen relay discards the response
				continue
			}
		case <-timeout.C:
		case <-stop:
		case <-rc.rl.ctx.Done():
		}
		return ended
	}
}

// reportReleased notifies the edge that an XA branch has ended and no longer holds some deliveries. The
// edge cannot know that by itself, because any connection may end a branch.
func (s *subscription) reportReleased(held []*delivery, settled bool) {
	rc, ok := s.conn.Outlet.(*relayConn)
	if !ok || len(held) == 0 {
		return
	}
	tx := transactionOf(held[0].Tx())
	if branchEnded := tx != nil && tx.xid != nil && tx.hasEnded(); !branchEnded {
		return
	}
	n := relaywire.Notice{Kind: relaywire.NoticeReleased, Conn: rc.number, Sub: s.Value().(*relaySub).number, Settled: settled}
	for _, d := range held {
		n.IDs = append(n.IDs, d.ID)
	}
	rc.rl.notify(n)
}

// suspend moves bytes to the subscription's budget, or releases them if bytes is negative. See
// Delivery.Suspend.
func (s *relaySub) suspend(bytes int64) {
	room := s.sub.room
	switch {
	case bytes < 0:
		overflow := min(-bytes, s.overflow)
		suspended := min(-bytes-overflow, s.suspended)
		s.overflow, s.suspended = s.overflow-overflow, s.suspended-suspended
		room.Empty(overflow)
		room.Release(suspended)
	case room.Suspend(bytes):
		s.suspended += bytes
	default:
		s.overflow += bytes
	}
}
