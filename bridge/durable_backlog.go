package bridge

import (
	"errors"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/wildcard"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/openwire/wire"
)

// A durable subscription owes the target every message within the scope that it was created with. Such a message is
// forwarded, kept or dead-lettered, even after a change. flow.admit decides, and flow.consume removes the message.

var (
	errExcluded     = errors.New("the network connector excludes the topic")
	errTooManyHops  = errors.New("the message exceeds the lowered messageTTL of the network connector")
	errNoSubscriber = errors.New("the receiving cluster was replaced, and the new one has no durable subscription for the topic")
	errUndecided    = errors.New("the backlog waits until the other connectors have connected, because one of those may forward its topics to the same broker")
)

// admit returns nil if a delivery may be sent to the target, and reduces its destination to the permitted topics. It
// sets p.undelivered if the target does not get all that the subscription owes.
func (f *flow) admit(p *transfer, in *wire.MessageDispatch) (err error) {
	d, path, all := p.demand, in.Message.BrokerPath, in.Destination.Name
	// The source checks the path for the other subscriptions. A durable one would retain the filtered messages.
	switch {
	case isBridgeAdvisory(in.Destination), d.durable() && contains(path, f.toID.Value):
		return errDuplicate
	case d.durable() && !within(path, f.terms.MessageTTL):
		if d.superseded && within(path, d.created.messageTTL()) {
			p.undelivered = errTooManyHops
		}
		return errDuplicate
	case d.excluded:
		err = errUnlistedTopic
	case d.unlisted:
		err = f.removeUnlisted(in)
	}
	if err == nil {
		err = f.terms.restrict(in, p.subscribed)
	}
	if !d.relisted && !d.adopted {
		return err
	}
	for name := range strings.SplitSeq(all, ",") {
		switch sent := err == nil && slices.Contains(strings.Split(in.Destination.Name, ","), name); {
		case !sent && f.owes(d, name):
			p.undelivered = errExcluded
		case sent && d.adopted && !f.targetStores(name):
			p.undelivered = errNoSubscriber
		}
	}
	return err
}

// owes reports whether a topic that the connector does not forward may be within the scope of a subscription.
func (f *flow) owes(d *demand, topic string) bool {
	return d.relisted && !slices.ContainsFunc(topicNames(f.terms.Excluded), func(pattern string) bool {
		return wildcard.Covers(pattern, topic) && d.created.excludes(pattern)
	})
}

func topicNames(lists ...[]message.Destination) (names []string) {
	for _, d := range slices.Concat(lists...) {
		if d.Kind == message.Topic {
			names = append(names, strings.Split(d.Name, ",")...)
		}
	}
	return names
}

// removeUnlisted removes the topics that no connector forwards from the destination of a delivery. Any client can store a
// subscription with the names of a bridge, so a backlog is no proof that the topic was ever listed.
func (f *flow) removeUnlisted(in *wire.MessageDispatch) error {
	var listed []string
	for name := range strings.SplitSeq(in.Destination.Name, ",") {
		topic := message.Destination{Kind: message.Topic, Name: name}
		switch certain, possible := f.connectors(func(t *Terms) bool { return t.forwards(topic, f.inward) }); {
		case f.terms.excludes(topic):
		case certain:
			listed = append(listed, name)
		case len(possible) > 0:
			return errUndecided
		}
	}
	if listed == nil {
		return errUnlistedTopic
	}
	in.Destination = &wire.Destination{Kind: in.Destination.Kind, Name: strings.Join(listed, ",")}
	return nil
}

// targetStores reports whether the target of an outward flow is known to have a durable subscriber of a topic.
func (f *flow) targetStores(topic string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range f.mu.demands.subscribers {
		if wildcard.Includes(s.Destination.Name, topic) && f.mu.demands.reachable(s.BrokerPath) {
			return true
		}
	}
	return f.passive() && slices.ContainsFunc(f.mu.remoteDurables, func(s *wire.ConsumerInfo) bool {
		return !isBridgeSubscription(s.SubscriptionName) && wildcard.Includes(s.Destination.Name, topic)
	})
}

// awaitsConnector reports whether a part of a subscription may have moved to a connector that does not collect it yet.
// mu must not be held.
func (f *flow) awaitsConnector(d *demand, topic message.Destination) bool {
	if !d.relisted {
		return false
	}
	parts := withIntersections([]string{topic.Name}, topicNames(f.terms.Excluded))
	_, heirs := f.connectors(func(t *Terms) bool {
		return slices.ContainsFunc(withIntersections(parts, topicNames(t.Included, t.Static)), func(name string) bool {
			part := message.Destination{Kind: message.Topic, Name: name}
			return t.forwards(part, f.inward) && !f.terms.forwards(part, f.inward) && f.owes(d, name)
		})
	})
	return slices.ContainsFunc(heirs, func(b *Bridge) bool { return !b.collects(f.inward, []message.Destination{topic}) })
}

// withIntersections returns the names, and their parts that match one of the patterns.
func withIntersections(names, patterns []string) []string {
	all := slices.Clone(names)
	for _, name := range names {
		for _, p := range patterns {
			if !strings.Contains(name, ",") && wildcard.Overlap(name, p) {
				all = append(all, wildcard.Intersect(name, p))
			}
		}
	}
	return all
}
