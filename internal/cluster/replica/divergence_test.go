package replica

import (
	"errors"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/memdisk"
)

// A slave returns to a disk snapshot and elects a leader with a lagging node. The former leader has
// the only copy of some entries.
func TestDivergedNodeKeepsItsData(t *testing.T) {
	for name, tc := range map[string]struct{ restarts, later int }{
		"longer log": {0, 1}, "needs a snapshot": {0, 150}, "repeated term": {1, 20}, "higher term": {3, 1},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 3, func(t *testing.T, c *cluster) {
				for _, h := range c.hosts {
					h.tweak = func(cfg *Config) { cfg.Limits.SegmentBytes, cfg.Limits.LogBytes = 2048, 2048 }
				}
				c.bootstrap()
				c.confirm(3)
				c.converge()
				former := c.leader()
				reverted, lagging := others(c, former)[0], others(c, former)[1]
				common := former.toy.snapshot().Index
				lagging.close()
				copied := reverted.mem.Cut(memdisk.Loss{})
				for range tc.restarts {
					former.restart()
					<-time.After(leaseDuration) // the other node may lead, and has not noticed the restart yet
					c.confirm(1)
					c.converge()
				}
				c.confirm(10)
				c.converge()
				c.closeAll()
				want, _ := wal.Verify(former.mem, "/node/log")

				former.ownChecker, c.checker, reverted.mem = c.checker, newChecker(), copied
				reverted.start()
				lagging.start()
				c.confirm(tc.later)
				<-time.After(2 * time.Second)
				l := c.leader()
				term := l.node.Status().Term
				former.start()
				c.eventually("the master reports the divergence", func() bool {
					return slices.ContainsFunc(l.node.Status().Peers, func(p PeerStatus) bool { return p.Diverged })
				})
				if now := l.node.Status().Term; now != term {
					t.Errorf("the term went from %d to %d", term, now)
				}
				map[bool]*host{true: lagging, false: reverted}[l == reverted].close()
				if _, err := l.put(c.batch()); err == nil {
					t.Error("the diverged node counts toward a confirmation")
				}
				c.closeAll()
				refused := former.refusesDowngrade()
				if former.start(); !refused || !former.refusesDowngrade() {
					t.Error("the diverged store has no guard")
				}
				if st := former.node.Status(); !errors.Is(st.Failed, ErrDiverged) || st.LastIndex != want.Last || st.LastTerm != want.Term {
					t.Errorf("after a restart: %+v", st)
				}
				if got, diverged, err := Diverged(former.mem, "/node"); got != common || !diverged || err != nil {
					t.Errorf("Diverged = %d, %t, %v; the last common entry is %d", got, diverged, err, common)
				}
			})
		})
	}
}

func FuzzClaim(f *testing.F) {
	f.Add(claim{3, 4, history{{1, 0, 1, 1}, {2, 7, 2, 9}}, history{{3, 8, 10, 10}}}.encode()[1:])
	f.Fuzz(func(t *testing.T, b []byte) {
		c, ok := decodeClaim(b)
		if again, _ := decodeClaim(c.encode()[1:]); ok && !reflect.DeepEqual(again, c) {
			t.Errorf("%+v is not %+v", again, c)
		}
		i, x := c.committed.compare(c.log)
		if j, y := c.log.compare(c.committed); i != j || x != y {
			t.Errorf("the comparison of %+v is not symmetric", c)
		}
	})
}
