package history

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
