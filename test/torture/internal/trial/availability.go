package trial

import (
	"context"
	"sync"
	"time"
)

// maxHealthyGap is the time within which a healthy majority must confirm a send.
const maxHealthyGap = 5 * time.Second

// watchAvailability measures the gaps in the confirmations while a majority is healthy, until stop is
// called. Other gaps are no fault of the cluster: a long outage of one node and a lost disk of another
// leave no quorum for up to 90 seconds.
func (r *trial) watchAvailability() (stop func()) {
	ctx, cancel := context.WithCancel(r.ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		tick := time.NewTicker(50 * time.Millisecond)
		defer tick.Stop()
		for since := time.Now(); ctx.Err() == nil; <-tick.C {
			now := time.Now()
			if !r.world.MustServe() {
				since = now
			}
			gap := r.traffic.Gap(since, now)
			r.mu.Lock()
			r.state.HealthyGap = max(r.state.HealthyGap, gap)
			r.mu.Unlock()
			if gap >= maxHealthyGap {
				r.violation("a healthy majority has confirmed nothing for %v", maxHealthyGap)
				return
			}
		}
	})
	return func() {
		cancel()
		watcher.Wait()
	}
}
