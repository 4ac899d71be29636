package checker

import "fmt"

// A stream is the messages of one producer in one queue, which keep their order.
type stream struct{ producer, queue string }

// lastDelivery describes the latest delivery of a stream.
type lastDelivery struct {
	persistent int    // highest sequence number of a persistent message delivered so far
	volatile   int    // the same for non-persistent messages
	conn       string // connection of the latest delivery
	seq        int    // sequence number of the latest delivery
}

// highest returns the highest sequence number among the delivered messages that must not overtake a.
// JMS keeps the order only within a delivery mode [JMS 1.1 §4.4.10.2]. The broker is stricter: a
// non-persistent message may overtake a persistent one only in a limited queue.
func (l lastDelivery) highest(a *attempt, t *Target) int {
	switch {
	case a.volatile:
		return l.volatile
	case t.Limited:
		return l.persistent
	}
	return max(l.persistent, l.volatile)
}

// checkOrder compares a delivery with the earlier deliveries of its stream.
func (h *History) checkOrder(d *Delivery, a *attempt, c *copyState) {
	t, s, seq := c.target, stream{d.Key.Producer, d.Queue}, d.Key.Seq
	l := t.last[s]
	same := l.conn != "" && l.conn == d.Conn.Name
	switch highest := l.highest(a, t); {
	case !c.seen() && seq <= highest:
		h.reportOrder(d, a, highest)
	case same && seq <= l.seq:
		h.reportOrder(d, a, l.seq)
	case same && h.rules.Steady:
		h.markSkipped(d, l.seq)
	}
	if a.volatile {
		l.volatile = max(l.volatile, seq)
	} else {
		l.persistent = max(l.persistent, seq)
	}
	l.conn, l.seq = d.Conn.Name, seq
	if a.outcome == unknown {
		l.conn = "" // the message may have been enqueued late: see mayBeOvertaken
	}
	t.setLast(s, l)
}

func (t *Target) setLast(s stream, l lastDelivery) {
	if t.last == nil {
		t.last = map[stream]lastDelivery{}
	}
	t.last[s] = l
}

// Subscribed records that a connection reads a queue before the producer's first message. Under
// Rules.Steady, it must then also receive that message.
func (h *History) Subscribed(producer, queue string, conn Conn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.target.setLast(stream{producer, queue}, lastDelivery{conn: conn.Name})
}

// markSkipped notes the messages that are missing between two deliveries on one connection. Each is a
// violation once it is confirmed.
func (h *History) markSkipped(d *Delivery, previous int) {
	p := h.producer(d.Key.Producer)
	for n := previous + 1; n < d.Key.Seq; n++ {
		if between := p.open[n]; between != nil && !between.seenAtTarget() {
			between.skipped = fmt.Sprintf("%d followed %d %s", d.Key.Seq, previous, d.route())
			if between.outcome == confirmed {
				h.reportSkipped(between)
			}
		}
	}
}

func (h *History) reportSkipped(a *attempt) {
	h.report("skipped", a, "was not delivered, but %s", a.skipped)
}

// reportOrder reports a message that was delivered after a later one, unless the later one was
// allowed to overtake it.
func (h *History) reportOrder(d *Delivery, a *attempt, after int) {
	if !h.mayBeOvertaken(a, d.Key.Producer, after) {
		h.addViolation(&h.orderViolations, "order", a.describe("was delivered %s after %v", d.route(), Key{d.Key.Producer, after}))
	}
}

// mayBeOvertaken reports whether message a may be delivered after the later message by. That is
// allowed in two cases:
//
//   - The connection of a broke before the later message was sent. The earlier message may then
//     still be in a kernel buffer on either side while the new connection is already in use.
//   - The broker rejected a and accepted messages that were sent after it.
func (h *History) mayBeOvertaken(a *attempt, producer string, by int) bool {
	if a.declined || a.outcome != unknown {
		return a.declined
	}
	b := h.find(Key{producer, by})
	return a.settled.IsZero() || b == nil || b.sent.IsZero() || !b.sent.Before(a.settled)
}
