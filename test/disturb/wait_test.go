package disturb

import (
	"context"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
)

// startLimit bounds each wait that must succeed. It suits a busy machine.
const startLimit = 3 * time.Minute

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// within reports whether cond becomes true within the limit.
func within(ctx context.Context, limit time.Duration, cond func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for !cond() {
		if timing.Sleep(ctx, 50*time.Millisecond) != nil {
			return false
		}
	}
	return true
}

// require ends the test unless cond becomes true.
func require(ctx context.Context, t *testing.T, what string, cond func() bool) {
	t.Helper()
	if !within(ctx, startLimit, cond) {
		t.Fatalf("timed out waiting until %s", what)
	}
}
