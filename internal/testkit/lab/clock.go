package lab

import (
	"sync/atomic"
	"time"
	"unsafe"
)

// A Clock shows the time on the wall, moved by as much as it was set to.
type Clock struct{ offset atomic.Int64 }

// Set moves the clock from the true time, not from where it stood.
func (c *Clock) Set(offset time.Duration) { c.offset.Store(int64(offset)) }

// Now gives the time. As on a machine whose clock was set, the monotonic part has
// not moved: what is measured across a jump is right.
func (c *Clock) Now() time.Time { return shiftWall(time.Now(), time.Duration(c.offset.Load())) }

// jump moves the time on the wall alone. Package time has no way to make such a
// value, so the bits are written [time.Time]: from the left a 1 for "has a
// monotonic part", 33 of seconds, 30 of nanoseconds.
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
