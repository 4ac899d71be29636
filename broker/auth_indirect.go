package broker

import "github.com/quorate/quorate/message"

// This file keeps a user from doing indirectly what the permissions forbid. The same checks for
// scheduled messages are in auth_schedule.go, for XA transactions in auth_xa.go, and for advisories
// in advisory_publisher.go.

// mayReplace reports whether c may close and replace a connection with the same ID or client id.
// With access control, both connections must have the same user.
func (c *Conn) mayReplace(o *Conn) bool {
	self, other := c.principal.Load(), o.principal.Load()
	return self == nil || other == nil || self.user.Is(other.user) || !self.user.Proven() && !other.user.Proven() && self.user.User == other.user.User
}

// mayRoute checks that the user may create every destination that a send to d would create,
// including the targets of composite destinations. It creates nothing.
func (c *Conn) mayRoute(d message.Destination) error {
	if !c.authEnabled() {
		return nil
	}
	b := router{r: c.r, rt: new(route), from: c, checkOnly: true}
	return b.to(c.ctx, "send", d, nil)
}

// stripForgedOrigin returns m without its original destination if the sender may not write to that
// destination. Otherwise the sender could forge a dead letter, and an operator's retry would
// deliver it to the forbidden destination. Path separators in the name are converted to dots before
// the check, because a retry does not convert them.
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
