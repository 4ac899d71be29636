package mqtt

// Retained messages are not stored in any queue of the client, so the broker cannot redeliver them.
// A persistent session therefore stores a note while the retained messages of a subscription are
// pending. If the client disconnects before it has acknowledged them, its next connection finds the
// note and receives them again. The note is committed before SUBACK, because the client does not
// repeat a confirmed SUBSCRIBE.

// pendingRetainedNote is the prefix of the session note for a subscription whose retained messages
// are pending: "owed FILTER".
const pendingRetainedNote = "owed "

// pendingRetained tracks the retained messages of a subscription. It is guarded by connection.mu.
type pendingRetained struct {
	stored  bool
	sending bool // more retained messages may follow
	unacked int  // number of retained messages that await an acknowledgement
}

// storePendingRetained stores the note that retained messages are pending. It reports whether the
// note is new, in which case the caller must wait for the log.
func (c *connection) storePendingRetained(s *subscription) bool {
	if !c.persistent || s.qos == 0 || s.closed.Load() {
		return false
	}
	c.mu.Lock()
	noted := s.pendingRetained.stored
	s.pendingRetained.stored, s.pendingRetained.sending = true, true
	c.mu.Unlock()
	return !noted && c.bc.Note(c.clientID, pendingRetainedNote+s.filter, nil) == nil
}

// finishRetained records that no more retained messages follow.
func (c *connection) finishRetained(s *subscription) {
	c.mu.Lock()
	s.pendingRetained.sending = false
	c.mu.Unlock()
	c.clearPendingRetained(s)
}

// retainedDone records that a retained message was acknowledged or dropped. mu is held.
func (p *outbound) retainedDone() {
	if p.pendingRetained {
		p.pendingRetained = false
		p.sub.pendingRetained.unacked--
	}
}

// clearPendingRetained deletes the note once no retained message of the subscription is pending. s
// may be nil.
func (c *connection) clearPendingRetained(s *subscription) {
	if s == nil {
		return
	}
	c.mu.Lock()
	complete := s.pendingRetained.stored && !s.pendingRetained.sending && s.pendingRetained.unacked == 0
	if complete {
		s.pendingRetained.stored = false
	}
	c.mu.Unlock()
	if complete {
		c.bc.Forget(c.clientID, []string{pendingRetainedNote + s.filter}, nil)
	}
}
