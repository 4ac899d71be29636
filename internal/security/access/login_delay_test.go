package access

import (
	"fmt"
	"testing"
	"time"
)

// Each failure from an address increases its delay, up to a limit, and decays over time. Other
// addresses are not affected.
func TestFailures(t *testing.T) {
	var f Failures
	now := time.Unix(0, 0)
	const first = minDelay
	for i, want := range []time.Duration{first, first, first, first, first, 2 * first, 4 * first, 8 * first, 16 * first, maxDelay, maxDelay} {
		if got := f.Add(fmt.Sprintf("10.1.2.3:%d", 1000+i), now); got != want {
			t.Errorf("failure %d takes %v, want %v", i+1, got, want)
		}
	}
	if !f.Suspect("10.1.2.3:1", now) || f.Suspect("10.1.2.4:1", now) {
		t.Error("Suspect reports the wrong address")
	}
	if got := f.Add("10.1.2.4:1", now); got != minDelay {
		t.Errorf("the delay for another address is %v", got)
	}
	if got := f.Add("10.1.2.3:1", now.Add(time.Hour)); got != minDelay {
		t.Errorf("the delay after an hour is %v", got)
	}
	f.Add("[2001:db8::1]:1", now)
	if !f.Suspect("[2001:db8::2]:1", now) || f.Suspect("[2001:db8:0:1::1]:1", now) {
		t.Error("IPv6 addresses are not grouped by /64 network")
	}
}

// The number of tracked addresses is bounded.
func TestFailuresAreBounded(t *testing.T) {
	var f Failures
	now := time.Unix(0, 0)
	for i := range 3 * maxSources {
		f.Add(fmt.Sprintf("10.%d.%d.%d:1", i>>16, i>>8&255, i&255), now)
	}
	if len(f.sources) > maxSources {
		t.Errorf("%d addresses are tracked", len(f.sources))
	}
}
