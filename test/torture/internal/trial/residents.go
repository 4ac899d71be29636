package trial

import (
	"context"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/test/torture/internal/nemesis"
	"github.com/quorate/quorate/test/torture/internal/resident"
)

// residentShare is the traffic of the residents, as a fraction of Options.Rate.
const residentShare = 0.5

// startResidents starts the clients that stay on their nodes.
func (r *trial) startResidents() {
	const protocols = 3
	interval := time.Duration(float64(protocols*r.Nodes) / max(residentShare*r.Rate, 1) * float64(time.Second))
	clients := resident.Start(resident.Options{Nodes: r.world.Cluster.Nodes, Interval: interval, Log: &r.closings,
		Term: r.witness.Term, LeaderTerm: r.witness.leaderTerm, DiskFault: r.witness.diskFault, Report: r.violation, Say: r.logEvent})
	r.Cleanup(clients.Stop)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.residents = clients
}

// favourMasterChanges makes the faults that connections must survive about a third of all faults.
func favourMasterChanges(faults []nemesis.Fault) []nemesis.Fault {
	changes := slices.DeleteFunc(slices.Clone(faults), func(f nemesis.Fault) bool {
		return !slices.Contains([]string{"crash-master", "pause-master", "transfer", "drain"}, f.Name)
	})
	return slices.Concat(faults, changes, changes, changes)
}

// checkResidents checks that the residents of all working nodes make progress.
func (r *trial) checkResidents() {
	if r.residents == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.ctx), recoveryTimeout)
	defer cancel()
	r.residents.AwaitProgress(ctx, slices.DeleteFunc(r.world.Members(), func(n *proc.Node) bool {
		st, err := n.Status(ctx)
		return err == nil && st.Role == console.Failed
	}))
}

// finishResidents stops the residents. A complete run fails unless connections have survived a
// tenth of the changes of master, and at least one change.
func (r *trial) finishResidents() {
	if r.residents == nil {
		return
	}
	r.residents.Stop()
	survived, changes := r.residents.Stats().Changes, r.witness.masterChanges()
	if survived < max(changes/10, 1) && r.ctx.Err() == nil && !r.Failed() {
		r.violation("connections have survived only %d of %d changes of master", survived, changes)
	}
}
