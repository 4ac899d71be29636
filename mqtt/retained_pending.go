package mqtt

// Retained messages stand in no queue of a client's. So it is noted with a lasting session that a subscription has some to come. If the client
// breaks off before it has acknowledged them, its next connection gets them again.

// owed begins such a note: "owed FILTER".
const pendingRetainedNote = "owed "

// An owing is what a subscription knows of its retained messages. It is guarded by conversation.mu.
type pendingRetained struct {
	stored  bool
	sending bool // there may be more of them
	unacked int  // of those that are on their way, acknowledgements to come
}

// owe notes that there are retained messages to come. It returns when the log has that.
func (c *connection) storePendingRetained(s *subscription) {
	if !c.persistent || s.qos == 0 {
		return
	}
	c.mu.Lock()
	noted := s.pendingRetained.stored
	s.pendingRetained.stored, s.pendingRetained.sending = true, true
	c.mu.Unlock()
	if !noted {
		c.wait(func(done func(error)) error { return c.bc.Note(c.clientID, pendingRetainedNote+s.filter, done) })
	}
}

// presented tells that there are no more.
func (c *connection) finishRetained(s *subscription) {
	c.mu.Lock()
	s.pendingRetained.sending = false
	c.mu.Unlock()
	c.clearPendingRetained(s)
}

// has notes that the client has a retained message, or never will. mu is held.
func (p *outbound) retainedDone() {
	if p.pendingRetained {
		p.pendingRetained = false
		p.sub.pendingRetained.unacked--
	}
}

// paid forgets that a subscription has retained messages to come, if the client has all of them. s may be nil.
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
