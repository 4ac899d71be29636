package history

import (
	"fmt"
	"time"
)

// retention is how long the full record of a finished message is kept.
const retention = time.Minute

// An outcome is the result of a send, as seen by the producer.
type outcome uint8

const (
	invoked   outcome = iota // no reply yet
	confirmed                // the message must not be lost
	unknown                  // the connection broke: the message is delivered once or not at all
	aborted                  // rejected or rolled back: the message must not be delivered
)

// An attempt is the record of one message.
type attempt struct {
	outcome      outcome
	sent         time.Time
	settled      time.Time // when the outcome was recorded
	by           string    // the node's address, or the reason if the outcome is aborted
	due          time.Time // see Rules.Delayed
	touched      time.Time
	reportedLost bool   // already reported as lost
	nacked       bool   // a NACK was sent
	declined     bool   // the broker rejected a send, and the message was sent again
	skipped      string // if not empty, describes the two deliveries on one connection between which this message is missing

	origin deliveryState // deliveries from the original destination
	dlq    deliveryState // deliveries from the dead letter queue
}

// A deliveryState records the deliveries of a message from one place: its original destination or
// the DLQ.
type deliveryState struct {
	seen     bool
	first    time.Time // time of the first delivery
	id       string    // message id assigned by the broker
	conn     Conn      // connection of the latest delivery
	ackSent  bool      // an acknowledgement was sent
	rejected bool      // a NACK was sent
	acked    bool      // the acknowledgement was confirmed
	at       time.Time // time of the latest ACK, NACK or confirmation
}

// consumed reports whether the message was acknowledged, so that no further delivery is required.
func (s *deliveryState) consumed() bool { return s.ackSent || s.acked }

// A producer holds the records of one producer's messages. A message has either a full record in
// open, or only its sequence number in one of the sets.
type producer struct {
	open      map[int]*attempt
	last      map[string]lastDelivery
	acked     set // acknowledgement confirmed: must not be redelivered
	dlqAcked  set // acknowledged in the dead letter queue
	delivered set // delivered, but no acknowledgement was confirmed
	optional  set // not delivered, and delivery is optional
	aborted   set // must not be delivered
}

// lastDelivery describes the latest delivery of a producer's messages from one queue.
type lastDelivery struct {
	highest int    // highest sequence number delivered so far
	conn    string // connection of the latest delivery
	seq     int    // sequence number of the latest delivery
}

func (h *History) producer(name string) *producer {
	p := h.producers[name]
	if p == nil {
		p = &producer{open: map[int]*attempt{}, last: map[string]lastDelivery{}}
		h.producers[name] = p
	}
	return p
}

// find returns the record of a message, or nil if the message was never sent. It expands a
// compacted record.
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

// compact reduces the records of finished messages to their sequence numbers, unless they changed
// after before.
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

// isOutstanding reports whether a message must still be delivered. That is the case if it was
// confirmed or delivered, and has not been acknowledged.
func (h *History) isOutstanding(a *attempt) bool {
	exists := a.outcome == confirmed || a.outcome != aborted && (a.origin.seen || a.dlq.seen)
	return exists && !h.rules.Lossy && !a.reportedLost && !a.origin.consumed() && !a.dlq.consumed()
}

// change calls fn to modify a record and updates the count of outstanding messages. The caller must
// hold h.mu.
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

// String returns the timeline of the message, for correlation with the logs.
func (a *attempt) String() string {
	s := "sent long ago"
	if !a.sent.IsZero() {
		s = "sent " + a.sent.Format(timeFormat)
	}
	switch a.outcome {
	case invoked:
		s += ", no reply"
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
	return s + a.origin.describe("received") + a.dlq.describe("received from the DLQ")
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
