package checker

import (
	"slices"
	"time"
)

// checkDelivery reports a delivery that violates a guarantee. The copy does not count the delivery yet.
func (h *History) checkDelivery(d *Delivery, a *attempt, c *copyState) {
	report := func(kind, text string) {
		d.reported = true
		h.report(kind, a, "was delivered %s %s", d.route(), text)
	}
	switch kind, excess := a.surplus(c); {
	case a.outcome == aborted:
		report("invented", "although it was "+a.by)
	case a.outcome == uncommitted:
		report("invented", "although it was not committed")
	case d.Cause == "" && c.most == 0:
		report("invented", "although it was not sent there")
	case kind != "":
		if d.connectedAfter(a.consumed) { // otherwise the frame may be late, and consume checks again
			report(kind, excess)
		}
	case c.id != "" && d.ID != "" && c.id != d.ID:
		report("duplicated", "as "+d.ID+", and before as "+c.id)
	case c.needsFlag(d) && !d.Redelivered:
		d.deferredReport = func() { report("duplicated", "again without the redelivered flag") }
		if d.connectedAfter(c.first) {
			d.deferredReport()
		}
	case h.isEarly(d, a):
		report("early", "before it was due")
	case c.most == 1 && d.At.Before(c.notBefore):
		report("early", "before the end of its redelivery delay")
	case d.Cause != "" && !c.seen() && !c.repeats() && !h.mayBeDeadLettered(a, d.Cause):
		report("dead-lettered", "without a valid cause: "+d.Cause)
	case a.reportedLost:
		report("late", "after it was reported as lost")
	}
}

// surplus returns a kind of violation and its description if a copy must not be consumed once more.
func (a *attempt) surplus(c *copyState) (kind, description string) {
	allowed, consumed := 0, a.dlq.consumed
	for _, c := range a.copies {
		allowed += c.most
		consumed += c.consumed
	}
	own, isDead := c.most, a.dlq.consumed > 0
	if c == &a.dlq {
		own, isDead = allowed, true
	}
	switch {
	case c.repeats():
	case c.consumed >= own:
		return "resurrected", "although an earlier acknowledgement was confirmed"
	case isDead && consumed >= allowed && !a.dlq.repeats():
		return "both", "although it was consumed elsewhere"
	}
	return "", ""
}

func (c *copyState) repeats() bool { return c.target != nil && c.target.Repeats }

// needsFlag reports whether a delivery must have the redelivered flag.
func (c *copyState) needsFlag(d *Delivery) bool {
	// Clients that read in the same instant can do so in any order.
	overtaken := c.firstUnseen && d.At.Equal(c.latest)
	moved := d.Target != nil && (d.Target.Unflagged || d.Queue != c.queue)
	return c.seen() && !c.unread && !overtaken && !moved
}

// isEarly reports whether a message was delivered before its delay had passed, or expired too soon.
func (h *History) isEarly(d *Delivery, a *attempt) bool {
	if a.due.IsZero() || h.rules.Delayed != (d.Cause == "") {
		return false
	}
	var slack time.Duration
	if !h.rules.Simulated {
		slack = 50 * time.Millisecond // clocks are read at different moments and have millisecond resolution
	}
	if h.rules.Jumped != nil {
		slack += h.rules.Jumped()
	}
	return d.At.Round(0).Before(a.due.Add(-slack)) // use the wall clock, as the broker does; on some machines it runs fast
}

// mayBeDeadLettered reports whether cause is a valid reason to dead-letter the message.
func (h *History) mayBeDeadLettered(a *attempt, cause string) bool {
	switch {
	case a.sent.IsZero(): // the record was compacted, so the cause cannot be checked
		return true
	case cause == Expired:
		return !a.due.IsZero() && !h.rules.Delayed
	case cause == Rejected:
		deliveries := 0
		for _, c := range a.copies {
			deliveries += c.deliveries
		}
		return deliveries >= h.rules.Attempts && slices.ContainsFunc(a.copies, func(c *copyState) bool { return c.failed > 0 })
	}
	return false // no test client reaches the redelivery limit, or loses its connection that often with one message
}
