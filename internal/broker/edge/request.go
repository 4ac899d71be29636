package edge

import (
	"cmp"
	"maps"
	"slices"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/relaywire"
)

// A request is a request that the edge keeps until the master has answered it.
type request struct {
	relaywire.Request
	ec    *connection
	from  *line // the request queue
	onSub *subscription
	inTx  *transaction
	held  []*delivery // the deliveries that a settlement names
	bytes int         // size of a send, which counts against the windows

	done    func(error)   // may be nil
	update  func(*answer) // changes the state of the edge before done is called; Edge.mu is held; may be nil
	result  func(*answer) // replaces done for a call with a result
	waiter  chan *answer  // replaces done for a call whose caller waits for the result
	started chan error    // with relaywire.FlagAwaited: receives nil when the request is accepted, or its refusal

	// Guarded by Edge.mu.
	excess   bool    // the send exceeds the window of all connections, and is charged to its connection
	once     bool    // a repetition could have another effect
	owned    bool    // see relaywire.CallRule.Owned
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
func (c *line) newRequest(kind relaywire.RequestKind, flags relaywire.RequestFlags) *request {
	return &request{Kind: kind, Flags: flags, Conn: c.ec.number, Line: c.number, ec: c.ec, from: c}
}

// submit registers a request and sends it, unless the edge is holding requests. The caller holds mu,
// and submit releases it. A request of a connection that has ended completes at once.
func (e *Edge) submit(q *request) {
	if q.ec.gone {
		e.mu.Unlock()
		e.finish(q, &answer{flags: relaywire.AnswerRefused, err: broker.ErrConnectionClosed})
		return
	}
	e.register(q)
	e.mu.Unlock()
}

// register is submit for a connection that has not ended. It does not release mu.
func (e *Edge) register(q *request) {
	e.lastNumber++
	q.Number = e.lastNumber
	e.requests[q.Number] = q
	if q.excess = q.bytes > 0 && !e.windowHas(q.bytes); q.excess {
		e.excess++
		q.ec.account.Force(relayedCopies * int64(q.bytes))
	}
	e.sendBytes += q.bytes
	q.from.sendBytes += q.bytes
	if s := q.ec.salvage; s != nil {
		if s.filter(q); e.out != nil {
			q.repeat(e.out)
		}
	} else if e.out != nil && !e.holdsLogin(q) {
		q.sent = true
		q.AddTo(e.out)
	}
}

// report sends a change of state that needs no answer. If the edge is holding requests, the next
// master learns the state in the resume. mu is held.
func (e *Edge) report(ec *connection, q relaywire.Request) {
	if q.Conn = ec.number; e.out != nil && !ec.gone && ec.salvage == nil {
		q.AddTo(e.out)
	}
}

// forget removes a request. mu is held.
func (e *Edge) forget(q *request) {
	delete(e.requests, q.Number)
	if q.excess {
		e.excess--
		q.ec.account.Give(relayedCopies * int64(q.bytes))
	}
	if c := q.from; q.bytes > 0 {
		e.sendBytes -= q.bytes
		if c.sendBytes -= q.bytes; c.space != nil {
			close(c.space)
			c.space = nil
		}
	}
	if len(e.requests) == 0 && e.idle != nil {
		close(e.idle)
		e.idle = nil
	}
}

// unanswered returns the open requests, in order. mu is held.
func (e *Edge) unanswered() []*request {
	return slices.SortedFunc(maps.Values(e.requests), func(a, b *request) int { return cmp.Compare(a.Number, b.Number) })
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
func (q *request) accepted() {
	if q.Calls(relaywire.CallClose.Name) { // it waits for blocked sends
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

// complete runs the callbacks of a request; see callbacks.
func (q *request) complete(a *answer) {
	switch {
	case q.result != nil:
		q.result(a)
	case q.done != nil:
		q.done(a.err)
	case a.flags&relaywire.AnswerRefused != 0 && q.Kind == relaywire.RequestSend && !broker.EndsConnection(a.err):
		if q.ec.main.LogRefusal(q.Message, a.err); q.ec.main.Info().StopsAtLimit && broker.KindOf(a.err) == broker.KindResourceLimit {
			q.ec.main.Fail(a.err)
		}
	}
	if broker.EndsConnection(a.err) {
		q.ec.main.Fail(a.err)
	}
}

// await makes the request one whose caller waits until the master has accepted it.
func (q *request) await() <-chan error {
	q.Flags |= relaywire.FlagAwaited
	q.started = make(chan error, 1)
	return q.started
}

// echo calls done with err, after the answers to the earlier requests of c. The caller holds Edge.mu,
// and echo releases it.
func (c *line) echo(flags relaywire.RequestFlags, err error, done func(error)) {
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
func (q *request) roundTrip() *answer {
	q.waiter = make(chan *answer, 1)
	q.ec.e.mu.Lock()
	q.ec.e.submit(q)
	return <-q.waiter
}
