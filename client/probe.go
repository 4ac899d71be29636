package client

import (
	"errors"
	"time"
)

// A probe finds the message that the broker cannot read. The broker answers one that is
// too big, or has a header that is too long, with an ERROR that names no receipt, and
// closes the connection. Which of the unconfirmed messages it meant is unknown, so the
// next connection sends them one at a time. The message that stands alone when that
// happens again is refused, and those behind it go on.
type probe struct {
	needed  bool  // the last connection ended with an ERROR that names nobody
	current *send // the only one on its way; nil if all are sent as they come
	last    *send // after this one all are sent as they come again
	suspect *send // was alone when a connection ended in this way
}

// sendAgain writes what is not confirmed to a new link, and returns what its broker cannot
// take, removed. mu is held.
func (c *Client) resend(l *connection) (refused []*send) {
	p := &c.mu.probe
	if p.needed && c.mu.first != nil {
		p.current, p.last = c.mu.first, c.mu.last
		_ = l.write(p.current.packet) // only STOMP probes, which takes all packets
		return nil
	}
	p.current = nil
	for s := c.mu.first; s != nil; s = s.next {
		if err := l.write(s.packet); err != nil {
			s.refused = &ServerError{Message: err.Error()}
			refused = append(refused, s)
		}
	}
	for _, s := range refused {
		c.remove(s)
	}
	if len(c.mu.sends) == 0 {
		c.mu.waitingSince = time.Time{}
	}
	return refused
}

// probed goes on after s has got its outcome and was removed. mu is held.
func (c *Client) advanceProbe(s *send) {
	p := &c.mu.probe
	if p.current != s {
		return
	}
	next := c.mu.first
	if s == p.last || next == nil {
		*p = probe{}
	} else {
		p.current = next
	}
	if c.mu.conn == nil {
		return
	}
	for ; next != nil; next = next.next {
		_ = c.mu.conn.write(next.packet) // see sendAgain
		if p.current != nil {
			return
		}
	}
}

// blame returns the send that ended l, removed, or nil if that is not known. mu is held.
func (c *Client) identifyRefused(l *connection) *send {
	p := &c.mu.probe
	var refused *ServerError
	if l.errorNamedRequest || !errors.As(l.cause, &refused) {
		return nil
	}
	p.needed = true
	s := p.current
	if s == nil || s != p.suspect {
		p.suspect = s // once can be anything, such as a broker that is stopping
		return nil
	}
	c.remove(s)
	if len(c.mu.sends) == 0 {
		c.mu.waitingSince = time.Time{}
	}
	return s
}
