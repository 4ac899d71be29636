package master

import (
	"sync"
	"time"
)

// A client that consumes from the full queue to which it sends can block itself: its acknowledgements are behind
// the sends that the node has stopped reading. No protocol but AMQP lets the broker stop only the producer, and a
// refusal would lose a message whose sender expects no answer. Those sends therefore pass the limit of the queue.

// stuckTime is how long a full queue must have stayed unchanged before a send may pass its limit.
const stuckTime = 4 * time.Second

// A stall is the last report that the node does not read a connection.
type stall struct {
	mu       sync.Mutex
	at       time.Time
	requests int // the requests that were waiting at that time
	passes   int // the sends that may still pass a limit
}

func (c *localConn) Stalled(requests int) {
	c.stall.mu.Lock()
	defer c.stall.mu.Unlock()
	c.stall.at, c.stall.requests = time.Now(), requests
}

// passesLimit reports whether a send must enter a full queue to end a deadlock. b is nil before the send has waited.
func (c *localConn) passesLimit(s *outgoing, o *queueFull, b *blockedSend) bool {
	if c.sendTimeout(s.kind) != 0 || !o.policy.ProducerFlowControl {
		return false
	}
	if b != nil && b.used != o.used {
		b.used, b.changed = o.used, time.Now()
	}
	c.stall.mu.Lock()
	defer c.stall.mu.Unlock()
	stuck := b != nil && c.stall.at.Sub(b.changed) >= stuckTime
	if !stuck && c.stall.passes <= 0 || !c.holdsDeliveryOf(o.box) {
		return false
	}
	if stuck {
		c.stall.at, c.stall.passes = time.Time{}, c.stall.requests
		if c.master.host.ShouldLog("deadlock " + o.key()) {
			c.master.cfg.Logger.Warn("A client's sends exceed the limit of a queue, because they block its own acknowledgements: "+
				"consume on a separate connection, or set a producer window", "client", c.Info().ClientID, "remote", c.Info().Remote, "destination", o.key())
		}
	}
	c.stall.passes--
	return true
}

// holdsDeliveryOf reports whether the client could free space in a mailbox with an acknowledgement.
func (c *localConn) holdsDeliveryOf(box *mailbox) bool {
	for _, s := range c.subscriptions() {
		if s.holdsDeliveryOf(box) {
			return true
		}
	}
	return false
}

func (s *subscription) holdsDeliveryOf(box *mailbox) bool {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	for d := range s.outstanding() {
		if d.hasEntry() && d.source.box == box {
			return true
		}
	}
	return false
}
