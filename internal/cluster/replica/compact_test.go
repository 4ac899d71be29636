package replica

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/seed"
)

// blockingMachine is a Machine that blocks after one entry until it is resumed.
type blockingMachine struct {
	Machine
	at      wal.Index
	reached chan struct{}
	resume  chan struct{}
}

func (m *blockingMachine) Settle(i wal.Index, term uint64, members []byte) {
	m.Machine.Settle(i, term, members)
	if i == m.at {
		close(m.reached)
		<-m.resume
	}
}

// Compaction must keep the entries that raft has not yet counted as applied, even if the Machine
// has flushed them. Raft counts a group of entries as applied only after the group's last entry,
// and it scans the unapplied entries when the node starts an election.
func TestCampaignWhileApplying(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, seed.Of(t), 3)
		defer c.closeAll()
		c.bootstrap()
		master := c.leader()
		slave := others(c, master)[0]
		slave.close()
		for range 100 {
			if _, err := master.put(c.batch()); err != nil {
				t.Fatal(err)
			}
		}
		m := &blockingMachine{at: master.node.Status().LastIndex - 5, reached: make(chan struct{}), resume: make(chan struct{})}
		slave.tweak = func(cfg *Config) {
			m.Machine, cfg.Machine = cfg.Machine, m
			cfg.Limits.SegmentBytes = 1 << 10
		}
		slave.start()
		<-m.reached
		<-time.After(3 * housekeepingEvery * tickInterval) // let compaction drop as much of the log as it may
		master.kill(100)
		slave.node.Campaign()
		c.leader()
		close(m.resume)
		c.converge()
	})
}

// If removing a segment fails once, the segment stays for a while and the node keeps running.
// Failing the node would be permanent, and the other nodes would soon hit the same error.
func TestRemovalFails(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		for _, h := range c.hosts {
			h.tweak = func(cfg *Config) { cfg.Limits.SegmentBytes, cfg.Limits.LogBytes = 8<<10, 16<<10 }
		}
		c.bootstrap()
		l := c.leader()
		for _, h := range c.hosts {
			h.disk.failRemovals.Store(1)
		}
		for range 60 {
			if _, err := l.put(c.batch() + strings.Repeat(".", 1<<10)); err != nil {
				t.Fatal(err)
			}
			<-time.After(tickInterval)
		}
		<-time.After(2 * housekeepingEvery * tickInterval)
		for _, h := range c.hosts {
			if h.disk.failRemovals.Load() > 0 {
				t.Errorf("%s: nothing was removed", h.name)
			}
			if err := h.node.Status().Failed; err != nil {
				t.Errorf("%s: %v", h.name, err)
			}
			if limit := int64(40 << 10); h.node.wal.Size() > limit {
				t.Errorf("%s: the log has %d bytes, want at most %d", h.name, h.node.wal.Size(), limit)
			}
		}
		c.converge()
	})
}

// Compaction does not depend on a timer. Otherwise a fast sender would fill a small disk with the
// log.
func TestLogOfAFastSender(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		for _, h := range c.hosts {
			h.tweak = func(cfg *Config) {
				cfg.Limits = Limits{SegmentBytes: 8 << 10, LogBytes: 16 << 10, CatchUpBytes: 32 << 10}
			}
		}
		c.bootstrap()
		l := c.leader()
		c.converge()
		for range 250 {
			if _, err := l.put(c.batch() + strings.Repeat(".", 1<<10)); err != nil {
				t.Fatal(err)
			}
			if limit := int64(80 << 10); l.node.LogSize() > limit {
				t.Fatalf("the log has %d bytes, want at most %d", l.node.LogSize(), limit)
			}
		}
	})
}

// expectShortLogs writes 150 KB through l, and fails the test if the log of one of the hosts grows beyond 80 KB.
func (c *cluster) expectShortLogs(l *host, hosts ...*host) {
	c.t.Helper()
	left := 150
	c.load(l, 20*time.Millisecond, func() bool {
		for _, h := range hosts {
			if limit := int64(80 << 10); h.node.LogSize() > limit {
				c.t.Fatalf("the log of %s has %d bytes, want at most %d", h.name, h.node.LogSize(), limit)
			}
		}
		left--
		return left < 0
	})
}

// LogBytes applies from the moment at which a member stops, also if it was the leader.
func TestLogForAStoppedMember(t *testing.T) {
	for _, role := range []Role{Follower, Leader} {
		inCluster(t, 3, func(_ *testing.T, c *cluster) {
			for _, h := range c.hosts {
				h.tweak = func(cfg *Config) { cfg.Limits.SegmentBytes, cfg.Limits.LogBytes = 8<<10, 24<<10 }
			}
			c.bootstrap()
			c.converge()
			stopped := c.leader()
			if role == Follower {
				stopped = others(c, stopped)[0]
			}
			stopped.close()
			c.expectShortLogs(c.leader(), others(c, stopped)...)
		})
	}
}

// The log for a slave that loads a snapshot gives way to LimitLog.
func TestLimitLog(t *testing.T) {
	inCluster(t, 3, func(_ *testing.T, c *cluster) {
		l, s := newLaggingSlave(c, false, 15*time.Second)
		l.node.LimitLog(32 << 10)
		s.start()
		c.eventually("the slave loads the snapshot", func() bool { return s.begun.Load() > 0 })
		c.expectShortLogs(l, l)
		c.converge()
	})
}

// cutLogs cuts the log of each host, and makes its state durable, as a sweep does. It returns the last entry.
func (c *cluster) cutLogs(hosts ...*host) (last wal.Index) {
	c.t.Helper()
	for _, h := range hosts {
		var err error
		if last, err = h.node.CutLog(c.t.Context()); err != nil {
			c.t.Fatal(err)
		}
		c.eventually("the log is applied", func() bool { return h.node.Status().Applied >= last })
		h.toy.mu.Lock()
		h.toy.flushLocked()
		h.toy.mu.Unlock()
	}
	return last
}

func (c *cluster) awaitEmptyLogs(hosts ...*host) {
	c.t.Helper()
	for _, h := range hosts {
		c.eventually("the log is empty", func() bool { return h.node.wal.FirstIndex() > h.node.wal.LastIndex() })
	}
}

func TestIdleClusterDropsItsLogAfterACut(t *testing.T) {
	withLeader(t, func(_ *testing.T, c *cluster, _ *host) {
		c.converge()
		c.cutLogs(c.hosts...)
		c.awaitEmptyLogs(c.hosts...)
		c.closeAll()
		for _, h := range c.hosts {
			h.start()
		}
		c.converge()
	})
}

// Until it expires, the log before a cut spares a stopped member the snapshot. It expires also without a leader.
func TestLogExpires(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		c.converge()
		stopped, slave := others(c, l)[0], others(c, l)[1]
		needed := stopped.node.wal.LastIndex() + 1
		stopped.close()
		if _, err := l.put(c.batch()); err != nil {
			t.Fatal(err)
		}
		c.eventually("the slave has the entry", func() bool { return slave.node.wal.LastIndex() >= needed })
		last := c.cutLogs(l, slave)
		synctest.Sleep(3 * time.Second)
		if first := max(l.node.wal.FirstIndex(), slave.node.wal.FirstIndex()); first > needed {
			t.Fatalf("a log begins at %d, but the stopped member needs %d", first, needed)
		}
		l.node.ExpireLog(last)
		c.awaitEmptyLogs(l)
		l.close()
		c.eventually("the slave has no leader", func() bool { return slave.node.Status().Leader == 0 })
		slave.node.ExpireLog(last)
		c.awaitEmptyLogs(slave)
		stopped.start()
		l.start()
		c.converge()
	})
}

func TestExpiryDoesNotRepeatASnapshot(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		l, s := newLaggingSlave(c, false, 5*time.Second)
		s.start()
		c.eventually("the slave loads the snapshot", func() bool { return s.begun.Load() > 0 })
		c.load(l, 500*time.Millisecond, func() bool {
			l.node.ExpireLog(c.cutLogs(l))
			return s.caughtUp()
		})
		if n := s.begun.Load(); n != 1 {
			t.Errorf("the slave has loaded %d snapshots", n)
		}
	})
}
