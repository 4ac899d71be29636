package node

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/replica"
)

// Stopping a node aborts its promotion to master if the term record cannot be committed, for
// example because the slaves' disks hang. Otherwise the process would have to be killed.
func TestStopDuringPromotion(t *testing.T) {
	var hangs sync.RWMutex // while locked for writing, every flush hangs
	disk := errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if slices.Contains([]errorfs.OpKind{errorfs.OpFileSync, errorfs.OpFileSyncData, errorfs.OpFileSyncTo}, op.Kind) {
			hangs.RLock()
			defer hangs.RUnlock()
		}
		return nil
	}))
	nodes, clients := runPeers(t, 3, World{FS: disk})
	n := nodes[awaitRole(t, clients, console.Master)]
	hangs.Lock()
	defer hangs.Unlock()
	ended := make(chan error, 1)
	go func() { ended <- n.commitTermRecord(context.Background(), n.replica.Status(), edgePlan{}) }()
	n.Stop()
	if err := <-ended; !errors.Is(err, errLeadershipLost) {
		t.Errorf("commitTermRecord returned %v, want errLeadershipLost", err)
	}
}

// A leadership transfer without an eligible target fails, and the master continues in the same
// term.
func TestTransferWithoutCandidate(t *testing.T) {
	for name, c := range map[string]struct {
		replicas int
		self     bool // transfer to the master itself
		want     string
	}{
		"standalone node":   {1, false, replica.ErrNobody.Error()},
		"to itself":         {3, true, "is already the master"},
		"ineligible slaves": {3, false, replica.ErrNobody.Error()},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes, clients := runPeers(t, c.replicas, World{})
			for tries := 1; ; tries++ {
				master, to := awaitRole(t, clients, console.Master), ""
				before := nodes[master].Status()
				for member, n := range nodes {
					if member != master {
						n.replica.SetUnfit("set by the test", ineligibleFor)
					}
				}
				if c.self {
					to = before.Node
				}
				awaitUnfit(t, nodes[master], c.replicas-1)
				_, err := clients[master].Transfer(t.Context(), to)
				st := nodes[master].Status()
				if st.Role == console.Master && st.Term == before.Term {
					if err == nil || !strings.Contains(err.Error(), c.want) {
						t.Errorf("transfer to %q: %v", to, err)
					}
					return
				}
				if tries == 5 { // a busy machine causes occasional elections
					t.Fatalf("%s in term %d, it was %s in term %d", st.Role, st.Term, before.Role, before.Term)
				}
			}
		})
	}
}

// awaitUnfit waits until n sees the given number of ineligible peers.
func awaitUnfit(t *testing.T, n *Node, others int) {
	t.Helper()
	for {
		changed, unfit := n.replica.Changed(), 0
		for _, p := range n.replica.Status().Peers {
			if p.Unfit {
				unfit++
			}
		}
		if unfit == others {
			return
		}
		select {
		case <-changed:
		case <-t.Context().Done():
			t.Fatal("the peers were not reported as ineligible")
		}
	}
}
