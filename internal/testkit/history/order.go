package history

import "fmt"

// checkOrder compares a delivery with the earlier deliveries from the same producer and queue.
func (h *History) checkOrder(d *Delivery, a *attempt) {
	p, seq := h.producer(d.Key.Producer), d.Key.Seq
	l := p.last[d.Queue]
	same := l.conn != "" && l.conn == d.Conn.Name
	switch {
	case !a.origin.seen && seq <= l.highest:
		h.reportOrder(d, a, l.highest)
	case same && seq <= l.seq:
		h.reportOrder(d, a, l.seq)
	case same && h.rules.Steady:
		for n := l.seq + 1; n < seq; n++ {
			if between := p.open[n]; between != nil && !between.origin.seen {
				between.skipped = fmt.Sprintf("%d and %d were delivered to %v at %s", l.seq, seq, d.Conn, d.At.Format(timeFormat))
				if between.outcome == confirmed {
					h.reportSkipped(Key{d.Key.Producer, n}, between)
				}
			}
		}
	}
	now := lastDelivery{highest: max(l.highest, seq), conn: d.Conn.Name, seq: seq}
	if a.outcome == unknown {
		now.conn = "" // the message may have been enqueued late: see mayBeOvertaken
	}
	p.last[d.Queue] = now
}

// reportOrder reports a message that was delivered after a later one, unless the later one was
// allowed to overtake it.
func (h *History) reportOrder(d *Delivery, a *attempt, after int) {
	if h.mayBeOvertaken(a, d.Key.Producer, after) {
		return
	}
	h.orderViolations.add(func() string {
		return h.formatViolation("order", d.Key, a, "was delivered from %s to %v at %s after %s:%d", d.Queue, d.Conn, d.At.Format(timeFormat), d.Key.Producer, after)
	})
}

// reportSkipped reports a message that is missing between two deliveries on one connection.
func (h *History) reportSkipped(k Key, a *attempt) {
	h.report("skipped", k, a, "was not delivered, but %s", a.skipped)
}
