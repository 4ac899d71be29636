package broker

import "sync/atomic"

// collected is the value of lastUse.used after the destination was deleted as inactive.
const collected = -1

// useResolution is the resolution of lastUse in milliseconds. A use within this time of the
// recorded one is not written.
const useResolution = 1000

// A lastUse records when a destination was last used. It lets the collector delete an inactive
// destination, and prevents new uses during the deletion.
type lastUse struct{ used atomic.Int64 } // milliseconds since 1970, or collected

// use records a use. It reports false if the destination was collected. The caller must then look
// the destination up again, which creates a new one.
func (l *lastUse) use(now int64) bool {
	for {
		last := l.used.Load()
		if last == collected {
			return false
		}
		if now-last < useResolution || l.used.CompareAndSwap(last, now) {
			return true
		}
	}
}

// ended reports whether the destination has been collected.
func (l *lastUse) ended() bool { return l.used.Load() == collected }

// idle reports whether the last use was no later than the given time.
func (l *lastUse) idle(then int64) bool {
	last := l.used.Load()
	return last != collected && last <= then
}

// end marks the destination as collected if its last use was no later than the given time, and
// reports whether it did.
func (l *lastUse) end(then int64) bool {
	last := l.used.Load()
	return last != collected && last <= then && l.used.CompareAndSwap(last, collected)
}

// begin marks a new or restored destination as used at now.
func (l *lastUse) begin(now int64) { l.used.Store(now) }
