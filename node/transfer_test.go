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

// A stop ends a promotion whose reign record cannot be committed, as when the
// slaves' disks stand still. Otherwise the process has to be killed.
func TestStopDuringPromotion(t *testing.T) {
	var hangs sync.RWMutex // held for writing: no flush ends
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
	go func() { ended <- n.commitTermRecord(context.Background(), n.replica.Status()) }()
	n.Stop()
	if err := <-ended; !errors.Is(err, errLeadershipLost) {
		t.Errorf("the promotion ends with %v", err)
	}
}

// A hand-over to nobody is an error, and the master goes on in the same term.
func TestTransferWithoutCandidate(t *testing.T) {
	for name, c := range map[string]struct {
		replicas int
		self     bool // the master is asked to hand over to itself
		want     string
	}{
		"a node alone": {1, false, replica.ErrNobody.Error()},
		"its own name": {3, true, "is the master already"},
		"unfit slaves": {3, false, replica.ErrNobody.Error()},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes, clients := runPeers(t, c.replicas, World{})
			for tries := 1; ; tries++ {
				master, to := awaitRole(t, clients, console.Master), ""
				before := nodes[master].Status()
				for seat, n := range nodes {
					if seat != master {
						n.replica.SetUnfit("a test says so", ineligibleFor)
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
						t.Errorf("handing over to %q: %v", to, err)
					}
					return
				}
				if tries == 5 { // a busy machine holds an election now and then
					t.Fatalf("%s in term %d, it was %s in term %d", st.Role, st.Term, before.Role, before.Term)
				}
			}
		})
	}
}

// awaitUnfit waits until a node has heard that so many others are unfit.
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
			t.Fatal("the others' state is not heard of")
		}
	}
}
