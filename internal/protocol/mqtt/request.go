package mqtt

import (
	"time"

	wire "github.com/quorate/quorate/internal/codec/mqtt"
)

// request handles a packet that may block, in order with earlier requests. Flow control can block a
// PUBLISH, and a new subscription waits for the log.
func (c *connection) request(p wire.Packet) {
	size := 0
	if c.Turns.Busy(&c.requests) {
		size = weight(p)
	}
	c.Turns.Do(&c.requests, size, func() { c.handle(p) })
}

// weight returns the bytes that a queued packet keeps in memory.
func weight(p wire.Packet) int {
	const entry = 64 // a filter or a user property, without its text
	var n int
	var properties *wire.Properties
	switch p := p.(type) {
	case *wire.Publish:
		n, properties = len(p.AppendHead(nil, wire.V5))+len(p.Payload), p.Properties
	case *wire.Subscribe:
		n, properties = len(p.Append(nil, wire.V5))+entry*len(p.Filters), p.Properties
	case *wire.Unsubscribe:
		n, properties = len(p.Append(nil, wire.V5))+entry*len(p.Filters), p.Properties
	case *wire.Ack:
		n, properties = len(p.Append(nil, wire.V5)), p.Properties
	}
	if properties != nil {
		n += entry * len(properties.User)
	}
	return n
}

// handle executes a request.
func (c *connection) handle(p wire.Packet) {
	var err error
	switch p := p.(type) {
	case *wire.Publish:
		err = c.publish(p)
	case *wire.Ack:
		c.release(p.ID)
	case *wire.Subscribe:
		err = c.changeSubscriptions(func() error { return c.subscribe(p) })
	case *wire.Unsubscribe:
		err = c.changeSubscriptions(func() error { return c.unsubscribe(p) })
	case *wire.Disconnect:
		c.detachSession()
		c.Turns.Close() // a message that is settled after this point may already be back in its queue; see dispatch
		c.bc.Close()
		c.end(nil)
	}
	switch {
	case err == nil:
	case isFailover(err):
		c.endOnFailover(err)
	default:
		c.violated.Store(true)
		c.Turns.Close()
		if c.confirms.Load() {
			c.awaitConfirmations(false)
		}
		c.detachSession()
		c.fail(err)
	}
}

// reject ends the connection for a packet that the reader cannot pass on.
func (c *connection) reject(err error) {
	if blocked := c.Turns.Blocked(); blocked || c.confirms.Load() {
		c.awaitConfirmations(blocked)
	}
	c.detachSession()
	c.fail(err)
}

// confirmationTimeout limits awaitConfirmations, because flow control can block a message at the master.
const confirmationTimeout = 5 * time.Second

// awaitConfirmations precedes the end of a connection for a bad packet. The client would otherwise repeat
// its earlier messages with each attempt to send that packet. queued means that the packet follows a blocked request.
func (c *connection) awaitConfirmations(queued bool) {
	confirmed := make(chan struct{})
	after := func() { c.bc.After(func(error) { close(confirmed) }) }
	if !queued || !c.Turns.Leave(&c.requests, 0, after) {
		after()
	}
	select {
	case <-confirmed:
	case <-c.Over:
	case <-time.After(confirmationTimeout):
	}
}
