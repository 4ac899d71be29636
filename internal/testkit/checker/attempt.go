package checker

import (
	"fmt"
	"slices"
	"time"
)

// An outcome is the result of a send, as seen by the producer.
type outcome uint8

const (
	invoked     outcome = iota // no reply yet
	uncommitted                // its request was not submitted: the message must not be delivered yet
	confirmed                  // the message must not be lost
	unknown                    // the connection broke: the message is delivered once or not at all
	aborted                    // rejected or rolled back: the message must not be delivered
)

// An attempt is the record of one message.
type attempt struct {
	key          Key
	volatile     bool
	request      *Request // nil unless the message is part of a Request, or of a transaction with an unknown outcome
	outcome      outcome
	proven       bool // its request has taken effect
	sent         time.Time
	settled      time.Time // when the outcome was recorded
	by           string    // the node's address, or the reason if the outcome is aborted
	due          time.Time // see Rules.Delayed
	consumed     time.Time // when the first acknowledgement was confirmed
	touched      time.Time
	reportedLost bool   // already reported as lost
	declined     bool   // the broker rejected a send, and the message was sent again
	skipped      string // if not empty, describes the two deliveries on one connection between which this message is missing

	copies []*copyState // one for each target
	dlq    copyState    // the dead letters of all copies
}

// add creates the record of a message with one copy for each target.
func (h *History) add(m Message, to ...*Target) *attempt {
	a := h.newAttempt(m, to...)
	a.sent = time.Now()
	h.sent++
	return a
}

func (h *History) newAttempt(m Message, to ...*Target) *attempt {
	a := &attempt{key: m.Key, due: m.Due, volatile: m.Volatile}
	for _, t := range to {
		c := a.copyAt(t)
		c.most++
		if !m.Optional && !h.rules.Lossy {
			c.least++
		}
	}
	h.producer(m.Key.Producer).open[m.Key.Seq] = a
	return a
}

func (a *attempt) findCopy(t *Target) *copyState {
	if i := slices.IndexFunc(a.copies, func(c *copyState) bool { return c.target == t }); i >= 0 {
		return a.copies[i]
	}
	return nil
}

// copyAt is like findCopy, but adds a copy that allows no delivery if there is none.
func (a *attempt) copyAt(t *Target) *copyState {
	c := a.findCopy(t)
	if c == nil {
		c = &copyState{target: t}
		a.copies = append(a.copies, c)
	}
	return c
}

func (a *attempt) seenAtTarget() bool { return slices.ContainsFunc(a.copies, (*copyState).seen) }

func (a *attempt) seen() bool { return a.seenAtTarget() || a.dlq.seen() }

func (a *attempt) mayBeDelivered() bool { return a.outcome != aborted && a.outcome != uncommitted }

// isRequired reports whether the broker must keep the message once it has accepted it.
func (a *attempt) isRequired() bool {
	return slices.ContainsFunc(a.copies, func(c *copyState) bool { return c.least > 0 })
}

// exists reports whether the broker is known to have accepted the message.
func (a *attempt) exists() bool {
	return a.outcome == confirmed || a.mayBeDelivered() && (a.proven || a.seen())
}

// isOutstanding reports whether a message must still be delivered. That is the case if it exists, and
// its targets owe more copies than were acknowledged in the dead letter queue.
func (h *History) isOutstanding(a *attempt, excused ...*Target) bool {
	owed := 0
	for _, c := range a.copies {
		if !slices.Contains(excused, c.target) {
			owed += h.owed(c)
		}
	}
	return a.exists() && !a.reportedLost && owed > a.dlq.taken()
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

// update is like change, but takes the lock. It ignores a message that was never sent.
func (h *History) update(k Key, fn func(*attempt)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if a := h.find(k); a != nil {
		h.change(a, time.Now(), func() { fn(a) })
	}
}

const timeFormat = "15:04:05.000"

// describe returns the message's key, a statement about the message, and its timeline.
func (a *attempt) describe(format string, args ...any) string {
	return fmt.Sprintf("%v %s (%v)", a.key, fmt.Sprintf(format, args...), a)
}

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
	for _, c := range a.copies {
		s += c.describe("received")
	}
	return s + a.dlq.describe("received from the DLQ")
}
