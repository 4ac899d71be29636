package mqtt

import (
	"time"

	"github.com/quorate/quorate/broker"
)

// A message may wait for the client's Receive Maximum, for its packet identifier, or for retained
// messages. It must not block other subscriptions meanwhile. So the delivery is suspended: it counts
// for its own subscription instead of the connection.

// yieldAfter is how long a message of a shared subscription waits before it returns to the other members.
const yieldAfter = 500 * time.Millisecond

// A flow is the state of a subscription's flow control. It is guarded by conversation.mu.
type flow struct {
	source  *broker.Subscription // nil before the subscription has begun
	yielded bool                 // a shared subscription has returned messages, and waits for an acknowledgement
	stalled []*outbound          // in order; the identifier of the first is still in use
}

// suspend takes a waiting message out of the budget of the connection. conversation.mu is held.
func (p *outbound) suspend() {
	if p.delivery != nil {
		p.delivery.Suspend()
	}
}

// setPrefetch limits the deliveries of a subscription to what the client can take. mu is held.
func (c *connection) setPrefetch(s *subscription) {
	if s.source == nil {
		return
	}
	n := s.source.Spec().Prefetch
	switch {
	case s.yielded:
		n = 0
	case s.group != "" && s.currentQoS > 0:
		n = min(n, c.mu.window.limit)
	}
	s.source.SetPrefetch(n)
}

// yieldLater starts the timer for waiting messages of shared subscriptions. mu is held.
func (c *connection) yieldLater() {
	if w := &c.mu.window; w.timer == nil {
		w.timer = time.AfterFunc(yieldAfter, c.yield)
	}
}

// yield returns the waiting messages of shared subscriptions to the other members.
func (c *connection) yield() {
	c.mu.Lock()
	w := &c.mu.window
	waiting := w.shared
	w.shared, w.timer = nil, nil
	for _, p := range waiting {
		if s := p.sub; !s.yielded {
			s.yielded, w.yielded = true, append(w.yielded, s)
			c.setPrefetch(s)
		}
	}
	c.mu.Unlock()
	for _, p := range waiting {
		c.skip(p, broker.Outcome{Result: broker.Unread})
	}
}

// advance continues after an exchange has left the window. mu is held.
func (c *connection) advance() {
	w := &c.mu.window
	for _, s := range w.yielded {
		s.yielded = false
		c.setPrefetch(s)
	}
	w.yielded = nil
	c.admit()
}
