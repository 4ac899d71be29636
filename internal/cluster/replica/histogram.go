package replica

import (
	"sync/atomic"
	"time"
)

// This file counts durations in fixed buckets, for monitoring systems that need more than
// an average.

// HistogramBounds are the inclusive upper bounds of the buckets. A duration above the last bound counts only
// toward the total.
var HistogramBounds = [...]time.Duration{
	100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond,
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond,
	10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond,
	100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond,
	time.Second, 2500 * time.Millisecond, 10 * time.Second,
}

// A Histogram counts durations. The zero value is ready to use, and it is safe for concurrent use.
type Histogram struct {
	buckets [len(HistogramBounds) + 1]atomic.Uint64
	sum     atomic.Int64
}

// Add counts a duration.
func (h *Histogram) Add(d time.Duration) {
	i := 0
	for i < len(HistogramBounds) && d > HistogramBounds[i] {
		i++
	}
	h.buckets[i].Add(1)
	h.sum.Add(int64(max(d, 0)))
}

// HistogramCounts is a snapshot of a Histogram.
type HistogramCounts struct {
	Up    [len(HistogramBounds)]uint64 // cumulative: Up[i] is the number of durations of at most Bounds[i]
	Count uint64                       // total number of durations
	Sum   time.Duration
}

// Look returns a snapshot of the counts.
func (h *Histogram) Look() (c HistogramCounts) {
	for i := range h.buckets {
		c.Count += h.buckets[i].Load()
		if i < len(HistogramBounds) {
			c.Up[i] = c.Count
		}
	}
	c.Sum = time.Duration(h.sum.Load())
	return c
}
