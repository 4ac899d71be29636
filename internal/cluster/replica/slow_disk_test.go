package replica

import (
	"strings"
	"testing"
	"time"
)

// putUntilHindered writes one batch at a time for at most d. It reports whether the leader has then
// blamed its disk.
func putUntilHindered(t *testing.T, c *cluster, l *host, d time.Duration) bool {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); <-time.After(100 * time.Millisecond) {
		if _, err := l.put(c.batch()); err != nil {
			t.Fatal(err)
		}
		if strings.HasPrefix(l.node.Status().Hindered, "slow disk") { // package node relies on these words
			return true
		}
	}
	return false
}

func (h *host) setFlushTime(d time.Duration) { h.disk.slow.Store(int64(d)) }

func TestLeaderJudgesItsDisk(t *testing.T) {
	const ms, down = time.Millisecond, -1
	for name, test := range map[string]struct {
		leader time.Duration
		slaves [2]time.Duration
		want   bool
	}{
		"slow leader":         {100 * ms, [2]time.Duration{ms, ms}, true},
		"below the watchdog":  {1500 * ms, [2]time.Duration{ms, ms}, true},
		"small difference":    {30 * ms, [2]time.Duration{ms, ms}, false},
		"equally slow":        {200 * ms, [2]time.Duration{100 * ms, 100 * ms}, false},
		"a slave is slow too": {100 * ms, [2]time.Duration{ms, 100 * ms}, false},
		"a slave is down":     {100 * ms, [2]time.Duration{ms, down}, false},
	} {
		t.Run(name, func(t *testing.T) {
			withLeader(t, func(t *testing.T, c *cluster, l *host) {
				c.converge()
				l.setFlushTime(test.leader)
				for i, h := range others(c, l) {
					if test.slaves[i] == down {
						h.kill(100)
					} else {
						h.setFlushTime(test.slaves[i])
					}
				}
				if got := putUntilHindered(t, c, l, 8*time.Second); got != test.want {
					t.Errorf("hindered: %v, want %v", got, test.want)
				}
			})
		})
	}
}

func TestShortStallsDoNotAddUp(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		for _, flush := range []time.Duration{time.Second, 0, time.Second, 0, time.Second} {
			if l.setFlushTime(flush); putUntilHindered(t, c, l, 3*time.Second) {
				t.Fatal(l.node.Status().Hindered)
			}
		}
	})
}

func TestSlowSlaveIsNotChosen(t *testing.T) {
	for i := range 2 {
		withLeader(t, func(t *testing.T, c *cluster, l *host) {
			slow, fast := others(c, l)[i], others(c, l)[1-i]
			slow.setFlushTime(100 * time.Millisecond)
			putUntilHindered(t, c, l, time.Second)
			c.converge()
			for _, p := range fast.node.Status().Peers {
				if p.Slow != (p.ID == slow.node.Status().ID) {
					t.Errorf("%s: slow %v with a flush time of %v", p.MemberName, p.Slow, p.Flush)
				}
			}
			if err := l.node.HandOver(t.Context()); err != nil || c.leader() != fast {
				t.Errorf("%s leads, want %s: %v", c.leader().name, fast.name, err)
			}
		})
	}
}

func TestIdleLeaderForgetsASlowDisk(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		if l.setFlushTime(100 * time.Millisecond); !putUntilHindered(t, c, l, 8*time.Second) {
			t.Fatal("the disk is not reported")
		}
		l.setFlushTime(0)
		if <-time.After(verdictAge + slowPeriod); l.node.Status().Hindered != "" {
			t.Error(l.node.Status().Hindered)
		}
	})
}

// The first write after a long idle time is judged without the slow writes before that time.
func TestOldWritesDoNotRenewTheVerdict(t *testing.T) {
	for own, slow := range map[time.Duration]bool{time.Millisecond: false, 300 * time.Millisecond: true} {
		var r diskRace
		var now time.Duration
		write := func(own time.Duration) {
			r.appended(1, now)
			r.others = time.Millisecond
			now += own
			r.flushed(1, now)
		}
		for r.verdict == "" || r.step.entries == 0 {
			write(300 * time.Millisecond)
		}
		now += time.Hour
		if write(own); (r.hindered(now) != "") != slow {
			t.Errorf("after a write of %v, the verdict is %q", own, r.hindered(now))
		}
	}
}
