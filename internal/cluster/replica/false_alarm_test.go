package replica

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/faultfs"
)

// closeWithTail stops the leader with entries that no other node has, and lets the others replace them.
func (c *cluster) closeWithTail(l *host) {
	c.t.Helper()
	c.converge()
	l.close()
	log, err := wal.Open("/node/log", wal.Options{FS: l.mem})
	if err != nil {
		c.t.Fatal(err)
	}
	last := lastPosition(log)
	if err := errors.Join(log.Append(nil, []wal.Entry{{Index: last.Index + 1, Term: last.Term}}), log.Sync(), log.Close()); err != nil {
		c.t.Fatal(err)
	}
	c.confirm(3)
	c.converge()
}

// A candidate gets the votes of all other nodes while its disk still has entries that raft has replaced.
func TestSlowCandidateCausesNoDivergence(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, slow *host) {
		c.closeWithTail(slow)
		l := c.leader()
		slow.start()
		slow.disk.slow.Store(int64(400 * time.Millisecond))
		c.eventually("raft has replaced the tail", func() bool { return slow.node.Status().Commit == l.node.Status().Commit })
		_ = l.node.do(func(l *loop) error { l.stepDown(); return nil })
		<-time.After(10 * time.Millisecond)
		slow.node.Campaign()
		<-time.After(300 * time.Millisecond)
		slow.disk.slow.Store(0)
		<-time.After(2 * time.Second)
		for _, h := range c.hosts {
			if err := h.node.Status().Failed; err != nil {
				t.Fatalf("%s: %v", h.name, err)
			}
		}
		c.healed()
	})
}

// A start without a watermark replaces uncommitted entries, and leaves the stored watermark as it is.
func TestOutdatedWatermarkIsNoDamage(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		c.closeWithTail(l)
		if err := l.open(); err != nil {
			t.Fatal(err)
		}
		_ = l.node.Close()
		outdated, _ := readAll(l.mem, "/node/"+fileWatermark)
		l.start()
		c.converge()
		l.close()
		l.edit("/node/"+fileWatermark, func([]byte) []byte { return outdated })
		if l.start(); l.lines.has("The store is damaged") {
			t.Error("the node reports damage")
		}
	})
}

// badLookup returns a file system that cannot tell whether one file exists.
func badLookup(disk vfs.FS, path string) vfs.FS {
	return faultfs.Failing(faultfs.Failing(disk, errorfs.OpOpen, path, syscall.EIO), errorfs.OpStat, path, syscall.EIO)
}

// A fence spreads to all members and is permanent, so one failing disk must not cause it.
func TestReadErrorIsNoFence(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		l.close()
		l.tweak = func(cfg *Config) { cfg.FS = badLookup(cfg.FS, "/node/"+fileSucceeded) }
		if err := l.open(); err == nil {
			t.Errorf("the node has opened with Succeeded = %t", l.node.Status().Succeeded)
			_ = l.node.Close()
			l.node = nil
		} else if !errors.Is(err, syscall.EIO) {
			t.Error(err)
		}
	})
}
