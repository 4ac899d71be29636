package platform

import (
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Uptime reads a clock that never jumps and includes the time that the machine was suspended.
func Uptime() (time.Duration, error) { return uptime.now() }

var uptime = &bootClock{clocks: goClocks, boot: bootTime}

// clockTolerance is the shortest suspension that a bootClock notices.
const clockTolerance = 100 * time.Microsecond

// A bootClock computes CLOCK_BOOTTIME from Go's clocks, which need no system call. A suspension
// advances the wall clock but not the monotonic clock. The kernel is therefore asked only when the
// difference between those two has changed.
type bootClock struct {
	clocks func() (wall, monotonic time.Duration, ok bool)
	boot   func() (time.Duration, error)

	mu   sync.Mutex // held while asking the kernel
	last atomic.Pointer[clockOffsets]
}

// clockOffsets holds the differences between the monotonic clock and the other two.
type clockOffsets struct {
	wall, boot time.Duration
	exact      bool // otherwise boot may be too low, and the next reading measures it again
}

func (c *bootClock) now() (time.Duration, error) {
	wall, monotonic, ok := c.clocks()
	if !ok {
		return c.boot()
	}
	if o := c.last.Load(); o != nil && o.exact && (wall-monotonic-o.wall).Abs() < clockTolerance {
		return monotonic + o.boot, nil
	}
	return c.measure()
}

// measure asks the kernel for the time, and updates the offsets.
func (c *bootClock) measure() (time.Duration, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	earlier, _, _ := c.clocks()
	boot, err := c.boot()
	if err != nil {
		return 0, err
	}
	wall, monotonic, _ := c.clocks()
	next := &clockOffsets{wall: wall - monotonic, boot: boot - monotonic, exact: (wall - earlier).Abs() < clockTolerance}
	if o := c.last.Load(); o != nil {
		next.boot = max(next.boot, o.boot) // an error of measurement must not turn the clock back
	}
	c.last.Store(next)
	return monotonic + next.boot, nil
}

var started = time.Now()

// goClocks returns false in the virtual time of a test, which has no monotonic clock.
func goClocks() (wall, monotonic time.Duration, ok bool) {
	t := time.Now()
	return time.Duration(t.UnixNano()), t.Sub(started), t != t.Round(0)
}

func bootTime() (time.Duration, error) {
	// The call cannot block, so it bypasses the scheduler, which could otherwise wake a thread.
	var t unix.Timespec
	if _, _, errno := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&t)), 0); errno != 0 {
		return 0, errno
	}
	return time.Duration(t.Nano()), nil
}
