package node

import (
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/storage/wal"
)

// errDiskShortage is the reason why a node withdraws when its disk is full and the other disks are
// not.
var errDiskShortage = fmt.Errorf("this node's disk has no space for messages, while the other nodes have free space: %w", syscall.ENOSPC)

const (
	// shortageGracePeriod is how long a disk shortage must last before the node withdraws.
	shortageGracePeriod = time.Second
	// compactionGracePeriod applies instead while the store's garbage explains the shortage. The other
	// nodes have then merely compacted first, and a node that has withdrawn compacts nothing.
	compactionGracePeriod = time.Minute
)

// A shortage detects that this node's disk is full while a quorum of other nodes has space. That
// happens if this node's disk is smaller, or if another program has filled it. The cluster then
// continues without this node. A master transfers leadership. A slave leaves the cluster before its
// disk is completely full, so that it can restart when space is freed or the backlog is consumed.
type shortage struct {
	n     *Node
	since time.Time // start of the shortage; zero if there is none
	last  wal.Index // the end of the log at that time
}

// check is called after each disk poll.
func (s *shortage) check() {
	n := s.n
	left, total := n.space.available.Load(), n.space.total.Load()
	needed := int64(1)
	if b, err := n.masterBroker(); err == nil && left > 0 { // flow control blocks producers before the space reaches zero
		needed = max(b.RefusedSize(), 1)
	}
	if left >= needed {
		s.since = time.Time{}
		return
	}
	st, ample, grace := n.replica.Status(), ampleSpace(total, n.space.used.Load()), shortageGracePeriod
	if n.space.garbage.Load() > ample {
		grace = compactionGracePeriod
	}
	waits := (st.Behind != "" || st.Leader == 0) && st.LastIndex == s.last // for a snapshot, which has a space check of its own
	switch {
	case st.Failed != nil || !quorumHasSpace(st, max(ample, needed)):
		s.since = time.Time{}
	case s.since.IsZero(), waits:
		s.since, s.last = time.Now(), st.LastIndex
	case time.Since(s.since) < grace:
	case st.Role == replica.Leader:
		s.since = time.Time{}
		select {
		case n.failed <- errDiskShortage:
		default:
		}
	case left+n.reservedSpace(total) < n.logHeadroom():
		n.replica.Leave(errDiskShortage)
	}
}

// quorumHasSpace reports whether the other nodes that have more than ample bytes available are
// enough to form a quorum.
func quorumHasSpace(st replica.Status, ample int64) bool {
	if st.Table == nil {
		return false
	}
	count := 0
	for _, d := range peerDisks(st) {
		if d.available > ample {
			count++
		}
	}
	return count > st.Table.Replicas/2
}

// canRejoin reports whether a node that left the cluster because of a disk shortage can rejoin with
// the given number of free bytes. The node can rejoin if its reserved space is free again, or if
// the master's pending messages fit on the disk in addition to the node's own data, or in its place.
func (n *Node) canRejoin(free int64) bool {
	st := n.replica.Status()
	if !errors.Is(st.Failed, errDiskShortage) || free >= n.reservedSpace(n.space.total.Load()) {
		return true
	}
	for _, p := range st.Peers {
		if p.Up && p.Role == replica.Leader {
			replaced := max(n.space.used.Load()-n.reservedSpace(n.space.total.Load()), 0) // see stateBlocksSnapshot
			return free+replaced > p.Disk.Used+n.cfg.Store.SegmentSize+n.cfg.Store.GenerationSize
		}
	}
	return false
}
