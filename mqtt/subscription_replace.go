package mqtt

import (
	"cmp"
	"time"

	"github.com/quorate/quorate/broker"
)

// A subscription with QoS 0 stores no messages. If a persistent session raises the QoS of such a
// subscription, a stored subscription replaces it. The new subscription begins before the old one
// ends, so that the flow of messages is not interrupted [MQTT-3.8.4-4].

// An overlap holds the IDs of the messages that the old subscription delivered while the new
// subscription started.
type overlap struct {
	old *subscription
	ids map[string]bool
}

// replace begins s and then ends old. If s is refused, old continues.
func (c *connection) replace(old, s *subscription) error {
	c.mu.Lock()
	s.overlap = &overlap{old: old, ids: map[string]bool{}}
	old.overlap = s.overlap
	c.mu.Unlock()
	err := c.beginNew(s)
	if broker.KindOf(err) == broker.KindResourceLimit { // a limit may not allow both subscriptions at once
		return c.replaceAtLimit(old, s)
	}
	if err != nil {
		c.mu.Lock()
		c.mu.subs[old.filter], old.overlap = old, nil
		c.mu.Unlock()
		return err
	}
	// The messages that were routed before s existed have reached old; see broker.Spec.Replaces.
	if err := c.awaitResult(func(done func(error)) { c.bc.Forget(c.clientID, []string{old.storedNote}, done) }); err != nil {
		return err
	}
	c.deliverBacklog(old)
	c.mu.Lock()
	old.replaced = true
	c.dispatchDeferred(old)
	c.mu.Unlock()
	old.calls.Lock()
	old.sub.Close(nil)
	old.calls.Unlock()
	return nil
}

// replaceAtLimit ends old and then begins s. If s is refused, old restarts. The note of old stays
// until s has begun, so that the session has one of the two after a failover.
func (c *connection) replaceAtLimit(old, s *subscription) error {
	note := old.storedNote
	old.storedNote, s.storedNote = "", ""
	if err := c.deleteSubscription(old); err != nil {
		return err
	}
	s.closed.Store(false)
	c.mu.Lock()
	s.starting = true
	c.mu.Unlock()
	if err := c.beginNew(s); isFailover(err) {
		return err
	} else if err != nil {
		return cmp.Or(c.restore(old, note), err)
	}
	c.bc.Forget(c.clientID, []string{note}, nil)
	return nil
}

// backlogTimeout is how long a client may take to read the backlog of a subscription that is
// replaced.
const backlogTimeout = 2 * time.Second

// deliverBacklog waits until the broker has delivered the pending messages of a subscription.
func (c *connection) deliverBacklog(s *subscription) {
	empty := make(chan struct{})
	if s.sub.Flow(1<<20, 0, func() { close(empty) }) != nil {
		return // the subscription has ended
	}
	timeout := time.NewTimer(backlogTimeout)
	defer timeout.Stop()
	select {
	case <-empty:
	case <-timeout.C:
	case <-c.Over:
	}
}

// overlaps removes duplicates while a subscription is being replaced. It records each message of
// the old subscription, and skips a message of the new subscription if the old one has delivered
// it. It reports whether p is skipped. mu is held.
func (c *connection) overlaps(p *outbound) bool {
	o, id := p.sub.overlap, p.message.ID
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

// restore restarts the subscription old, which was ended for a replacement that was then refused.
// note is the stored note of old.
func (c *connection) restore(old *subscription, note string) error {
	s := c.newSubscription(old.filter, old.qos)
	s.noLocal, s.resumed, s.storedNote = old.noLocal, true, note
	c.mu.Lock()
	s.currentQoS, s.id, s.asPublished = old.currentQoS, old.id, old.asPublished
	c.mu.Unlock()
	return c.beginNew(s)
}
