package replica

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/wal"
)

const retainedSegmentBytes = 1 << 20

// A retainingToy adds a linked log segment to its checkpoints until released is set.
type retainingToy struct {
	*toy
	released *atomic.Bool
}

func (m retainingToy) Checkpoint(dir string) (wal.Index, uint64, []byte, error) {
	index, term, membership, err := m.toy.Checkpoint(dir)
	if err != nil || m.released.Load() {
		return index, term, membership, err
	}
	f, err := m.fs.Create(m.fs.PathJoin(dir, "burst"+wal.LinkExt), "toy")
	if err != nil {
		return 0, 0, nil, err
	}
	_, err = f.Write(make([]byte, retainedSegmentBytes))
	return index, term, membership, errors.Join(err, f.Close())
}

// A state shrinks without a new log entry when the Machine releases its segments. A slave that had
// no space for the segments then gets the smaller state, and the leader removes the larger one.
func TestRefusedSnapshotWithSegmentsIsReplaced(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, _ *host) {
		var released atomic.Bool
		for _, h := range c.hosts {
			h.kill(100)
			h.tweak = func(cfg *Config) { cfg.Machine = retainingToy{cfg.Machine.(*toy), &released} }
			h.start()
		}
		l := c.leader()
		victim := others(c, l)[1]
		free := uint64(victim.node.cfg.Limits.SegmentBytes + retainedSegmentBytes/2)
		victim.kill(0)
		victim.wipe()
		victim.tweak = nil
		victim.mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: free, TotalBytes: 2 * free, UsedBytes: free})
		victim.start()
		c.eventually("the slave refuses the snapshot", func() bool { return victim.lines.has("MB are needed") })

		released.Store(true)
		c.within(5*time.Minute, "a voter", func() bool { return victim.node.Status().Role == Follower })
		c.converge()
		files, err := l.node.listFiles(l.node.path(disk.SnapshotDir), "")
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range files {
			if f.size == retainedSegmentBytes {
				t.Errorf("the leader still has %s", f.name)
			}
		}
	})
}
