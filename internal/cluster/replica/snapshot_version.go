package replica

import "github.com/quorate/quorate/internal/cluster/replica/link"

// canRead reports whether the peer with the given ID can read the checkpoint c.
func (n *Node) canRead(id ID, c *checkpoint) bool {
	if !c.segments {
		return true
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	q := n.mu.peers[id]
	return q == nil || q.report.Reads >= n.cfg.SegmentReads
}

// discard drops the current checkpoint because a slave cannot read it or has refused it. Otherwise
// the slave's requests would keep that checkpoint in use forever. The delay gives the Machine time to
// release its linked segments before the next checkpoint.
func (s *checkpoints) discard() {
	s.old, s.current = append(s.old, s.current), nil
	s.next = link.Now() + checkpointRetry
	s.expire()
}
