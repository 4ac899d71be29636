package broker

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/base/varint"
	"github.com/quorate/quorate/internal/broker/relaywire"
)

// An Edge holds the client connections of one node, and forwards their requests to the master over
// a relay stream. It keeps enough state to resume the connections at the next master. Whenever an
// outcome is in doubt, it closes the connection instead. EDGES.md describes the protocol.
type Edge struct {
	broker *Broker
	local  *master // has only the configuration and a context, for the code that edges and masters share
	node   string
	born   time.Time

	leaseEnd  atomic.Int64 // time since born
	discarded atomic.Int64 // see Discarded
	callbacks edgeCallbacks
	answer    answer // the answer that Attach is handling

	mu         sync.Mutex
	session    uint64 // changes when the edge closes all its clients
	log        edgeLog
	lastMaster uint64                  // MasterID of the last master that received this session's state
	inTransfer bool                    // see InTransfer
	informedBy uint64                  // MasterID of the last master whose FrameAdmitted has arrived, and thus the notices of its resume
	stream     net.Conn                // the current relay stream, or nil
	out        *relaywire.StreamWriter // nil while requests are held
	storesAll  bool                    // the master may store non-persistent messages, or has not answered a ping yet
	conns      map[uint64]*edgeConn
	requests   map[uint64]*edgeRequest // those without an answer
	taken      ackSet                  // reused by edgeSub.take
	dismissals map[string]int          // by reason; those that are not logged yet
	lastConn   uint64
	lastNumber uint64
	sendBytes  int           // size of the unanswered sends
	idle       chan struct{} // closed when no request is unanswered; nil if no goroutine waits
}

// NewEdge returns the edge of the named node. It uses the fields Name, Access, LoggedIn, Limits,
// NoScheduler, Statistics, Virtual, Logger and Now of cfg.
func NewEdge(cfg Config, node string) *Edge {
	e := &Edge{node: node, born: time.Now(), session: newSession(), conns: map[uint64]*edgeConn{}, requests: map[uint64]*edgeRequest{}}
	cfg.Leased = func() bool { return time.Since(e.born) < time.Duration(e.leaseEnd.Load()) }
	e.broker = New(cfg)
	e.broker.edge = e
	e.local = &master{broker: e.broker, cfg: &e.broker.cfg, ctx: context.Background()}
	return e
}

// Broker returns the broker that the node's protocol handlers use. It supports LogIn, Connect,
// Leased, Name and AccessChanged. Its other methods report that this node is not the master.
func (e *Edge) Broker() *Broker { return e.broker }

// Attach serves one relay stream until the stream or ctx ends, and closes the stream. It first
// resumes the edge's connections, and calls attached when the master has admitted them. Between two
// calls, the edge holds the requests of its clients. Only one call may run at a time.
func (e *Edge) Attach(ctx context.Context, stream net.Conn, attached func()) error {
	ctx, cancel := context.WithCancel(ctx)
	var work sync.WaitGroup
	defer work.Wait()
	defer cancel()
	work.Go(func() {
		<-ctx.Done()
		stream.Close()
	})
	in := relaywire.NewStreamReader(stream, timing.Timeout(admissionTimeout))
	hello, err := relaywire.Read[relaywire.Hello](in, relaywire.FrameHello)
	if err != nil {
		return fmt.Errorf("relay stream to the master: %w", err)
	}
	if hello.Version != relaywire.Version {
		return fmt.Errorf("the master uses version %d of the relay protocol, and this node version %d", hello.Version, relaywire.Version)
	}
	if hello.Logins && e.local.cfg.Access == nil {
		return ErrNeedsLogins
	}
	if err := e.awaitTermRecordOn(ctx, in, hello.MasterID); err != nil {
		return err
	}
	out := relaywire.NewStreamWriter()
	defer out.Close()
	work.Go(func() {
		_ = out.Run(stream, nil) // the reader reports the failure of the stream
		cancel()
	})
	e.resume(hello.MasterID, stream, out)
	defer e.detach(stream)
	work.Go(func() { e.keepAlive(ctx, out) })
	for {
		typ, payload, err := in.Next()
		if err == nil && typ == relaywire.FrameAdmitted {
			in.Silence = timing.Timeout(relaySilence)
			e.mu.Lock()
			e.informedBy, e.inTransfer = hello.MasterID, false
			e.mu.Unlock()
			attached()
		} else if err == nil {
			err = e.receive(typ, payload, in.Keep)
		}
		if err == nil && typ == relaywire.FrameHandedOver {
			out.Add(relaywire.FrameHandedOver, nil, nil)
		}
		if err != nil {
			return fmt.Errorf("relay stream to the master: %w", err)
		}
	}
}

// detach makes the edge hold its requests.
func (e *Edge) detach(stream net.Conn) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.stream == stream {
		e.stream, e.out, e.storesAll = nil, nil, true
	}
}

func (e *Edge) keepAlive(ctx context.Context, out *relaywire.StreamWriter) {
	tick := time.NewTicker(pingInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			e.ping(out)
		case <-ctx.Done():
			return
		}
	}
}

// ping asks the master to extend the lease.
func (e *Edge) ping(out *relaywire.StreamWriter) {
	out.Add(relaywire.FramePing, func(b []byte) []byte { return relaywire.AppendNumbers(b, uint64(time.Since(e.born))) }, nil)
}

func (e *Edge) receive(typ byte, payload []byte, keep func([]byte) []byte) error {
	r := &varint.Reader{B: payload}
	switch typ {
	case relaywire.FrameAnswer:
		var a relaywire.Answer
		if err := a.Decode(payload); err != nil {
			return err
		}
		e.answer = answer{a.Number, a.Flags, fromWireError(a.Err), a.Result}
		e.answered(&e.answer)
	case relaywire.FrameDelivery:
		conn, sub, d, err := decodeDelivery(payload, func(body []byte) []byte { return e.broker.Budget().Intern(keep(body)) })
		if err != nil {
			return err
		}
		e.deliver(conn, sub, d)
	case relaywire.FrameNotice:
		n, err := relaywire.Decode[relaywire.Notice](payload)
		if err != nil {
			return err
		}
		e.notified(&n)
	case relaywire.FrameEmpty:
		e.flowEnded(r.Uvarint(), r.Uvarint(), r.Uvarint())
	case relaywire.FramePong:
		e.leaseEnd.Store(int64(time.Duration(r.Uvarint()) + edgeLease))
		e.mu.Lock()
		e.storesAll = r.Uvarint() != 0
		e.mu.Unlock()
	case relaywire.FrameHandedOver:
		canceled, err := relaywire.Decode[[]uint64](payload)
		if err != nil {
			return err
		}
		e.handedOver(canceled)
	case relaywire.FrameRefused:
		e.refused()
		return errTooLate
	}
	if r.Bad {
		return relaywire.ErrBadFrame
	}
	return nil // frames of a later version are ignored
}

// notified handles an event of one connection.
func (e *Edge) notified(n *relaywire.Notice) {
	e.mu.Lock()
	ec := e.conns[n.Conn]
	var es *edgeSub
	if ec != nil {
		es = ec.subs[n.Sub]
		ec.ended = ec.ended || n.Kind == relaywire.NoticeClosed
		ec.exposed = ec.exposed || n.Kind == relaywire.NoticeExposed
	}
	e.mu.Unlock()
	switch {
	case ec == nil:
	case n.Kind == relaywire.NoticeClosed:
		e.later(func() { ec.main.fail(cmp.Or(fromWireError(n.Err), error(errConnectionClosed))) })
	case n.Kind == relaywire.NoticeNotResumed:
		e.abandon([]*edgeConn{ec}, fmt.Sprintf("the master cannot resume it: %v", fromWireError(n.Err)))
	case n.Kind == relaywire.NoticeTempLost:
		ec.backlogLost(nil)
	case n.Kind == relaywire.NoticeDrain:
		ec.drain()
	case n.Kind == relaywire.NoticeBranchEnded:
		ec.branchEnded(n.Tx)
	case es != nil:
		es.notified(n)
	}
}

// CloseClients closes all connections of the edge without answering their open requests, and ends
// the current relay stream. The edge can be attached again.
func (e *Edge) CloseClients(reason string) {
	e.mu.Lock()
	stream := e.stream
	e.reset()
	finish := e.removeConns(slices.Collect(maps.Values(e.conns)), reason)
	e.mu.Unlock()
	if stream != nil {
		stream.Close()
	}
	finish()
}

// reset starts a new session. The caller holds mu, and removes or salvages all connections.
func (e *Edge) reset() {
	e.session, e.lastMaster, e.stream, e.out = newSession(), 0, nil, nil
	e.log.forgetSession()
}

// abandon closes connections that the master does not hold.
func (e *Edge) abandon(conns []*edgeConn, reason string) {
	e.mu.Lock()
	finish := e.removeConns(conns, reason)
	e.mu.Unlock()
	finish()
}

// removeConns forgets connections and their requests. The caller holds mu. It calls the result after
// releasing mu, which closes the clients without a response.
func (e *Edge) removeConns(conns []*edgeConn, reason string) (finish func()) {
	open := 0
	for _, ec := range conns {
		if ec.isOpen() {
			open++
		}
		ec.gone = true
		delete(e.conns, ec.number)
	}
	var failed []*edgeRequest
	sends := 0
	for _, q := range e.unanswered() {
		if q.ec.gone {
			e.forget(q)
			if failed = append(failed, q); q.Kind == relaywire.RequestSend && !q.logged {
				sends++
			}
		}
	}
	return func() {
		if open+sends > 0 {
			e.local.cfg.Logger.Warn("Closing client connections", "connections", open, "reason", reason, "unconfirmedSends", sends)
		}
		err := disconnectError(reason)
		e.later(func() {
			for _, ec := range conns {
				ec.main.fail(err)
			}
		})
		for _, q := range failed {
			e.finish(q, &answer{err: err})
		}
	}
}

// AwaitIdle waits until the master has answered all requests, or until ctx ends.
func (e *Edge) AwaitIdle(ctx context.Context) error {
	e.mu.Lock()
	if len(e.requests) == 0 {
		e.mu.Unlock()
		return nil
	}
	if e.idle == nil {
		e.idle = make(chan struct{})
	}
	idle := e.idle
	e.mu.Unlock()
	select {
	case <-idle:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// connections returns the connections that are logged in.
func (e *Edge) connections() (all []*edgeLine) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, ec := range e.conns {
		if ec.established {
			all = append(all, ec.main)
		}
	}
	return all
}

// An edgeRequest is a request that the edge keeps until the master has answered it.
type edgeRequest struct {
	relaywire.Request
	ec    *edgeConn
	from  *edgeLine // the request queue
	onSub *edgeSub
	inTx  *edgeTx
	held  []*Delivery // the deliveries that a settlement names
	bytes int         // size of a send, which counts against the windows

	done    func(error)   // may be nil
	update  func(*answer) // changes the state of the edge before done is called; Edge.mu is held; may be nil
	result  func(*answer) // replaces done for a call with a result
	waiter  chan *answer  // replaces done for a call whose caller waits for the result
	started chan error    // with relaywire.FlagAwaited: receives nil when the request is accepted, or its refusal

	// Guarded by Edge.mu.
	once     bool    // a repetition could have another effect
	owned    bool    // see whileOwner
	sent     bool    // a master may have executed the request
	repeated bool    // a master before the current one may have executed the request
	logged   bool    // the log has the request's tag
	unclear  bool    // the logged request may have failed
	hidden   bool    // a snapshot may have hidden the tag of its latest execution
	outcome  *answer // the outcome that the edge has determined; the request has become an echo
}

// An answer is the outcome of a request.
type answer struct {
	number uint64
	flags  relaywire.AnswerFlags
	err    error
	result []byte // the CBOR result of a call
}

// newRequest returns a request on the request queue c.
func (c *edgeLine) newRequest(kind relaywire.RequestKind, flags relaywire.RequestFlags) *edgeRequest {
	return &edgeRequest{Kind: kind, Flags: flags, Conn: c.ec.number, Line: c.number, ec: c.ec, from: c}
}

// submit registers a request and sends it, unless the edge is holding requests. The caller holds mu,
// and submit releases it. A request of a connection that has ended completes at once.
func (e *Edge) submit(q *edgeRequest) {
	if q.ec.gone {
		e.mu.Unlock()
		e.finish(q, &answer{flags: relaywire.AnswerRefused, err: errConnectionClosed})
		return
	}
	e.register(q)
	e.mu.Unlock()
}

// register is submit for a connection that has not ended. It does not release mu.
func (e *Edge) register(q *edgeRequest) {
	e.lastNumber++
	q.Number = e.lastNumber
	e.requests[q.Number] = q
	e.sendBytes += q.bytes
	q.from.sendBytes += q.bytes
	if s := q.ec.salvage; s != nil {
		if s.filter(q); e.out != nil {
			q.repeat(e.out)
		}
	} else if e.out != nil {
		q.sent = true
		q.AddTo(e.out)
	}
}

// report sends a change of state that needs no answer. If the edge is holding requests, the next
// master learns the state in the resume. mu is held.
func (e *Edge) report(ec *edgeConn, q relaywire.Request) {
	if q.Conn = ec.number; e.out != nil && !ec.gone && ec.salvage == nil {
		q.AddTo(e.out)
	}
}

// forget removes a request. mu is held.
func (e *Edge) forget(q *edgeRequest) {
	delete(e.requests, q.Number)
	if line := q.from; q.bytes > 0 {
		e.sendBytes -= q.bytes
		if line.sendBytes -= q.bytes; line.space != nil {
			close(line.space)
			line.space = nil
		}
	}
	if len(e.requests) == 0 && e.idle != nil {
		close(e.idle)
		e.idle = nil
	}
}

// unanswered returns the open requests, in order. mu is held.
func (e *Edge) unanswered() []*edgeRequest {
	return slices.SortedFunc(maps.Values(e.requests), func(a, b *edgeRequest) int { return cmp.Compare(a.Number, b.Number) })
}

// answered handles an answer of the master.
func (e *Edge) answered(a *answer) {
	e.mu.Lock()
	q := e.requests[a.number]
	switch {
	case q == nil:
		e.mu.Unlock()
	case a.flags&relaywire.AnswerAccepted != 0:
		q.accepted()
		e.mu.Unlock()
	default:
		if q.outcome != nil && a.err == nil {
			a = q.outcome
		}
		e.forget(q)
		if q.update != nil {
			q.update(a)
		}
		if q.Kind == relaywire.RequestSend {
			q.sendAnswered(a)
		}
		if q.inTx != nil && a.flags&relaywire.AnswerTxFailed != 0 {
			q.inTx.markFailed(a.err)
		}
		e.mu.Unlock()
		e.finish(q, a)
	}
}

// accepted releases the caller that waits until the request has started. Edge.mu is held.
func (q *edgeRequest) accepted() {
	if q.Calls(callClose.name) { // it waits for blocked sends
		q.ec.left()
	}
	if q.started == nil {
		return
	}
	if q.Kind == relaywire.RequestSend {
		q.ec.noteAccepted(q.Message.Destination)
		q.Flags &^= relaywire.FlagAwaited // if the next master refuses the send, that master must fail the transaction
	}
	q.started <- nil
	q.started = nil
}

// complete runs the callbacks of a request; see edgeCallbacks.
func (q *edgeRequest) complete(a *answer) {
	switch {
	case q.result != nil:
		q.result(a)
	case q.done != nil:
		q.done(a.err)
	case a.flags&relaywire.AnswerRefused != 0 && q.Kind == relaywire.RequestSend && !endsConnection(a.err):
		if q.ec.main.logRefusal(q.Message, a.err); q.ec.main.info.StopsAtLimit && KindOf(a.err) == KindResourceLimit {
			q.ec.main.fail(a.err)
		}
	}
	if endsConnection(a.err) {
		q.ec.main.fail(a.err)
	}
}

// await makes the request one whose caller waits until the master has accepted it.
func (q *edgeRequest) await() <-chan error {
	q.Flags |= relaywire.FlagAwaited
	q.started = make(chan error, 1)
	return q.started
}

// echo calls done with err, after the answers to the earlier requests of c. The caller holds Edge.mu,
// and echo releases it.
func (c *edgeLine) echo(flags relaywire.RequestFlags, err error, done func(error)) {
	e := c.ec.e
	if done == nil {
		e.mu.Unlock()
		return
	}
	q := c.newRequest(relaywire.RequestEcho, flags)
	q.done, q.outcome = done, &answer{err: err}
	e.submit(q)
}

// roundTrip submits the request and waits for its answer.
func (q *edgeRequest) roundTrip() *answer {
	q.waiter = make(chan *answer, 1)
	q.ec.e.mu.Lock()
	q.ec.e.submit(q)
	return <-q.waiter
}

// edgeCallbacks runs the code of the protocols for an edge, in the order of the master's frames. It
// is separate from the goroutine that reads the relay stream. A protocol may therefore wait for the
// result of a call while it runs a callback, or while it holds a lock that a callback needs.
// Connect and Subscribe are the exceptions, because they wait for the earlier callbacks.
type edgeCallbacks struct {
	mu      sync.Mutex
	queue   []edgeCallback
	spare   []edgeCallback
	running bool // the goroutine ends when the queue is empty
}

// An edgeCallback is a delivery, the answer to a request, or a function.
type edgeCallback struct {
	delivery *Delivery
	request  *edgeRequest
	answer   answer
	fn       func()
}

func (cs *edgeCallbacks) post(c edgeCallback) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.queue = append(cs.queue, c); !cs.running {
		cs.running = true
		go cs.run()
	}
}

func (cs *edgeCallbacks) run() {
	var batch []edgeCallback
	for {
		cs.mu.Lock()
		if batch != nil && cap(batch) <= 1<<12 {
			cs.spare = batch[:0]
		}
		if len(cs.queue) == 0 {
			cs.running = false
			cs.mu.Unlock()
			return
		}
		batch, cs.queue, cs.spare = cs.queue, cs.spare, nil
		cs.mu.Unlock()
		for i := range batch {
			switch c := &batch[i]; {
			case c.delivery != nil:
				c.delivery.Sub.Conn().out.Deliver(c.delivery)
			case c.request != nil:
				c.request.complete(&c.answer)
			default:
				c.fn()
			}
		}
		clear(batch)
	}
}

// later runs fn after the earlier callbacks.
func (e *Edge) later(fn func()) { e.callbacks.post(edgeCallback{fn: fn}) }

// finish passes the outcome of a request that is no longer registered to its caller.
func (e *Edge) finish(q *edgeRequest, a *answer) {
	if a.err != nil && q.Kind == relaywire.RequestSend {
		e.countLostSend(q, a.err)
	}
	if q.waiter != nil {
		copied := *a
		q.waiter <- &copied
	}
	if q.started != nil && q.Kind == relaywire.RequestSend && a.flags&relaywire.AnswerRefused != 0 {
		q.started <- a.err
		return
	}
	if q.done != nil || q.result != nil || a.err != nil {
		e.callbacks.post(edgeCallback{request: q, answer: *a})
	}
	if q.started != nil { // the caller may be a callback
		q.started <- nil
	}
}
