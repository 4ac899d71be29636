package trial

import (
	"context"
	"maps"
	"slices"
	"time"
)

// surveyed is how long each fault of a survey lasts: longer than it takes a
// cluster to see it and to elect another master.
const surveyDuration = 5 * time.Second

// survey does each fault by itself, so many times, with the cluster whole before
// each, and books the longest time without a confirmed send.
func (r *trial) survey() {
	for range r.Survey {
		for _, f := range r.nemesis.Faults {
			if r.ctx.Err() != nil || r.Failed() {
				return
			}
			r.phase(f.Name)
			ctx, cancel := context.WithTimeout(r.ctx, recoveryTimeout)
			err := r.world.Whole(ctx)
			cancel()
			if err != nil && r.ctx.Err() == nil {
				r.violation("before %s: %v", f.Name, err)
				return
			}
			from := time.Now()
			r.nemesis.Survey(r.ctx, f, surveyDuration)
			gap := r.awaitRecovery(from, f.Name)
			r.recordRound([]string{f.Name}, gap)
			r.mu.Lock()
			r.state.Gaps = appendTime(r.state.Gaps, f.Name, gap)
			r.mu.Unlock()
		}
	}
}

// with gives a copy of times by fault, with one more. The one before may be on its
// way to the screen.
func appendTime(times map[string][]time.Duration, fault string, took time.Duration) map[string][]time.Duration {
	all := maps.Clone(times)
	if all == nil {
		all = map[string][]time.Duration{}
	}
	all[fault] = append(slices.Clone(all[fault]), took)
	return all
}
