package link

import (
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
)

func TestRunningClockOmitsPauses(t *testing.T) {
	var now time.Duration
	c := runningClock{source: func() time.Duration { return now }}
	for _, step := range []struct{ passes, want time.Duration }{
		{100 * time.Millisecond, 100 * time.Millisecond},
		{time.Hour, timing.Pause},
		{timing.Pause / 2, timing.Pause / 2},
	} {
		before := c.now()
		if now += step.passes; c.now()-before != step.want {
			t.Errorf("%v counted as %v, want %v", step.passes, c.now()-before, step.want)
		}
	}
}
