package replica

import (
	"testing"
	"time"
)

// Time during which the process was paused does not count against the disk.
func TestAppendTimer(t *testing.T) {
	w := appendTimer{every: time.Second, lastCheck: 100 * time.Second}
	for i, c := range []struct{ now, since, age time.Duration }{
		{101 * time.Second, 0, 0},
		{102 * time.Second, 101500 * time.Millisecond, 500 * time.Millisecond},
		{103 * time.Second, 101500 * time.Millisecond, 1500 * time.Millisecond},
		{200 * time.Second, 101500 * time.Millisecond, 3500 * time.Millisecond}, // the process was paused
		{201 * time.Second, 101500 * time.Millisecond, 4500 * time.Millisecond},
		{202 * time.Second, 201 * time.Second, time.Second}, // another append
		{300 * time.Second, 202 * time.Second, 2 * time.Second},
		{301 * time.Second, 0, 0},
	} {
		if age := w.update(c.now, int64(c.since)); age != c.age {
			t.Errorf("update %d: %v, want %v", i, age, c.age)
		}
	}
}
