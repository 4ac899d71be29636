package bridge

import (
	"slices"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// CutOff returns the topics of which the connector would relay fewer messages to durable subscribers if next replaced
// the running connectors. stored lists the durable subscriptions of this broker.
//
// A bridge dead-letters its own backlog after such a change. It cannot distinguish the backlog of an earlier broker from new
// messages, so the operator must confirm that this backlog has arrived. That includes a removal, because no later
// check could detect that a new connector is narrower.
func (c Connector) CutOff(next []Connector, stored []Durable) (topics []string) {
	if c.Terms.MessageTTL == 0 || c.Terms.MessageTTL == 1 {
		return nil
	}
	for _, far := range c.Brokers {
		for _, inward := range []bool{false, true} {
			heirs := successors(far, inward, next)
			for _, topic := range c.Terms.collected(stored, inward) {
				if !c.Terms.passesOn(topic, heirs) {
					topics = append(topics, topic)
				}
			}
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// warnIfNarrowed reports a restored subscription that may have relayed more than the connector does now. CutOff does not see a
// change that arrives with a start or with another master. No subscription records the earlier consumerTTL. mu is held.
func (f *flow) warnIfNarrowed(d *demand) {
	lists := f.mu.demands.markOfNew(*d.info.Destination).lists
	dropped := d.unlisted || !f.terms.coversOutages(d.info.Destination.Name)
	if d.anyScope(func(s scope) bool {
		ttl := s.messageTTL()
		relayed := !reachesAsFar(1, ttl)
		lowerTTL := !reachesAsFar(f.terms.MessageTTL, ttl)
		otherLists := lists != "" && lists != s.lists
		narrowed := lowerTTL || dropped || otherLists
		return relayed && narrowed
	}) {
		f.warnOnce("A bridge has other lists or a lower messageTTL than before, or has become static, so it can drop the backlog of an earlier broker",
			"the connector has changed, or differs between the nodes", "topic", d.info.Destination.Name)
	}
}

// warnIfAbandoned reports a relay that ends without an unsubscribe. An earlier broker dead-letters nothing while the
// source has another subscriber of the topic. mu is held.
func (f *flow) warnIfAbandoned(d *demand) {
	topic := d.info.Destination.Name
	relayed := d.restored && !isWitness(&d.info) && !reachesAsFar(1, f.terms.MessageTTL)
	if relayed && !f.mu.demands.hasSubscriber(d, topic) {
		f.warnOnce("A bridge stops relaying a topic, so its former subscribers miss any backlog of an earlier broker",
			"consumerTTL is lower, a cluster was restored, or the subscribers left during an outage", "topic", topic)
	}
}

// warnIfOutOfReach reports a subscription of the target's own bridge that will skip the messages of this flow. mu is held.
func (f *flow) warnIfOutOfReach(info *wire.ConsumerInfo) {
	collectsForBridge := info.NetworkSubscription && isBridgeSubscription(info.SubscriptionName) && !isWitness(info)
	if !collectsForBridge || info.Destination == nil {
		return
	}
	m := markOf(info.SubscriptionName, info.Destination.Name)
	if m.cluster != "" && !reachesAsFar(m.messageTTL(), 2) && slices.ContainsFunc(f.mu.demands.covering(*info.Destination), func(d *demand) bool { return d.has(info) }) {
		f.warnOnce("Durable subscribers beyond the receiving broker can miss messages unless another route reaches them: set the same networkTTL on each connector",
			"the next connector allows only one hop", "topic", info.Destination.Name)
	}
}

// successors returns the connectors that lead to a broker. A name proves nothing, because it can pass to another broker.
func successors(far Far, inward bool, next []Connector) (heirs []*Terms) {
	for _, n := range next {
		if n.leadsTo(far) && n.Terms.hasFlow(inward) {
			heirs = append(heirs, n.Terms)
		}
	}
	return heirs
}

// passesOn reports whether the successors of t relay a topic as t does. Unless t keeps the topic, the first of them to
// connect may relay it alone, so none may have a lower TTL or less demand.
func (t *Terms) passesOn(topic string, heirs []*Terms) bool {
	kept, shorter := false, false
	for _, h := range heirs {
		if h.keeps(t, topic) {
			if kept = true; h.Name == t.Name {
				return true
			}
		} else if (!h.reachesLike(t) || !h.keepsDemand(t, topic)) && h.forwardsPartOf(message.Destination{Kind: message.Topic, Name: topic}, false) {
			shorter = true
		}
	}
	return kept && !shorter
}

func (c Connector) leadsTo(far Far) bool {
	return slices.ContainsFunc(c.Brokers, func(o Far) bool {
		return slices.ContainsFunc(o.Target.Addresses, func(a string) bool { return slices.Contains(far.Target.Addresses, a) })
	})
}

// collected returns the topics for which the connector may have durable subscriptions in one direction.
func (t *Terms) collected(stored []Durable, inward bool) []string {
	wanted := slices.Clone(t.ForceDurable)
	if inward && t.VirtualDemand { // this broker stores no subscription for its virtual topics
		wanted = append(wanted, message.Destination{Kind: message.Topic, Name: ">"})
	}
	for _, d := range stored {
		if inward || isBridgeSubscription(d.Name) {
			wanted = append(wanted, message.Destination{Kind: message.Topic, Name: d.Topic})
		}
	}
	return slices.DeleteFunc(withIntersections(topicNames(wanted), topicNames(t.Included, t.Static)), func(name string) bool {
		topic := message.Destination{Kind: message.Topic, Name: name}
		return !t.forwards(topic, inward) || !t.includesAll(name)
	})
}

// includesAll reports whether the inclusions of the connector cover all matches of a topic.
func (t *Terms) includesAll(topic string) bool {
	lists := topicNames(t.Static)
	if !t.StaticOnly {
		if len(t.Included) == 0 {
			return true
		}
		lists = append(lists, topicNames(t.Included)...)
	}
	return slices.ContainsFunc(lists, func(pattern string) bool { return wildcard.Covers(pattern, topic) })
}

// keeps reports whether t forwards all the messages of a topic that old has forwarded.
func (t *Terms) keeps(old *Terms, topic string) bool {
	switch {
	case !t.reachesLike(old):
		return false
	case !t.includesAll(topic), t.excludesMore(old, topic):
		return false
	case old.coversOutages(topic) && !t.coversOutages(topic):
		return false
	}
	return t.keepsDemand(old, topic)
}

// excludesMore reports whether t excludes a part of a topic that old has not excluded.
func (t *Terms) excludesMore(old *Terms, topic string) bool {
	return slices.ContainsFunc(topicNames(t.Excluded), func(pattern string) bool {
		return wildcard.Overlap(pattern, topic) && !slices.Contains(topicNames(old.Excluded), pattern) &&
			!old.excludes(message.Destination{Kind: message.Topic, Name: wildcard.Intersect(topic, pattern)})
	})
}

// keepsDemand reports whether t collects a topic wherever old did so without a durable subscriber of that topic.
func (t *Terms) keepsDemand(old *Terms, topic string) bool {
	if t.alwaysCollects(topic) {
		return true
	}
	if old.VirtualDemand && !t.VirtualDemand {
		return false
	}
	lost := func(part string) bool { return old.alwaysCollects(part) && !t.alwaysCollects(part) }
	return !slices.ContainsFunc(withIntersections([]string{topic}, topicNames(old.Static)), lost)
}

// alwaysCollects reports whether the connector has a durable subscription to a topic even without a consumer.
func (t *Terms) alwaysCollects(topic string) bool {
	return (&table{terms: t}).forced(wire.Destination{Kind: wire.TypeTopic, Name: topic}) &&
		slices.ContainsFunc(topicNames(t.Static), func(pattern string) bool { return wildcard.Covers(pattern, topic) })
}

// coversOutages reports whether the connector serves the durable subscribers of a topic with a durable subscription.
func (t *Terms) coversOutages(topic string) bool {
	return !t.StaticOnly || (&table{terms: t}).forced(wire.Destination{Kind: wire.TypeTopic, Name: topic})
}

func (t *Terms) reachesLike(old *Terms) bool {
	return reachesAsFar(t.MessageTTL, old.MessageTTL) && reachesAsFar(t.ConsumerTTL, old.ConsumerTTL)
}

func reachesAsFar(ttl, other int) bool { return ttl < 0 || 0 <= other && other <= ttl }
