package migrate

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/wildcard"
	"github.com/quorate/quorate/openwire/wire"
)

// missingRecipients lists the durable subscriptions and queues that the new broker does not have yet. A job for a topic
// must wait for those that may receive its message, because a topic keeps nothing for later subscribers.
type missingRecipients struct{ topics, queues []string }

// mayReceive reports whether a missing recipient may be meant to receive the messages of a destination.
func (r *missingRecipients) mayReceive(to *wire.Destination) bool {
	for name := range strings.SplitSeq(to.Name, ",") {
		name, isTopic := strings.CutPrefix(name, "topic://")
		if !isTopic && to.Kind != wire.TypeTopic {
			continue
		}
		subscribes := func(list string) bool {
			return slices.ContainsFunc(strings.Split(list, ","), func(topic string) bool { return wildcard.Overlap(topic, name) })
		}
		if slices.ContainsFunc(r.topics, subscribes) || slices.ContainsFunc(r.queues, func(q string) bool { return mayConsume(q, name) }) {
			return true
		}
	}
	return false
}

// mayConsume reports whether a queue may be the consumer queue of a virtual topic, with any prefix and postfix.
func mayConsume(queue, topic string) bool {
	for _, rest, more := strings.Cut(queue, "."); more; _, rest, more = strings.Cut(rest, ".") {
		if strings.HasPrefix(rest, topic) || wildcard.Overlap(rest, topic) {
			return true
		}
	}
	return false
}

// findMissing compares the old broker with the state of the new one at the start of a pass.
func (m *mover) findMissing(target *brokerState) {
	m.missing = missingRecipients{}
	for _, s := range m.plan.allSubscriptions {
		if m.defined[[2]string{s.Client, s.Name}] != nil || s.isBridge() || s.isShared() && !m.to.isQuorate() {
			continue
		}
		if m.opt.includes(&wire.Destination{Kind: wire.TypeTopic, Name: s.Topic}) {
			s.Topic = ">" // a composite topic may forward to it, and the next pass has it
		}
		m.missing.topics = append(m.missing.topics, s.Topic)
	}
	for _, q := range m.plan.allQueues {
		if !target.destinations[wire.Destination{Kind: wire.TypeQueue, Name: q}] {
			m.missing.queues = append(m.missing.queues, q)
		}
	}
}
