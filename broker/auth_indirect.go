package broker

import "github.com/quorate/quorate/message"

// What a user may not do directly must not be possible on another way either. Scheduled messages
// have theirs in jobowner.go, distributed transactions in branchowner.go, advisories in advisor.go.

// mayReplace reports whether a connection may end another one, whose names it has: where users
// log in, only the same user's.
func (c *Conn) mayReplace(o *Conn) bool {
	self, other := c.principal.Load(), o.principal.Load()
	return self == nil || other == nil || self.user.Is(other.user) || !self.user.Proven() && !other.user.Proven() && self.user.User == other.user.User
}

// mayRoute asks whether the user may make all that a message to a destination would have made,
// on whichever way it goes there, without making it.
func (c *Conn) mayRoute(d message.Destination) error {
	if !c.authEnabled() {
		return nil
	}
	b := router{r: c.r, rt: new(route), from: c, checkOnly: true}
	return b.to(c.ctx, "send", d, nil)
}

// honest returns a message without an original destination that its sender may not write to: it
// could make a dead letter of it, which an operator would send there. Path separators are converted first,
// because a retry uses the name as it is.
func (c *Conn) stripForgedOrigin(m *message.Message) *message.Message {
	if m.Original.IsZero() || !c.authEnabled() {
		return m
	}
	original := c.r.dotted(m.Original)
	if c.maySendAll(original) != nil {
		original = message.Destination{}
	}
	if original == m.Original {
		return m
	}
	o := *m
	o.Original = original
	return &o
}
