package history

// overtaken reports whether a message may come after a later one: its connection
// broke before the later one was sent. What a producer has written may still be on
// its way then, in the kernel of either side, while the next connection is faster. Or the
// broker refused it, and took what was sent behind it.
func (h *History) mayBeOvertaken(a *attempt, producer string, by int) bool {
	if a.declined || a.outcome != unknown {
		return a.declined
	}
	b := h.find(Key{producer, by})
	return a.settled.IsZero() || b == nil || b.sent.IsZero() || !b.sent.Before(a.settled)
}
