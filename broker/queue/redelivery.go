package queue

// A Reason says why a delivered message comes back to its queue. It decides
// about the redelivered mark and the count of failed deliveries.
type Reason uint8

// The reasons.
const (
	Unread Reason = iota // the client never looked at it: neither mark nor count
	Seen                 // the client may have looked at it: marked
	Lost                 // the connection or the commit was lost: marked, the count is at least 1
	Tried                // the client failed at it, and decides itself how often it tries: marked, the count is one more
	Failed               // likewise, but the queue decides: the message waits if there is a delay, and dies if that was once too often
)

// String returns the reason in lower case.
func (r Reason) String() string { return [...]string{"unread", "seen", "lost", "tried", "failed"}[r] }

// reason is the one of those who know only whether the delivery failed.
func reason(failed bool) Reason {
	if failed {
		return Failed
	}
	return Seen
}

// Return is GiveBack for Failed, or else for Seen.
func (m *Machine) Return(e *Entry, c *Consumer, failed bool) { m.GiveBack(e, c, reason(failed)) }

// GiveBack returns e to its place: c did not want it, rolled back its
// acknowledgement or went away. Only a failed delivery makes the message wait for
// its time if there is a delay, and a dead letter if it was one too many: a lost
// connection says nothing about the messages that it had. Nothing happens if e is
// not with c any more.
func (m *Machine) GiveBack(e *Entry, c *Consumer, reason Reason) {
	if !e.heldBy(c) {
		return
	}
	if e.state == Delivered {
		m.returnCredit(e)
	}
	e.consumer = nil
	if e.purged {
		m.groupReturned(e)
		m.set(e, Gone)
		if e.Volatile {
			m.emit(Effect{Action: Purged, Entry: e})
		}
		e.Value = nil
		m.compactWindow()
		return
	}
	if e.tried && reason < Tried {
		reason = Tried
	}
	if reason != Unread {
		e.Redelivered, e.Inherited = true, false
	}
	if reason == Lost && e.Count == 0 {
		e.Count = 1
		if !e.Volatile {
			m.emit(Effect{Action: Count, Entry: e})
		}
	}
	if reason == Tried || reason == Failed {
		e.Count++
		if reason == Failed && m.limits.RedeliveryDelay > 0 {
			// The queue has its own budget. As in ActiveMQ, the client's count starts again from it.
			e.Attempts++
			e.Count = e.Attempts
		}
		if reason == Failed && m.limits.MaxRedeliveries >= 0 && e.Count > uint32(m.limits.MaxRedeliveries) {
			m.deadLetter(e, Exhausted)
			return
		}
		if !e.Volatile {
			m.emit(Effect{Action: Count, Entry: e})
		}
		if d := m.limits.delay(e); d > 0 && reason == Failed {
			m.startDelay(e, d)
			m.groupReturned(e)
			return
		}
	}
	m.groupReturned(e)
	m.set(e, Ready)
}

// Resume undoes Ack: c, which still has e, is to acknowledge it again. If e comes back
// later without that, it has failed once. Of a consumer
// that has gone meanwhile e goes back to its place as Tried.
func (m *Machine) Resume(e *Entry, c *Consumer) {
	switch {
	case e.state != Held || e.consumer != c:
	case c.removed:
		m.GiveBack(e, c, Tried)
	default:
		m.set(e, Delivered)
		e.tried = true
		if e.creditReturned {
			e.creditReturned, e.holdsCredit = false, true
			m.Grant(c, -1)
		}
	}
}

// Retry notes that c failed to handle e, which it has, and tries again by itself.
func (m *Machine) Retry(e *Entry, c *Consumer) {
	if !e.heldBy(c) {
		return
	}
	e.Redelivered, e.Inherited, e.tried = true, false, false
	e.Count++
	if !e.Volatile {
		m.emit(Effect{Action: Count, Entry: e})
	}
}

// Reject makes e, which is with c, or which c has acknowledged, a dead letter at once.
func (m *Machine) Reject(e *Entry, c *Consumer) {
	if !e.heldBy(c) {
		return
	}
	if e.state == Delivered {
		m.returnCredit(e)
	}
	m.deadLetter(e, Rejected)
}

// Lapse tells that e, which is with c, had expired when c looked at it. Its clock may
// be ahead, but it has dropped the message. One that does not expire goes back.
func (m *Machine) Lapse(e *Entry, c *Consumer) {
	switch {
	case !e.heldBy(c):
	case e.Expires == 0:
		m.GiveBack(e, c, Unread)
	default:
		if e.state == Delivered {
			m.returnCredit(e)
		}
		m.deadLetter(e, Expired)
	}
}

// with reports whether c has e, acknowledged or not.
func (e *Entry) heldBy(c *Consumer) bool {
	return e.consumer == c && (e.state == Delivered || e.state == Held)
}

func (m *Machine) deadLetter(e *Entry, c Cause) {
	m.hold(e)
	m.emit(Effect{Action: DeadLetter, Entry: e, Cause: c})
	m.groupReturned(e)
}
