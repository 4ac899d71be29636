package load

import (
	"testing"
	"testing/synctest"
	"time"
)

// The rate is kept on average, and a pause is not made up for.
func TestPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // where no time passes
		p := newPacer(1000)
		var last time.Duration
		for range 2000 {
			last = p.wait(1)
		}
		if last < 1500*time.Millisecond || last > 2*time.Second {
			t.Errorf("the last of 2000 messages is to wait for %v", last)
		}
		p.next = time.Now().Add(-time.Hour)
		for range 1000 {
			last = p.wait(1)
		}
		if last < 500*time.Millisecond {
			t.Errorf("1000 messages after a pause are sent within %v", last)
		}
		if d := newPacer(0).wait(1); d != 0 {
			t.Errorf("without a rate one waits for %v", d)
		}
	})
}
