package load

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// TestInterruptedPollKeepsViolations lets the timeout expire during the second poll.
func TestInterruptedPollKeepsViolations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		polls := 0
		s := &Streams{traffic: Traffic{Patience: time.Minute, Depths: func(ctx context.Context) (map[string]uint64, error) {
			if polls++; polls == 1 {
				return nil, nil
			}
			<-ctx.Done()
			return nil, ctx.Err()
		}}}
		want := []string{"wrong depth"}
		if got := s.pollDepths(t.Context(), func(map[string]uint64) []string { return want }); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
