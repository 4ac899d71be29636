package migrate

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
)

// selectAll stands for the selector of a consumer that has none.
const selectAll = "TRUE"

// findUnselected finds the queues that could miss a job at ActiveMQ, and a remedy for each. A selectorAware virtual topic
// skips a queue without a matching selector. ActiveMQ does not show its cache, so only a connected consumer is proof.
func (m *mover) findUnselected(target *brokerState) {
	m.unselected = map[string]string{}
	for q, list := range m.plan.cached {
		connected := target.selecting[activeMQName(q)]
		if m.to.isQuorate() || slices.Contains(connected, selectAll) {
			continue
		}
		var missing []string
		if json.Unmarshal([]byte(list), &missing) != nil {
			missing = []string{selectAll}
		}
		if missing = slices.DeleteFunc(missing, func(s string) bool { return slices.Contains(connected, s) }); len(missing) > 0 {
			m.unselected[q] = fmt.Sprintf("ActiveMQ has no consumer for its selectors %q: run this again while those consumers are connected there. "+
				"'quorate queue drop-selector' deletes an obsolete selector", missing)
		} else if len(connected) == 0 {
			m.unselected[q] = "its selectors are unknown: run this again while all its consumers are connected to ActiveMQ, or delete the queue if it is obsolete"
		}
	}
}

// awaitsSelectors reports whether a job must stay, and adds the reason to Plan.Left.
func (m *mover) awaitsSelectors(ctx context.Context, j *job) (waits bool, err error) {
	if len(m.unselected) == 0 {
		return false, nil
	}
	topics, err := m.topicsOfJobs(ctx, []*job{j})
	for _, q := range slices.Sorted(maps.Keys(m.unselected)) {
		if slices.ContainsFunc(topics, func(topic string) bool { return mayConsume(q, topic) }) {
			waits = true
			m.leave(Left{"scheduled messages", "some could miss the selectorAware queue://" + q + ", because " + m.unselected[q]})
		}
	}
	return waits, err
}
