// Package nemesis does harm to a cluster: crashes, hanging processes, broken
// networks, bad disks, wrong clocks, lost directories, a ZooKeeper that is gone.
// Every fault is one small function that begins, lasts and ends by itself; several
// may be under way at a time. All choices come from a seed.
package nemesis

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/internal/testkit/hosts"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/zookeeper"
)

// A World is what the faults are done to.
type World struct {
	T       testing.TB
	Cluster *proc.Cluster
	Net     *hosts.Net
	Zk      *zookeeper.Ensemble                 // nil where the nodes elect among themselves
	Master  func() *proc.Node                   // who accepted clients last, nil if nobody did
	Say     func(format string, args ...any)    // writes down what is done
	Excuse  func(n *proc.Node, until time.Time) // the node may complain about its disk until then
	Jumped  func(by time.Duration)              // the clock of a node is about to be set forth or back

	Replaces bool // a node on another host may take a seat that was left

	mu      sync.Mutex
	members []*proc.Node        // those with a seat; the others of the cluster are spare
	busy    map[*proc.Node]bool // in the hands of a fault
	lost    []*proc.Node        // their disks are gone, their seats not taken yet
	zk      bool                // ZooKeeper is in the hands of a fault
	config  bool                // the configuration is
	crowd   bool                // there are idle clients already
	ahead   time.Duration       // how far a clock was ahead, see Hurry
}

// Members gives the nodes that have, or are to have, a seat.
func (w *World) Members() []*proc.Node {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.members)
}

// Seat says who the members are.
func (w *World) Seat(members ...*proc.Node) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.members = slices.Clone(members)
}

// spare gives a node without a seat, nil if there is none.
func (w *World) spare() *proc.Node {
	members := w.Members()
	for _, n := range w.Cluster.Nodes {
		if !slices.Contains(members, n) {
			return n
		}
	}
	return nil
}

// seated reports whether a node has a seat still: while somebody waited for it, another one may
// have taken it.
func (w *World) isMember(n *proc.Node) bool { return slices.Contains(w.Members(), n) }

// take puts a node into the hands of the caller, if nobody else has it.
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

// hold puts one of the things that one fault at a time may have into its hands: zk, lists, crowd.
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

// lose asks for leave to destroy a node's disk: never may a majority be gone.
func (w *World) reserveDiskLoss(n *proc.Node) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.lost) >= (len(w.members)-1)/2 {
		return false
	}
	w.lost = append(w.lost, n)
	return true
}

// Settle waits, when all faults are over, until every node whose disk was lost
// has a seat again. Without that the next loss might be one too many.
func (w *World) Settle(ctx context.Context) error {
	w.mu.Lock()
	lost := slices.Clone(w.lost)
	w.mu.Unlock()
	if len(lost) == 0 {
		return nil
	}
	if err := w.Whole(ctx); err != nil {
		return err
	}
	w.mu.Lock()
	w.lost = nil
	w.mu.Unlock()
	return nil
}

// Whole waits until the master sees every seat taken by a linked voter.
func (w *World) Whole(ctx context.Context) error {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	why := ""
	for {
		now := w.incompleteReason(ctx)
		if now == "" {
			return nil
		}
		if ctx.Err() == nil { // else it says no more than that
			why = now
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("the cluster is not whole again: %s", why)
		}
	}
}

// gaps says what a whole cluster lacks, "" if nothing.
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
			return fmt.Sprintf("seat %s: vacant %v, learning %v, up %v", s.Seat, s.Vacant, s.Learning, s.Up)
		}
	}
	return ""
}

// host gives the place of a node in the net.
func (w *World) host(n *proc.Node) int { return slices.Index(w.Cluster.Nodes, n) }
