package replica

import (
	"testing"
	"time"

	"github.com/quorate/quorate/internal/liveness"
)

func TestSlaveThatFallsBehindIsNotCurrent(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		slow, healthy := others(c, l)[0], others(c, l)[1]
		c.eventually("the slaves are current", func() bool { return slow.node.Current() && healthy.node.Current() })
		slow.setFlushTime(4 * liveness.MaxLag)
		for range 12 {
			if _, err := l.put(c.batch()); err != nil {
				t.Fatal(err)
			}
			if !l.node.Current() || !healthy.node.Current() {
				t.Error("a node that keeps up is not current")
			}
			<-time.After(liveness.MaxLag / 10)
		}
		if slow.node.Current() {
			t.Errorf("the slave is current at entry %d of %d", slow.node.Status().Applied, l.node.Status().Applied)
		}
		slow.setFlushTime(0)
		c.eventually("the slave is current again", slow.node.Current)
	})
}
