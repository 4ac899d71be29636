package client

import (
	"errors"
	"fmt"
	"time"
)

// A probe identifies a message that the broker cannot parse. If a STOMP frame or one of its headers
// is too large, the broker sends an ERROR frame without a receipt ID and closes the connection. The
// client cannot tell which unconfirmed message caused the error, so the next connection sends them
// one at a time. A message that causes the error twice while it is the only message in flight is
// refused. The later messages are then sent normally.
type probe struct {
	needed  bool  // the last connection ended with an ERROR frame without a receipt ID
	current *send // the only message in flight; nil if no probe is running
	last    *send // the probe ends after this message
	suspect *send // the message that was in flight alone at the previous ERROR frame without a receipt ID
}

// resend writes the unconfirmed messages to a new connection. It removes and returns the messages
// that cannot be encoded for that broker. mu is held.
func (c *Client) resend(l *connection) (refused []*send) {
	p := &c.mu.probe
	if p.needed && c.mu.first != nil {
		p.current, p.last = c.mu.first, c.mu.last
		_ = l.write(p.current.packet) // probes run only with STOMP, for which write cannot fail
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

// advanceProbe continues the probe after s has completed and was removed. mu is held.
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
		_ = c.mu.conn.write(next.packet) // see resend
		if p.current != nil {
			return
		}
	}
}

// identifyRefused removes and returns the send that made the broker close l. It returns nil if that
// send is not known yet. mu is held.
func (c *Client) identifyRefused(l *connection) *send {
	p := &c.mu.probe
	refused, ok := errors.AsType[*ServerError](l.cause)
	if l.errorNamedRequest || !ok {
		return nil
	}
	p.needed = true
	s := p.current
	if s == nil || s != p.suspect {
		p.suspect = s // a single error may have another cause, such as a broker shutdown
		return nil
	}
	if s.refused = l.cause; l.otherCause.Load() { // s may be stored
		s.refused = fmt.Errorf("%w: %s", ErrUnknown, refused.Error())
	}
	c.remove(s)
	if len(c.mu.sends) == 0 {
		c.mu.waitingSince = time.Time{}
	}
	return s
}
