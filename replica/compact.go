package replica

import (
	"errors"
	"math"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/quorate/quorate/replica/link"
	"github.com/quorate/quorate/wal"
)

// compact drops the front of the log: what the Machine no longer needs and every
// member has. A member that is away is waited for as long as the log stays within
// LogBytes; what is older costs it a snapshot. One that is here and catches up has
// CatchUpBytes and more: without the log behind its snapshot it would begin again,
// and under load for ever.
// What the Machine needs is never dropped, nor what raft does not count as applied
// yet: it looks there for changes of the configuration when the node stands.
func (l *loop) compact() {
	if l.table == nil || l.rn == nil {
		return
	}
	low := min(l.n.cfg.Machine.Low(), wal.Index(l.rn.BasicStatus().Applied))
	all, catchingUp := l.retention()
	within := func(bytes int64) wal.Index { return l.n.wal.Tail(bytes) - 1 }
	all = min(all, wal.Index(l.n.retainAbove.Load()))
	keep := min(low, max(all, within(l.logBytes())), max(catchingUp, within(l.catchUpBytes())))
	if keep+1 <= l.n.wal.FirstIndex() || keep <= l.dropped {
		return
	}
	l.dropped = keep
	l.n.writer.push(writeTask{call: func() error { return l.n.dropFront(keep) }})
}

// logBytes returns how much of the log is kept for members that are away.
func (l *loop) logBytes() int64 { return l.capToDisk(l.n.cfg.Limits.LogBytes) }

// affordable returns how much of so many bytes the log may keep: less by what the disk is
// short of.
func (l *loop) capToDisk(bytes int64) int64 {
	return max(bytes+min(l.n.disk.Load().Room, 0), l.n.cfg.Limits.SegmentBytes)
}

// dropFront drops the log up to an entry. A file that cannot be removed costs its
// room and no more: the log tries it again when it drops the next one.
func (n *Node) dropFront(upTo wal.Index) error {
	err := n.wal.TruncateFront(upTo + 1)
	if err == nil || errors.Is(err, wal.ErrFailed) {
		return err
	}
	n.log.Warn("A part of the log that is no longer needed is still there", "error", err)
	return nil
}

// nobody is the index from which the log is kept when nobody needs it.
const noIndex = wal.Index(math.MaxUint64)

// wanted returns the index up to which every member has the log, and that for those
// who are catching up. A slave goes by its leader's word, because it may have to
// serve the others next; without one it keeps all.
func (l *loop) retention() (all, catchingUp wal.Index) {
	switch {
	case l.leaderTerm != nil:
		return l.slowest(), l.catchUp.slowest(l)
	case l.leader != 0:
		return l.keep, l.catchUp.inherited
	}
	return 0, 0
}

// slowest returns the lowest index that a member has reached. Vacant seats are
// not waited for, nor are learners that have nothing: they begin with a snapshot.
func (l *loop) slowest() wal.Index {
	low := noIndex
	l.rn.WithProgress(func(id uint64, typ raft.ProgressType, pr tracker.Progress) {
		at := max(wal.Index(pr.Match), l.catchUp.snapshotIndex[ID(id)])
		if l.vacant(id) || id == uint64(l.id) || at == 0 && typ == raft.ProgressTypeLearner {
			return
		}
		low = min(low, at)
	})
	return low
}

// pursuit is what a leader knows of the members that follow its log from behind.
type catchUpState struct {
	near          map[ID]bool      // has been near the log's end since it came
	snapshotIndex map[ID]wal.Index // the snapshot that it was sent, until that is known to be lost
	snapshots     map[ID]int       // snapshots that it has received since it was near
	inherited     wal.Index        // what the leader before kept its log for
	size          int64            // of the snapshot that was made last
	free          int64            // bytes of the disk that the log might take then
}

// begin starts a reign.
func (p *catchUpState) begin() {
	p.near, p.snapshotIndex, p.snapshots = make(map[ID]bool), make(map[ID]wal.Index), make(map[ID]int)
	p.size, p.free = 0, 0
}

// catchUpBytes returns how much log is kept for members that are catching up. As much
// as the snapshot has is worth it, as the alternative is to send that again; and when
// it turns out to have been too little, twice as much the next time.
func (l *loop) catchUpBytes() int64 {
	p, least, tries := &l.catchUp, l.n.cfg.Limits.CatchUpBytes, 1
	for _, n := range p.snapshots {
		tries = max(tries, n)
	}
	return l.capToDisk(max(least, min(p.free, max(least, p.size)<<min(tries-1, 10))))
}

// slowest returns the lowest index from which a member that is catching up, or is
// about to be, goes on.
func (p *catchUpState) slowest(l *loop) wal.Index {
	low, first := noIndex, l.n.wal.FirstIndex()
	near := max(l.n.wal.Tail(l.n.cfg.Limits.LogBytes/2), l.n.wal.LastIndex()-min(maxPromotionLag, l.n.wal.LastIndex())+1) - 1
	unknown := link.Now()-l.electedAt < checkpointIdle // members may not have said yet where they are
	l.rn.WithProgress(func(v uint64, _ raft.ProgressType, pr tracker.Progress) {
		id, at := ID(v), wal.Index(pr.Match)
		switch {
		case id == l.id || l.downtime(v) > checkpointIdle:
			delete(p.near, id)
			delete(p.snapshotIndex, id)
			delete(p.snapshots, id)
			return
		case pr.State == tracker.StateReplicate && at >= near:
			p.near[id] = true
			delete(p.snapshotIndex, id)
			delete(p.snapshots, id)
		}
		at = max(at, p.snapshotIndex[id])
		if !p.near[id] && (at+1 >= first || at == 0 && unknown) {
			low = min(low, at)
		}
	})
	low = min(low, l.checkpoints.needed())
	if low == noIndex || p.inherited+1 < first {
		p.inherited = noIndex
	}
	return min(low, p.inherited)
}
