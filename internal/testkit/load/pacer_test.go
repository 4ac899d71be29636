package load

import (
	"testing"
	"testing/synctest"
	"time"
)

// The pacer keeps the average rate and does not catch up after a pause.
func TestPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // the fake clock does not advance
		p := newPacer(1000)
		var last time.Duration
		for range 2000 {
			last = p.wait(1)
		}
		if last < 1500*time.Millisecond || last > 2*time.Second {
			t.Errorf("the wait for the last of 2000 messages is %v, want 1.5 s to 2 s", last)
		}
		p.next = time.Now().Add(-time.Hour)
		for range 1000 {
			last = p.wait(1)
		}
		if last < 500*time.Millisecond {
			t.Errorf("1000 messages after a pause are sent within %v", last)
		}
		if d := newPacer(0).wait(1); d != 0 {
			t.Errorf("the wait without a rate limit is %v, want 0", d)
		}
	})
}
