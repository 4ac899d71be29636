package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/wal"
)

const (
	checkpointIdle  = 30 * time.Second // how long a checkpoint is offered after its creation
	checkpointRetry = 5 * time.Second  // delay before a failed checkpoint is retried
)

// A checkpoint is a copy of the Machine's state that can be sent as a snapshot.
type checkpoint struct {
	dir     string
	index   wal.Index
	term    uint64
	conf    *pb.ConfState
	users   int           // number of transfers that read it
	created time.Duration // link.Now()
	size    int64         // total size of its files
	free    int64         // half the free disk space when it was created; 0 if unknown

	ctx    context.Context // of its transfers; nil if it has had none since stop
	cancel context.CancelFunc
}

// stale reports whether c is too old for a further transfer. The state may have shrunk since, so a slave
// that fails repeatedly must not keep the same checkpoint in use.
func (c *checkpoint) stale() bool { return link.Now()-c.created >= checkpointIdle }

// stop cancels the transfers of c.
func (c *checkpoint) stop() {
	if c.ctx != nil {
		c.cancel()
		c.ctx = nil
	}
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
}

func (s *checkpoints) init(n *Node) { s.n = n }

// snapshot implements raft's Storage.Snapshot. It returns the current checkpoint if that is usable,
// and otherwise requests a new one.
func (l *loop) snapshot() (*pb.Snapshot, error) {
	c := l.checkpoints.current
	if c == nil || c.stale() || !l.continues(c) {
		l.checkpoints.wanted = true
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	index, term := uint64(c.index), c.term
	return &pb.Snapshot{Metadata: &pb.SnapshotMetadata{ConfState: c.conf, Index: &index, Term: &term}}, nil
}

// continues reports whether a slave can follow the log from c.
//
// The checkpoint must not predate the last configuration change, because a learner ignores a
// snapshot whose membership does not include the learner [M7]. The log must also still contain the
// entries after the checkpoint, and its retention limit must leave room for the entries that arrive
// during the transfer.
func (l *loop) continues(c *checkpoint) bool {
	return c.index >= l.confIndex && c.index+1 >= l.n.wal.FirstIndex() && !l.outdated(c)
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
	c = &checkpoint{dir: dir, index: index, term: term, conf: conf, created: link.Now()}
	return c, c.measure(n)
}

// measure records the checkpoint's size and the free disk space, which limit log retention.
func (c *checkpoint) measure(n *Node) error {
	files, err := n.listFiles(c.dir, "")
	for _, f := range files {
		c.size += f.size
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

// expire removes checkpoints that are unused and either superseded or stale.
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
	if c := s.current; c != nil && c.users == 0 && c.stale() {
		s.current = nil
		s.remove(c)
	}
}

func (s *checkpoints) remove(c *checkpoint) {
	c.stop()
	s.n.snapshotTasks.Go(func() {
		if err := s.n.fs.RemoveAll(c.dir); err != nil {
			s.n.log.Warn("Cannot remove a snapshot", "dir", c.dir, "error", err)
		}
	})
}

// all returns the checkpoints that exist.
func (s *checkpoints) all() []*checkpoint {
	if s.current == nil {
		return s.old
	}
	return append(slices.Clip(s.old), s.current)
}

// end cancels the snapshot transfers of this term.
func (s *checkpoints) end() {
	for _, c := range s.all() {
		c.stop()
	}
}

// DropCheckpoint cancels the transfers of the outgoing snapshot in dir and removes it, if there is one.
// The slave keeps the files that it has received, and continues with a newer snapshot.
func (n *Node) DropCheckpoint(dir string) {
	n.inbox.call(func(l *loop) {
		s := &l.checkpoints
		for _, c := range s.all() {
			if c.dir == dir {
				c.stop()
			}
		}
		if s.current != nil && s.current.dir == dir {
			s.discard()
		}
	})
}

// discard drops the current checkpoint. The next one is delayed, so that its cause may have passed.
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
	if c.ctx == nil {
		c.ctx, c.cancel = context.WithCancel(l.n.stopping)
	}
	c.users++
	l.catchUp.snapshotIndex[to] = c.index
	ctx, n := c.ctx, l.n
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
