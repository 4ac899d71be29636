package mqtt

// Retained messages stand in no queue of a client's. So it is noted with a lasting session that a subscription has some to come. If the client
// breaks off before it has acknowledged them, its next connection gets them again.

// owed begins such a note: "owed FILTER".
const owed = "owed "

// An owing is what a subscription knows of its retained messages. It is guarded by conversation.mu.
type owing struct {
	noted      bool
	presenting bool // there may be more of them
	unread     int  // of those that are on their way, acknowledgements to come
}

// owe notes that there are retained messages to come. It returns when the log has that.
func (c *conversation) owe(s *subscription) {
	if !c.lasting || s.qos == 0 {
		return
	}
	c.mu.Lock()
	noted := s.owing.noted
	s.owing.noted, s.owing.presenting = true, true
	c.mu.Unlock()
	if !noted {
		c.wait(func(done func(error)) error { return c.bc.Note(c.clientID, owed+s.filter, done) })
	}
}

// presented tells that there are no more.
func (c *conversation) presented(s *subscription) {
	c.mu.Lock()
	s.owing.presenting = false
	c.mu.Unlock()
	c.paid(s)
}

// has notes that the client has a retained message, or never will. mu is held.
func (p *parcel) has() {
	if p.owed {
		p.owed = false
		p.sub.owing.unread--
	}
}

// paid forgets that a subscription has retained messages to come, if the client has all of them. s may be nil.
func (c *conversation) paid(s *subscription) {
	if s == nil {
		return
	}
	c.mu.Lock()
	paid := s.owing.noted && !s.owing.presenting && s.owing.unread == 0
	if paid {
		s.owing.noted = false
	}
	c.mu.Unlock()
	if paid {
		c.bc.Forget(c.clientID, []string{owed + s.filter}, nil)
	}
}
