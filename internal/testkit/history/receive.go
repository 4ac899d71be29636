package history

import (
	"fmt"
	"time"
)

// A Conn is one connection of a consumer.
type Conn struct {
	Name   string
	Addr   string    // of the node
	Opened time.Time // zero: just now
}

func (c Conn) String() string { return fmt.Sprintf("%s at %s", c.Name, c.Addr) }

// Causes of death that the judge understands.
const (
	Expired   = "expired"
	Rejected  = "rejected"
	Exhausted = "delivered too often in vain"
)

// A Delivery is one receipt of a message by a consumer.
type Delivery struct {
	Key         Key
	Queue       string
	Conn        Conn
	ID          string // the broker's name of the message; empty: not known
	Redelivered bool
	Cause       string // why it is a dead letter; empty: it is none
	At          time.Time

	// What is wrong if the connection was good. A master that was cut off may
	// have left frames on their way, which come late; nothing is ever confirmed
	// on such a connection.
	deferredReport func()
}

// Received records a delivery and returns it, for what follows.
func (h *History) Received(d Delivery) *Delivery {
	d.At = time.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.received++
	a := h.find(d.Key)
	if a == nil {
		h.report("invented", d.Key, nil, "was never sent, and came from %s to %v", d.Queue, d.Conn)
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
		if !s.acked && d.connectedAfter(s.at) { // it is there: the acknowledgement was in vain
			s.ackSent, s.rejected = false, false
		}
		s.conn = d.Conn
	})
	return &d
}

// compare complains about a delivery that should not be.
func (h *History) checkDelivery(d *Delivery, a *attempt, s, other *deliveryState) {
	slack := 50 * time.Millisecond // clocks are read in turns, and count milliseconds
	if h.rules.Jumped != nil {
		slack += h.rules.Jumped()
	}
	at := d.At.Round(0) // by the clock on the wall, as the broker has it: some machines' run fast
	early := !a.due.IsZero() && at.Before(a.due.Add(-slack))
	switch {
	case a.outcome == aborted:
		h.report("invented", d.Key, a, "came from %s to %v although it was %s", d.Queue, d.Conn, a.by)
	case s.acked:
		h.reportOrDefer(d, a, s.at, "resurrected", "was delivered again by %s to %v although its acknowledgement was confirmed", d.Queue, d.Conn)
	case other.acked:
		h.reportOrDefer(d, a, other.at, "both", "was acknowledged and came from %s to %v as well", d.Queue, d.Conn)
	case s.seen && s.id != "" && d.ID != "" && s.id != d.ID:
		h.report("doubled", d.Key, a, "came as %s and again as %s from %s to %v", s.id, d.ID, d.Queue, d.Conn)
	case s.seen && !d.Redelivered:
		h.reportOrDefer(d, a, s.first, "doubled", "was delivered again by %s to %v without the redelivered mark", d.Queue, d.Conn)
	case early && h.rules.Delayed == (d.Cause == ""):
		h.report("early", d.Key, a, "came from %s to %v before its time", d.Queue, d.Conn)
	case d.Cause != "" && !s.seen && !h.mayBeDeadLettered(a, d.Cause):
		h.report("died", d.Key, a, "came as a dead letter to %v for no reason: %s", d.Conn, d.Cause)
	case a.reportedLost:
		h.report("late", d.Key, a, "was missed, and came from %s to %v after all", d.Queue, d.Conn)
	}
	if d.Cause == "" {
		h.checkOrder(d, a)
	}
}

// mayDie reports whether a message has a reason to become a dead letter.
func (h *History) mayBeDeadLettered(a *attempt, cause string) bool {
	switch {
	case a.sent.IsZero(): // long ago: it is not known any more
		return true
	case cause == Expired:
		return !a.due.IsZero() && !h.rules.Delayed
	case cause == Rejected:
		return a.nacked
	}
	return false // no client gives a message back so often, and a lost connection does not count
}

// fresh reports whether the connection was opened after a moment, so that its
// node was master later.
func (d *Delivery) connectedAfter(t time.Time) bool {
	return d.Conn.Opened.IsZero() || d.Conn.Opened.After(t)
}

// suspect complains at once where the connection is younger than what the
// delivery contradicts, else when something is confirmed on it.
func (h *History) reportOrDefer(d *Delivery, a *attempt, since time.Time, kind, format string, args ...any) {
	text := h.formatViolation(kind, d.Key, a, format+" at "+d.At.Format(timeFormat), args...)
	report := func() { h.violations.add(func() string { return text }) }
	if d.connectedAfter(since) {
		report()
	} else {
		d.deferredReport = report
	}
}

// Taking records that an acknowledgement is about to be sent. Until it is confirmed the message
// may be there still, or again.
func (h *History) Taking(d *Delivery) {
	h.settle(d, func(_ *attempt, s *deliveryState) {
		if !s.consumed() {
			h.uncertain++
		}
		s.ackSent = true
	})
}

// Rejecting records that a NACK is about to be sent: the message must come as
// a dead letter, or again.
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
			fn(a, new(deliveryState)) // what is confirmed stays as it is
			return
		}
		fn(a, s)
		s.at = now
	})
}
