package trial

import (
	"context"
	"maps"
	"slices"
	"time"
)

// surveyDuration is the duration of each fault in a survey. It is long enough for a cluster to
// detect the fault and elect another master.
const surveyDuration = 5 * time.Second

// survey injects each fault alone, Survey times, and records the longest time without a confirmed
// send. Before each fault it waits until all voters are connected.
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

// appendTime returns a copy of times with one more entry for a fault. The original may still be in
// use by a report.
func appendTime(times map[string][]time.Duration, fault string, took time.Duration) map[string][]time.Duration {
	all := maps.Clone(times)
	if all == nil {
		all = map[string][]time.Duration{}
	}
	all[fault] = append(slices.Clone(all[fault]), took)
	return all
}
