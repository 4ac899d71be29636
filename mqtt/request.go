package mqtt

import "github.com/quorate/quorate/mqtt/wire"

// request handles a packet that may have to wait, behind those before it: the broker holds a PUBLISH back while it has no
// room, and a new subscription waits for the log.
func (c *connection) request(p wire.Packet) {
	c.Turns.Do(&c.requests, weight(p), func() { c.handle(p) })
}

func weight(p wire.Packet) int {
	switch p := p.(type) {
	case *wire.Publish:
		return len(p.Payload)
	case *wire.Subscribe:
		return 64 * len(p.Filters)
	}
	return 0
}

// handle does what a packet asks for.
func (c *connection) handle(p wire.Packet) {
	var err error
	switch p := p.(type) {
	case *wire.Publish:
		err = c.publish(p)
	case *wire.Ack:
		c.release(p.ID)
	case *wire.Subscribe:
		err = c.subscribe(p)
	case *wire.Unsubscribe:
		err = c.unsubscribe(p)
	case *wire.Disconnect:
		c.detachSession()
		c.Turns.Close() // what is settled from now on may be back in its queue: see hand
		c.bc.Close()
		c.end(nil)
	}
	switch {
	case err == nil:
	case isFailover(err):
		c.endOnFailover(err)
	default:
		c.Turns.Close()
		c.detachSession()
		c.fail(err)
	}
}
