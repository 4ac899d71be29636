package platform

import (
	"testing"
	"testing/synctest"
	"time"
)

// A machine has the three clocks of Linux.
type machine struct {
	wall, monotonic, boot time.Duration
	calls                 int
	afterCall             func() // runs once, between the system call and the next reading
}

func (m *machine) run(d time.Duration)     { m.monotonic += d; m.suspend(d) }
func (m *machine) suspend(d time.Duration) { m.wall, m.boot = m.wall+d, m.boot+d }

func (m *machine) clock() *bootClock {
	return &bootClock{
		clocks: func() (time.Duration, time.Duration, bool) { return m.wall, m.monotonic, true },
		boot: func() (time.Duration, error) {
			boot, after := m.boot, m.afterCall
			if m.calls, m.afterCall = m.calls+1, nil; after != nil {
				after()
			}
			return boot, nil
		},
	}
}

// readOnce checks that a disturbed reading makes one system call, and returns a time during the reading.
func readOnce(t *testing.T, m *machine, c *bootClock) {
	t.Helper()
	before := m.boot
	if got, err := c.now(); err != nil || got < before || got > m.boot || m.calls != 1 {
		t.Fatalf("got %v, %v and %d system calls, want a time from %v to %v and one call", got, err, m.calls, before, m.boot)
	}
}

func TestBootClock(t *testing.T) {
	m := &machine{wall: 1000 * time.Hour, boot: time.Hour}
	c := m.clock()
	for _, step := range []struct {
		name  string
		event func()
		calls int
	}{
		{"the first reading", func() {}, 1},
		{"a minute of running", func() { m.run(time.Minute) }, 0},
		{"a long suspension", func() { m.suspend(time.Hour) }, 1},
		{"a short suspension", func() { m.suspend(clockTolerance) }, 1},
		{"a later date", func() { m.wall += time.Hour }, 1},
		{"an earlier date", func() { m.wall -= 2 * time.Hour }, 1},
		{"a suspension and an earlier date", func() { m.suspend(time.Second); m.wall -= time.Minute }, 1},
		{"a slow measurement", func() {
			m.suspend(time.Second)
			m.afterCall = func() { m.run(time.Second) }
			readOnce(t, m, c)
		}, 2},
		{"a suspension during a measurement", func() {
			m.wall += time.Hour
			m.afterCall = func() { m.suspend(time.Second) }
			readOnce(t, m, c)
		}, 2},
		{"a small error of measurement", func() { m.wall += time.Hour; m.afterCall = func() { m.run(clockTolerance / 2) } }, 1},
	} {
		m.calls = 0
		step.event()
		if got, err := c.now(); err != nil || got != m.boot || m.calls != step.calls {
			t.Fatalf("after %s: got %v, %v and %d system calls, want %v and %d", step.name, got, err, m.calls, m.boot, step.calls)
		}
	}
}

func TestUptimeFollowsTheKernel(t *testing.T) {
	check := func(t *testing.T) {
		before, _ := bootTime()
		got, err := Uptime()
		after, _ := bootTime()
		if err != nil || got < before-clockTolerance || got > after {
			t.Errorf("got %v and %v, want a time from %v to %v", got, err, before, after)
		}
	}
	check(t)
	synctest.Test(t, check)
	check(t)
}
