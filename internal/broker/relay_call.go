package broker

import (
	"cmp"

	"github.com/quorate/quorate/internal/broker/relaywire"
)

// A call is an infrequent request of an edge. Its argument A and its result R travel as CBOR values.
// relay_calls.go declares all calls.
type call[A, R any] struct {
	name string // on the wire; it never changes
	rule callRule
}

// A callRule says what happens to a call that a failed master has not answered, and which requests
// may overtake the call while it blocks.
type callRule struct {
	once  bool
	owned bool
	flags relaywire.RequestFlags
}

var (
	// repeatable: the edge repeats the call at the next master. A second execution must be harmless.
	repeatable = callRule{}
	// whileOwner: the call changes state that passes to the client's next connection. The edge repeats
	// it only if no such connection can have existed.
	whileOwner = callRule{owned: true}
	// whileOwnerBarrier: in addition, no request of the connection overtakes the call.
	whileOwnerBarrier = callRule{owned: true, flags: relaywire.FlagBarrier}
	// atMostOnce: the edge closes the connection without a response, because the outcome is unknown.
	atMostOnce = callRule{once: true}
	// atMostOnceOrdered: in addition, the call keeps its place among the sends of its request queue.
	atMostOnceOrdered = callRule{once: true, flags: relaywire.FlagOrdered}
)

// A pair holds two arguments or two results of a call.
type pair[A, B any] struct {
	A A
	B B
}

func pairOf[A, B any](a A, b B) pair[A, B] { return pair[A, B]{a, b} }

// none is the argument or result of a call that has none.
type none struct{}

// A callHandler executes a call at the master. It calls either done or q.refuse, once.
type callHandler[A, R any] func(q *relayRequest, arg A, done func(R, error))

// callHandlers is filled by declare.
var callHandlers = map[string]func(*relayRequest){}

// declare returns a call whose types are those of its handler.
func declare[A, R any](name string, rule callRule, handle callHandler[A, R]) call[A, R] {
	if callHandlers[name] != nil {
		panic("broker: two calls have the name " + name)
	}
	callHandlers[name] = func(q *relayRequest) {
		arg, err := relaywire.Decode[A](q.Value)
		if err != nil {
			q.refuse(err)
			return
		}
		handle(q, arg, func(result R, err error) {
			if _, empty := any(result).(none); !empty {
				q.reply.Result = relaywire.Encode(result)
			}
			q.done(err)
		})
	}
	return call[A, R]{name, rule}
}

// call executes a call at the master.
func (q *relayRequest) call() {
	switch handle := callHandlers[q.Text]; {
	case q.onLine == nil && !q.Calls(callConnect.name, callEdgeBacklog.name):
		q.refuse(errConnectionClosed)
	case handle == nil:
		q.refuse(errorf(KindInternal, q.Text, "the master does not support this request"))
	default:
		handle(q)
	}
}

// These functions turn a method of localConn into a handler. The signature selects the function.

func withResult[A, R any](fn func(*localConn, A) (R, error)) callHandler[A, R] {
	return func(q *relayRequest, a A, done func(R, error)) { done(fn(q.onLine.conn, a)) }
}

func withError[A any](fn func(*localConn, A) error) callHandler[A, none] {
	return func(q *relayRequest, a A, done func(none, error)) { done(none{}, fn(q.onLine.conn, a)) }
}

func withCallback[A any](fn func(*localConn, A, func(error))) callHandler[A, none] {
	return func(q *relayRequest, a A, _ func(none, error)) { fn(q.onLine.conn, a, q.done) }
}

// withRefusal is for a method that does not call its callback if it returns an error.
func withRefusal[A any](fn func(*localConn, A, func(error)) error) callHandler[A, none] {
	return func(q *relayRequest, a A, _ func(none, error)) {
		if err := fn(q.onLine.conn, a, q.done); err != nil {
			q.refuse(err)
		}
	}
}

func getter[R any](fn func(*localConn) R) callHandler[none, R] {
	return withResult(func(c *localConn, _ none) (R, error) { return fn(c), nil })
}

func setter[A any](fn func(*localConn, A)) callHandler[A, none] {
	return withError(func(c *localConn, a A) error { fn(c, a); return nil })
}

// onSubscription returns the handler of a call whose request names a subscription.
func onSubscription[A, R any](fn func(*Subscription, A, func(R, error))) callHandler[A, R] {
	return func(q *relayRequest, a A, done func(R, error)) {
		if q.onSub == nil {
			q.refuse(q.missing("subscription"))
			return
		}
		fn(q.onSub.sub, a, done)
	}
}

// An edge makes a call with one of the following methods.

// ask waits for the result.
func (k call[A, R]) ask(c *edgeLine, arg A) (R, error) {
	return k.result(k.request(c, arg).roundTrip())
}

// check is ask for a method whose only result is an error.
func (k call[A, R]) check(c *edgeLine, arg A) error { return k.request(c, arg).roundTrip().err }

// query is ask for a method that cannot report an error. An error ends the connection, and the
// result is then zero.
func (k call[A, R]) query(c *edgeLine, arg A) R {
	result, err := k.ask(c, arg)
	if err != nil {
		c.failAndWait(err) // the zero result must not reach the client
	}
	return result
}

// askAndRecord is ask for a call that creates or ends state that the next master must restore. After
// a success, record runs under Edge.mu, so a resume has either the open call or the recorded state.
func (k call[A, R]) askAndRecord(c *edgeLine, arg A, record func(R)) (R, error) {
	q := k.request(c, arg)
	q.update = func(a *answer) {
		if result, err := k.result(a); err == nil {
			record(result)
		}
	}
	return k.result(q.roundTrip())
}

// start does not wait. done may be nil.
func (k call[A, R]) start(c *edgeLine, arg A, done func(error)) {
	q := k.request(c, arg)
	q.done = done
	c.ec.e.mu.Lock()
	c.ec.e.submit(q)
}

// run is start for a method that blocks until its effect is logged.
func (k call[A, R]) run(c *edgeLine, arg A, done func(error)) {
	q := k.request(c, arg)
	q.done = done
	answered := q.await()
	c.ec.e.mu.Lock()
	c.ec.e.submit(q)
	<-answered
}

// report expects no answer, so the caller records the change for the next resume. sub may be 0.
// Edge.mu is held.
func (k call[A, R]) report(ec *edgeConn, sub uint64, arg A) {
	ec.e.report(ec, relaywire.Request{Kind: relaywire.RequestCall, Sub: sub, Text: k.name, Value: relaywire.Encode(arg)})
}

// request returns the call as a request, which the caller submits.
func (k call[A, R]) request(c *edgeLine, arg A) *edgeRequest {
	q := c.newRequest(relaywire.RequestCall, k.rule.flags)
	q.Text, q.Value, q.once, q.owned = k.name, relaywire.Encode(arg), k.rule.once, k.rule.owned
	return q
}

// result decodes the answer to the call.
func (call[A, R]) result(a *answer) (result R, err error) {
	if len(a.result) > 0 {
		result, err = relaywire.Decode[R](a.result)
	}
	return result, cmp.Or(a.err, err)
}
