package migrate

import (
	"cmp"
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
	planned, unplanned bool   // a subscription or consumer queue is missing
	example            string // one of them, for the report
}

// mayReceive reports whether a missing recipient may be meant to receive the messages of a destination.
func (r *missingRecipients) mayReceive(to *wire.Destination) bool {
	return r.planned || slices.ContainsFunc(strings.Split(to.Name, ","), func(name string) bool {
		name, isTopic := strings.CutPrefix(name, "topic://")
		return (isTopic || to.Kind == wire.TypeTopic) && (r.unplanned || slices.ContainsFunc(r.queues, func(q string) bool { return mayConsume(q, name) }))
	})
}

// left describes the jobs that wait.
func (r *missingRecipients) left() Left {
	return Left{"scheduled messages", "some may be for durable subscriptions or consumer queues that are not at the new broker: move " + cmp.Or(r.example, "those") + ", and run this again"}
}

// isConsumerQueue reports whether a queue has the usual name for a consumer of some virtual topic.
func isConsumerQueue(name string) bool {
	return strings.HasPrefix(name, "Consumer.") || strings.Contains(name, ".VirtualTopic")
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

// findMissing compares the old broker with the state of the new one at the start of a pass. It follows the moves of the subscriptions.
func (m *mover) findMissing(target *brokerState) {
	m.missing = missingRecipients{}
	add := func(d wire.Destination, place string) {
		if m.missing.example = place; m.opt.includes(&d) {
			m.missing.planned = true
		} else {
			m.missing.unplanned = true
		}
	}
	for _, s := range m.plan.allSubscriptions {
		switch {
		case s.isBridge():
			if !m.isRedirected(&s) {
				m.missing.unplanned, m.missing.example = true, s.place()+" (connect that bridge to the new broker, or delete its subscription)"
			}
		case m.lacks(&s) && (m.to.isQuorate() || !s.isShared()):
			add(wire.Destination{Kind: wire.TypeTopic, Name: s.Topic}, s.place())
		}
	}
	for _, q := range m.plan.allQueues {
		switch d := (wire.Destination{Kind: wire.TypeQueue, Name: q}); {
		case target.destinations[d]:
		case isConsumerQueue(q):
			add(d, "queue://"+q)
		default:
			m.missing.queues = append(m.missing.queues, q)
		}
	}
}

// lacks reports whether the new broker has no such subscription, or one with a definition that may be outdated.
func (m *mover) lacks(s *Subscription) bool {
	existing := m.defined[[2]string{s.Client, s.Name}]
	return existing == nil || s.checkSameDefinition(existing) != nil &&
		(!m.opt.includes(&wire.Destination{Kind: wire.TypeTopic, Name: s.Topic}) || slices.ContainsFunc(m.plan.Left, func(l Left) bool { return l.Place == s.place() }))
}

// isRedirected reports whether the subscribers behind a bridge's subscription receive the messages of the new broker.
func (m *mover) isRedirected(s *Subscription) bool {
	remote, _, _ := strings.Cut(s.Client, "_inbound") // the names of the connector and of the broker that it serves
	for _, o := range m.defined {
		if o.isBridge() && strings.HasPrefix(o.Client, remote+"_inbound") && wildcard.Covers(o.Topic, s.Topic) {
			return true
		}
	}
	_, name, _ := strings.Cut(remote, "_") // NC_eu_prod may serve prod or eu_prod; the longer name is the safe guess
	return name == m.to.Broker().BrokerName
}
