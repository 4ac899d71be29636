package mqtt

import (
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker"
)

// A message may have to wait because the client's Receive Maximum is reached, because its packet
// identifier is in use, or because retained messages must be sent first. A waiting message must not
// block other subscriptions. Its delivery is therefore suspended, so that it counts against its own
// subscription instead of the delivery budget of the whole connection.

// yieldAfter is how long a message of a shared subscription waits for this client before it is
// returned to the subscription, so that another member can receive it.
const yieldAfter = 500 * time.Millisecond

// A flow is the flow control state of a subscription. It is guarded by connection.mu.
type flow struct {
	source  broker.Subscription // nil until the subscription has started
	yielded bool                // a shared subscription has returned messages and is paused until the next acknowledgement
	stalled int                 // its messages in window.stalled
}

// suspend removes a waiting message from the connection's budget. connection.mu is held.
func (p *outbound) suspend() {
	if p.delivery != nil {
		p.delivery.Suspend()
	}
}

// setPrefetch limits the deliveries of a subscription to the number that the client can accept. mu
// is held.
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

// yieldLater starts the timer after which waiting messages of shared subscriptions are returned for
// other members. mu is held.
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

// dropWaiting drops the waiting messages of a subscription that has stopped, because no limit counts them any more.
func (c *connection) dropWaiting(s *subscription) {
	var dropped []*outbound
	take := func(p *outbound) bool {
		if p.sub == s {
			dropped = append(dropped, p)
		}
		return p.sub == s
	}
	c.mu.Lock()
	w := &c.mu.window
	w.waiting, w.stalled, s.stalled = slices.DeleteFunc(w.waiting, take), slices.DeleteFunc(w.stalled, take), 0
	c.admit()
	c.mu.Unlock()
	for _, p := range dropped {
		c.drop(p)
	}
}

// advance resumes delivery after a message has left the window of unacknowledged messages. mu is
// held.
func (c *connection) advance() {
	w := &c.mu.window
	for _, s := range w.yielded {
		s.yielded = false
		c.setPrefetch(s)
	}
	w.yielded = nil
	c.admit()
}
