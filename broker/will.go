package broker

import (
	"time"

	"github.com/quorate/quorate/message"
)

// A Will is a message that the master publishes after a connection has closed, unless the protocol
// has revoked the will. The master publishes a will at most once, with the permissions that the
// user has at that time, and never after the client's next connection has called SetWill. The order
// matters because many clients report their status in a retained message, which a late will would
// overwrite.
type Will struct {
	// Message must have an ID. Its timestamp and time to live start again when it is published.
	Message *message.Message
	// Delay is how long the master waits for the client to return.
	Delay time.Duration
}

// SetWill sets the will of a connection that has a client id. w is nil if the client has no will. A
// protocol with wills calls SetWill once for each connection, before it accepts the client.
//
// SetWill first publishes the pending will of the client's previous connection, and waits for that.
// It discards that will instead if the will has a delay and the client continues its session.
func (c *Conn) SetWill(w *Will, continues bool) error {
	if err := c.usable("set a will"); err != nil {
		return err
	}
	if w != nil && (w.Message == nil || c.info.ClientID == "") {
		return errorf(KindInvalidArgument, "set a will", "a will needs a message, and a connection with a client id")
	}
	if c.edge != nil {
		return c.edgeSetWill(w, continues)
	}
	return c.r.wills.set(c, w, continues)
}

// RevokeWill discards the will of the connection, including one that SetWill sets later. It has no
// effect after Close. It does not block, and an Outlet may call it.
func (c *Conn) RevokeWill() {
	if c.edge != nil {
		c.edge.revokeWill()
		return
	}
	c.r.wills.revoke(c)
}

// LimitWillDelay reduces the delay of the connection's will to at most d. It has no effect after
// Close.
func (c *Conn) LimitWillDelay(d time.Duration) {
	if c.edge != nil {
		c.edge.limitWillDelay(d)
		return
	}
	c.r.wills.limitDelay(c, d)
}

// DelayedWill returns the destination of a delayed will that SetWill would discard or publish early.
// The destination is zero if the client has no such will.
func (c *Conn) DelayedWill() (message.Destination, error) {
	if c.edge != nil {
		return ask[message.Destination](c, "DelayedWill", none{})
	}
	return c.r.wills.delayedDestination(c.info.ClientID), nil
}
