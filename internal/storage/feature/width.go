package feature

import "sync/atomic"

// maxTargets is store.MaxTargets, the number of targets that fit into one operation of the log.
const maxTargets = 16 << 10

var lowered atomic.Int32

// Width returns the number of stored copies above which a message needs WideFanOut.
func Width() int {
	if n := lowered.Load(); n > 0 {
		return int(n)
	}
	return maxTargets
}

// LowerWidth lets a test reach WideFanOut with a few subscriptions. It affects the whole process.
func LowerWidth(n int) (restore func()) {
	before := lowered.Swap(int32(n))
	return func() { lowered.Store(before) }
}
