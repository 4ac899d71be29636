package history

import "time"

// Sent records that an attempt is about to be made. One whose outcome is
// unknown may be made again, where the broker is asked to know it.
func (h *History) Sent(k Key) { h.SentDue(k, time.Time{}) }

// SentDue is Sent for a message that is to come, or to expire, at a time.
func (h *History) SentDue(k Key, due time.Time) {
	now := time.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	a := h.find(k)
	if a == nil {
		a = &attempt{sent: now, due: due}
		h.producer(k.Producer).open[k.Seq] = a
		h.sent++
	}
	h.change(a, now, func() {
		if a.outcome == unknown {
			a.outcome = invoked
		}
	})
}

// Confirmed records that the broker confirmed the attempt.
func (h *History) Confirmed(k Key) { h.ConfirmedBy(k, "the broker") }

// ConfirmedBy is Confirmed with the address of the node that did.
func (h *History) ConfirmedBy(k Key, addr string) {
	now := time.Now()
	h.rules.Pulse.Beat(now)
	h.mu.Lock()
	defer h.mu.Unlock()
	a := h.find(k)
	if a == nil || a.outcome == confirmed {
		return
	}
	h.confirmed++
	h.change(a, now, func() { a.outcome, a.settled, a.by = confirmed, now, addr })
	if a.skipped != "" {
		h.reportSkipped(k, a)
	}
}

// Unknown records that the connection broke before an answer came for what was
// sent in one request: all of it comes once, or nothing of it ever.
func (h *History) Unknown(addr string, keys ...Key) {
	now := time.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(keys) > 1 {
		h.inDoubt = append(h.inDoubt, keys)
	}
	for _, k := range keys {
		if a := h.find(k); a != nil && a.outcome == invoked {
			h.uncertain++
			h.change(a, now, func() { a.outcome, a.settled, a.by = unknown, now, addr })
		}
	}
}

// Declined records that the broker refused an attempt that is made again. What the producer
// had sent behind it may be there by then.
func (h *History) Declined(k Key) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if a := h.find(k); a != nil {
		a.declined = true
	}
}

// Never records that the attempt may not have an effect, and why: it was
// refused, or is being rolled back.
func (h *History) Never(k Key, reason string) {
	now := time.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	a := h.find(k)
	if a == nil {
		return
	}
	if a.origin.seen {
		h.report("invented", k, a, "came although it was %s", reason)
	}
	h.change(a, now, func() { a.outcome, a.settled, a.by = aborted, now, reason })
}
