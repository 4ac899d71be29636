package node

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/quorate/quorate/backup"
	"github.com/quorate/quorate/console"
)

// splitBrainCheckInterval is the interval at which a node checks whether the other site has a
// master.
const splitBrainCheckInterval = 10 * time.Second

// watchOtherSite logs an error if both this cluster and the cluster in the configuration key follow
// have a master. This happens if a standby site was promoted while only the network between the
// sites was down.
func (n *Node) watchOtherSite(ctx context.Context) error {
	others := Leaders(n.cfg)
	for len(others) > 0 && wait(ctx, splitBrainCheckInterval) {
		note := ""
		for _, other := range others {
			var remote console.Status
			asking, cancel := context.WithTimeout(ctx, splitBrainCheckInterval/2)
			err := other.Source.(*backup.Remote).Ask(asking, http.MethodGet, "/cluster", &remote)
			cancel()
			if err == nil && isSplitBrain(n.Status(), remote) {
				note = fmt.Sprintf("both sites accept clients: the cluster at %s has the master %s. Stop one of the sites, because their messages are diverging", other.Name, remote.Master)
				break
			}
		}
		if before := n.splitBrainNote.Swap(&note); note != "" && (before == nil || *before == "") {
			n.log.Error("Split brain: " + note)
		}
	}
	return nil
}

// isSplitBrain reports whether two statuses come from different clusters that both have a master.
func isSplitBrain(own, remote console.Status) bool {
	member := slices.ContainsFunc(own.Members, func(m console.Member) bool { return m.Seat == remote.Node })
	return own.Master != "" && remote.Master != "" && !member
}
