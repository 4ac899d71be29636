package replica

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/wal"
)

const backlogBytes = 1 << 20

// A shrinkingToy adds a large file to its checkpoints until released is set.
type shrinkingToy struct {
	*toy
	released *atomic.Bool
}

func (m shrinkingToy) Checkpoint(dir string) (wal.Index, uint64, []byte, error) {
	index, term, membership, err := m.toy.Checkpoint(dir)
	if err != nil || m.released.Load() {
		return index, term, membership, err
	}
	f, err := m.fs.Create(m.fs.PathJoin(dir, "backlog"), "toy")
	if err != nil {
		return 0, 0, nil, err
	}
	_, err = f.Write(make([]byte, backlogBytes))
	return index, term, membership, errors.Join(err, f.Close())
}

// A slave that had no space for a snapshot gets a smaller one when the state has shrunk, even without a new
// log entry, and the leader removes the larger one.
func TestRefusedSnapshotIsRenewed(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, _ *host) {
		var released atomic.Bool
		for _, h := range c.hosts {
			h.kill(100)
			h.tweak = func(cfg *Config) { cfg.Machine = shrinkingToy{cfg.Machine.(*toy), &released} }
			h.start()
		}
		l := c.leader()
		victim := others(c, l)[1]
		free := uint64(victim.node.cfg.Limits.SegmentBytes + backlogBytes/2)
		victim.kill(0)
		victim.wipe()
		victim.tweak = nil
		victim.mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: free, TotalBytes: 2 * free, UsedBytes: free})
		victim.start()
		c.eventually("the slave refuses the snapshot", func() bool { return victim.lines.has("MB are needed") })
		c.eventually("the leader knows the reason", func() bool {
			return slices.ContainsFunc(l.node.Status().Peers, func(p PeerStatus) bool { return strings.Contains(p.Obstacle, errNoSpace.Error()) })
		})

		released.Store(true)
		c.within(time.Minute, "a voter", func() bool { return victim.node.Status().Role == Follower })
		c.converge()
		files, err := l.node.listFiles(l.node.path(disk.SnapshotDir), "")
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range files {
			if f.size == backlogBytes {
				t.Errorf("the leader still has %s", f.name)
			}
		}
	})
}

// The leader removes a checkpoint at once although it is being sent, and the slave catches up nevertheless.
func TestDropCheckpoint(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		l, s := newLaggingSlave(c, false, 20*time.Second)
		s.start()
		c.eventually("the slave loads the snapshot", func() bool { return s.begun.Load() > 0 })
		parent := l.node.path(disk.SnapshotDir)
		names, err := l.mem.List(parent)
		if err != nil || len(names) != 1 {
			t.Fatalf("checkpoints %v, %v", names, err)
		}
		dir := l.mem.PathJoin(parent, names[0])
		l.node.DropCheckpoint(dir)
		c.within(time.Second, "the checkpoint is removed", func() bool { _, err := l.mem.Stat(dir); return isNotExist(err) })
		c.eventually("the slave has caught up", s.caughtUp)
		c.converge()
	})
}

// A slave that has deleted its state to make space for a snapshot still votes. It thus restores the
// quorum while the third node is down.
func TestQuorumReturnsAfterDiscardedState(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		l, s := newLaggingSlave(c, false, 0)
		others(c, l)[0].close()
		s.mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 60 << 10, TotalBytes: 1 << 20})
		s.start()
		c.eventually("the slave refuses the snapshot", func() bool { return s.node.Status().Refusal.Bytes > 60<<10 })
		s.close()
		if err := s.mem.RemoveAll("/store"); err != nil {
			t.Fatal(err)
		}
		s.mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 1 << 20, TotalBytes: 1 << 20})
		s.start()
		c.eventually("the slave has caught up", s.caughtUp)
		if _, err := l.put(c.batch()); err != nil {
			t.Error(err)
		}
		c.converge()
	})
}

// A slave that has the last entry of a snapshot may be part of that entry's majority, and must keep its state.
func TestNoRefusalOfAStoredEntry(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		c.converge()
		n := others(c, l)[0].node
		last := lastPosition(n.wal)
		for p, want := range map[Position]bool{last: false, {last.Term, last.Index + 1}: true, {last.Term + 1, last.Index}: true} {
			meta := &pb.SnapshotMetadata{Term: &p.Term, Index: new(uint64(p.Index))}
			d := &download{n: n, offer: &pb.Message{Snapshot: &pb.Snapshot{Metadata: meta}}}
			if _, got := errors.AsType[*spaceError](d.noSpace(errNoSpace)); got != want {
				t.Errorf("snapshot at %v, log up to %v: refusal %t, want %t", p, last, got, want)
			}
		}
	})
}
