package broker

import (
	"slices"

	"github.com/quorate/quorate/message"
)

// returns reports whether a dead letter may be sent to its original queue or topic. A topic needs a
// durable subscription that would store it. The dead letter of a durable subscription returns only
// to that subscription, because the topic's other subscribers have their own copies.
func (r *reign) returns(m *message.Message) bool {
	if !m.Original.Kind.IsTopic() {
		return true
	}
	if _, named := m.Property(propSubscription); named {
		return false
	}
	letter := revive(m)
	return slices.ContainsFunc(r.directory.durablesOf(m.Original.Name), func(b *mailbox) bool { return b.wanted(letter, nil) })
}

// revivable reports whether a message is a dead letter that has a place to go
// back to.
func revivable(m *message.Message) bool {
	return isDeadLetter(m) && !m.Original.IsZero() && !m.Original.Kind.IsTemp()
}

// revive gives a dead letter as it was before it died, but for its expiration.
func revive(m *message.Message) *message.Message {
	c := *m
	c.Properties = nil
	for _, p := range m.Properties {
		switch p.Name {
		case propCause, propExpiration, propMode, propSubscription:
		default:
			c.Properties = append(c.Properties, p)
		}
	}
	c.Destination, c.Original, c.Expiration, c.Persistent = m.Original, message.Destination{}, 0, true
	return &c
}

// subscriptionNamed gives the durable subscription that a dead letter died in,
// nil if it is none or gone.
func (r *reign) subscriptionNamed(m *message.Message) *mailbox {
	v, _ := m.Property(propSubscription)
	name, ok := v.(string)
	if !ok {
		return nil
	}
	dir := &r.directory
	dir.mu.RLock()
	defer dir.mu.RUnlock()
	if b := dir.subs[subscriberOf(name)]; b != nil && b.follows(m.Original.Name) {
		return b
	}
	return nil
}
