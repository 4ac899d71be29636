package node

import (
	"strings"
	"testing"
	"time"
)

func TestSlowMasterRule(t *testing.T) {
	s := newPreferenceScene()
	s.b.Flush, s.c.Flush = 2*time.Millisecond, time.Millisecond
	var rule slowMasterRule
	loss := ""
	expect := func(now time.Duration, to, delay string) {
		t.Helper()
		d := rule.decide(&s.st, func() string { return loss }, now)
		if d.transferTo != to || !strings.Contains(d.delay, delay) || delay == "" && d.delay != "" {
			t.Errorf("at %v: %+v, want the target %q and the delay %q", now, d, to, delay)
		}
	}
	expect(0, "", "")
	s.st.Hindered, loss = "slow disk", "would discard"
	expect(0, "", "would discard")
	loss = ""
	expect(0, "c", "")
	expect(slowMasterInterval-1, "", "last attempt")
	s.c.Slow = true
	expect(slowMasterInterval, "b", "")
	s.b.Edge.Draining = true
	expect(2*slowMasterInterval, "", "no slave")
}

func TestMasterWithWrongClockHandsOver(t *testing.T) {
	s := newPreferenceScene()
	s.st.WrongClock, s.b.Unfit = "wrong clock", true
	var rule slowMasterRule
	for _, c := range []struct {
		now time.Duration
		to  string
	}{{0, "c"}, {wrongClockInterval - 1, ""}, {wrongClockInterval, "c"}} {
		if d := rule.decide(&s.st, func() string { return "" }, c.now); d.transferTo != c.to {
			t.Errorf("at %v: %+v, want the target %q", c.now, d, c.to)
		}
	}
}

func TestPreferredNodeWithSlowDiskWaits(t *testing.T) {
	s := newPreferenceScene()
	s.b.Slow = true
	if to, _ := s.run(time.Hour); to != "" || !strings.Contains(s.delay, "disk is slow") {
		t.Errorf("target %q, delay %q", to, s.delay)
	}
}

func TestPreferredNodeWaitsAfterLeavingItsSlowDisk(t *testing.T) {
	s := newPreferenceScene()
	s.b.Unfit, s.b.WhyUnfit = true, "slow disk: a log write took 151ms"
	s.run(ineligibleFor)
	s.b.Unfit, s.b.WhyUnfit = false, ""
	s.expect(t, "b", slowMasterInterval-time.Second)
}

// A disk with short flushes of small writes can still be too slow for a large handover.
func TestSlowDiskPassesOnOnlySmallBacklogs(t *testing.T) {
	for _, c := range []struct {
		hindered string
		size     int64
		refused  bool
	}{{"", 50 << 20, false}, {"slow disk", 50 << 20, true}, {"slow disk", bytesPerFlush, false}} {
		st := &newPreferenceScene().st
		st.Flush, st.Hindered = 80*time.Millisecond, c.hindered
		if loss := describeLoss(st, func() (int64, bool) { return c.size, true }); (loss != "") != c.refused {
			t.Errorf("%+v: the loss is %q", c, loss)
		}
	}
}
