package replica

import (
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
)

func TestSlaveThatFallsBehindIsNotCurrent(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		slow, healthy := others(c, l)[0], others(c, l)[1]
		c.eventually("the slaves are current", func() bool { return slow.node.Current() && healthy.node.Current() })
		slow.setFlushTime(4 * timing.MaxLag)
		for range 12 {
			if _, err := l.put(c.batch()); err != nil {
				t.Fatal(err)
			}
			if !l.node.Current() || !healthy.node.Current() {
				t.Error("a node that keeps up is not current")
			}
			<-time.After(timing.MaxLag / 10)
		}
		if slow.node.Current() {
			t.Errorf("the slave is current at entry %d of %d", slow.node.Status().Applied, l.node.Status().Applied)
		}
		slow.setFlushTime(0)
		c.eventually("the slave is current again", slow.node.Current)
	})
}

// The reports arrive as late as the entries, so the slave always has every entry that it knows of.
func TestSlaveWithDelayedReportsIsNotCurrent(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		slow := others(c, l)[0]
		c.eventually("the slave is current", slow.node.Current)
		const step = timing.MaxLag / 10
		for d := step; d <= 3*timing.MaxLag; d += step { // a sudden delay would look like a lost leader
			c.net.Delay(l.name, slow.name, d, d)
			<-time.After(2 * step)
		}
		if slow.node.Current() {
			t.Error("the slave is still current")
		}
		c.net.Delay(l.name, slow.name, 0, 0)
		c.eventually("the slave is current again", slow.node.Current)
	})
}

// A paused leader keeps its role for a moment, although it may have a successor.
func TestLeaderWithoutLeaseIsNotCurrent(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		l.node.lease.suspend()
		c.eventually("the lease lapses", l.node.LeaseLapsed)
		if l.node.Current() {
			t.Error("the leader is still current")
		}
	})
}
