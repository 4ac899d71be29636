package openwire

import (
	"errors"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// A request identifies a command and records whether the command needs a response.
type request struct {
	id       int32
	response bool
}

// expect counts a pending response if the command needs one.
func (c *connection) expect(d wire.Command) request {
	h := d.Header()
	if h.ResponseRequired {
		c.mu.Lock()
		c.Owed++
		c.mu.Unlock()
	}
	return request{h.CommandID, h.ResponseRequired}
}

// answer completes a request with its outcome. If the request needs no response, an error is sent
// as a ConnectionError. For an error within a transaction, callers make the commit fail instead of
// passing the error to answer.
func (c *connection) answer(r request, err error) {
	if err == nil {
		if r.response {
			c.Push(item{correlationID: r.id, response: true})
		}
		return
	}
	if mustNotAnswer(err) {
		c.End(err)
		return
	}
	t := throwable(err)
	c.opt.Logger.Debug("OpenWire command refused", "remote", c.remote, "class", t.Class, "error", err)
	e, ok := errors.AsType[*exception](err)
	last := ok && e.fatal
	if last && t.Class != exceptionClasses[broker.KindSecurity] { // refused logins are logged separately
		c.Blame(err)
	}
	it := item{command: &wire.ExceptionResponse{CorrelationID: r.id, Exception: t}, response: true}
	if !r.response {
		c.mu.Lock()
		it = item{command: &wire.ConnectionError{Exception: t, ConnectionID: &wire.ConnectionID{Value: c.id.Value}}, counted: true}
		c.Owed++
		c.mu.Unlock()
	}
	if last {
		c.PushLast(it)
	} else {
		c.Push(it)
	}
}

// respond queues a response.
func (c *connection) respond(d wire.Data) { c.Push(item{command: d, response: true}) }

// send queues a command that is not a response. It counts like one, because a client can provoke any number of them.
func (c *connection) send(d wire.Data) { c.pushCounted(item{command: d}) }

func (c *connection) pushCounted(it item) {
	it.counted = true
	c.mu.Lock()
	defer c.mu.Unlock()
	c.Owed++
	c.Add(it)
}

// callback returns the function that the broker calls with the outcome of a request.
func (c *connection) callback(r request) func(error) {
	if !r.response {
		return c.doneNoResponse // the usual case for acknowledgements
	}
	return func(err error) { c.answer(r, err) }
}
