package replica

import (
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/replica/link"
	"github.com/quorate/quorate/replica/seat"
)

// When a person has made a new cluster out of one store, the others may turn out not to be
// lost. Two of them could elect a master, who would serve what was given up, beside the new
// cluster. So a node that has started heeds a successor of its cluster: it neither stands nor
// votes, and after a while leaves raft for good. Nodes that have had a leader for long do not
// care: they were not lost, and the decision was wrong.
//
// A node that is to go on alone says so in its hello, by being empty and of a cluster, and is
// no successor before it serves.

const (
	// heedAfter is how long a node has to see a successor before it gives up.
	fenceAfter = 10 * time.Second
	// settledAfter is how long a node has a leader before it heeds successors no more. It
	// has tried all addresses by then.
	settledAfter = 30 * time.Second
)

// ErrSucceeded is why a node takes no part whose cluster was given up.
var ErrSucceeded = errors.New("a person gave this node's cluster up, and made another one out of one of its stores")

func (n *Node) errSucceeded() error {
	return fmt.Errorf("%w: the messages in %s stay there and are not served. To have this node join the new cluster, stop it, move that directory away, and start it",
		ErrSucceeded, n.cfg.Dir)
}

// succeeded reports whether a node of a cluster is there that was made out of this one's.
func (r *refusals) succeeded(own [16]byte) bool {
	for _, s := range r.foreign {
		if s.current() && !s.peer.Empty && seat.Succeeds(s.peer.Cluster, own) {
			return true
		}
	}
	return false
}

// meetsSuccessorOf reports whether a node is there that serves a cluster which was made out of former.
func (n *Node) seesSuccessorOf(former [16]byte) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.refusals.succeeded(former)
}

// meetsKin reports whether a node is there whose store goes back to the same cluster.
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

// barredBySuccessor reports whether this node must leave the place to a successor.
func (l *loop) fenced() bool {
	if l.table == nil || l.settled {
		return false
	}
	l.n.mu.Lock()
	defer l.n.mu.Unlock()
	for _, q := range l.n.mu.peers {
		if q.up && q.report.Settled {
			return false // this node restarts in a cluster that lives
		}
	}
	return l.n.mu.refusals.succeeded(l.table.Cluster)
}

// heed gives up when a successor has been there for long. That lasts.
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

// retire takes the node out of raft, now and at each start.
func (n *Node) retire() error {
	err := n.writeMeta(fileSucceeded, nil)
	n.fail(n.errSucceeded())
	return err
}

// asksVote reports whether a message is a request that a node without a part ignores.
func isVoteRequest(m *pb.Message) bool {
	return m.GetType() == pb.MsgVote || m.GetType() == pb.MsgPreVote
}
