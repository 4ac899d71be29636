package broker

import (
	"context"
	"iter"

	"github.com/quorate/quorate/message"
)

// newCall returns a request that calls a method at the master. relay_call.go has the other end.
func (c *Conn) newCall(method string, arg any, flags requestFlags) *edgeRequest {
	q := c.newRequest(requestCall, flags)
	q.text, q.value = method, encodeValue(arg)
	return q
}

// awaitCall submits a call and waits for its result.
func awaitCall[R any](q *edgeRequest) (result R, err error) {
	q.waiter = make(chan *answer, 1)
	q.ec.e.mu.Lock()
	q.ec.e.submit(q)
	a := <-q.waiter
	if len(a.result) > 0 {
		result, err = decodeValue[R](a.result)
	}
	if a.err != nil {
		err = a.err
	}
	return result, err
}

// ask calls a method at the master and waits for its result.
func ask[R any](c *Conn, method string, arg any) (R, error) {
	return awaitCall[R](c.newCall(method, arg, 0))
}

// query is ask for a method that cannot report an error. The call fails only if the connection is
// ending, and the result is then zero.
func query[R any](c *Conn, method string, arg any) R {
	result, err := ask[R](c, method, arg)
	if err != nil {
		c.fail(err)
	}
	return result
}

// check is ask for a method whose only result is an error.
func (c *Conn) check(method string, arg any) error {
	_, err := ask[none](c, method, arg)
	return err
}

// callAsync calls a method at the master without waiting. done may be nil.
func (c *Conn) callAsync(method string, arg any, flags requestFlags, done func(error)) {
	q := c.newCall(method, arg, flags)
	q.done = done
	c.edge.e.mu.Lock()
	c.edge.e.submit(q)
}

// callOnce calls a method that blocks until its effect is logged, and that must not be repeated at
// the next master. done may be nil.
func (c *Conn) callOnce(method string, arg any, done func(error)) {
	q := c.newCall(method, arg, 0)
	q.once, q.done = true, done
	answered := q.await()
	c.edge.e.mu.Lock()
	c.edge.e.submit(q)
	<-answered
}

// edgeSendDeferred implements SendDeferred. The call has a connection number of its own, because c
// may be closed.
func (c *Conn) edgeSendDeferred(ctx context.Context, m *message.Message) error {
	e, outcome := c.edge.e, make(chan error, 1)
	e.mu.Lock()
	login := c.edge.login
	carrier := e.newConn(ConnInfo{}, nil, discardOutlet{})
	q := carrier.newCall("SendDeferred", deferredSend{login, toWireMessage(m)}, 0)
	q.once, q.done = true, func(err error) { outcome <- err }
	q.update = func(*answer) { delete(e.conns, carrier.edge.number) }
	e.submit(q)
	select {
	case err := <-outcome:
		return err
	case <-ctx.Done():
		return &Error{Kind: KindUnknown, Op: "send", Err: ctx.Err()}
	}
}

// retainedPageNames is the highest number of topics whose retained messages one call requests.
const retainedPageNames = 256

// edgeRetained implements Retained.
func (c *Conn) edgeRetained(d message.Destination) iter.Seq2[Retained, error] {
	topics, err := ask[retainedTopics](c, "RetainedTopics", d)
	if err != nil {
		return func(yield func(Retained, error) bool) { yield(Retained{}, err) }
	}
	if len(topics.Names) == 0 {
		return nil
	}
	return func(yield func(Retained, error) bool) {
		for names := topics.Names; len(names) > 0; {
			page, err := ask[retainedPage](c, "RetainedPage", retainedTopics{names[:min(len(names), retainedPageNames)], topics.Last})
			if err == nil && (page.Read <= 0 || page.Read > len(names)) {
				err = errBadFrame
			}
			if err != nil {
				yield(Retained{}, err)
				return
			}
			for _, p := range page.Messages {
				m, err := p.A.message()
				if !yield(Retained{m, p.B}, err) || err != nil {
					return
				}
			}
			names = names[page.Read:]
		}
	}
}

// edgeReserve implements ReserveSubscriptions.
func (c *Conn) edgeReserve(count int) (release func(), err error) {
	if err := c.check("ReserveSubscriptions", count); err != nil {
		return nil, err
	}
	return func() { c.callAsync("ReleaseSubscriptions", none{}, 0, nil) }, nil
}
