package migrate

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/wildcard"
	"github.com/quorate/quorate/openwire/peer"
	"github.com/quorate/quorate/openwire/wire"
)

// missingRecipients lists the durable subscriptions and queues that the new broker does not have yet. A job for a topic
// must wait for those that may receive its message, because a topic keeps nothing for later subscribers.
type missingRecipients struct {
	queues []string
	topics []string // of the subscriptions

	// Composite destinations and mirrors can lead from any destination to a subscription. One that is not part of the move
	// stops the job of a queue only if a probe reaches it, so that applications can move one at a time.
	planned, unplanned bool   // a subscription or consumer queue is missing
	example            string // one of them, for the report
}

// mayReceive reports whether a missing recipient may be meant to receive the messages of a destination.
// to is nil if a staged job has lost its destination.
func (r *missingRecipients) mayReceive(to *wire.Destination) bool {
	return r.planned || to == nil || slices.ContainsFunc(strings.Split(to.Name, ","), func(name string) bool {
		name, isTopic := strings.CutPrefix(name, "topic://")
		return (isTopic || to.Kind == wire.TypeTopic) && (r.unplanned || slices.ContainsFunc(r.queues, func(q string) bool { return mayConsume(q, name) }))
	})
}

// awaitedBy reports whether a staged job must wait for a missing recipient.
func (r *missingRecipients) awaitedBy(j *job) bool {
	return j.listed.OriginalDestination != nil && r.mayReceive(j.listed.OriginalDestination)
}

// feedsMissing reports whether ActiveMQ routes the message of a job to a missing recipient, or the probe has failed.
// Quorate does not report its routes, but takes them from the same configuration.
func (m *mover) feedsMissing(ctx context.Context, j *job) bool {
	conn := m.to
	if conn.isQuorate() {
		conn = m.probing
	}
	if conn == nil {
		return false
	}
	r, err := m.prober.route(ctx, &writer{conn: conn}, *j.listed.OriginalDestination, j.listed)
	if err != nil {
		m.warnOnce("scheduled messages stay because a probe has failed: the user needs permission to write to their queue at ActiveMQ, and its store must not be full")
		return true
	}
	return slices.ContainsFunc(slices.Collect(maps.Keys(r.copies)), func(d wire.Destination) bool {
		return d.Kind == wire.TypeTopic && (slices.ContainsFunc(m.missing.topics, func(t string) bool { return topicsOverlap(t, d.Name) }) ||
			slices.ContainsFunc(m.missing.queues, func(q string) bool { return mayConsume(q, d.Name) }))
	})
}

// left describes the jobs that wait.
func (r *missingRecipients) left() Left {
	return Left{"scheduled messages", "some may be for durable subscriptions or consumer queues that are not at the new broker: move " + cmp.Or(r.example, "those") + ", and run this again"}
}

// findHeaderSelectors looks for selectors that read JMSType or a replaced header among the consumers and subscriptions of both brokers.
func (m *mover) findHeaderSelectors(target *brokerState) {
	all := slices.Concat(m.plan.selectors, target.selectors)
	for _, s := range m.plan.allSubscriptions {
		all = append(all, s.Selector)
	}
	for _, s := range m.defined {
		all = append(all, s.Selector)
	}
	if i := slices.IndexFunc(all, func(s string) bool { return strings.Contains(s, "JMSType") }); i >= 0 {
		m.typeSelector = all[i]
	}
	m.replacedHeader = readsReplacedHeader(all)
}

// readsReplacedHeader returns why one of the selectors could reject a job after its move, or "". A moved job is
// persistent, and belongs to the user of the command.
func readsReplacedHeader(selectors []string) string {
	for _, s := range selectors {
		for _, header := range []string{"JMSXUserID", "JMSDeliveryMode"} {
			if strings.Contains(s, header) {
				return fmt.Sprintf("a move can change %s, which the selector %q reads", header, s)
			}
		}
	}
	return ""
}

// needsType reports whether a job would lose a JMSType that a selector reads. The destination of the job does not
// matter, because routing rules can lead from any destination to that selector.
func (m *mover) needsType(j *job) bool { return !j.typeKnown && m.typeSelector != "" }

// untypedJobs describes the jobs that stay because of needsType.
func (m *mover) untypedJobs() Left {
	remedy := "stop it and run quorate import"
	if m.from.isQuorate() {
		remedy = "upgrade it first"
	}
	return Left{"scheduled messages", fmt.Sprintf("the old broker does not report their JMSType, which the selector %q reads: let that broker deliver them and run this again, or %s", m.typeSelector, remedy)}
}

// checkJobSelectors returns a refusal if a subscription selects a job at Quorate, but would not at ActiveMQ.
func (m *mover) checkJobSelectors(ctx context.Context, jobs []*job) error {
	if !m.from.isQuorate() || m.to.isQuorate() {
		return nil
	}
	var all []*wire.MessageDispatch
	for _, j := range jobs {
		w, err := j.message(time.Now())
		if err != nil {
			return err
		}
		all = append(all, &wire.MessageDispatch{Message: w})
	}
	for _, s := range m.plan.allSubscriptions {
		f := newFilter(&s)
		if f.selector == nil || !slices.ContainsFunc(all, f.matches) {
			continue
		}
		selected := slices.DeleteFunc(slices.Clone(all), func(d *wire.MessageDispatch) bool { return !f.matches(d) })
		accepted, err := (&writer{conn: m.to}).trial(ctx, []filter{f}, selected)
		if err != nil {
			return fmt.Errorf("test the selector %q of the subscription %s at the new broker: %w", s.Selector, &s, err)
		}
		if slices.Contains(accepted[s.Selector], false) {
			return &peer.Refused{Message: fmt.Sprintf("the selector %q of the subscription %s would reject some at the new broker: let its application receive them at the old broker, and run this again", s.Selector, &s)}
		}
	}
	return nil
}

const selectorAdvice = "if a virtual topic is selectorAware, connect its consumers to the new broker before its producers, but after this run unless scheduled messages wait for them"

// isConsumerQueue reports whether a queue has the usual name for a consumer of some virtual topic.
func isConsumerQueue(name string) bool {
	return strings.HasPrefix(name, "Consumer.") || strings.Contains(name, ".VirtualTopic")
}

// mayConsume reports whether a queue may be the consumer queue of a virtual topic, with any prefix and postfix.
func mayConsume(queue, topic string) bool {
	for rest, more := queue, true; more; _, rest, more = strings.Cut(rest, ".") {
		if strings.HasPrefix(rest, topic) || wildcard.Overlap(rest, topic) {
			return true
		}
	}
	return false
}

// findMissing compares the old broker with the state of the new one at the start of a pass.
func (m *mover) findMissing(target *brokerState) {
	m.missing = missingRecipients{}
	if m.plan.hidden {
		m.missing = missingRecipients{topics: []string{">"}, unplanned: true, example: "them as a user with all permissions, who can see them"}
	}
	add := func(d wire.Destination, place string) {
		if m.missing.example = place; m.opt.includes(&d) {
			m.missing.planned = true
		} else {
			m.missing.unplanned = true
		}
	}
	for _, s := range m.plan.allSubscriptions {
		topic := wire.Destination{Kind: wire.TypeTopic, Name: s.Topic}
		switch {
		case s.isBridge() && !m.isRedirected(&s, target):
			m.missing.unplanned, m.missing.example = true, s.place()+" (connect that bridge to the new broker, or delete its subscription)"
		case s.isBridge():
			continue
		case s.isShared() && !m.to.isQuorate():
			m.missing.unplanned, m.missing.example = true, s.place()+" (ActiveMQ has no shared subscriptions: let the old broker deliver the messages, or subscribe its consumers at ActiveMQ and delete it)"
		case m.counterpart(&s) == nil:
			add(topic, s.place())
		case m.checkDefinition(&s) != nil:
			add(topic, s.place()+" (the brokers have different definitions of it: delete the outdated one)")
		default:
			continue
		}
		m.missing.topics = append(m.missing.topics, s.Topic)
	}
	// ActiveMQ can report the list of a composite consumer as one queue. The new broker gets only its members.
	for q := range strings.SplitSeq(strings.Join(m.plan.allQueues, ","), ",") {
		q = strings.TrimPrefix(q, "queue://")
		switch d := (wire.Destination{Kind: wire.TypeQueue, Name: q}); {
		case target.destinations[d] || q == "" || strings.HasPrefix(q, "topic://"):
		case target.hasQueue(activeMQName(q)) && !m.to.isQuorate():
		case isConsumerQueue(q):
			add(d, "queue://"+q)
			fallthrough
		default:
			m.missing.queues = append(m.missing.queues, q)
		}
	}
}
