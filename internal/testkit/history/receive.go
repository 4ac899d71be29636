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
	doubt func()
}

// Received records a delivery and returns it, for what follows.
func (h *History) Received(d Delivery) *Delivery {
	d.At = time.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.received++
	a := h.find(d.Key)
	if a == nil {
		h.complain("invented", d.Key, nil, "was never sent, and came from %s to %v", d.Queue, d.Conn)
		h.signal()
		return &d
	}
	s, other := &a.live, &a.tomb
	if d.Cause != "" {
		s, other = other, s
		h.dead++
	}
	h.compare(&d, a, s, other)
	h.change(a, d.At, func() {
		if !s.seen {
			s.seen, s.first, s.id = true, d.At, d.ID
		}
		if !s.acked && d.fresh(s.at) { // it is there: the acknowledgement was in vain
			s.taken, s.rejected = false, false
		}
		s.conn = d.Conn
	})
	return &d
}

// compare complains about a delivery that should not be.
func (h *History) compare(d *Delivery, a *attempt, s, other *stay) {
	slack := 50 * time.Millisecond // clocks are read in turns, and count milliseconds
	if h.rules.Jumped != nil {
		slack += h.rules.Jumped()
	}
	at := d.At.Round(0) // by the clock on the wall, as the broker has it: some machines' run fast
	early := !a.due.IsZero() && at.Before(a.due.Add(-slack))
	switch {
	case a.outcome == never:
		h.complain("invented", d.Key, a, "came from %s to %v although it was %s", d.Queue, d.Conn, a.by)
	case s.acked:
		h.suspect(d, a, s.at, "resurrected", "was delivered again by %s to %v although its acknowledgement was confirmed", d.Queue, d.Conn)
	case other.acked:
		h.suspect(d, a, other.at, "both", "was acknowledged and came from %s to %v as well", d.Queue, d.Conn)
	case s.seen && s.id != "" && d.ID != "" && s.id != d.ID:
		h.complain("doubled", d.Key, a, "came as %s and again as %s from %s to %v", s.id, d.ID, d.Queue, d.Conn)
	case s.seen && !d.Redelivered:
		h.suspect(d, a, s.first, "doubled", "was delivered again by %s to %v without the redelivered mark", d.Queue, d.Conn)
	case early && h.rules.Delayed == (d.Cause == ""):
		h.complain("early", d.Key, a, "came from %s to %v before its time", d.Queue, d.Conn)
	case d.Cause != "" && !s.seen && !h.mayDie(a, d.Cause):
		h.complain("died", d.Key, a, "came as a dead letter to %v for no reason: %s", d.Conn, d.Cause)
	case a.missed:
		h.complain("late", d.Key, a, "was missed, and came from %s to %v after all", d.Queue, d.Conn)
	}
	if d.Cause == "" {
		h.follow(d, a)
	}
}

// mayDie reports whether a message has a reason to become a dead letter.
func (h *History) mayDie(a *attempt, cause string) bool {
	switch {
	case a.sent.IsZero(): // long ago: it is not known any more
		return true
	case cause == Expired:
		return !a.due.IsZero() && !h.rules.Delayed
	case cause == Rejected:
		return a.refused
	}
	return false // no client gives a message back so often, and a lost connection does not count
}

// fresh reports whether the connection was opened after a moment, so that its
// node was master later.
func (d *Delivery) fresh(than time.Time) bool {
	return d.Conn.Opened.IsZero() || d.Conn.Opened.After(than)
}

// suspect complains at once where the connection is younger than what the
// delivery contradicts, else when something is confirmed on it.
func (h *History) suspect(d *Delivery, a *attempt, since time.Time, what, format string, args ...any) {
	text := h.line(what, d.Key, a, format+" at "+d.At.Format(clock), args...)
	tell := func() { h.wrong.add(func() string { return text }) }
	if d.fresh(since) {
		tell()
	} else {
		d.doubt = tell
	}
}

// Taking records that an acknowledgement is about to be sent. Until it is confirmed the message
// may be there still, or again.
func (h *History) Taking(d *Delivery) {
	h.settle(d, func(_ *attempt, s *stay) {
		if !s.over() {
			h.unsure++
		}
		s.taken = true
	})
}

// Rejecting records that a NACK is about to be sent: the message must come as
// a dead letter, or again.
func (h *History) Rejecting(d *Delivery) {
	h.settle(d, func(a *attempt, s *stay) { a.refused, s.rejected = true, true })
}

// Acked records that the acknowledgement of a delivery was confirmed.
func (h *History) Acked(d *Delivery) {
	h.settle(d, func(_ *attempt, s *stay) {
		if d.doubt != nil {
			d.doubt()
			d.doubt = nil
		}
		if s.taken && !s.acked {
			h.unsure = max(h.unsure-1, 0)
		}
		s.taken, s.acked = true, true
	})
}

func (h *History) settle(d *Delivery, fn func(*attempt, *stay)) {
	now := time.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	a := h.find(d.Key)
	if a == nil {
		return
	}
	s := &a.live
	if d.Cause != "" {
		s = &a.tomb
	}
	h.change(a, now, func() {
		if s.acked {
			fn(a, new(stay)) // what is confirmed stays as it is
			return
		}
		fn(a, s)
		s.at = now
	})
}
