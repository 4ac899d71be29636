package bridge

import (
	"slices"

	"github.com/quorate/quorate/internal/wildcard"
	"github.com/quorate/quorate/message"
)

// CutOff returns the topics of which the connector would relay fewer messages to durable subscribers if next replaced old,
// the running connectors. stored lists the durable subscriptions of this broker.
//
// A bridge dead-letters its own backlog after such a change. It cannot tell the backlog of an earlier broker from new
// messages, so the operator must confirm that this backlog has arrived.
func (c Connector) CutOff(old, next []Connector, stored []Durable) (topics []string) {
	if c.Terms.MessageTTL == 0 || c.Terms.MessageTTL == 1 {
		return nil
	}
	for _, far := range c.Brokers {
		for _, inward := range []bool{false, true} {
			heirs := c.successors(far, inward, old, next)
			for _, topic := range c.Terms.collected(stored, inward) {
				// Without a successor, the subscriptions keep collecting.
				if len(heirs) > 0 && !slices.ContainsFunc(heirs, func(t *Terms) bool { return t.keeps(c.Terms, topic) }) {
					topics = append(topics, topic)
				}
			}
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// successors returns the connectors that lead to a broker of c. If its addresses have changed, the name decides, and
// then any new connector may lead there.
func (c Connector) successors(far Far, inward bool, old, next []Connector) (heirs []*Terms) {
	for _, test := range []func(Connector) bool{
		func(n Connector) bool { return n.leadsTo(far) },
		func(n Connector) bool { return n.Terms.Name == c.Terms.Name },
		func(n Connector) bool {
			return !slices.ContainsFunc(old, func(o Connector) bool { return o.Terms.Name == n.Terms.Name })
		},
	} {
		for _, n := range next {
			if test(n) && (n.Terms.Duplex || !inward) {
				heirs = append(heirs, n.Terms)
			}
		}
		if heirs != nil {
			break
		}
	}
	return heirs
}

func (c Connector) leadsTo(far Far) bool {
	return slices.ContainsFunc(c.Brokers, func(o Far) bool {
		return slices.ContainsFunc(o.Target.Addresses, func(a string) bool { return slices.Contains(far.Target.Addresses, a) })
	})
}

// collected returns the topics for which the connector may have durable subscriptions in one direction.
func (t *Terms) collected(stored []Durable, inward bool) []string {
	wanted := slices.Clone(t.ForceDurable)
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
	return reachesAsFar(t.MessageTTL, old.MessageTTL) && reachesAsFar(t.ConsumerTTL, old.ConsumerTTL) && t.includesAll(topic) &&
		!slices.ContainsFunc(topicNames(t.Excluded), func(pattern string) bool {
			return wildcard.Overlap(pattern, topic) && !old.excludes(message.Destination{Kind: message.Topic, Name: wildcard.Intersect(topic, pattern)})
		})
}

func reachesAsFar(ttl, other int) bool { return ttl < 0 || 0 <= other && other <= ttl }
