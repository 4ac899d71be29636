package checker

import (
	"fmt"
	"time"
)

// A Conn is one connection of a consumer.
type Conn struct {
	Name   string
	Addr   string    // address of the node
	Opened time.Time // when the connection was opened; zero means just now
}

func (c Conn) String() string { return fmt.Sprintf("%s at %s", c.Name, c.Addr) }

// The causes of dead-lettering that the checker recognizes.
const (
	Expired   = "expired"
	Rejected  = "rejected"
	Exhausted = "redelivery limit exceeded"
)

// A Delivery is one receipt of a message by a consumer.
type Delivery struct {
	Key         Key
	Queue       string
	Conn        Conn
	ID          string // message id assigned by the broker; empty if unknown
	Redelivered bool
	Cause       string // why the message was dead-lettered; empty for a normal delivery
	At          time.Time

	// Target is nil for a message that was recorded with Sent. A dead letter counts for whichever target
	// lacks a copy. If the Target of a dead letter Repeats, any number of them is allowed, for any cause.
	Target *Target

	unanswered bool // an acknowledgement was sent and may have taken effect
	acked      bool // the acknowledgement was confirmed
	reported   bool // the delivery is a violation

	// deferredReport reports a suspected violation once an acknowledgement is confirmed on the
	// delivery's connection. The report is deferred because frames from a partitioned former master
	// may arrive late, which is not a violation. Such a master never confirms an acknowledgement.
	deferredReport func()
}

// route describes the delivery for a violation.
func (d *Delivery) route() string {
	text := "from " + d.Queue
	if d.Conn.Name != "" {
		text += " to " + d.Conn.String()
	}
	return text + " at " + d.At.Format(timeFormat)
}

// connectedAfter reports whether the delivery's connection was opened after t, which implies that
// its node was master after t.
func (d *Delivery) connectedAfter(t time.Time) bool {
	return d.Conn.Opened.IsZero() || d.Conn.Opened.After(t)
}

// Received records a delivery. Pass the result to Taking, Rejecting or Acked, or add it to a Request.
func (h *History) Received(d Delivery) *Delivery {
	d.At = time.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.received++
	a := h.find(d.Key)
	if a == nil {
		h.addViolation(&h.violations, "invented", d.Key.String()+" was never sent but was delivered "+d.route())
		h.signal()
		return &d
	}
	c := h.copyOf(a, &d)
	if d.Cause != "" {
		c.target = d.Target
		h.dead++
	}
	h.checkDelivery(&d, a, c)
	if d.Cause == "" && c.target.Ordered {
		h.checkOrder(&d, a, c)
	}
	h.change(a, d.At, func() {
		if !c.seen() {
			c.first, c.id, c.firstUnseen = d.At, d.ID, true
		}
		// The broker still has the message, so the earlier acknowledgements had no effect.
		if !h.rules.LateAcks && !c.repeats() && d.connectedAfter(c.settled) {
			c.acks = nil
		}
		c.deliveries++
		c.latest, c.conn, c.queue, c.unread = d.At, d.Conn, d.Queue, false
		c.firstUnseen = c.firstUnseen && d.Redelivered
	})
	if a.request != nil && a.mayBeDelivered() {
		a.request.takeEffect()
	}
	return &d
}

// copyOf returns the state that a delivery changes.
func (h *History) copyOf(a *attempt, d *Delivery) *copyState {
	switch {
	case d.Cause != "":
		return &a.dlq
	case d.Target == nil:
		return a.copyAt(&h.target)
	}
	return a.copyAt(d.Target)
}

// Overtaken accepts the first delivery of a message after its redeliveries, once. A frame for an ended
// subscription can arrive after the redelivery on another connection. If Overtaken returns false, the
// caller records the delivery as usual.
func (h *History) Overtaken(k Key, t *Target) (accepted bool) {
	h.update(k, func(a *attempt) {
		if c := a.findCopy(t); c != nil {
			accepted, c.firstUnseen = c.firstUnseen, false
		}
	})
	return accepted
}

// Taking records that an acknowledgement is about to be sent. Until the acknowledgement is
// confirmed, the message may remain in the broker and be redelivered.
func (h *History) Taking(d *Delivery) {
	h.settle(d, func(c *copyState) {
		if c.taken() == 0 {
			h.uncertain++
		}
		d.unanswered, c.acks = true, append(c.acks, d)
	})
}

// Rejecting records that a NACK or a rollback is about to be sent. The message must then be
// dead-lettered or redelivered.
func (h *History) Rejecting(d *Delivery) {
	h.settle(d, func(c *copyState) { c.failed++ })
}

// Postponed records that the broker must not deliver a rejected message again before the given time.
func (h *History) Postponed(d *Delivery, until time.Time) {
	h.settle(d, func(c *copyState) { c.notBefore = until })
}

// Unread records that a consumer returns a message as unread. Its next delivery needs no redelivered flag.
func (h *History) Unread(d *Delivery) {
	h.settle(d, func(c *copyState) { c.unread = true })
}

// Acked records that the acknowledgement of a delivery was confirmed.
func (h *History) Acked(d *Delivery) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.settleLocked(d, func(a *attempt, c *copyState) {
		if c.consumed == 0 && c.taken() > 0 {
			h.uncertain = max(h.uncertain-1, 0)
		}
		h.consume(d, a, c)
	})
}

// consume counts a confirmed acknowledgement.
func (h *History) consume(d *Delivery, a *attempt, c *copyState) {
	if d.acked {
		return
	}
	switch kind, excess := a.surplus(c); {
	case d.reported:
	case kind != "":
		h.report(kind, a, "was delivered %s and acknowledged %s", d.route(), excess)
	case d.deferredReport != nil:
		d.deferredReport()
	}
	d.acked, d.unanswered = true, false
	c.consumed++
	if a.consumed.IsZero() {
		a.consumed = time.Now()
	}
}

func (h *History) settle(d *Delivery, fn func(*copyState)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.settleLocked(d, func(_ *attempt, c *copyState) { fn(c) })
}

func (h *History) settleLocked(d *Delivery, fn func(*attempt, *copyState)) {
	a, now := h.find(d.Key), time.Now()
	if a == nil {
		return
	}
	h.change(a, now, func() {
		c := h.copyOf(a, d)
		fn(a, c)
		c.settled = now
	})
}
