package load

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
)

// How long the master's queue depths may take to match the clients' records, and how often they are
// polled.
const (
	depthTimeout  = 15 * time.Second
	depthInterval = 300 * time.Millisecond
)

// checkEmpty checks that the master reports no pending messages. It is called after all messages
// have been consumed.
func (s *Streams) checkEmpty(ctx context.Context) []string {
	return s.pollDepths(ctx, func(pending map[string]uint64) (bad []string) {
		for name, n := range pending {
			if n > 0 && (strings.Contains(name, "lab.") || strings.HasSuffix(name, "/"+dlqName)) {
				bad = append(bad, fmt.Sprintf("depth: %s holds %d messages according to the master, but all messages were consumed", name, n))
			}
		}
		return bad
	})
}

// checkIdleDepths checks the depths that the master reports for queues without active consumers.
// Each depth must match the number of confirmed messages.
func (s *Streams) checkIdleDepths(ctx context.Context) []string {
	return s.pollDepths(ctx, func(pending map[string]uint64) (bad []string) {
		for _, f := range s.flows {
			for i, r := range f.runs {
				if !r.plan.Idle {
					continue
				}
				least, most := f.histories[i].Depth()
				queue := "queue://" + strings.TrimPrefix(r.plan.Queues[0], "/queue/")
				if n := int(pending[queue]); n < least || n > most {
					bad = append(bad, fmt.Sprintf("depth: %s holds %d messages according to the master, want %d to %d", queue, n, least, most))
				}
			}
		}
		return bad
	})
}

// pollDepths polls the master's queue depths until check finds no violation or the timeout expires.
// It returns the violations of the last poll that the timeout did not interrupt.
func (s *Streams) pollDepths(ctx context.Context, check func(map[string]uint64) []string) []string {
	if s.traffic.Depths == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, min(depthTimeout, s.traffic.Patience))
	defer cancel()
	var bad []string
	for {
		pending, err := s.traffic.Depths(ctx)
		switch {
		case err == nil:
			if bad = check(pending); len(bad) == 0 {
				return nil
			}
		case bad == nil || ctx.Err() == nil:
			bad = []string{fmt.Sprintf("depth: cannot get the queue depths from the master: %v", err)}
		}
		if timing.Sleep(ctx, depthInterval) != nil {
			return bad
		}
	}
}
