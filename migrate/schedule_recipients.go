package migrate

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/wildcard"
	"github.com/quorate/quorate/openwire/wire"
)

// missingRecipients lists the durable subscriptions and queues that the new broker does not have yet. A job for a topic
// must wait for those that may receive its message, because a topic keeps nothing for later subscribers.
type missingRecipients struct {
	queues []string

	// Composite destinations and mirrors can lead from any destination to a subscription. One that is not part of the move
	// does not stop the jobs of queues, so that applications can move one at a time.
	planned, unplanned bool // a subscription is missing
}

// mayReceive reports whether a missing recipient may be meant to receive the messages of a destination.
func (r *missingRecipients) mayReceive(to *wire.Destination) bool {
	return r.planned || slices.ContainsFunc(strings.Split(to.Name, ","), func(name string) bool {
		name, isTopic := strings.CutPrefix(name, "topic://")
		return (isTopic || to.Kind == wire.TypeTopic) && (r.unplanned || slices.ContainsFunc(r.queues, func(q string) bool { return mayConsume(q, name) }))
	})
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
			m.missing.planned = true
		} else {
			m.missing.unplanned = true
		}
	}
	for _, q := range m.plan.allQueues {
		if !target.destinations[wire.Destination{Kind: wire.TypeQueue, Name: q}] {
			m.missing.queues = append(m.missing.queues, q)
		}
	}
}
