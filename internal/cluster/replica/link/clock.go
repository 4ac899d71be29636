package link

import (
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/platform"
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
