package node

import (
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/quorate/quorate/replica"
)

// errShort is why a node stands back whose disk is full while the others' are not.
var errDiskShortage = fmt.Errorf("the other nodes have room, and this one's disk has none for messages: %w", syscall.ENOSPC)

// shortPatience is how long a node is short before it stands back.
const shortageGracePeriod = time.Second

// A shortage follows a disk that is smaller than the others', or filled by somebody else:
// the cluster goes on without it. A master hands over. A slave leaves before its disk is
// full to the last byte: so it can start again, when there is room or the backlog is gone.
type shortage struct {
	n     *Node
	since time.Time // zero while there is none
}

// look is called after each look at the disk.
func (s *shortage) check() {
	n := s.n
	left, total := n.space.available.Load(), n.space.total.Load()
	if left > 0 {
		s.since = time.Time{}
		return
	}
	st := n.replica.Status()
	switch {
	case st.Failed != nil || !quorumHasSpace(st, total/8):
		s.since = time.Time{}
	case s.since.IsZero():
		s.since = time.Now()
	case time.Since(s.since) < shortageGracePeriod:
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

// outvoted reports whether a quorum of other nodes has ample bytes left for messages.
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

// fits reports whether a node that left can come back with so many free bytes: the
// reserve is there again, or the master's backlog fits beside what this node has.
func (n *Node) canRejoin(free int64) bool {
	st := n.replica.Status()
	if !errors.Is(st.Failed, errDiskShortage) || free >= n.reservedSpace(n.space.total.Load()) {
		return true
	}
	for _, p := range st.Peers {
		if p.Up && p.Role == replica.Leader {
			return free > p.Disk.Used+n.cfg.Store.SegmentSize+n.cfg.Store.GenerationSize
		}
	}
	return false
}
