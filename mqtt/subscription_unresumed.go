package mqtt

import "github.com/quorate/quorate/broker"

// The broker may refuse to resume a subscription, for example after the user has lost a permission.
// Such a subscription delivers nothing, but it stays in the session with its pending messages and
// its range of packet identifiers. SUBSCRIBE and UNSUBSCRIBE must therefore find it.

// addUnresumed records a subscription that the broker has refused to resume.
func (c *connection) addUnresumed(s *subscription) {
	if c.unresumed == nil {
		c.unresumed = map[string]*subscription{}
	}
	c.unresumed[s.filter] = s
}

// retryResume starts the unresumed subscription to a filter, if there is one. A refusal leaves the
// subscription in the session.
func (c *connection) retryResume(filter string) error {
	s := c.unresumed[filter]
	if s == nil {
		return nil
	}
	s.resumed = false // the limits apply, because the reservation of CONNECT has ended
	s.closed.Store(false)
	err := c.begin(s)
	if s.sub != nil {
		delete(c.unresumed, filter)
	}
	return err
}

// deleteUnresumed deletes an unresumed subscription. If the deletion is refused, the subscription
// keeps its notes, so that it can resume with the same options and packet identifiers.
func (c *connection) deleteUnresumed(s *subscription) error {
	err := c.deleteTarget(s)
	if err == nil || broker.KindOf(err) == broker.KindNotFound {
		c.deleteNotes(s)
		delete(c.unresumed, s.filter)
	}
	return err
}
