package master

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// canRetry reports whether a dead letter may be sent to its original queue or topic. A topic needs
// a durable subscription that would store it. The dead letter of a durable subscription returns
// only to that subscription, because the topic's other subscribers have their own copies.
func (dl *deadLetterRouter) canRetry(m *message.Message) bool {
	if _, named := m.Property(propSubscription); named {
		return false // even if the origin is a queue: a reload may have removed the rule that led to the topic
	}
	if !m.Original.Kind.IsTopic() {
		return true
	}
	letter := withoutDeadLetterFields(m)
	return slices.ContainsFunc(dl.master.registry.durablesOf(m.Original.Name), func(b *mailbox) bool { return b.accepts(letter, nil) })
}

// isTarget reports whether d holds messages itself, unlike a list or a queue that only forwards.
// A stored dead letter can name those as its origin, if it was a scheduled message that could not be routed.
func (dl *deadLetterRouter) isTarget(d message.Destination) bool {
	rt, err := dl.master.router.plannedRoute(d)
	diverted := dl.master.rules().hasComposite(d, func(c *composite) bool { // not only a part of a wildcard
		return c.ForwardOnly && wildcard.Includes(c.Destination.Name, d.Name)
	})
	keeps := func(l leg) bool { return l.to == d && !(l.keepsNothing && diverted) }
	return !d.Composite() && (err != nil || slices.ContainsFunc(rt.legs, keeps))
}

// hasFailed is isDeadLetter for an operator's retry. ActiveMQ records no cause after a STOMP NACK.
func hasFailed(m *message.Message) bool {
	_, stamped := m.Property(propExpiration)
	return isDeadLetter(m) || stamped && !m.Original.IsZero()
}

// retryable reports whether a message is a dead letter whose original destination is known and not
// temporary.
func retryable(m *message.Message) bool {
	return hasFailed(m) && !m.Original.IsZero() && !broker.OnlyTemporary(m.Original)
}

// checkVerified refuses to retry a client's dead letter to one of several recipients. The others already have a real
// dead letter, but lack a forged one.
func checkVerified(op string, m *message.Message, several bool) error {
	if _, unverified := m.Property(propUnverified); !unverified || !several {
		return nil
	}
	return broker.Errorf(broker.KindInvalidArgument, op, "a client or bridge without write permission on Quorate.Migration has sent this dead letter, "+
		"so the other recipients of %s may or may not have it: a move sends it to all of them", m.Original)
}

// withFailedAt marks a topic's dead letter that arrives from the broker from. A retry here would miss the subscriber
// that has failed, and could reach another one with the same name.
func withFailedAt(m *message.Message, from string) *message.Message {
	if m.Original.Kind != message.Topic || !hasFailed(m) || textProperty(m, propFailedAt) != "" {
		return m
	}
	return m.With(propFailedAt, from)
}

// checkFailedHere refuses to retry a dead letter that withFailedAt has marked with another broker.
func (dl *deadLetterRouter) checkFailedHere(op string, m *message.Message) error {
	self := broker.Neighbour{Name: dl.master.cfg.Name, Lineage: dl.master.cfg.Statistics.BrokerID}
	if at := textProperty(m, propFailedAt); at != "" && !broker.MayBeSame(at, self.ID()) {
		return broker.Errorf(broker.KindInvalidDestination, op, "the dead letter of %s belongs to a subscriber at the broker %q: "+
			"copy it to that topic for all subscribers, or add --force if that subscriber is here now", m.Original, broker.Clip(at))
	}
	return nil
}

// withoutDeadLetterFields returns a dead letter as it was before it was dead-lettered, but
// persistent and without an expiration.
func withoutDeadLetterFields(m *message.Message) *message.Message {
	m = withoutReached(m)
	c := *m
	c.Properties = nil
	for _, p := range m.Properties {
		if !describesFailure(p) && !describesOrigin(p) {
			c.Properties = append(c.Properties, p)
		}
	}
	c.Destination, c.Original, c.Expiration, c.Persistent = m.Original, originalTopic(m), 0, true
	if _, named := m.Property(propSubscription); named {
		c.Original = message.Destination{}
	}
	return &c
}

// originalTopic returns the topic in propTopic, or the zero Destination.
func originalTopic(m *message.Message) message.Destination {
	if name := textProperty(m, propTopic); name != "" {
		return message.Destination{Kind: message.Topic, Name: name}
	}
	return message.Destination{}
}

// onlyTopics reports whether d is a topic, or a list of topics without needless prefixes or empty parts.
func onlyTopics(d message.Destination) bool {
	all, err := d.Split()
	return err == nil && len(all) == strings.Count(d.Name, ",")+1 && d == message.Topics(d.TopicNames())
}

// isOriginOf reports whether a dead letter may return to the durable subscription. Any sender can name a subscription,
// but needs the permission for each part of the original destination and of propTopic.
func (b *mailbox) isOriginOf(letter *message.Message) bool {
	if onlyTopics(letter.Original) && b.subscribesToAny(letter.Original) {
		return true
	}
	return originalTopic(letter) == b.dest && onlyTopics(b.dest)
}

// subscriptionNamed returns the durable subscription from which a message was dead-lettered. It
// returns nil if the message names none, or if the subscription no longer exists or is not confirmed yet. The
// subscription of a bridge can have a successor.
func (reg *registry) subscriptionNamed(m *message.Message) *mailbox {
	v, _ := m.Property(propSubscription)
	name, ok := v.(string)
	if !ok {
		return nil
	}
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	b := reg.subs[subscriberOf(name)]
	if b == nil {
		b = reg.bridgeSuccessor(subscriberOf(name), m)
	}
	if b == nil || !b.isOriginOf(m) || exceedsTTL(pathOf(m), b.namedTTL()) {
		return nil
	}
	if slices.Contains(reg.backfilling, b) {
		return nil
	}
	if !b.admitRetry() {
		return nil
	}
	return b
}
