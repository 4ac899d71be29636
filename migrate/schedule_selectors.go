package migrate

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/quorate/quorate/internal/wildcard"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/openwire/wire"
)

// A selectorCheck finds the queues that would miss a job at ActiveMQ because cached selectors do not move. A selectorAware
// virtual topic skips a queue without a matching selector there. Quorate's cache instead gives a job to a queue whose
// selectors are unknown. A selectorCheck is valid for one pass.
type selectorCheck struct {
	idle    []string            // the queues of both brokers that have no consumer at ActiveMQ
	skipped map[string][]string // by topic: the idle queues that it skips
}

func (m *mover) newSelectorCheck(target *brokerState) selectorCheck {
	if m.to.isQuorate() {
		return selectorCheck{}
	}
	consumed := map[string]bool{}
	for d := range target.consumers {
		if d.Kind == wire.TypeQueue {
			for _, q := range members(message.Queue, d.Name) {
				consumed[q] = true
			}
		}
	}
	var idle []string
	for _, q := range m.plan.allQueues {
		if q = activeMQName(q); target.hasQueue(q) && !consumed[q] { // findMissing covers the other queues
			idle = append(idle, q)
		}
	}
	return selectorCheck{idle, map[string][]string{}}
}

// awaitsSelectors reports whether a job must stay, and adds the reason to Plan.Left.
func (m *mover) awaitsSelectors(ctx context.Context, j *job) (waits bool, err error) {
	if len(m.selectors.idle) == 0 {
		return false, nil
	}
	topics, err := m.topicsOfJobs(ctx, []*job{j})
	if err != nil {
		return false, err
	}
	for _, topic := range topics {
		queues, known := m.selectors.skipped[topic]
		if !known {
			if queues, err = m.skippedQueues(ctx, topic); err != nil {
				return false, fmt.Errorf("probe the consumer queues of topic://%s: %w", topic, err)
			}
			m.selectors.skipped[topic] = queues
		}
		for _, q := range queues {
			waits = true
			m.leave(Left{"scheduled messages", fmt.Sprintf("some could miss queue://%s, because the cached selectors of a selectorAware virtual topic do not move: "+
				"run this again while all consumers of that queue are connected to the new broker, or after the old broker has delivered the messages", q)})
		}
	}
	return waits, nil
}

// skippedQueues returns the idle queues that a probe to a topic reaches only while a consumer selects it. If that
// test is impossible, the name of the queue decides.
func (m *mover) skippedQueues(ctx context.Context, topic string) (skipped []string, err error) {
	queues := slices.DeleteFunc(slices.Clone(m.selectors.idle), func(q string) bool { return !mayConsume(q, topic) })
	if len(queues) == 0 {
		return nil, nil
	}
	probe := func() ([]wire.Destination, error) {
		return m.prober.send(ctx, &writer{conn: m.to}, &wire.Message{Kind: wire.TypeMessage, Destination: &wire.Destination{Kind: wire.TypeTopic, Name: topic}, Timestamp: 2, Expiration: 1}, nil)
	}
	var always []wire.Destination
	if m.prober.enabled {
		if always, err = probe(); err != nil {
			return nil, err
		}
	}
	for _, name := range queues {
		q, skips := wire.Destination{Kind: wire.TypeQueue, Name: name}, isConsumerQueue(name)
		if slices.Contains(always, q) {
			continue
		}
		if m.prober.enabled && !wildcard.IsPattern(name) { // ActiveMQ would cache the selector for a wildcard; see subscribe
			// A browser would stop selecting at the end of the queue.
			r, err := m.to.subscribe(ctx, &wire.ConsumerInfo{Destination: &q, Selector: probeProperty + " = TRUE", BrokerPath: m.to.distantPath()})
			if err != nil {
				return nil, err
			}
			reached, err := probe()
			if err = errors.Join(err, r.close(ctx)); err != nil {
				return nil, err
			}
			skips = slices.Contains(reached, q)
		}
		if skips {
			skipped = append(skipped, name)
		}
	}
	return skipped, nil
}
