package replica

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/wal"
)

const (
	checkpointIdle  = 30 * time.Second // how long an unused checkpoint is kept
	checkpointRetry = 5 * time.Second  // delay before a failed checkpoint is retried
)

// A checkpoint is a copy of the Machine's state that can be sent as a snapshot.
type checkpoint struct {
	dir       string
	index     wal.Index
	term      uint64
	conf      *pb.ConfState
	users     int           // number of transfers that read it
	idle      time.Duration // link.Now() when it was created or last used
	delivered bool          // all transfers succeeded, so no log is kept for a further transfer
	size      int64         // total size of its files
	free      int64         // half the free disk space when it was created; 0 if unknown
	segments  bool          // it contains linked log segments
}

// checkpoints manages the leader's checkpoints. The loop owns them, and the applier creates them.
type checkpoints struct {
	n       *Node
	current *checkpoint
	old     []*checkpoint // superseded, but still being sent
	wanted  bool
	making  bool
	next    time.Duration // link.Now() before which no checkpoint is created
	count   int
	cancel  context.CancelFunc // cancels the transfers of this term
	ctx     context.Context
}

func (s *checkpoints) init(n *Node) { s.n = n }

// snapshot implements raft's Storage.Snapshot. It returns the current checkpoint if that is usable,
// and otherwise requests a new one.
//
// The checkpoint must not predate the last configuration change, because a learner ignores a
// snapshot whose membership does not include the learner [M7]. The log must also still contain the
// entries after the checkpoint, and its retention limit must leave room for the entries that arrive
// during the transfer.
func (l *loop) snapshot() (*pb.Snapshot, error) {
	c := l.checkpoints.current
	if c == nil || c.index < l.confIndex || c.index+1 < l.n.wal.FirstIndex() || l.outdated(c) {
		l.checkpoints.wanted = true
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	c.idle = link.Now()
	index, term := uint64(c.index), c.term
	return &pb.Snapshot{Metadata: &pb.SnapshotMetadata{ConfState: c.conf, Index: &index, Term: &term}}, nil
}

// outdated reports whether a new checkpoint should replace c, because the entries after c take more
// than half of the retention limit. A checkpoint at the commit index is never outdated. No newer one
// can be made, and the next commit may depend on the slave that waits for the snapshot.
func (l *loop) outdated(c *checkpoint) bool {
	return uint64(c.index) < l.commit && c.index+1 < l.n.wal.Tail(l.catchUpBytes()/2)
}

// make has the applier create the checkpoint that raft requested. The task runs after all entries
// already queued for the applier, including configuration changes.
func (s *checkpoints) make() {
	if !s.wanted || s.making || link.Now() < s.next {
		return
	}
	s.wanted, s.making = false, true
	s.count++
	dir := s.n.path(disk.SnapshotDir, fmt.Sprintf("%06d", s.count))
	s.n.applier.push(applyTask{call: func() {
		c, err := s.n.checkpoint(dir)
		s.n.inbox.call(func(l *loop) { l.checkpoints.made(l, c, err) })
	}})
}

// checkpoint creates a checkpoint in dir. On failure it removes dir, because the files there would
// pin the space of tables that the Machine has deleted. The checkpoint is retried soon.
func (n *Node) checkpoint(dir string) (c *checkpoint, err error) {
	if err := n.failure(); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, n.fs.RemoveAll(dir))
		}
	}()
	if err := n.fs.MkdirAll(n.path(disk.SnapshotDir), 0o750); err != nil {
		return nil, err
	}
	index, term, membership, err := n.cfg.Machine.Checkpoint(dir)
	if err != nil {
		return nil, err
	}
	conf, _, err := decodeMembership(membership)
	if err != nil {
		return nil, err
	}
	c = &checkpoint{dir: dir, index: index, term: term, conf: conf, idle: link.Now()}
	return c, c.measure(n)
}

// measure records the checkpoint's size and the free disk space, which limit log retention.
func (c *checkpoint) measure(n *Node) error {
	files, err := n.listFiles(c.dir, "")
	for _, f := range files {
		c.size += f.size
		c.segments = c.segments || strings.HasSuffix(f.name, wal.LinkExt)
	}
	if usage, known := disk.DiskUsage(n.fs, c.dir); known {
		c.free = int64(usage.AvailBytes / 2)
	}
	return err
}

func (s *checkpoints) made(l *loop, c *checkpoint, err error) {
	s.making = false
	if err != nil {
		s.next = link.Now() + checkpointRetry
		s.n.log.Warn("Cannot create a snapshot", "error", err)
		return
	}
	if s.current != nil {
		s.old = append(s.old, s.current)
	}
	s.current, l.catchUp.size, l.catchUp.free = c, c.size, c.free
	s.expire()
}

// expire removes checkpoints that are unused and either superseded or idle.
func (s *checkpoints) expire() {
	kept := s.old[:0]
	for _, c := range s.old {
		if c.users > 0 {
			kept = append(kept, c)
		} else {
			s.remove(c)
		}
	}
	s.old = kept
	if c := s.current; c != nil && c.users == 0 && link.Now()-c.idle > checkpointIdle {
		s.current = nil
		s.remove(c)
	}
}

func (s *checkpoints) remove(c *checkpoint) {
	s.n.snapshotTasks.Go(func() {
		if err := s.n.fs.RemoveAll(c.dir); err != nil {
			s.n.log.Warn("Cannot remove a snapshot", "dir", c.dir, "error", err)
		}
	})
}

// needed returns the log retention index for slaves that are receiving a snapshot or are about to.
func (s *checkpoints) needed() wal.Index {
	low := noIndex
	for _, c := range append([]*checkpoint{s.current}, s.old...) {
		if c != nil && !c.delivered {
			low = min(low, c.index)
		}
	}
	return low
}

// end cancels the snapshot transfers of this term.
func (s *checkpoints) end() {
	if s.cancel != nil {
		s.cancel()
		s.cancel = nil
	}
}

// discard drops the current checkpoint because a slave has refused it or cannot use it. Otherwise
// the slave's requests would keep that checkpoint in use forever. The delay gives the Machine time to
// release its linked segments before the next checkpoint.
func (s *checkpoints) discard() {
	s.old, s.current = append(s.old, s.current), nil
	s.next = link.Now() + checkpointRetry
	s.expire()
}

// sendSnapshot sends the checkpoint for a MsgSnap over a separate connection. The result of every
// transfer is reported to raft.
func (l *loop) sendSnapshot(m *pb.Message) {
	to, c := ID(m.GetTo()), l.checkpoints.current
	if c == nil || uint64(c.index) != m.GetSnapshot().GetMetadata().GetIndex() {
		l.rn.ReportSnapshot(uint64(to), raft.SnapshotFailure)
		return
	}
	if l.checkpoints.cancel == nil {
		l.checkpoints.ctx, l.checkpoints.cancel = context.WithCancel(l.n.stopping)
	}
	c.users++
	c.delivered = false
	l.catchUp.snapshotIndex[to] = c.index
	ctx, n := l.checkpoints.ctx, l.n
	n.snapshotTasks.Go(func() {
		err := n.streamCheckpoint(ctx, m, c.dir)
		if err != nil {
			n.master.Warn(fmt.Sprintf("Unexpected session error: %v", err))
		}
		n.inbox.call(func(l *loop) { l.snapshotSent(to, c, err) })
	})
}

func (l *loop) snapshotSent(to ID, c *checkpoint, err error) {
	c.users--
	c.delivered = c.users == 0 && err == nil
	c.idle = link.Now()
	if errors.Is(err, errRefused) && c.segments && c == l.checkpoints.current {
		l.checkpoints.discard() // a checkpoint without the segments may fit on the slave's disk
	}
	if errors.Is(err, errUnusable) && c == l.checkpoints.current && l.leaderTerm != nil {
		l.checkpoints.discard() // it keeps a damaged file even after the Machine's repair
		if l.n.cfg.Suspect != nil {
			l.n.cfg.Suspect()
		}
	}
	l.checkpoints.expire()
	if l.rn == nil {
		return
	}
	status := raft.SnapshotFinish
	if err == nil {
		l.catchUp.snapshots[to]++
	} else {
		delete(l.catchUp.snapshotIndex, to)
		if errors.Is(err, errRefused) {
			l.catchUp.size = 0 // the slave may keep refusing, so do not keep extra log for it
		}
		status = raft.SnapshotFailure
	}
	l.rn.ReportSnapshot(uint64(to), status)
}
