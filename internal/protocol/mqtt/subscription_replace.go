package mqtt

import (
	"github.com/quorate/quorate/internal/broker"
)

// A subscription with QoS 0 stores no messages. If a persistent session raises the QoS of such a
// subscription, a stored subscription replaces it. The broker gives each message to at least one of
// the two (session.Target.Replaces), so the flow of messages is not interrupted [MQTT-3.8.4-4].

// An overlap holds the IDs of the messages that the old subscription delivered while the new
// subscription started.
type overlap struct {
	old *subscription
	ids map[string]bool
}

func (c *connection) beginOverlap(old, s *subscription) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s.overlap = &overlap{old: old, ids: map[string]bool{}}
	old.overlap = s.overlap
}

// retire delivers the backlog of a replaced subscription, and then ends its consumer.
func (c *connection) retire(s *subscription) {
	empty := make(chan struct{})
	if s.sub.Flow(1<<30, 0, func() { close(empty) }) == nil { // otherwise the consumer has ended
		c.mu.Lock()
		c.dispatchDeferred(s)
		c.mu.Unlock()
		select {
		case <-empty:
		case <-c.detached:
		case <-c.Over:
		}
	}
	c.mu.Lock()
	s.replaced = true
	c.mu.Unlock()
	c.closeConsumer(s)
}

// overlaps removes duplicates while a subscription is being replaced. It records each message of
// the old subscription, and skips a message of the new subscription if the old one has delivered
// it. It reports whether p is skipped. mu is held.
func (c *connection) overlaps(p *outbound) bool {
	o, id := p.sub.overlap, p.message.Key()
	if p.sub == o.old {
		o.ids[id] = true
		return false
	}
	if !o.ids[id] {
		return false
	}
	delete(o.ids, id)
	c.Work.Go(func() {
		c.skip(p, broker.Outcome{Skipped: true, Cause: "the replaced MQTT subscription has delivered the message"})
	})
	return true
}
