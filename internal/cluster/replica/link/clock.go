package link

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/base/timing"
)

var clock atomic.Pointer[func() time.Duration]

// Now returns a monotonic time that includes time during which the machine was suspended [M8]. Its
// zero point is arbitrary.
func Now() time.Duration {
	if f := clock.Load(); f != nil {
		return (*f)()
	}
	t, err := platform.Uptime()
	if err != nil {
		panic("link: the machine has no clock that counts suspended time: " + err.Error())
	}
	return t
}

// SetClock replaces the clock of Now, for tests in virtual time. A nil f restores the real clock.
func SetClock(f func() time.Duration) {
	if f == nil {
		clock.Store(nil)
		return
	}
	clock.Store(&f)
}

// A runningClock measures the time in which the process has run. It leaves out most of each pause, because a peer that
// was paused at the same time has not been silent.
type runningClock struct {
	source func() time.Duration

	mu          sync.Mutex
	last, total time.Duration
}

func (c *runningClock) now() time.Duration {
	now := c.source()
	c.mu.Lock()
	defer c.mu.Unlock()
	if now > c.last {
		c.total, c.last = c.total+min(now-c.last, timing.Pause), now
	}
	return c.total
}

// run reads the clock until ctx is done, so that only a pause leaves a long gap between two readings.
func (c *runningClock) run(ctx context.Context) {
	for timing.Sleep(ctx, timing.Pause/2) == nil {
		c.now()
	}
}
