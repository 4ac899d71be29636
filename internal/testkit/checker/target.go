package checker

import (
	"fmt"
	"slices"
	"time"
)

// A Target gets its own copy of each message that is sent to it. It stands for a queue or a
// subscription, together with the queues to which the broker or an operator moves its messages. The
// first delivery from each of those queues needs no redelivered flag.
//
// Clients that expect one copy of each message need no Target. A Target belongs to one History.
type Target struct {
	Name      string
	Ordered   bool // it has one consumer at a time, which receives each producer's messages in order
	Limited   bool // it refuses sends, so a non-persistent message may overtake a persistent one
	Unflagged bool // a redelivery may lack the flag, for example after a move
	Repeats   bool // a consumed message may return, for example from the bin

	last map[stream]lastDelivery
}

// A copyState records the deliveries of a message from one target, or from the dead letter queue.
type copyState struct {
	target      *Target
	least, most int // required and allowed number of consumptions

	deliveries  int
	first       time.Time // time of the first delivery
	latest      time.Time // time of the latest delivery
	id          string    // message id assigned by the broker
	conn        Conn      // connection of the latest delivery
	queue       string    // queue of the latest delivery
	unread      bool      // the latest delivery was returned as unread
	firstUnseen bool      // every delivery so far had the redelivered flag
	notBefore   time.Time // earliest redelivery

	acks     []*Delivery // acknowledgements that no redelivery has disproved
	consumed int         // confirmed acknowledgements
	failed   int         // deliveries that were rejected or rolled back
	settled  time.Time   // time of the latest ACK, NACK or confirmation
}

func (c *copyState) seen() bool { return c.deliveries > 0 }

// taken returns the number of acknowledgements that have or may have taken effect.
func (c *copyState) taken() int {
	n := c.consumed
	for _, d := range c.acks {
		if d.unanswered {
			n++
		}
	}
	return n
}

// Expect raises the required and the allowed number of copies of a message at a target.
func (h *History) Expect(k Key, t *Target, least, most int) {
	h.update(k, func(a *attempt) {
		c := a.copyAt(t)
		c.least += least
		c.most += most
	})
}

// Excuse makes the copies of a message optional: those at the given targets, or else all.
func (h *History) Excuse(k Key, at ...*Target) {
	h.update(k, func(a *attempt) {
		for _, c := range a.copies {
			if len(at) == 0 || slices.Contains(at, c.target) {
				c.least = 0
			}
		}
	})
}

// Cancel records that no copy of a message must be delivered, because its schedule was removed.
func (h *History) Cancel(k Key) {
	h.update(k, func(a *attempt) {
		for _, c := range a.copies {
			if c.seen() {
				h.report("invented", a, "was delivered from %s although it was canceled in time", c.queue)
			}
			c.least, c.most = 0, 0
		}
	})
}

// Emptied makes the copies that a target holds optional, for example because its owner deleted it.
func (h *History) Emptied(t *Target) {
	now := time.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.each(func(a *attempt) {
		if c := a.findCopy(t); c != nil && c.least > 0 {
			h.change(a, now, func() { c.least = 0 })
		}
	})
}

// Lacking returns the targets that must still deliver a message. The excused targets need neither a
// copy nor a dead letter.
func (h *History) Lacking(k Key, excused ...*Target) (targets []*Target) {
	h.mu.Lock()
	defer h.mu.Unlock()
	a := h.find(k)
	if a == nil || !h.isOutstanding(a, excused...) {
		return nil
	}
	for _, c := range a.copies {
		if h.owed(c) > 0 && !slices.Contains(excused, c.target) {
			targets = append(targets, c.target)
		}
	}
	return targets
}

// owed returns the number of copies that a target must still deliver or dead-letter.
func (h *History) owed(c *copyState) int {
	if h.rules.Discards && c.failed > 0 {
		return 0
	}
	return max(c.least-c.taken(), 0)
}

// describe returns the timeline of a copy, with a leading separator.
func (c *copyState) describe(label string) string {
	text := ""
	if c.target != nil && c.target.Name != "" {
		text = "; " + c.target.Name
		if c.most > 0 {
			text += fmt.Sprintf(" expects %d to %d", c.least, c.most)
		}
	}
	if !c.seen() {
		return text
	}
	text += fmt.Sprintf(", %s %d times, first %s", label, c.deliveries, c.first.Format(timeFormat))
	if c.conn.Name != "" {
		text += fmt.Sprintf(", last by %s", c.conn)
	}
	if !c.settled.IsZero() {
		text += fmt.Sprintf(", acknowledgements: %d confirmed, %d unanswered, %d negative, last %s",
			c.consumed, c.taken()-c.consumed, c.failed, c.settled.Format(timeFormat))
	}
	return text
}
