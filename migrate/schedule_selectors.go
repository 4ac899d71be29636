package migrate

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/selector"
)

// selectAll represents the selector of a consumer that has none.
const selectAll = "TRUE"

// missingSelectors returns why a queue could miss any job at ActiveMQ, with a remedy, or "". A selectorAware virtual topic
// skips a queue without a matching selector. ActiveMQ does not show its cache, so only a connected consumer is proof.
func (m *mover) missingSelectors(q string) string {
	connected := m.selecting[activeMQName(q)]
	if slices.Contains(connected, selectAll) {
		return ""
	}
	var missing []string
	if list, ok := m.plan.cached[q]; ok && json.Unmarshal([]byte(list), &missing) != nil {
		missing = []string{selectAll}
	}
	if missing = slices.DeleteFunc(missing, func(s string) bool { return slices.Contains(connected, s) }); len(missing) > 0 {
		return fmt.Sprintf("ActiveMQ has no consumer for its selectors %q: run this again while all its consumers, not only those, are connected there. "+
			"'quorate queue drop-selector' deletes an obsolete selector", missing)
	}
	if len(connected) == 0 {
		return "its selectors are unknown: run this again while all its consumers are connected to ActiveMQ, or delete the queue if it is obsolete"
	}
	return ""
}

// awaitsSelectors reports whether a job must stay, and adds the reason to Plan.Left. Quorate's cache can lack the
// selector for an imported job, so some connected consumer must also select the job.
func (m *mover) awaitsSelectors(ctx context.Context, j *job) (waits bool, err error) {
	queues, kind := slices.Collect(maps.Keys(m.plan.cached)), "selectorAware"
	if len(m.plan.allQueues) > 0 && !j.typeKnown && m.from.isQuorate() { // release 0.3 reports neither types nor selectors
		queues, kind = slices.Clone(m.plan.allQueues), "possibly selectorAware"
	}
	if len(queues) == 0 || m.to.isQuorate() {
		return false, nil
	}
	topics, err := m.topicsOfJobs(ctx, []*job{j})
	queues = slices.DeleteFunc(queues, func(q string) bool {
		return !slices.ContainsFunc(topics, func(topic string) bool { return mayConsume(q, topic) })
	})
	if err != nil || len(queues) == 0 {
		return false, err
	}
	slices.Sort(queues)
	var connected []string
	for _, q := range queues {
		connected = append(connected, m.selecting[activeMQName(q)]...)
		if why := m.missingSelectors(q); why != "" {
			waits = true
			m.leave(Left{"scheduled messages", "some could miss the " + kind + " queue://" + q + ", because " + why})
		}
	}
	w, err := j.message(time.Now())
	delivered := func(name string) any {
		if name == propJob {
			return j.id
		} else if strings.HasPrefix(name, propScheduled) {
			return nil
		}
		return selectorValue(w, name)
	}
	selects := func(text string) bool {
		s, err := selector.Parse(text)
		return err == nil && s.Match(delivered)
	}
	if waits || err != nil || slices.ContainsFunc(connected, selects) {
		return waits, err
	}
	m.leave(Left{"scheduled messages", fmt.Sprintf("some match no consumer of the %s queues %q at ActiveMQ: "+
		"run this again while all their consumers are connected there, let the old broker deliver them first, or resend them there and use 'quorate job remove'", kind, queues)})
	return true, nil
}
