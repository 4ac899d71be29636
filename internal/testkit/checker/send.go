package checker

import "time"

// Sent records that a message is about to be sent. A message with an unknown outcome may be sent
// again if the producer uses the broker's duplicate detection.
func (h *History) Sent(k Key) { h.SentDue(k, time.Time{}) }

// SentDue is like Sent for a message that is scheduled for, or expires at, the time due.
func (h *History) SentDue(k Key, due time.Time) {
	now := time.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	a := h.find(k)
	if a == nil {
		a = h.add(Message{Key: k, Due: due}, &h.target)
	}
	h.change(a, now, func() {
		if a.outcome == unknown {
			a.outcome = invoked
		}
	})
}

// Confirmed records that the broker confirmed the message.
func (h *History) Confirmed(k Key) { h.ConfirmedBy(k, "the broker") }

// ConfirmedBy is like Confirmed and also records the address of the confirming node.
func (h *History) ConfirmedBy(k Key, addr string) {
	now := time.Now()
	h.rules.Pulse.Beat(now)
	h.mu.Lock()
	defer h.mu.Unlock()
	if a := h.find(k); a != nil {
		h.confirm(a, addr, now)
	}
}

func (h *History) confirm(a *attempt, addr string, now time.Time) {
	if a.outcome == confirmed {
		return
	}
	h.confirmed++
	h.change(a, now, func() { a.outcome, a.settled, a.by = confirmed, now, addr })
	if a.skipped != "" {
		h.reportSkipped(a)
	}
}

// Unknown records that the connection broke before the reply to a request arrived. keys lists the
// messages of that request. Either all of them must be delivered once, or none.
func (h *History) Unknown(addr string, keys ...Key) {
	now := time.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	r, seen := h.Begin(), false
	for _, k := range keys {
		a := h.find(k)
		if a == nil {
			continue
		}
		if a.outcome == invoked {
			h.uncertain++
			h.change(a, now, func() { a.outcome, a.settled, a.by = unknown, now, addr })
		}
		if len(keys) > 1 {
			a.request, r.sends = r, append(r.sends, a)
			seen = seen || a.seen()
		}
	}
	if seen {
		r.takeEffect()
	}
}

// Declined records that the broker rejected a message that will be sent again. Later messages of
// the producer may be enqueued before it.
func (h *History) Declined(k Key) {
	h.update(k, func(a *attempt) { a.declined = true })
}

// Never records that the message must not be delivered, for example because it was rejected or is
// being rolled back.
func (h *History) Never(k Key, reason string) {
	now := time.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	if a := h.find(k); a != nil {
		h.abort(a, reason, now)
	}
}

func (h *History) abort(a *attempt, reason string, now time.Time) {
	if a.seen() {
		h.report("invented", a, "was delivered although it was %s", reason)
	}
	h.change(a, now, func() { a.outcome, a.settled, a.by = aborted, now, reason })
}
