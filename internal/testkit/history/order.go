package history

import "fmt"

// follow compares a delivery with the ones before it from the same producer and
// queue.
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
				between.skipped = fmt.Sprintf("%d and %d came to %v at %s", l.seq, seq, d.Conn, d.At.Format(timeFormat))
				if between.outcome == confirmed {
					h.reportSkipped(Key{d.Key.Producer, n}, between)
				}
			}
		}
	}
	now := lastDelivery{highest: max(l.highest, seq), conn: d.Conn.Name, seq: seq}
	if a.outcome == unknown {
		now.conn = "" // it may have entered the queue late: see overtaken
	}
	p.last[d.Queue] = now
}

// disordered complains about a message that came after a later one, unless that
// could overtake it.
func (h *History) reportOrder(d *Delivery, a *attempt, after int) {
	if h.mayBeOvertaken(a, d.Key.Producer, after) {
		return
	}
	h.orderViolations.add(func() string {
		return h.formatViolation("order", d.Key, a, "came from %s to %v at %s after %s:%d", d.Queue, d.Conn, d.At.Format(timeFormat), d.Key.Producer, after)
	})
}

// skipped complains about a message that its connection should have brought.
func (h *History) reportSkipped(k Key, a *attempt) {
	h.report("skipped", k, a, "did not come, and %s", a.skipped)
}
