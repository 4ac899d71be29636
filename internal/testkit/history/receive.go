package history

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

	// deferredReport reports a suspected violation once an acknowledgement is confirmed on the
	// delivery's connection. The report is deferred because frames from a partitioned former master
	// may arrive late, which is not a violation. Such a master never confirms an acknowledgement.
	deferredReport func()
}

// Received records a delivery. Pass the result to Taking, Rejecting or Acked.
func (h *History) Received(d Delivery) *Delivery {
	d.At = time.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.received++
	a := h.find(d.Key)
	if a == nil {
		h.report("invented", d.Key, nil, "was never sent but was delivered from %s to %v", d.Queue, d.Conn)
		h.signal()
		return &d
	}
	s, other := &a.origin, &a.dlq
	if d.Cause != "" {
		s, other = other, s
		h.dead++
	}
	h.checkDelivery(&d, a, s, other)
	h.change(a, d.At, func() {
		if !s.seen {
			s.seen, s.first, s.id = true, d.At, d.ID
		}
		if !s.acked && d.connectedAfter(s.at) { // the broker still has the message, so the earlier ACK or NACK had no effect
			s.ackSent, s.rejected = false, false
		}
		s.conn = d.Conn
	})
	return &d
}

// checkDelivery reports a delivery that violates a guarantee.
func (h *History) checkDelivery(d *Delivery, a *attempt, s, other *deliveryState) {
	slack := 50 * time.Millisecond // clocks are read at different moments and have millisecond resolution
	if h.rules.Jumped != nil {
		slack += h.rules.Jumped()
	}
	at := d.At.Round(0) // use the wall clock, as the broker does; on some machines it runs fast
	early := !a.due.IsZero() && at.Before(a.due.Add(-slack))
	switch {
	case a.outcome == aborted:
		h.report("invented", d.Key, a, "was delivered from %s to %v although it was %s", d.Queue, d.Conn, a.by)
	case s.acked:
		h.reportOrDefer(d, a, s.at, "resurrected", "was delivered again by %s to %v although its acknowledgement was confirmed", d.Queue, d.Conn)
	case other.acked:
		h.reportOrDefer(d, a, other.at, "both", "was acknowledged but was also delivered from %s to %v", d.Queue, d.Conn)
	case s.seen && s.id != "" && d.ID != "" && s.id != d.ID:
		h.report("duplicated", d.Key, a, "was delivered as %s and again as %s from %s to %v", s.id, d.ID, d.Queue, d.Conn)
	case s.seen && !d.Redelivered:
		h.reportOrDefer(d, a, s.first, "duplicated", "was delivered again by %s to %v without the redelivered flag", d.Queue, d.Conn)
	case early && h.rules.Delayed == (d.Cause == ""):
		h.report("early", d.Key, a, "was delivered from %s to %v before it was due", d.Queue, d.Conn)
	case d.Cause != "" && !s.seen && !h.mayBeDeadLettered(a, d.Cause):
		h.report("dead-lettered", d.Key, a, "was delivered to %v from the DLQ without a valid cause: %s", d.Conn, d.Cause)
	case a.reportedLost:
		h.report("late", d.Key, a, "was reported as lost but was later delivered from %s to %v", d.Queue, d.Conn)
	}
	if d.Cause == "" {
		h.checkOrder(d, a)
	}
}

// mayBeDeadLettered reports whether cause is a valid reason to dead-letter the message.
func (h *History) mayBeDeadLettered(a *attempt, cause string) bool {
	switch {
	case a.sent.IsZero(): // the record was compacted, so the cause cannot be checked
		return true
	case cause == Expired:
		return !a.due.IsZero() && !h.rules.Delayed
	case cause == Rejected:
		return a.nacked
	}
	return false // no test client reaches the redelivery limit, and a lost connection does not count as an attempt
}

// connectedAfter reports whether the delivery's connection was opened after t, which implies that
// its node was master after t.
func (d *Delivery) connectedAfter(t time.Time) bool {
	return d.Conn.Opened.IsZero() || d.Conn.Opened.After(t)
}

// reportOrDefer reports a delivery that contradicts an event at time since. If the connection is
// older than that event, the report is deferred until an acknowledgement is confirmed on the
// connection.
func (h *History) reportOrDefer(d *Delivery, a *attempt, since time.Time, kind, format string, args ...any) {
	text := h.formatViolation(kind, d.Key, a, format+" at "+d.At.Format(timeFormat), args...)
	report := func() { h.violations.add(func() string { return text }) }
	if d.connectedAfter(since) {
		report()
	} else {
		d.deferredReport = report
	}
}

// Taking records that an acknowledgement is about to be sent. Until the acknowledgement is
// confirmed, the message may remain in the broker and be redelivered.
func (h *History) Taking(d *Delivery) {
	h.settle(d, func(_ *attempt, s *deliveryState) {
		if !s.consumed() {
			h.uncertain++
		}
		s.ackSent = true
	})
}

// Rejecting records that a NACK is about to be sent. The message must then be dead-lettered or
// redelivered.
func (h *History) Rejecting(d *Delivery) {
	h.settle(d, func(a *attempt, s *deliveryState) { a.nacked, s.rejected = true, true })
}

// Acked records that the acknowledgement of a delivery was confirmed.
func (h *History) Acked(d *Delivery) {
	h.settle(d, func(_ *attempt, s *deliveryState) {
		if d.deferredReport != nil {
			d.deferredReport()
			d.deferredReport = nil
		}
		if s.ackSent && !s.acked {
			h.uncertain = max(h.uncertain-1, 0)
		}
		s.ackSent, s.acked = true, true
	})
}

func (h *History) settle(d *Delivery, fn func(*attempt, *deliveryState)) {
	now := time.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	a := h.find(d.Key)
	if a == nil {
		return
	}
	s := &a.origin
	if d.Cause != "" {
		s = &a.dlq
	}
	h.change(a, now, func() {
		if s.acked {
			fn(a, new(deliveryState)) // a confirmed acknowledgement is final
			return
		}
		fn(a, s)
		s.at = now
	})
}
