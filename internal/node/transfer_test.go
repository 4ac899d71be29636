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

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/console"
)

// A hangingDisk is a disk whose flushes a test can block.
type hangingDisk struct{ flushes sync.RWMutex }

func (d *hangingDisk) world() World {
	return World{FS: errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if slices.Contains([]errorfs.OpKind{errorfs.OpFileSync, errorfs.OpFileSyncData, errorfs.OpFileSyncTo}, op.Kind) {
			d.flushes.RLock()
			defer d.flushes.RUnlock()
		}
		return nil
	}))}
}

// hang blocks all flushes until release is called or the test ends.
func (d *hangingDisk) hang(t *testing.T) (release func()) {
	d.flushes.Lock()
	release = sync.OnceFunc(d.flushes.Unlock)
	t.Cleanup(release)
	return release
}

// Stopping a node aborts its promotion to master if the term record cannot be committed, for
// example because the slaves' disks hang. Otherwise the process would have to be killed.
func TestStopDuringPromotion(t *testing.T) {
	t.Parallel()
	var disk hangingDisk
	n := runPeers(t, 3, disk.world(), nil)[0]
	disk.hang(t)
	ended := make(chan error, 1)
	go func() { ended <- n.commitTermRecord(context.Background(), n.replica.Status(), edgePlan{}) }()
	n.Stop()
	if err := <-ended; !errors.Is(err, errLeadershipLost) {
		t.Errorf("commitTermRecord returned %v, want errLeadershipLost", err)
	}
}

// The slaves must not mistake the stop of their master for a crash.
func TestStoppingMasterStaysForTheElection(t *testing.T) {
	t.Parallel()
	all := runPeers(t, 3, World{}, nil)
	all[0].Stop()
	<-all[0].Done()
	successor := byRole(all[1:])[0].Status().Node
	if log := all[0].logged(); !strings.Contains(log, `"A new master is elected" master=`+successor) {
		t.Errorf("the node has stopped without knowing its successor %s:\n%s", successor, log)
	}
}

// A leadership transfer without an eligible target fails, and the master continues in the same
// term.
func TestTransferWithoutCandidate(t *testing.T) {
	t.Parallel()
	for _, replicas := range []int{1, 3} {
		all := runPeers(t, replicas, World{}, nil)
		master := all[0]
		master.expectElections(0)
		makeSlavesUnfit(all)
		for to, want := range map[string]string{"": replica.ErrNobody.Error(), master.Status().Node: "is already the master"} {
			_, err := master.admin.Transfer(t.Context(), to)
			if role := master.Status().Role; err == nil || !strings.Contains(err.Error(), want) || role != console.Master {
				t.Errorf("%d nodes, transfer to %q: %v, and the node is %s", replicas, to, err, role)
			}
		}
	}
}

// makeSlavesUnfit makes the slaves ineligible, and waits until the master, all[0], has their reports.
func makeSlavesUnfit(all []*testNode) {
	for _, slave := range all[1:] {
		slave.replica.SetUnfit("set by the test", forever)
	}
	eventually(all[0].t, "the slaves are ineligible", func() bool {
		return !slices.ContainsFunc(all[0].replica.Status().Peers, func(p replica.PeerStatus) bool { return !p.Unfit })
	})
}

// expectTransfer checks the result of a transfer to a node that passes leadership on by itself.
// Leadership may then be back before the transfer returns.
func expectTransfer(t *testing.T, err error) {
	t.Helper()
	if err != nil && !strings.Contains(err.Error(), "this node was elected again") {
		t.Fatal(err)
	}
}
