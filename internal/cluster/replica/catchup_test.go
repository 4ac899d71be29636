package replica

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/faultfs"
)

// slowMachine is a Machine that is slow to load a snapshot and does all the work in Restore, like
// a Machine without Prepare.
type slowMachine struct {
	Machine
	delay     time.Duration
	begun     *atomic.Int32 // number of snapshots started
	immutable []string      // result of Lasting
}

func (m slowMachine) wait(ctx context.Context) error {
	m.begun.Add(1)
	select {
	case <-time.After(m.delay):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (m slowMachine) Restore(dir string) error {
	if err := m.wait(context.Background()); err != nil {
		return err
	}
	return m.Machine.Restore(dir)
}

// preparingMachine is a slowMachine that does the slow part in Prepare.
type preparingMachine struct{ slowMachine }

func (m preparingMachine) Prepare(ctx context.Context, _ string) error { return m.wait(ctx) }
func (m preparingMachine) Restore(dir string) error                    { return m.Machine.Restore(dir) }
func (m preparingMachine) Abandon() error                              { return nil }
func (m preparingMachine) Lasting() ([]string, error)                  { return m.immutable, nil }

// laggingSlave is a slave that needs a snapshot, in a cluster with short logs.
type laggingSlave struct {
	*host
	begun     atomic.Int32 // number of snapshots started
	immutable []string     // immutable files of its state
}

// newLaggingSlave bootstraps a cluster, kills one slave, and writes until the leader has truncated
// the entries that the slave needs. Once restarted, the slave takes delay to load a snapshot.
func newLaggingSlave(c *cluster, released bool, delay time.Duration) (l *host, s *laggingSlave) {
	c.t.Helper()
	for _, h := range c.hosts {
		earlier := h.tweak
		h.tweak = func(cfg *Config) {
			if cfg.Limits.SegmentBytes, cfg.Limits.LogBytes = 8<<10, 24<<10; earlier != nil {
				earlier(cfg)
			}
		}
	}
	c.bootstrap()
	l = c.leader()
	s = &laggingSlave{host: others(c, l)[1]}
	small := s.tweak
	s.tweak = func(cfg *Config) {
		small(cfg)
		slow := slowMachine{cfg.Machine, delay, &s.begun, s.immutable}
		if cfg.Machine = slow; !released {
			cfg.Machine = preparingMachine{slow}
		}
	}
	s.fallBehind(l)
	return l, s
}

// fallBehind kills the slave, and writes until the leader l has truncated the entries that it needs.
func (s *laggingSlave) fallBehind(l *host) {
	c, st := s.c, s.node.Status()
	s.kill(100)
	for _, h := range others(c, s.host) {
		h.ageAbsence(st.ID, checkpointIdle)
	}
	c.load(l, 20*time.Millisecond, func() bool { return l.node.wal.FirstIndex() > st.LastIndex+1 })
}

// ageAbsence waits until h has lost its link to a peer. It then moves that loss and the last election
// into the past, as if the cluster had been idle for d.
func (h *host) ageAbsence(id ID, d time.Duration) {
	h.c.t.Helper()
	n := h.node
	h.c.eventually("the link is down", func() bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		q := n.mu.peers[id]
		if !q.up {
			q.since -= d
		}
		return !q.up
	})
	if err := n.do(func(l *loop) error { l.electedAt -= d; return nil }); err != nil {
		h.c.t.Fatal(err)
	}
}

// load proposes a 1 KB batch on l at the given interval, until the condition is true.
func (c *cluster) load(l *host, every time.Duration, until func() bool) {
	c.t.Helper()
	for range 6000 {
		if until() {
			return
		}
		if _, err := l.put(c.batch() + strings.Repeat(".", 1<<10)); err != nil {
			c.t.Fatal(err)
		}
		<-time.After(every)
	}
	for _, h := range c.hosts {
		if h.node != nil {
			c.t.Logf("%s: log from %d, %+v", h.name, h.node.wal.FirstIndex(), h.node.Status())
		}
	}
	c.t.Fatal("the condition was never met under load")
}

func (h *host) caughtUp() bool {
	st := h.node.Status()
	return st.Role == Follower && st.Leader != 0 && st.Behind == ""
}

// A slave that is slow to load a snapshot also needs the log entries that are written during the
// load. The master must keep these entries, although they exceed the log retention for members that
// are down. Otherwise the slave would need one snapshot after another under load. One snapshot must
// be enough, whether the slave was wiped or down for too long, and whether it loads the snapshot in
// Prepare or in Restore.
func TestLogWaitsForInstallation(t *testing.T) {
	for _, released := range []bool{false, true} {
		for _, wiped := range []bool{false, true} {
			inCluster(t, 3, func(t *testing.T, c *cluster) {
				l, s := newLaggingSlave(c, released, checkpointIdle+2*time.Second)
				if wiped {
					s.wipe()
				}
				s.start()
				c.load(l, 500*time.Millisecond, s.caughtUp)
				if n := s.begun.Load(); n != 1 {
					t.Errorf("released %v, wiped %v: %d snapshots", released, wiped, n)
				}
				c.converge()
			})
		}
	}
}

// If the master's log retention for catch-up is too small for the entries that are written while a
// slave loads a snapshot, the master increases the retention with each snapshot, as far as its disk
// allows.
func TestLogWaitsLonger(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		for _, h := range c.hosts {
			h.tweak = func(cfg *Config) { cfg.Limits.CatchUpBytes = 32 << 10 }
		}
		l, s := newLaggingSlave(c, false, 15*time.Second)
		l.mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 1 << 30, TotalBytes: 1 << 30})
		s.start()
		c.load(l, 125*time.Millisecond, s.caughtUp) // 120 KB during each load
		if n := s.begun.Load(); n < 2 || n > 5 {
			t.Errorf("%d snapshots", n)
		}
		c.converge()
	})
}

// A slave votes while it loads a snapshot, so the two remaining nodes elect a new master at once
// when the master dies. The slave still installs the snapshot, because the new master has both the
// snapshot's contents and the log entries that follow.
func TestMasterDiesDuringInstallation(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		l, s := newLaggingSlave(c, false, 15*time.Second)
		s.start()
		c.load(l, 500*time.Millisecond, func() bool { return s.begun.Load() > 0 })
		l.kill(0)
		began := time.Now()
		next := c.leader()
		if d := time.Since(began); d > 5*time.Second {
			t.Errorf("electing a new master took %v", d)
		}
		c.eventually("the slave has caught up", s.caughtUp)
		if n := s.begun.Load(); n != 1 || s.lines.count("Slave requested: STATE") != 1 {
			t.Errorf("%d snapshots, %d transfers", n, s.lines.count("Slave requested: STATE"))
		}
		if _, err := next.put(c.batch()); err != nil {
			t.Error(err)
		}
		c.converge()
	})
}

// slowReads delays each reader of a file in the staging directory once.
func slowReads(fs vfs.FS, delay time.Duration) vfs.FS {
	return faultfs.Before(fs, errorfs.OpOpen, func(name string) error {
		if _, err := fs.Stat(name); err == nil && strings.Contains(name, dirStaging) {
			<-time.After(delay)
		}
		return nil
	})
}

// Before a slave answers the offer of a snapshot, it reads the files left by an interrupted
// transfer. The master must wait however long that takes, or it would time out and retry forever.
func TestSlowReadOfStagedFiles(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		l, s := newLaggingSlave(c, false, 0)
		if err := writeBig(s.mem, s.mem.PathJoin("/node", dirStaging)); err != nil {
			t.Fatal(err)
		}
		small := s.tweak
		s.tweak = func(cfg *Config) {
			small(cfg)
			cfg.FS = slowReads(cfg.FS, checkpointIdle+streamTimeout/2)
		}
		s.start()
		c.load(l, 500*time.Millisecond, s.caughtUp)
		if !s.lines.has("Slave skipping download of: sub/BIG") || l.lines.has("Unexpected session error") {
			t.Error("a staged file was sent again")
		}
		c.converge()
	})
}

// A slave without space for the snapshot reports the problem and writes nothing. It catches up once
// there is space.
func TestNoSpaceForSnapshot(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		l, s := newLaggingSlave(c, false, 0)
		disk := func(free uint64) { s.mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: free, TotalBytes: 1 << 20}) }
		disk(60 << 10)
		s.start()
		c.eventually("the slave reports the lack of space", func() bool { return strings.Contains(s.node.Status().Behind, errNoSpace.Error()) })
		<-time.After(time.Minute)
		if n := l.lines.count("Unexpected session error"); n > 5 {
			t.Errorf("%d attempts in a minute", n)
		}
		if _, err := s.mem.Stat(s.mem.PathJoin("/node", dirStaging)); !isNotExist(err) {
			t.Errorf("the staging directory was not removed: %v", err)
		}
		disk(1 << 20)
		c.eventually("the slave has caught up", s.caughtUp)
		c.converge()
	})
}

// Snapshot files that the slave already has, under any name, are neither sent nor stored again. So
// a store that fills more than half of its disk can catch up.
func TestSharedFiles(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		l, s := newLaggingSlave(c, false, 0)
		if err := writeBig(s.mem, "/store"); err != nil {
			t.Fatal(err)
		}
		s.immutable = []string{"/store/STATE", "/store/gone", "/store/sub/BIG"}
		s.mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 100 << 10, TotalBytes: 1 << 20}) // less than the size of BIG
		s.start()
		c.load(l, 500*time.Millisecond, s.caughtUp)
		if !s.lines.has("Slave skipping download of: sub/BIG") {
			t.Error("a file that the slave already had was sent again")
		}
		c.converge()
	})
}

// A slave that failed to receive a snapshot may catch up from the log of a master that has retained
// more entries. The slave then counts as caught up despite the earlier error.
func TestCaughtUpWithoutSnapshot(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		s := others(c, l)[0]
		s.node.claimStaging()
		s.node.abortReceive(errNoSpace)
		_ = s.node.do(func(l *loop) error { l.attach.near = false; return nil })
		_ = s.node.do(func(*loop) error { return nil }) // wait until the loop has published the status of its previous iteration
		if s.caughtUp() {
			t.Error("a slave that needs a snapshot counts as up to date")
		}
		c.eventually("the slave has caught up", s.caughtUp)
	})
}

// replayingMachine applies no entry until the channel is closed.
type replayingMachine struct {
	preparingMachine
	resume <-chan struct{}
}

func (m replayingMachine) Settle(index wal.Index, term uint64, membership []byte) {
	<-m.resume
	m.Machine.Settle(index, term, membership)
}

// Prepare takes the bodies that a snapshot lacks from the state, so the log must have been replayed by then.
func TestSnapshotWaitsForReplay(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		l, s := newLaggingSlave(c, false, 0)
		s.start()
		c.load(l, 500*time.Millisecond, s.caughtUp)
		c.load(l, 500*time.Millisecond, func() bool { return s.node.Status().Applied > s.toy.Low()+5 }) // a crash can lose the last commit index
		s.fallBehind(l)
		resume, tweak := make(chan struct{}), s.tweak
		s.tweak = func(cfg *Config) {
			tweak(cfg)
			cfg.Machine = replayingMachine{cfg.Machine.(preparingMachine), resume}
		}
		s.begun.Store(0)
		s.start()
		<-time.After(5 * time.Second)
		if s.begun.Load() > 0 {
			t.Error("the snapshot was prepared during the replay")
		}
		close(resume)
		c.converge()
	})
}
