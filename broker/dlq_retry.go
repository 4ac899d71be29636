package broker

import (
	"slices"

	"github.com/quorate/quorate/message"
)

// canRetry reports whether a dead letter may be sent to its original queue or topic. A topic needs
// a durable subscription that would store it. The dead letter of a durable subscription returns
// only to that subscription, because the topic's other subscribers have their own copies.
func (r *master) canRetry(m *message.Message) bool {
	if !m.Original.Kind.IsTopic() {
		return true
	}
	if _, named := m.Property(propSubscription); named {
		return false
	}
	letter := withoutDeadLetterFields(m)
	return slices.ContainsFunc(r.registry.durablesOf(m.Original.Name), func(b *mailbox) bool { return b.accepts(letter, nil) })
}

// retryable reports whether a message is a dead letter whose original destination is known and not
// temporary.
func retryable(m *message.Message) bool {
	return isDeadLetter(m) && !m.Original.IsZero() && !m.Original.Kind.IsTemp()
}

// withoutDeadLetterFields returns a dead letter as it was before it was dead-lettered, but
// persistent and without an expiration.
func withoutDeadLetterFields(m *message.Message) *message.Message {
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

// subscriptionNamed returns the durable subscription from which a message was dead-lettered. It
// returns nil if the message names none, or if the subscription no longer exists.
func (r *master) subscriptionNamed(m *message.Message) *mailbox {
	v, _ := m.Property(propSubscription)
	name, ok := v.(string)
	if !ok {
		return nil
	}
	reg := &r.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	if b := reg.subs[subscriberOf(name)]; b != nil && b.subscribesTo(m.Original.Name) {
		return b
	}
	return nil
}
