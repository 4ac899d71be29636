package replica

import (
	"testing"
	"time"

	"github.com/quorate/quorate/internal/storage/disk"
)

// [M6, M7] A node with a new identity replaces a member. The node is added as a learner, receives a
// snapshot that includes this membership change, and becomes a voter through one joint
// configuration change. The snapshot must include the change, because the learner would never
// accept an older snapshot.
func TestReplaceByNewIdentity(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		for range 100 {
			if _, err := l.put(c.batch()); err != nil {
				t.Fatal(err)
			}
		}
		// Create a checkpoint that predates the change.
		_ = l.node.do(func(l *loop) error { l.checkpoints.wanted = true; return nil })
		<-time.After(100 * time.Millisecond)
		victim := others(c, l)[1]
		old := victim.node.Status().ID
		victim.kill(0)
		victim.wipe()
		victim.start()
		c.eventually("the new identity is a member", func() bool {
			t := l.node.Status().Table
			for _, s := range t.Members {
				if s.Name == victim.name && ID(s.ID) == victim.node.Status().ID {
					return ID(s.ID) != old
				}
			}
			return false
		})
		if _, err := l.put(c.batch()); err != nil {
			t.Fatal(err)
		}
		c.eventually("a voter", func() bool { return victim.node.Status().Role == Follower })
		c.converge()
		for _, line := range []string{"Slave requested: STATE", "Slave requested: sub/BIG", "2/2 files"} {
			if !victim.lines.has(line) {
				t.Errorf("the slave did not log %q", line)
			}
		}
		l.kill(0)
		if _, err := c.leader().put(c.batch()); err != nil {
			t.Errorf("the new voter does not count: %v", err)
		}
	})
}

// [S12, M7] Verified files from an interrupted transfer are not sent again. Files that differ are.
func TestSnapshotResumes(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		victim := others(c, l)[1]
		victim.kill(0)
		victim.wipe()
		dir := "/node/" + dirStaging
		if err := victim.mem.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := writeBig(victim.mem, dir); err != nil {
			t.Fatal(err)
		}
		if err := writeToy(victim.mem, dir, toyState{Index: 7}); err != nil {
			t.Fatal(err)
		}
		victim.start()
		c.eventually("a voter", func() bool { return victim.node.Status().Role == Follower })
		c.converge()
		for _, line := range []string{"Slave skipping download of: sub/BIG", "Slave requested: STATE", "2/2 files"} {
			if !victim.lines.has(line) {
				t.Errorf("the slave did not log %q", line)
			}
		}
	})
}

// An interrupted transfer is reported to raft and restarted. Without the report, the slave would
// stay in raft's snapshot state forever [M7].
func TestSnapshotInterrupted(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		victim := others(c, l)[1]
		victim.kill(0)
		victim.wipe()
		victim.start()
		for range 100 {
			if victim.lines.has("Slave requested: ") {
				c.net.Reset(l.name, victim.name)
				break
			}
			<-time.After(10 * time.Millisecond)
		}
		c.eventually("a voter", func() bool { return victim.node.Status().Role == Follower })
		c.converge()
	})
}

// A failed snapshot is retried only after a delay. It leaves no files behind, because those files
// may have filled the disk.
func TestSnapshotCannotBeMade(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		l.toy.full.Store(true)
		victim := others(c, l)[1]
		victim.kill(0)
		victim.wipe()
		victim.start()
		<-time.After(30 * time.Second)
		left, err := l.mem.List("/node/" + disk.SnapshotDir)
		if err != nil || len(left) > 1 {
			t.Errorf("%d snapshots are left, %v", len(left), err)
		}
		if n := l.lines.count("Cannot create a snapshot"); n == 0 || n > 10 {
			t.Errorf("tried %d times in half a minute", n)
		}
		l.toy.full.Store(false)
		c.eventually("a voter", func() bool { return victim.node.Status().Role == Follower })
		c.converge()
	})
}
