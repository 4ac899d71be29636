package node

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/cluster/standby"
	"github.com/quorate/quorate/internal/console"
)

// splitBrainCheckInterval is the interval at which a node checks whether the other site has a
// master.
const splitBrainCheckInterval = 10 * time.Second

// runElection runs the election driver. The other site may have replaced this cluster, so it is asked first.
func (n *Node) runElection(ctx context.Context) error {
	n.checkOtherSite(ctx, Leaders(n.cfg), 2*time.Second)
	return n.driver.Run(ctx)
}

func (n *Node) watchOtherSite(ctx context.Context) error {
	others := Leaders(n.cfg)
	for len(others) > 0 && timing.Sleep(ctx, splitBrainCheckInterval) == nil {
		n.checkOtherSite(ctx, others, splitBrainCheckInterval/2)
	}
	return nil
}

// checkOtherSite asks the cluster in the configuration key follow whether it has a master. If that cluster
// was promoted from this one, this node is fenced. If both have a master otherwise, it logs an error.
func (n *Node) checkOtherSite(ctx context.Context, others []standby.Leader, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var wg sync.WaitGroup
	notes := make([]string, len(others))
	for i, other := range others {
		wg.Go(func() {
			var remote console.Status
			if err := other.Source.(*backup.Remote).Ask(ctx, http.MethodGet, "/cluster", &remote); err != nil || remote.Master == "" {
				return
			}
			if cluster, err := other.Cluster(ctx); err == nil {
				n.replica.Fence(cluster)
			}
			if isSplitBrain(n.Status(), remote) {
				notes[i] = fmt.Sprintf("both sites accept clients: the cluster at %s has the master %s. Stop one of the sites, because their messages are diverging", other.Name, remote.Master)
			}
		})
	}
	wg.Wait()
	note := cmp.Or(notes...)
	if before := n.splitBrainNote.Swap(&note); note != "" && (before == nil || *before == "") {
		n.log.Error("Split brain: " + note)
	}
}

// isSplitBrain reports whether two statuses come from different clusters that both have a master.
func isSplitBrain(own, remote console.Status) bool {
	member := slices.ContainsFunc(own.Members, func(m console.Member) bool { return m.Seat == remote.Node })
	return own.Master != "" && remote.Master != "" && !member
}
