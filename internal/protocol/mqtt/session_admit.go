package mqtt

import (
	"slices"

	"github.com/quorate/quorate/internal/message"
)

// admitSession returns an error if the user may not use the client's session, or if the session would exceed
// a limit. It changes nothing in the session. The caller calls release after it has resumed the session.
func (c *connection) admitSession() (old *storedSession, release func(), err error) {
	if old, err = c.loadSession(); err != nil {
		return nil, nil, err
	}
	if err := c.mayUseSession(old); err != nil {
		return nil, nil, err
	}
	if c.persistent && !old.exists() {
		if err := c.bc.MayStoreSession(); err != nil {
			return nil, nil, err
		}
	}
	if now := c.opt.Now().UnixMilli(); old.Left != nil && (old.Left.Expiry == 0 || now >= old.ExpiresAt(now)) && c.mayExpire(old) {
		c.cleanStart = true
	}
	n := 0 // while the client is offline, only its own durable subscriptions count toward the user's limit
	for _, s := range old.subs {
		if s.durable == "" || s.group != "" {
			n++
		}
	}
	if c.cleanStart || n == 0 {
		return old, func() {}, nil
	}
	release, err = c.bc.ReserveSubscriptions(func() int { return n })
	return old, release, err
}

// mayExpire reports whether this login may delete an expired session. The owner has chosen the expiry, and
// may lack the permission to delete a backlog. Another user therefore resumes what the sweeper has not deleted.
func (c *connection) mayExpire(old *storedSession) bool {
	return old.Owner == "" || c.bc.OwnerNote() == "" || c.bc.OwnsSession(old.notes) ||
		!slices.ContainsFunc(old.subs, func(s *subscription) bool { return s.exists })
}

// mayUseSession returns an error if the user may not resume, replace or change a stored session. A session
// belongs to the user who last connected to it. Any other user must be allowed to read all its topics.
func (c *connection) mayUseSession(old *storedSession) error {
	if c.bc.OwnsSession(old.notes) {
		return nil
	}
	var all []target
	for _, s := range old.subs {
		all = append(all, s.target)
	}
	if !c.strategy.virtual && (c.persistent || old.exists()) { // another connector or an import may have created the session
		for _, s := range c.queueSubscriptions() {
			all = append(all, s.target)
		}
	}
	if will, err := c.bc.DelayedWill(); err != nil {
		return err
	} else if !will.IsZero() {
		all = append(all, target{from: will})
	}
	if len(all) == 0 && old.Owner != "" && len(old.ExchangeNotes()) > 0 { // the topics of exchanges are not stored
		all = append(all, target{from: message.Destination{Kind: message.Topic, Name: ">"}})
	}
	for _, t := range all {
		if err := c.bc.MayRead(t.from, t.durable != ""); err != nil {
			return c.bc.RefuseSession(err)
		}
	}
	return nil
}
