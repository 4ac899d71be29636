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

// updateUnresumed applies the result of deleteSubscription. An unresumed subscription whose deletion
// was refused has lost only its note, and the client may repeat the UNSUBSCRIBE.
func (c *connection) updateUnresumed(s *subscription, result error) {
	switch {
	case c.unresumed[s.filter] != s:
	case result == nil || broker.KindOf(result) == broker.KindNotFound:
		delete(c.unresumed, s.filter)
	default:
		s.storedNote = ""
	}
}
