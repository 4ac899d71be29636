package replica

import (
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/disk"
)

// After an operator has recovered a new cluster from one store, the nodes with the other stores may
// come back. Two of them could elect a master and serve the abandoned data next to the new cluster,
// which is called the successor. A node therefore leaves raft permanently at its first contact with a
// successor of its cluster, or with a node that has left for that reason. Anybody can make up the ID of
// a successor, so the successor must also prove the cluster's secret, or be trusted like a member.
//
// A recovered node that has not served yet sends a hello with both Empty and a cluster ID. It does
// not count as a successor until it serves.

// successorWait is how long a starting node waits for the answer of an address before it takes part in an
// election. The time allows for one lost TCP packet.
const successorWait = 2 * time.Second

// ErrSucceeded means that a node has left raft because a recovery replaced its cluster.
var ErrSucceeded = errors.New("an operator replaced this node's cluster with a new cluster recovered from one of its stores")

func (n *Node) errSucceeded() error {
	return fmt.Errorf("%w: the messages in %s are kept but not served. To add this node to the new cluster, stop it, move that directory away, and start it again",
		ErrSucceeded, n.cfg.Dir)
}

// succeeded reports whether a node is reachable whose cluster was recovered from the cluster own.
func (r *refusals) succeeded(own [16]byte) bool {
	for _, s := range r.foreign {
		if s.current() && !s.peer.Empty && membership.Succeeds(s.peer.Cluster, own) {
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
		if s.current() && membership.Related(s.peer.Cluster, own) {
			return true
		}
	}
	return false
}

// seesOriginalQuorum reports whether this node was restored without fencing the original cluster, and
// reaches enough of that cluster's nodes for a master. The restored node then gives way.
func (n *Node) seesOriginalQuorum() bool {
	own, count := n.self.get().Cluster, 0
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, s := range n.mu.refusals.foreign {
		original := membership.Succeeds(own, s.peer.Cluster) && !membership.Fences(own, s.peer.Cluster)
		if original && s.current() && n.believes(s.peer.Proof) {
			if count++; count > s.peer.Replicas/2 {
				return true
			}
		}
	}
	return false
}

// seekingSuccessor reports whether this node has just started and has not yet dialed all addresses. Any of
// them may belong to a successor.
func (l *loop) seekingSuccessor() bool {
	return !l.hadLeader && l.table != nil && l.n.mesh.Dialing(timing.Timeout(successorWait))
}

// Fence removes the node from raft, now and at every later start, if the given cluster serves and is a
// successor of the node's cluster. Fence waits for the disk.
func (n *Node) Fence(cluster [16]byte) {
	if membership.Fences(cluster, n.self.get().Cluster) {
		n.retire()
	}
}

func (n *Node) retire() {
	n.fail(n.errSucceeded())
	if n.fenced.Swap(true) {
		return
	}
	err := n.writeMeta(fileSucceeded, nil)
	// A rename works on a full disk. Only the marker's name matters, and a fenced node needs no PEERS.
	if err != nil && n.fs.Rename(n.path(filePeers), n.path(fileSucceeded)) == nil {
		err = disk.SyncDir(n.fs, n.cfg.Dir)
	}
	if err != nil {
		n.fenced.Store(false) // the next contact retries
		n.log.Error("Cannot record that a recovery has replaced this node's cluster", "error", err)
	}
}
