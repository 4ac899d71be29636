// Package nemesis injects faults into a cluster: crashes, paused processes, network partitions,
// disk errors, clock jumps, lost directories and ZooKeeper outages. Each fault is a function that
// injects the fault, waits and undoes it. Several faults may be active at once. All random choices
// derive from a seed.
package nemesis

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/hosts"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/zookeeper"
)

// A World is the cluster and environment into which faults are injected.
type World struct {
	T       testing.TB
	Cluster *proc.Cluster
	Net     *hosts.Net
	Zk      *zookeeper.Ensemble                 // nil with the peers driver
	Master  func() *proc.Node                   // returns the node that last accepted clients, or nil
	Say     func(format string, args ...any)    // logs an event
	Excuse  func(n *proc.Node, until time.Time) // allows the node to log disk errors until the given time
	Jumped  func(by time.Duration)              // called before a node's clock is changed

	PoweredOff func(*proc.Node) // called after a power cut, before the node restarts; may be nil

	Replaces   bool // a node on another host may replace a lost member
	AllClients bool // the nodes have clients="all"

	mu      sync.Mutex
	members []*proc.Node        // the other nodes of Cluster are spare nodes
	busy    map[*proc.Node]bool // nodes that a fault is using
	lost    []*proc.Node        // nodes that lost their disk and are not yet voters again
	moved   []*proc.Node        // nodes whose new names the cluster may not know yet
	zk      bool                // a fault is using ZooKeeper
	config  bool                // a fault is changing the configuration
	crowd   bool                // a fault has connected idle clients
	ahead   time.Duration       // largest forward offset of any clock; see Hurry
}

// Members returns the nodes that are members or are about to become members.
func (w *World) Members() []*proc.Node {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.members)
}

// SetMembers sets the list of members.
func (w *World) SetMembers(members ...*proc.Node) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.members = slices.Clone(members)
}

// spare returns a node that is not a member, or nil.
func (w *World) spare() *proc.Node {
	members := w.Members()
	for _, n := range w.Cluster.Nodes {
		if !slices.Contains(members, n) {
			return n
		}
	}
	return nil
}

// isMember reports whether a node is still a member. The node may have been replaced while the
// caller waited for it.
func (w *World) isMember(n *proc.Node) bool { return slices.Contains(w.Members(), n) }

// acquireNode reserves a node for the caller. It returns false if another fault is using the node.
func (w *World) acquireNode(n *proc.Node) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if n == nil || w.busy[n] {
		return false
	}
	if w.busy == nil {
		w.busy = map[*proc.Node]bool{}
	}
	w.busy[n] = true
	return true
}

func (w *World) releaseNode(n *proc.Node) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.busy, n)
}

// acquire sets one of the flags w.zk, w.config and w.crowd. It returns false if another fault has
// set the flag.
func (w *World) acquire(inUse *bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if *inUse {
		return false
	}
	*inUse = true
	return true
}

func (w *World) release(inUse *bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	*inUse = false
}

// reserveDiskLoss reports whether a node's disk may be destroyed, and records the loss. A majority
// of the disks must always survive.
func (w *World) reserveDiskLoss(n *proc.Node) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.lost) >= (len(w.members)-1)/2 || slices.Contains(w.moved, n) {
		return false
	}
	w.lost = append(w.lost, n)
	return true
}

// passDiskLoss records that the empty replacement counts as the lost disk, because it cannot vote until it has joined.
func (w *World) passDiskLoss(old, replacement *proc.Node) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lost[slices.Index(w.lost, old)] = replacement
}

// reserveMove reports whether a node may get another name, and records the change. The cluster cannot
// recognize a node that loses its disk and its name at the same time.
func (w *World) reserveMove(n *proc.Node) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if slices.Contains(w.lost, n) {
		return false
	}
	w.moved = append(w.moved, n)
	return true
}

// Settle waits until every node that lost its disk or moved is a voter again. Call it after all faults
// have ended. Otherwise the next disk loss could destroy the majority.
func (w *World) Settle(ctx context.Context) error {
	w.mu.Lock()
	unsettled := len(w.lost) + len(w.moved)
	w.mu.Unlock()
	if unsettled == 0 {
		return nil
	}
	if err := w.Whole(ctx); err != nil {
		return err
	}
	w.mu.Lock()
	w.lost, w.moved = nil, nil
	w.mu.Unlock()
	return nil
}

// Whole waits until the master reports that every member is a connected voter.
func (w *World) Whole(ctx context.Context) error {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	why := ""
	for {
		now := w.incompleteReason(ctx)
		if now == "" {
			return nil
		}
		if ctx.Err() == nil { // otherwise the reason is only the context's error
			why = now
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("the cluster has not regained all its voters: %s", why)
		}
	}
}

// incompleteReason describes why the cluster lacks a connected voter, or returns "".
func (w *World) incompleteReason(ctx context.Context) string {
	m := w.Master()
	if m == nil {
		return "no master"
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	st, err := console.NewClient(filepath.Join(m.Dir, "quorate.sock")).Status(ctx)
	if err != nil {
		return err.Error()
	}
	if st.Role != console.Master {
		return m.Name + " is no longer master"
	}
	for _, s := range st.Members {
		if s.Vacant || s.Learning || !s.Up {
			return fmt.Sprintf("member %s: vacant %v, learning %v, up %v", s.MemberName, s.Vacant, s.Learning, s.Up)
		}
	}
	return ""
}

// host returns the index of a node's host in the network.
func (w *World) host(n *proc.Node) int { return slices.Index(w.Cluster.Nodes, n) }
