package load

import (
	"context"
	"fmt"
	"strings"
	"time"
)

// How long a report may take to agree with what clients know, and how often it
// is asked for.
const (
	depthTimeout  = 15 * time.Second
	depthInterval = 300 * time.Millisecond
)

// depths compares what the master reports with what clients know: all that was
// sent has been taken, so nothing may be pending.
func (s *Streams) checkEmpty(ctx context.Context) []string {
	return s.pollDepths(ctx, func(pending map[string]uint64) (bad []string) {
		for name, n := range pending {
			if n > 0 && (strings.Contains(name, "lab.") || strings.HasSuffix(name, "/"+dlqName)) {
				bad = append(bad, fmt.Sprintf("depth: %s is reported to hold %d messages, and its consumers have taken everything", name, n))
			}
		}
		return bad
	})
}

// waiting does the same for the queues that nobody has consumed from, where as
// many must wait as were confirmed.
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
					bad = append(bad, fmt.Sprintf("depth: %s is reported to hold %d messages, and there must be %d to %d", queue, n, least, most))
				}
			}
		}
		return bad
	})
}

// agree asks the master for its depths until nothing is wrong with them, for a
// while.
func (s *Streams) pollDepths(ctx context.Context, check func(map[string]uint64) []string) []string {
	if s.traffic.Depths == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, min(depthTimeout, s.traffic.Patience))
	defer cancel()
	for {
		pending, err := s.traffic.Depths(ctx)
		var bad []string
		if err == nil {
			if bad = check(pending); len(bad) == 0 {
				return nil
			}
		}
		pause(ctx, depthInterval)
		if ctx.Err() != nil {
			if err != nil {
				bad = append(bad, fmt.Sprintf("depth: the master does not report: %v", err))
			}
			return bad
		}
	}
}
