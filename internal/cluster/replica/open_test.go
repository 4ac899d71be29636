package replica

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica/membership"
)

// [M4] A node that has its state but has lost its log and its watermark never uses its old identity
// again, because it could vote twice.
func TestLogIsGone(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		for range 60 {
			if _, err := l.put(c.batch()); err != nil {
				t.Fatal(err)
			}
		}
		victim := others(c, l)[0]
		prev := victim.node.Status().ID
		victim.close()
		victim.harmFile(fileWatermark, removeFile)
		if err := victim.mem.RemoveAll("/node/log"); err != nil {
			t.Fatal(err)
		}
		victim.start()
		st := victim.node.Status()
		if st.ID == prev || st.Founded || st.Empty {
			t.Errorf("after losing its log: %+v", st)
		}
		if err := victim.node.Found(c.table(victim)); !errors.Is(err, ErrFounded) {
			t.Errorf("bootstrap of a node with a store: %v, want ErrFounded", err)
		}
	})
}

// [M4] A node without a watermark whose log is damaged also takes a new identity. The damaged log
// is kept, and the damage is not skipped.
func TestLogIsDamaged(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		for range 60 {
			if _, err := l.put(c.batch()); err != nil {
				t.Fatal(err)
			}
		}
		victim := others(c, l)[0]
		prev := victim.node.Status().ID
		victim.close()
		damage(t, victim)
		victim.harmFile(fileWatermark, removeFile)
		victim.start()
		if st := victim.node.Status(); st.ID == prev {
			t.Error("the node kept its old identity")
		}
		if _, err := victim.mem.Stat("/node/log.lost-1"); err != nil {
			t.Errorf("the damaged log is not kept: %v", err)
		}
	})
}

// A node that has lost its log may still hold the only copy of the data in its state. A new cluster
// that empty nodes have bootstrapped in the meantime must not overwrite that state.
func TestOrphanedStateIsNotReplaced(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		for range 60 {
			if _, err := l.put(c.batch()); err != nil {
				t.Fatal(err)
			}
		}
		c.closeAll()
		kept, fresh := l, others(c, l)
		kept.harmFile(fileWatermark, removeFile)
		if err := kept.mem.RemoveAll("/node/log"); err != nil {
			t.Fatal(err)
		}
		separate := newChecker()
		for _, h := range fresh {
			h.wipe()
			h.ownChecker = separate
			h.start()
		}
		c.eventually("links", func() bool { return len(fresh[0].node.up()) == 1 && len(fresh[1].node.up()) == 1 })
		table, err := membership.Decode(c.table(fresh...))
		if err != nil {
			t.Fatal(err)
		}
		table.Cluster = membership.NewCluster()
		if err := fresh[0].node.FoundAll(table.Append(nil)); err != nil {
			t.Fatal(err)
		}
		master := c.leader()
		kept.start()
		c.eventually("the master reports why it cannot connect", func() bool {
			return strings.Contains(fmt.Sprint(master.node.Status().NoLinks), "leftover data")
		})
		<-time.After(20 * time.Second)
		if st := kept.node.Status(); !st.Remains {
			t.Errorf("another cluster overwrote the orphaned data: %+v", st)
		}
	})
}

// A node moves its log aside when it takes a new identity. If it crashes during that step, it finds
// an empty log at its next start and moves the empty log aside too. LostLog must return the first
// log, which may be the only copy of the data.
func TestLostLogHasEntries(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		if _, err := l.put(c.batch()); err != nil {
			t.Fatal(err)
		}
		l.close()
		l.harmFile(fileWatermark, removeFile)
		if err := l.mem.Rename("/node/log", "/node/log.lost-1"); err != nil { // the first step of resetIdentity
			t.Fatal(err)
		}
		l.start()
		if _, err := l.mem.Stat("/node/log.lost-2"); err != nil {
			t.Errorf("no empty log was moved aside: %v", err)
		}
		if got := LostLog(l.mem, "/node"); got != "/node/log.lost-1" {
			t.Errorf("LostLog returned %q", got)
		}
	})
}

// A recovery needs the bootstrap record to read the log of a node whose state is still empty.
func TestLostIdentityKeepsBootstrapRecord(t *testing.T) {
	inCluster(t, 1, func(t *testing.T, c *cluster) {
		c.bootstrap()
		l := c.leader()
		l.kill(0)
		l.harmFile(fileIdentity, removeFile)
		l.harmFile(fileWatermark, removeFile)
		l.start()
		if err := errors.Join(l.mem.MkdirAll("/copy", 0o750), TakeFounding(l.mem, "/node", "/copy")); err != nil {
			t.Fatal(err)
		}
		if index, _, _, err := Founding(l.mem, "/copy"); index == 0 {
			t.Errorf("the record is gone: %v", err)
		}
	})
}

// A recovery was a mistake. The recovered node loses its identity and rejoins the former cluster.
func TestLostIdentityEndsRecovery(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		s := others(c, l)[0]
		c.confirmInLog()
		c.converge()
		s.close()
		c.forceRecover(s)
		s.harmFile(fileIdentity, removeFile)
		s.harmFile(fileWatermark, removeFile)
		s.start()
		c.eventually("the node is a voter", func() bool { st := s.node.Status(); return st.Founded && st.Role == Follower })
		c.converge()
		if s.restart(); s.node.Table().Cluster != l.node.Table().Cluster {
			t.Error("the member has started a cluster of its own")
		}
	})
}

func damage(t *testing.T, h *host) {
	t.Helper()
	names, err := h.mem.List("/node/log")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		path := "/node/log/" + name
		info, err := h.mem.Stat(path)
		if err != nil || info.Size() < 200 {
			continue
		}
		f, err := h.mem.OpenReadWrite(path, "test")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.WriteAt([]byte{0xff, 0xfe, 0xfd}, 150); err != nil {
			t.Fatal(err)
		}
		_ = f.Close()
	}
}

// [M4] After a restart the stored commit index may be behind the Machine's state, because a change
// of the commit index alone is never flushed. Unless the node raises the commit index to match,
// raft panics during startup.
func TestCommitIsClamped(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		for l.toy.Low() != l.node.Status().LastIndex {
			if _, err := l.put(c.batch()); err != nil {
				t.Fatal(err)
			}
		}
		low := l.toy.Low()
		l.kill(0)
		l.start()
		if st := l.node.Status(); st.Commit < low || st.Applied < low {
			t.Errorf("state at %d, commit %d, applied %d", low, st.Commit, st.Applied)
		}
		c.converge()
	})
}
