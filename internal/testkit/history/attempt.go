package history

import (
	"fmt"
	"time"
)

// keep is how long a message that is over is kept in full.
const retention = time.Minute

// An outcome is what a producer knows of an attempt.
type outcome uint8

const (
	invoked   outcome = iota // no answer yet
	confirmed                // it may not be lost
	unknown                  // the connection broke: it comes once or never
	aborted                  // refused or rolled back: it may not come
)

// An attempt is what is known of one message.
type attempt struct {
	outcome      outcome
	sent         time.Time
	settled      time.Time // when the outcome was known
	by           string    // who confirmed it, or why it may never come
	due          time.Time // see Rules.Delayed
	touched      time.Time
	reportedLost bool   // it was reported as lost
	nacked       bool   // a NACK was sent
	declined     bool   // by the broker, before it was sent again
	skipped      string // that one behind it came on a connection that had one before it

	origin deliveryState // where it was sent
	dlq    deliveryState // among the dead letters
}

// A stay is what is known of a message in one place.
type deliveryState struct {
	seen     bool
	first    time.Time // when it came first
	id       string    // the broker's name of it
	conn     Conn      // who had it last
	ackSent  bool      // an acknowledgement was sent
	rejected bool      // a NACK was sent
	acked    bool      // the acknowledgement was confirmed
	at       time.Time // when it was taken, rejected or acked
}

// over reports whether a message need not come any more.
func (s *deliveryState) consumed() bool { return s.ackSent || s.acked }

// A producer is what is known of the messages of one producer: in full, or as
// numbers in one of the sets.
type producer struct {
	open      map[int]*attempt
	last      map[string]lastDelivery
	acked     set // may not come again
	dlqAcked  set // was acknowledged as a dead letter
	delivered set // came; the acknowledgement may have been in vain
	optional  set // may come, and need not
	aborted   set // may not come
}

// last is what came last from a queue.
type lastDelivery struct {
	highest int    // the highest number that came for the first time
	conn    string // the connection that had the last delivery
	seq     int    // its number
}

func (h *History) producer(name string) *producer {
	p := h.producers[name]
	if p == nil {
		p = &producer{open: map[int]*attempt{}, last: map[string]lastDelivery{}}
		h.producers[name] = p
	}
	return p
}

// find gives what is known of a message, nil if it was never sent. What was
// folded is unfolded.
func (h *History) find(k Key) *attempt {
	p := h.producers[k.Producer]
	if p == nil {
		return nil
	}
	if a := p.open[k.Seq]; a != nil {
		return a
	}
	cutoff := time.Now().Add(-retention)
	a := &attempt{outcome: unknown, touched: cutoff}
	switch {
	case p.acked.has(k.Seq):
		a.origin = deliveryState{seen: true, first: cutoff, ackSent: true, acked: true, at: cutoff}
		p.acked.remove(k.Seq)
	case p.dlqAcked.has(k.Seq):
		a.dlq = deliveryState{seen: true, first: cutoff, ackSent: true, acked: true, at: cutoff}
		p.dlqAcked.remove(k.Seq)
	case p.delivered.has(k.Seq):
		a.origin = deliveryState{seen: true, first: cutoff, ackSent: true, at: cutoff}
		p.delivered.remove(k.Seq)
	case p.optional.has(k.Seq):
		p.optional.remove(k.Seq)
	case p.aborted.has(k.Seq):
		a.outcome = aborted
		p.aborted.remove(k.Seq)
	default:
		return nil
	}
	p.open[k.Seq] = a
	return a
}

// fold keeps only the numbers of what is over since before.
func (h *History) compact(before time.Time) {
	for _, p := range h.producers {
		for seq, a := range p.open {
			if a.touched.After(before) || a.outcome == invoked || a.reportedLost || h.isOutstanding(a) {
				continue
			}
			switch {
			case a.outcome == aborted:
				p.aborted.add(seq)
			case a.origin.acked:
				p.acked.add(seq)
			case a.dlq.acked:
				p.dlqAcked.add(seq)
			case a.origin.seen || a.dlq.seen:
				p.delivered.add(seq)
			default:
				p.optional.add(seq)
			}
			delete(p.open, seq)
		}
	}
}

func (h *History) each(fn func(Key, *attempt)) {
	for name, p := range h.producers {
		for seq, a := range p.open {
			fn(Key{name, seq}, a)
		}
	}
}

// owes reports whether a message is there and must still come: it was
// confirmed, or came before and was not acknowledged.
func (h *History) isOutstanding(a *attempt) bool {
	exists := a.outcome == confirmed || a.outcome != aborted && (a.origin.seen || a.dlq.seen)
	return exists && !h.rules.Lossy && !a.reportedLost && !a.origin.consumed() && !a.dlq.consumed()
}

// change changes what is known of a message and counts what is owed. mu is held.
func (h *History) change(a *attempt, now time.Time, fn func()) {
	if h.isOutstanding(a) {
		h.outstanding--
	}
	fn()
	a.touched = now
	if h.isOutstanding(a) {
		h.outstanding++
	}
	h.signal()
}

const timeFormat = "15:04:05.000"

// String tells the life of a message so that it can be found in the logs.
func (a *attempt) String() string {
	s := "sent long ago"
	if !a.sent.IsZero() {
		s = "sent " + a.sent.Format(timeFormat)
	}
	switch a.outcome {
	case invoked:
		s += ", not answered"
	case confirmed:
		s += fmt.Sprintf(", confirmed %s by %s", a.settled.Format(timeFormat), a.by)
	case unknown:
		if !a.settled.IsZero() {
			s += fmt.Sprintf(", connection to %s broke %s", a.by, a.settled.Format(timeFormat))
		}
	case aborted:
		s += ", " + a.by
	}
	if !a.due.IsZero() {
		s += ", due " + a.due.Format(timeFormat)
	}
	return s + a.origin.describe("received") + a.dlq.describe("dead letter")
}

func (s *deliveryState) describe(label string) string {
	if !s.seen {
		return ""
	}
	t := fmt.Sprintf(", %s first %s, last by %s", label, s.first.Format(timeFormat), s.conn)
	switch {
	case s.acked:
		t += ", acknowledgement confirmed " + s.at.Format(timeFormat)
	case s.ackSent:
		t += ", acknowledgement sent " + s.at.Format(timeFormat)
	case s.rejected:
		t += ", rejected " + s.at.Format(timeFormat)
	}
	return t
}
