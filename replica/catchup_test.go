package replica

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// sluggish is a Machine that takes long to take in a snapshot, and does all of it in
// Restore, as the store of the first releases did.
type slowMachine struct {
	Machine
	delay     time.Duration
	begun     *atomic.Int32 // snapshots
	immutable []string      // files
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

// preparing does the long part beforehand.
type preparingMachine struct{ slowMachine }

func (m preparingMachine) Prepare(ctx context.Context, _ string) error { return m.wait(ctx) }
func (m preparingMachine) Restore(dir string) error                    { return m.Machine.Restore(dir) }
func (m preparingMachine) Abandon() error                              { return nil }
func (m preparingMachine) Lasting() ([]string, error)                  { return m.immutable, nil }

// latecomer is a slave that needs a snapshot, in a cluster whose logs are short.
type laggingSlave struct {
	*host
	begun     atomic.Int32 // snapshots
	immutable []string     // files of its state that never change
}

// late founds a cluster and lets one slave fall behind what the logs hold. It is not
// started again yet; then it takes that long to take in a snapshot.
func newLaggingSlave(c *cluster, released bool, delay time.Duration) (l *host, s *laggingSlave) {
	c.t.Helper()
	for _, h := range c.hosts {
		h.tweak = func(cfg *Config) { cfg.Limits.SegmentBytes, cfg.Limits.LogBytes = 8<<10, 24<<10 }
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
	last := s.node.Status().LastIndex
	s.kill(100)
	c.load(l, 500*time.Millisecond, func() bool { return l.node.wal.FirstIndex() > last+1 })
	return l, s
}

// load has a host put a batch of 1 KB every so often, until something is so.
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
	c.t.Fatal("it does not come to that under load")
}

func (h *host) caughtUp() bool {
	st := h.node.Status()
	return st.Role == Follower && st.Leader != 0 && st.Behind == ""
}

// A slave that takes in a snapshot for a minute needs what is written meanwhile, more
// than the log keeps for those that are away. Without it there is a next snapshot,
// and under load no end. Whether it lost its disk or was away too long, and whether
// it prepares its snapshots or is of a released version, one snapshot is enough.
func TestLogWaitsForInstallation(t *testing.T) {
	for _, released := range []bool{false, true} {
		for _, wiped := range []bool{false, true} {
			inCluster(t, 3, func(t *testing.T, c *cluster) {
				l, s := newLaggingSlave(c, released, 40*time.Second)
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

// Where even that log is too short for what is written meanwhile, the master keeps
// more of it each time, as its disk allows.
func TestLogWaitsLonger(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		l, s := newLaggingSlave(c, false, time.Minute)
		l.mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 1 << 30, TotalBytes: 1 << 30})
		_ = l.node.do(func(l *loop) error { l.n.cfg.Limits.CatchUpBytes = 32 << 10; return nil })
		s.start()
		c.load(l, 500*time.Millisecond, s.caughtUp)
		if n := s.begun.Load(); n < 2 || n > 5 {
			t.Errorf("%d snapshots", n)
		}
		c.converge()
	})
}

// A slave votes while it takes in a snapshot: when the master dies the two that are
// left elect another at once. The snapshot is taken all the same, as the new master
// has everything that is in it, and the log behind it.
func TestMasterDiesDuringInstallation(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		l, s := newLaggingSlave(c, false, time.Minute)
		s.start()
		c.load(l, 500*time.Millisecond, func() bool { return s.begun.Load() > 0 })
		l.kill(0)
		began := time.Now()
		next := c.leader()
		if d := time.Since(began); d > 5*time.Second {
			t.Errorf("a new master after %v", d)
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

// slowReads is a disk that takes long to read what lies in the staging directory.
type slowReads struct {
	vfs.FS
	delay time.Duration
}

type slowFile struct {
	vfs.File
	delay time.Duration
}

func (f *slowFile) Read(b []byte) (int, error) {
	if f.delay > 0 {
		<-time.After(f.delay)
		f.delay = 0
	}
	return f.File.Read(b)
}

func (d slowReads) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	f, err := d.FS.Open(name, o...)
	if err == nil && strings.Contains(name, dirStaging) {
		return &slowFile{f, d.delay}, nil
	}
	return f, err
}

// What a broken transfer has left is read before the slave answers. That takes as
// long as it takes: a master that lost its patience would try again, for ever.
func TestSlowReadOfStagedFiles(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		l, s := newLaggingSlave(c, false, 0)
		if err := writeBig(s.mem, s.mem.PathJoin("/node", dirStaging)); err != nil {
			t.Fatal(err)
		}
		small := s.tweak
		s.tweak = func(cfg *Config) {
			small(cfg)
			cfg.FS = slowReads{cfg.FS, time.Minute}
		}
		s.start()
		c.load(l, 500*time.Millisecond, s.caughtUp)
		if !s.lines.has("Slave skipping download of: sub/BIG") || l.lines.has("Unexpected session error") {
			t.Error("what was held is sent again")
		}
		c.converge()
	})
}

// A slave without room for the snapshot says so, and leaves the disk alone: it comes
// in when there is room.
func TestNoSpaceForSnapshot(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		l, s := newLaggingSlave(c, false, 0)
		disk := func(free uint64) { s.mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: free, TotalBytes: 1 << 20}) }
		disk(60 << 10)
		s.start()
		c.eventually("it says why it is behind", func() bool { return strings.Contains(s.node.Status().Behind, errNoSpace.Error()) })
		<-time.After(time.Minute)
		if n := l.lines.count("Unexpected session error"); n > 5 {
			t.Errorf("%d attempts in a minute", n)
		}
		if _, err := s.mem.Stat(s.mem.PathJoin("/node", dirStaging)); !isNotExist(err) {
			t.Errorf("the staging directory takes what room there is: %v", err)
		}
		disk(1 << 20)
		c.eventually("it has caught up", s.caughtUp)
		c.converge()
	})
}

// What the slave has of the snapshot already, under whatever name, is neither sent nor
// stored again: a store that takes more than half of its disk can be caught up.
func TestSharedFiles(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		l, s := newLaggingSlave(c, false, 0)
		if err := writeBig(s.mem, "/store"); err != nil {
			t.Fatal(err)
		}
		s.immutable = []string{"/store/STATE", "/store/gone", "/store/sub/BIG"}
		s.mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 100 << 10, TotalBytes: 1 << 20}) // BIG has more
		s.start()
		c.load(l, 500*time.Millisecond, s.caughtUp)
		if !s.lines.has("Slave skipping download of: sub/BIG") {
			t.Error("a file that is there is sent again")
		}
		c.converge()
	})
}

// A slave that could not take a snapshot may need none any more: another master has more
// of the log. Then it is well, whatever was wrong.
func TestCaughtUpWithoutSnapshot(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		s := others(c, l)[0]
		s.node.claimStaging()
		s.node.abortReceive(errNoSpace)
		_ = s.node.do(func(l *loop) error { l.attach.near = false; return nil })
		_ = s.node.do(func(*loop) error { return nil }) // the turn before is published
		if s.caughtUp() {
			t.Error("a slave that needs a snapshot counts as up to date")
		}
		c.eventually("it has caught up", s.caughtUp)
	})
}
