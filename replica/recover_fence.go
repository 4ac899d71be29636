package replica

import (
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/replica/link"
	"github.com/quorate/quorate/replica/seat"
)

// After an operator has recovered a new cluster from one store, the nodes with the other stores may
// come back. Two of them could elect a master and serve the abandoned data next to the new cluster,
// which is called the successor. A node that has just started therefore fences itself when it sees
// a successor of its cluster: it neither starts elections nor votes, and after fenceAfter it leaves
// raft permanently. Nodes that have had a leader for a long time ignore successors, because their
// cluster was never lost and the recovery must have been a mistake.
//
// A recovered node that has not served yet sends a hello with both Empty and a cluster ID. It does
// not count as a successor until it serves.

const (
	// fenceAfter is how long a node must see a successor before it leaves raft permanently.
	fenceAfter = 10 * time.Second
	// settledAfter is how long a node must have had a leader before it ignores successor clusters.
	// By then the node has dialed every address, so it would have seen a successor that already
	// existed.
	settledAfter = 30 * time.Second
)

// ErrSucceeded means that a node has left raft because a recovery replaced its cluster.
var ErrSucceeded = errors.New("an operator replaced this node's cluster with a new cluster recovered from one of its stores")

func (n *Node) errSucceeded() error {
	return fmt.Errorf("%w: the messages in %s are kept but not served. To add this node to the new cluster, stop it, move that directory away, and start it again",
		ErrSucceeded, n.cfg.Dir)
}

// succeeded reports whether a node is reachable whose cluster was recovered from the cluster own.
func (r *refusals) succeeded(own [16]byte) bool {
	for _, s := range r.foreign {
		if s.current() && !s.peer.Empty && seat.Succeeds(s.peer.Cluster, own) {
			return true
		}
	}
	return false
}

// seesSuccessorOf reports whether a reachable node serves a cluster that was recovered from former.
func (n *Node) seesSuccessorOf(former [16]byte) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.refusals.succeeded(former)
}

// seesRelatedCluster reports whether a reachable node has a store that descends from the same
// cluster as this node's store.
func (n *Node) seesRelatedCluster() bool {
	own := n.self.get().Cluster
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, s := range n.mu.refusals.foreign {
		if s.current() && seat.Related(s.peer.Cluster, own) {
			return true
		}
	}
	return false
}

// fenced reports whether this node must stay out of elections because its cluster has a successor.
func (l *loop) fenced() bool {
	if l.table == nil || l.settled {
		return false
	}
	l.n.mu.Lock()
	defer l.n.mu.Unlock()
	for _, q := range l.n.mu.peers {
		if q.up && q.report.Settled {
			return false // this node is restarting in a cluster that is still running
		}
	}
	return l.n.mu.refusals.succeeded(l.table.Cluster)
}

// checkSuccessor steps down when a successor appears, and retires the node permanently if the
// successor stays for fenceAfter. It also tracks whether the node has settled.
func (l *loop) checkSuccessor() {
	now := link.Now()
	switch {
	case l.rn == nil || l.settled:
	case l.fenced():
		l.leaderSince = 0
		if l.successorSince == 0 {
			l.successorSince = now
			l.stepDown()
		}
		if now-l.successorSince >= fenceAfter {
			l.n.writer.push(writeTask{call: l.n.retire})
		}
	case l.leader == 0:
		l.leaderSince, l.successorSince = 0, 0
	case l.leaderSince == 0:
		l.leaderSince, l.successorSince = now, 0
	default:
		l.settled = now-l.leaderSince >= settledAfter
	}
}

// retire removes the node from raft, now and at every later start.
func (n *Node) retire() error {
	err := n.writeMeta(fileSucceeded, nil)
	n.fail(n.errSucceeded())
	return err
}

// isVoteRequest reports whether m asks for a vote or pre-vote. A fenced node ignores such messages.
func isVoteRequest(m *pb.Message) bool {
	return m.GetType() == pb.MsgVote || m.GetType() == pb.MsgPreVote
}
