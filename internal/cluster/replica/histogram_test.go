package replica

import (
	"testing"
	"time"
)

// TestBuckets checks that bucket counts are cumulative, and that a duration above all bounds counts
// only toward the total.
func TestBuckets(t *testing.T) {
	var h Histogram
	for _, d := range []time.Duration{-time.Second, 100 * time.Microsecond, 101 * time.Microsecond, time.Second, time.Hour} {
		h.Add(d)
	}
	c := h.Look()
	last := len(HistogramBounds) - 1
	if c.Up[0] != 2 || c.Up[1] != 3 || c.Up[last] != 4 || c.Count != 5 {
		t.Errorf("%+v", c)
	}
	if want := time.Hour + time.Second + 201*time.Microsecond; c.Sum != want {
		t.Errorf("sum %s, want %s", c.Sum, want)
	}
}
