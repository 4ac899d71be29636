package master

import (
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/relaywire"
)

// A callHandler executes a call at the master. It calls either done or q.refuse, once.
type callHandler[A, R any] func(q *relayRequest, arg A, done func(R, error))

// callHandlers is filled by handle.
var callHandlers = map[string]func(*relayRequest){}

// handle registers the handler of a call.
func handle[A, R any](call relaywire.Call[A, R], handler callHandler[A, R]) {
	callHandlers[call.Name] = func(q *relayRequest) {
		arg, err := relaywire.Decode[A](q.Value)
		if err != nil {
			q.refuse(err)
			return
		}
		handler(q, arg, func(result R, err error) {
			if _, empty := any(result).(relaywire.None); !empty {
				q.reply.Result = relaywire.Encode(result)
			}
			q.done(err)
		})
	}
}

// call executes a call at the master.
func (q *relayRequest) call() {
	switch handler := callHandlers[q.Text]; {
	case q.onLine == nil && !q.Calls(relaywire.CallConnect.Name, relaywire.CallEdgeBacklog.Name):
		q.refuse(broker.ErrConnectionClosed)
	case handler == nil:
		q.refuse(broker.Errorf(broker.KindInternal, q.Text, "the master does not support this request"))
	default:
		handler(q)
	}
}

// These functions turn a method of localConn into a handler. The signature selects the function.

func withResult[A, R any](fn func(*localConn, A) (R, error)) callHandler[A, R] {
	return func(q *relayRequest, a A, done func(R, error)) { done(fn(q.onLine.conn, a)) }
}

func withError[A any](fn func(*localConn, A) error) callHandler[A, relaywire.None] {
	return func(q *relayRequest, a A, done func(relaywire.None, error)) {
		done(relaywire.None{}, fn(q.onLine.conn, a))
	}
}

func withCallback[A any](fn func(*localConn, A, func(error))) callHandler[A, relaywire.None] {
	return func(q *relayRequest, a A, _ func(relaywire.None, error)) { fn(q.onLine.conn, a, q.done) }
}

// withRefusal is for a method that does not call its callback if it returns an error.
func withRefusal[A any](fn func(*localConn, A, func(error)) error) callHandler[A, relaywire.None] {
	return func(q *relayRequest, a A, _ func(relaywire.None, error)) {
		if err := fn(q.onLine.conn, a, q.done); err != nil {
			q.refuse(err)
		}
	}
}

func getter[R any](fn func(*localConn) R) callHandler[relaywire.None, R] {
	return withResult(func(c *localConn, _ relaywire.None) (R, error) { return fn(c), nil })
}

func setter[A any](fn func(*localConn, A)) callHandler[A, relaywire.None] {
	return withError(func(c *localConn, a A) error { fn(c, a); return nil })
}

// onSubscription returns the handler of a call whose request names a subscription.
func onSubscription[A, R any](fn func(*subscription, A, func(R, error))) callHandler[A, R] {
	return func(q *relayRequest, a A, done func(R, error)) {
		if q.onSub == nil {
			q.refuse(q.missing("subscription"))
			return
		}
		fn(q.onSub.sub, a, done)
	}
}
