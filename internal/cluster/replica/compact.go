package replica

import (
	"context"
	"errors"
	"fmt"
	"math"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/storage/wal"
)

// compact truncates the front of the log. It drops entries that the Machine does not need and that
// every member has.
//
// Entries are kept for a member that is down as long as the log stays within LogBytes. Beyond that,
// the member will need a snapshot. For a connected member that is catching up, at least
// CatchUpBytes of log are kept, because the member needs the entries that follow its snapshot.
// Without those entries it would need another snapshot, and under load it would never catch up.
// Both amounts give way on a tight disk; see LimitLog. After ExpireLog, only the second applies.
//
// compact never drops entries that the Machine needs. It also keeps the entries that raft does not
// yet count as applied, because raft scans them for configuration changes when the node starts an
// election.
func (l *loop) compact() {
	if l.table == nil || l.rn == nil {
		return
	}
	low := min(l.n.cfg.Machine.Low(), wal.Index(l.rn.BasicStatus().Applied))
	l.n.mark.update(func(m *watermark) { m.State = low })
	all, catchingUp := l.retention()
	within := func(bytes int64) wal.Index { return l.n.wal.Tail(bytes) - 1 }
	expired := wal.Index(l.n.expired.Load())
	all = max(min(all, wal.Index(l.n.retainAbove.Load())), expired)
	if l.leader == 0 { // no member can be catching up
		catchingUp = expired
	}
	keep := min(low, max(all, within(l.logBytes())), max(catchingUp, within(l.catchUpBytes())))
	keep = max(keep, min(low, l.damage.discard))
	if keep+1 <= l.n.wal.FirstIndex() || keep <= l.dropped {
		return
	}
	l.dropped = keep
	l.n.writer.push(writeTask{call: func() error { return l.n.dropFront(keep) }})
}

// logBytes returns how many bytes of log are kept for members that are down.
func (l *loop) logBytes() int64 { return l.capToDisk(l.n.cfg.Limits.LogBytes) }

// LimitLog sets the most bytes of log that the disk can spare for other members and for readers. It
// overrides Limits.LogBytes and Limits.CatchUpBytes while it is lower.
func (n *Node) LimitLog(bytes int64) { n.logCeiling.Store(bytes) }

// CutLog ends the active segment, and returns its last entry; see [wal.Log.Cut]. The log drops the segments up
// to there as soon as the Machine, the members and the readers have their entries.
func (n *Node) CutLog(ctx context.Context) (wal.Index, error) {
	cut := make(chan wal.Index, 1)
	n.writer.push(writeTask{call: func() error {
		last, err := n.wal.Cut()
		if err != nil {
			return fmt.Errorf("end the segment: %w", err)
		}
		n.inbox.call(func(l *loop) { l.dropped = 0 }) // the same truncation now removes more
		cut <- last
		return nil
	}})
	select {
	case last := <-cut:
		return last, nil
	case <-ctx.Done(): // a failed writer runs no more tasks
		return 0, ctx.Err()
	}
}

// ExpireLog stops keeping the entries up to upTo for readers, and for members that are down or lag. A member that
// is catching up still gets them, because it might otherwise need one snapshot after another.
func (n *Node) ExpireLog(upTo wal.Index) { n.expired.Store(uint64(upTo)) }

// capToDisk applies LimitLog to a log size limit. The result is at least one segment.
func (l *loop) capToDisk(bytes int64) int64 {
	return max(min(bytes, l.n.logCeiling.Load()), l.n.cfg.Limits.SegmentBytes)
}

// dropFront drops the log up to and including upTo. A file that cannot be removed only wastes
// space, so dropFront logs the error. The log retries the removal at the next truncation.
func (n *Node) dropFront(upTo wal.Index) error {
	if st := n.wal.State(); st.Commit < upTo { // the log keeps the entries above its stored commit index, which may lag
		st.Commit = min(upTo, n.wal.LastIndex())
		if err := n.wal.Append(&st, nil); err != nil {
			return err
		}
	}
	err := n.wal.TruncateFront(upTo + 1)
	if err == nil || errors.Is(err, wal.ErrFailed) {
		return err
	}
	n.log.Warn("Cannot remove an obsolete log segment", "error", err)
	return nil
}

// noIndex is the retention index when no member or reader needs the log.
const noIndex = wal.Index(math.MaxUint64)

// retention returns two log indexes: the index that every member has reached, and the index that
// all members that are catching up have reached. A slave uses the leader's values, because the
// slave may become the next leader. On a node without a leader, both indexes are 0, so the whole
// log is kept.
func (l *loop) retention() (all, catchingUp wal.Index) {
	switch {
	case l.leaderTerm != nil:
		return l.slowest(), l.catchUp.slowest(l)
	case l.leader != 0:
		return l.keep, l.catchUp.inherited
	}
	return 0, 0
}

// slowest returns the lowest index that any member has reached. It ignores vacant members, and empty
// learners, which start from a snapshot.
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

// catchUpState is the leader's record of the members that are catching up.
type catchUpState struct {
	near          map[ID]bool      // the member has been near the end of the log since it connected
	snapshotIndex map[ID]wal.Index // index of the snapshot sent to the member; deleted if the transfer fails
	snapshots     map[ID]int       // snapshots that the member has received since it was last near the end
	inherited     wal.Index        // the previous leader's retention index for members that are catching up
	size          int64            // size of the latest snapshot
	free          int64            // disk space that was available to the log when the latest snapshot was made
}

// begin resets the state for a new term as leader.
func (p *catchUpState) begin() {
	p.near, p.snapshotIndex, p.snapshots = make(map[ID]bool), make(map[ID]wal.Index), make(map[ID]int)
	p.size, p.free = 0, 0
}

// catchUpBytes returns how many bytes of log are kept for members that are catching up. It is worth
// keeping a log as large as the snapshot, because the alternative is to send the snapshot again.
// The amount doubles with each further snapshot that a member needs.
func (l *loop) catchUpBytes() int64 {
	p, least, tries := &l.catchUp, l.n.cfg.Limits.CatchUpBytes, 1
	for _, n := range p.snapshots {
		tries = max(tries, n)
	}
	return l.capToDisk(max(least, min(p.free, max(least, p.size)<<min(tries-1, 10))))
}

// slowest returns the lowest log index among the members that are catching up or are about to start
// catching up.
func (p *catchUpState) slowest(l *loop) wal.Index {
	low, first := noIndex, l.n.wal.FirstIndex()
	near := max(l.n.wal.Tail(l.n.cfg.Limits.LogBytes/2), l.n.wal.LastIndex()-min(maxPromotionLag, l.n.wal.LastIndex())+1) - 1
	unknown := link.Now()-l.electedAt < checkpointIdle // members may not have reported their positions yet
	receives := l.n.receivers()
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
		snapshot, sent := p.snapshotIndex[id]
		able, connected := receives[id]
		switch at = max(at, snapshot); {
		case p.near[id], connected && !able, !connected && !sent: // LogBytes applies
		case at+1 >= first, at == 0 && unknown:
			low = min(low, at)
		case l.checkpoints.current != nil: // the member is about to receive it
			low = min(low, l.checkpoints.current.index)
		}
	})
	if low == noIndex || p.inherited+1 < first {
		p.inherited = noIndex
	}
	return min(low, p.inherited)
}

// receivers reports for each connected peer whether it can catch up: it has not failed, and has not
// refused a snapshot.
func (n *Node) receivers() map[ID]bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	able := make(map[ID]bool, len(n.mu.peers))
	for id, q := range n.mu.peers {
		if q.up {
			able[id] = q.report.Disk.Room >= 0 && q.report.Obstacle == ""
		}
	}
	return able
}
