package store

import "sync/atomic"

var loweredWidth atomic.Int32

// Width returns the number of targets above which a message needs several operations.
func Width() int {
	if n := loweredWidth.Load(); n > 0 {
		return int(n)
	}
	return MaxTargets
}

// LowerWidth lets a test reach a wide fan-out with a few subscriptions. It affects the whole process.
func LowerWidth(n int) (restore func()) {
	before := loweredWidth.Swap(int32(n))
	return func() { loweredWidth.Store(before) }
}
