package bridge

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// A durable subscription owes the target every message within the scopes that it has served. Such a message is forwarded
// to a subscriber, kept or dead-lettered, even after a change. flow.admit decides, and flow.consume removes the message.

var (
	errExcluded     = errors.New("the network connector excludes the topic")
	errTooManyHops  = errors.New("the message exceeds the lowered messageTTL of the network connector")
	errNoSubscriber = errors.New(message.OrphanCause + " for the topic: a cluster on the route was restored or replaced, a later bridge has changed, or the subscriber left during an outage")
	errNotForTarget = errors.New("the bridge does not send this message to the target")
	errRerouted     = errors.New("the rule that routed the message to the subscription has changed, so its topic is unknown")
	errUninformed   = errors.New("the backlog waits until the bridge can read the durable subscriptions and consumer advisories of the receiving broker")
	errUndecided    = errors.New("the backlog waits until the other connectors have connected, because one of those may forward its topics to the same broker")
)

// admit returns nil if a delivery may be sent to the target, and reduces its destination to the permitted topics. It
// sets p.undelivered if the target does not get all that the subscription owes.
func (f *flow) admit(p *transfer, in *wire.MessageDispatch) (err error) {
	d, path, all := p.demand, in.Message.BrokerPath, in.Destination.Name
	// The source checks the path for the other subscriptions. A durable one would retain the filtered messages.
	switch {
	case isBridgeAdvisory(in.Destination), d.durable() && contains(path, f.toID.Value):
		return errNotForTarget
	case d.durable() && !within(path, f.terms.MessageTTL):
		if d.superseded && d.anyScope(func(s scope) bool { return within(path, s.messageTTL()) }) {
			p.undelivered = errTooManyHops
		} else {
			f.countUnproven(d)
		}
		return errNotForTarget
	case d.durable() && !isTopic(*in.Destination):
		p.undelivered = errRerouted
		return errNotForTarget
	case d.excluded:
		err = errUnlistedTopic
	case d.unlisted:
		err = f.removeUnlisted(in)
	}
	if err == nil {
		err = f.terms.restrict(in, p.subscribed)
	}
	if !d.durable() || errors.Is(err, errUndecided) {
		return err
	}
	for name := range strings.SplitSeq(all, ",") {
		switch {
		case isQuorate(f.from) && !p.subscribesTo(name):
			p.undelivered = errRerouted
		case err == nil && (in.Destination.Name == all || slices.Contains(strings.Split(in.Destination.Name, ","), name)):
			if err := f.checkSubscriber(p, name); err != nil {
				return err
			}
		case f.isRetried(in.Message) || f.owes(d, name):
			p.undelivered = cmp.Or(p.undelivered, errExcluded) // errNoSubscriber affects duplicate detection
		default:
			f.countUnproven(d)
		}
	}
	return err
}

// subscribesTo reports whether the topic of a delivery matches its subscription. The source names the sender's destination
// instead if its current rules do not lead to a wildcard subscription.
func (p *transfer) subscribesTo(topic string) bool {
	names := wildcard.SingleTail(p.subscribed.Name)
	return !hasWildcardChar(names) || wildcard.Reaches(names, topic) ||
		wildcard.Reaches(strings.ReplaceAll(names, "/", "."), topic) // the source may replace path separators
}

// isRetried reports whether a message may be a dead letter that an operator has returned to a subscription. Such a
// message must be forwarded or dead-lettered, even if the scope excludes its topic.
func (f *flow) isRetried(m *wire.Message) bool {
	prefix := message.CopyPrefix
	if len(m.BrokerPath) > 0 { // a retry at an earlier broker was for another subscription
		prefix += f.from.Broker().BrokerName + "-"
	}
	return m.MessageID.TextView != "" && m.OriginalDestination == nil && strings.HasPrefix(m.MessageID.Identity(), prefix)
}

// countUnproven counts a skipped message if no scope shows that it was never owed. It logs the count whenever that has doubled.
func (f *flow) countUnproven(d *demand) {
	if !d.unscoped {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if d.unproven++; d.unproven&(d.unproven-1) == 0 {
		f.near.Logger.Warn("A bridge skips messages outside its lists or messageTTL: if those have changed, a backlog of ActiveMQ or release 0.3 loses these messages",
			"connector", f.terms.Name, "broker", f.from.Broker().BrokerName, "subscription", d.info.SubscriptionName, "messages", d.unproven)
	}
}

// owes reports whether a topic that the connector does not forward may be within the scope of a subscription.
func (f *flow) owes(d *demand, topic string) bool {
	return d.relisted && !slices.ContainsFunc(topicNames(f.terms.Excluded), func(pattern string) bool {
		return wildcard.Covers(pattern, topic) && !d.anyScope(func(s scope) bool { return !s.excludes(pattern) })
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

// checkSubscriber sets p.undelivered if the subscriber of a topic has vanished.
func (f *flow) checkSubscriber(p *transfer, topic string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.orphaned(p.demand, topic) {
		return nil
	}
	if !f.knowsSubscribers(topic) {
		return errUninformed
	}
	p.undelivered = errNoSubscriber
	return nil
}

// knowsSubscribers reports whether the flow would know of every subscriber of a topic at the target. mu is held.
func (f *flow) knowsSubscribers(topic string) bool {
	switch {
	case f.mu.replay.running:
		return false
	case !f.inward && f.mu.lists == 0: // the remote broker has not listed its subscribers
		return false
	case f.passive(), f.mu.informed:
		return true
	}
	// The list of this broker is always complete, but only the advisories show the consumers of a forceDurable or virtual topic.
	needsAdvisories := f.terms.VirtualDemand || f.mu.demands.forced(wire.Destination{Kind: wire.TypeTopic, Name: topic})
	return f.inward && !needsAdvisories
}

// orphaned reports whether a durable subscription has no subscriber for one of the listed topics, although no bridge has
// seen an unsubscribe. The target confirms a message even if nothing stores it. mu is held.
func (f *flow) orphaned(d *demand, topics string) bool {
	t := &f.mu.demands
	listMayBeIncomplete := !f.inward && t.target.cluster == "" // it is that of a remote ActiveMQ
	if !d.durable() || d.accountedFor() || listMayBeIncomplete {
		return false
	}
	return slices.ContainsFunc(strings.Split(topics, ","), func(topic string) bool { return !t.hasSubscriber(d, topic) })
}

// accountedFor reports whether all topics of a subscription have had a subscriber during this connection.
func (d *demand) accountedFor() bool { return d.subscribed == d.info.Destination.Name }

func (t *table) hasSubscriber(d *demand, topic string) bool {
	if d.subscribed != "" && wildcard.Includes(d.subscribed, topic) {
		return true
	}
	if dest := (wire.Destination{Kind: wire.TypeTopic, Name: topic}); !d.adopted && t.forced(dest) {
		// Any consumer suffices for forceDurable, and so does a static inclusion.
		if firstMatch(t.terms.Static, destination(&dest)) >= 0 || t.hasUnserved(topic) ||
			slices.ContainsFunc(t.covering(dest), func(o *demand) bool { return o.hasConsumerOf(topic) }) {
			return true
		}
	}
	for _, all := range t.virtual {
		if i := slices.IndexFunc(all, func(v wire.Destination) bool { return wildcard.Includes(v.Name, topic) }); i >= 0 {
			d.subscribed = all[i].Name
			return true
		}
	}
	for _, s := range t.subscribers {
		if wildcard.Includes(s.Destination.Name, topic) && t.reachable(s.BrokerPath) {
			d.subscribed = s.Destination.Name
			return true
		}
	}
	return false
}

func (t *table) hasUnserved(topic string) bool {
	for _, name := range t.unserved {
		if wildcard.Includes(name, topic) {
			return true
		}
	}
	return false
}

func (d *demand) hasConsumerOf(topic string) bool {
	for _, p := range d.members {
		if wildcard.Includes(p.info.Destination.Name, topic) {
			return true
		}
	}
	return false
}

// recount makes the subscriptions that overlap some topics rely only on their remaining consumers.
func (t *table) recount(topics string, onlyRestored bool) {
	for d := range t.each() {
		if onlyRestored && !d.restored {
			continue
		}
		if d.durable() && overlapsList(d.info.Destination.Name, topics) {
			d.subscribed = ""
			for p := range d.allMembers() {
				d.account(p)
			}
		}
	}
}

func overlapsList(name, list string) bool {
	return slices.ContainsFunc(strings.Split(list, ","), func(one string) bool { return wildcard.Overlap(name, one) })
}

// account records that all topics of a subscription have had a subscriber, if a member proves it.
func (d *demand) account(p member) {
	countsAsSubscriber := isDurable(p.info) || p.durable && !d.adopted
	if p.named && countsAsSubscriber {
		d.subscribed = d.info.Destination.Name
	}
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
