package node

import (
	"context"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
)

// pollTimeout limits each wait for a condition. Only a failing test reaches it.
const pollTimeout = 2 * time.Minute

// poll calls done until it returns true. It returns false after pollTimeout.
func poll(t testing.TB, done func() bool) bool {
	ctx, cancel := context.WithTimeout(t.Context(), pollTimeout)
	defer cancel()
	for pause := 2 * time.Millisecond; !done(); pause = min(2*pause, 50*time.Millisecond) {
		if timing.Sleep(ctx, pause) != nil {
			return false
		}
	}
	return true
}

// eventually is like poll, but fails the test after pollTimeout.
func eventually(t testing.TB, what string, done func() bool) {
	t.Helper()
	if !poll(t, done) {
		t.Fatalf("timed out waiting until %s", what)
	}
}
