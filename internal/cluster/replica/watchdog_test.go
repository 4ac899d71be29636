package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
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

// [M13] A leader waits for its disk, and keeps its term, unless other nodes can do better.
func TestSlowFlushWithoutBetterNode(t *testing.T) {
	const short, long = 3 * time.Second, 25 * time.Second
	for name, c := range map[string]struct {
		nodes   int
		flush   time.Duration
		prepare func(slaves []*host, flush time.Duration)
	}{
		"standalone": {1, long, func([]*host, time.Duration) {}},
		"shared disk": {3, long, func(slaves []*host, flush time.Duration) {
			for _, h := range slaves {
				h.disk.slow.Store(int64(flush - 400*time.Millisecond))
			}
		}},
		"slaves just below the limit": {3, 2500 * time.Millisecond, func(slaves []*host, _ time.Duration) {
			for _, h := range slaves {
				h.disk.slow.Store(int64(1900 * time.Millisecond))
			}
		}},
		"a shared disk that stops just after the slaves' flush": {3, long, func(slaves []*host, flush time.Duration) {
			time.AfterFunc(100*time.Millisecond, func() {
				for _, h := range slaves {
					h.disk.slow.Store(int64(flush))
				}
			})
		}},
		"a slave is down": {3, long, func(slaves []*host, _ time.Duration) { slaves[0].close() }},
		"unfit slaves": {3, short, func(slaves []*host, _ time.Duration) {
			for _, h := range slaves {
				h.node.SetUnfit("a port is in use", time.Hour)
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, c.nodes, func(t *testing.T, cl *cluster) {
				cl.bootstrap()
				l := cl.leader()
				cl.confirm(1)
				cl.converge()
				<-time.After(time.Second)
				term := l.node.Status().Term
				c.prepare(others(cl, l), c.flush)
				l.disk.slow.Store(int64(c.flush))
				_, err := l.put(cl.batch())
				if st := l.node.Status(); err != nil || st.Role != Leader || st.Term != term {
					t.Errorf("the proposal returned %v, and the node is %v in term %d, want the leader of term %d", err, st.Role, st.Term, term)
				}
				for _, h := range cl.hosts {
					if h.disk.slow.Store(0); h.node != nil && h.node.Status().Failed != nil {
						t.Errorf("%s has failed", h.name)
					}
				}
				<-time.After(c.flush) // for the flush of the watermark
			})
		})
	}
}

// The entry that tries the slaves' disks is slow too, and must not cause the next one.
func TestSlowDisksBecomeIdle(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		for _, h := range c.hosts {
			h.disk.slow.Store(int64(1200 * time.Millisecond))
		}
		c.confirm(1)
		<-time.After(5 * time.Second)
		last := l.node.Status().LastIndex
		if <-time.After(time.Minute); l.node.Status().LastIndex != last {
			t.Errorf("the idle log has grown from %d to %d", last, l.node.Status().LastIndex)
		}
		c.confirm(1)
		c.converge()
	})
}

// Slaves that were slow a moment ago are still better than a disk that hangs for good.
func TestHungLeaderGivesWayToUnfitSlaves(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, old *host) {
		for _, h := range others(c, old) {
			h.node.SetUnfit(wording.SlowDisk, time.Hour)
		}
		old.disk.mode.Store(diskHangs)
		old.node.Propose([]byte(c.batch()), func(any, error) {})
		c.within(11*time.Second, "the leader fails", func() bool { return errors.Is(old.node.Status().Failed, ErrStalled) })
	})
}

func TestOthersHaveDisks(t *testing.T) {
	table := &membership.Table{Members: []membership.Member{{ID: 1}, {ID: 2}, {ID: 3, Learner: 4}}}
	for name, c := range map[string]struct {
		third PeerStatus
		want  bool
	}{
		"behind":          {PeerStatus{ID: 3, Up: true, Behind: true}, true},
		"otherwise unfit": {PeerStatus{ID: 3, Up: true, WhyUnfit: "a port is in use"}, true},
		"down":            {PeerStatus{ID: 3}, false},
		"slow":            {PeerStatus{ID: 3, Up: true, WhyUnfit: wording.SlowDisk}, false},
		"failed":          {PeerStatus{ID: 3, Up: true, Disk: Disk{Room: -1}}, false},
		"a learner":       {PeerStatus{ID: 4, Up: true, Role: Learner}, false},
	} {
		if got := othersHaveDisks(&Status{Table: table, Peers: []PeerStatus{{ID: 2, Up: true}, c.third}}); got != c.want {
			t.Errorf("the third node is %s: got %t", name, got)
		}
	}
}
