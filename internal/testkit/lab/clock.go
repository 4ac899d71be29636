package lab

import (
	"sync/atomic"
	"time"
	"unsafe"
)

// A Clock returns the wall clock time plus an adjustable offset.
type Clock struct{ offset atomic.Int64 }

// Set sets the offset from the real time. Offsets do not accumulate.
func (c *Clock) Set(offset time.Duration) { c.offset.Store(int64(offset)) }

// Now returns the adjusted time. As on a machine whose clock was set, the monotonic reading is not
// affected, so durations measured across an adjustment are correct.
func (c *Clock) Now() time.Time { return shiftWall(time.Now(), time.Duration(c.offset.Load())) }

// shiftWall changes the wall clock reading of t and keeps its monotonic reading. Package time
// cannot construct such a value, so shiftWall writes the bits of [time.Time] directly. From the
// most significant bit, they are a 1 for "has a monotonic reading", 33 bits of seconds and 30 bits
// of nanoseconds.
func shiftWall(t time.Time, by time.Duration) time.Time {
	wall := (*uint64)(unsafe.Pointer(&t))
	const nanoseconds = 1<<30 - 1
	ns := int64(*wall&nanoseconds) + int64(by%time.Second)
	seconds := int64(by / time.Second)
	switch {
	case ns < 0:
		ns, seconds = ns+int64(time.Second), seconds-1
	case ns >= int64(time.Second):
		ns, seconds = ns-int64(time.Second), seconds+1
	}
	*wall = (*wall&^nanoseconds | uint64(ns)) + uint64(seconds)<<30
	return t
}
