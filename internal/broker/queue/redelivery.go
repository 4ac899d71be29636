package queue

// A Reason is the reason why a delivered message returns to its queue. It determines the
// redelivered flag and the count of failed deliveries.
type Reason uint8

// Values of Reason.
const (
	Unread Reason = iota // the application never saw the message; flag and count are unchanged
	Seen                 // the application may have seen the message; sets the flag
	Tried                // processing failed, and the client applies its own redelivery policy; sets the flag and increments the count
	Failed               // like Tried, but the queue's policy applies: the message may be delayed or dead-lettered
)

// String returns the reason in lower case.
func (r Reason) String() string { return [...]string{"unread", "seen", "tried", "failed"}[r] }

// reason returns the Reason for callers that only distinguish failed deliveries from others.
func reason(failed bool) Reason {
	if failed {
		return Failed
	}
	return Seen
}

// GiveBack returns e to its position in the queue because c released it, rolled back its
// acknowledgement or disconnected. Only the reason Failed and a poison message (see Loss) cause
// a redelivery delay or, above MaxRedeliveries, dead-lettering. GiveBack does nothing if c does not hold e.
func (m *Machine) GiveBack(e *Entry, c *Consumer, reason Reason) {
	if !e.heldBy(c) {
		return
	}
	if e.state == Delivered {
		m.returnCredit(e)
		m.set(e, Held)
	}
	e.consumer = nil
	if e.purged {
		m.dropPurged(e)
		return
	}
	if e.tried && reason < Tried {
		reason = Tried
	}
	if reason == Unread {
		e.marked = e.marked && e.Redelivered
	} else {
		e.Redelivered, e.Inherited = true, false
	}
	poison := reason != Unread && m.countLoss(e, c)
	switch {
	case poison && m.limits.MaxRedeliveries >= 0:
		e.Count += uint32(e.Losses())
		m.deadLetterBy(c, e, Exhausted)
		return
	case poison, reason == Failed:
		m.fail(e, c)
		return
	case reason == Tried:
		m.countRetry(e)
	}
	m.groupReturned(e)
	m.set(e, Ready)
}

// fail applies the queue's redelivery policy to a message that c has returned.
func (m *Machine) fail(e *Entry, c *Consumer) {
	e.Count++
	if m.limits.RedeliveryDelay > 0 {
		// The queue counts its own redelivery attempts. As in ActiveMQ, the delivery count is
		// reset to that number, which discards the client's local retries.
		e.Attempts++
		e.Count = e.Attempts
	}
	if m.limits.MaxRedeliveries >= 0 && e.Count > uint32(m.limits.MaxRedeliveries) {
		m.deadLetterBy(c, e, Exhausted)
		return
	}
	m.recordCount(e)
	if d := m.limits.delay(e); d > 0 {
		m.startDelay(e, d)
		m.groupReturned(e)
		return
	}
	m.groupReturned(e)
	m.set(e, Ready)
}

// countRetry counts a failure to which the client applies its own limit.
func (m *Machine) countRetry(e *Entry) {
	e.Count++
	m.recordCount(e)
}

func (m *Machine) recordCount(e *Entry) {
	if !e.Volatile {
		m.emit(Effect{Action: Count, Entry: e})
	}
}

// dropPurged completes the purge of a message that was delivered or held at that time.
func (m *Machine) dropPurged(e *Entry) {
	if e.Volatile && m.keepPurged {
		m.deadLetter(e, AfterPurge)
		return
	}
	m.groupReturned(e)
	m.set(e, Gone)
	if e.Volatile {
		m.emit(Effect{Action: Purged, Entry: e})
	}
	e.Value = nil
	m.compactWindow()
}

// Resume undoes Ack: e stays with c, which must acknowledge it again. If c later returns e instead,
// the rollback counts as one failed delivery. If c has already left, e returns to the queue with
// the reason Tried.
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

// Retry records that c failed to process e and will retry it locally.
func (m *Machine) Retry(e *Entry, c *Consumer) {
	if !e.heldBy(c) {
		return
	}
	e.Redelivered, e.Inherited, e.tried = true, false, false
	m.countRetry(e)
}

// Reject dead-letters e immediately. e must be delivered to c or acknowledged by c.
func (m *Machine) Reject(e *Entry, c *Consumer) {
	if !e.heldBy(c) {
		return
	}
	if e.state == Delivered {
		m.returnCredit(e)
	}
	m.deadLetterBy(c, e, Rejected)
}

// Lapse records that the client of c found e expired. The machine expires e even if the client's
// clock is ahead and e is not due to expire yet, because the client has dropped the message. A
// message without an expiration returns to the queue instead.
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

// heldBy reports whether c holds e, acknowledged or not.
func (e *Entry) heldBy(c *Consumer) bool {
	return e.consumer == c && (e.state == Delivered || e.state == Held)
}

func (m *Machine) deadLetter(e *Entry, cause Cause) { m.deadLetterBy(nil, e, cause) }

// deadLetterBy dead-letters a message that c has rejected, or has failed to process for the last time.
func (m *Machine) deadLetterBy(c *Consumer, e *Entry, cause Cause) {
	m.hold(e)
	e.diverted = cause == AfterPurge
	m.emit(Effect{Action: DeadLetter, Entry: e, Consumer: c, Cause: cause})
	m.groupReturned(e)
}
