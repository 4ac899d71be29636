package trial

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// finish stops the traffic and the nodes, and compares the stores.
func (r *trial) finish() {
	r.phase("stopping")
	r.traffic.Stop()
	r.finishResidents()
	whole, cancel := context.WithTimeout(context.WithoutCancel(r.ctx), recoveryTimeout)
	defer cancel()
	if err := r.world.Whole(whole); err != nil {
		r.violation("at the end: %v", err)
	}
	ctx, end := context.WithTimeout(context.WithoutCancel(r.ctx), recoveryTimeout)
	defer end()
	r.balances(ctx)
	last := r.witness.Master()
	nodes := slices.DeleteFunc(r.world.Members(), func(n *proc.Node) bool { return n == last })
	if last != nil { // stop the master last, so that no other node becomes leader
		nodes = append(nodes, last)
	}
	var dirs []string
	for _, n := range nodes {
		if err := n.Stop(ctx); err != nil {
			r.violation("%s did not stop cleanly: %v", n.Name, err)
		}
		dirs = append(dirs, filepath.Join(n.Dir, "leveldb"))
	}
	r.witness.checkLeaderSeen()
	r.checkSegmentsSeen()
	r.compare(ctx, dirs)
}

// balances reports each wrong message balance of the master as a violation.
func (r *trial) balances(ctx context.Context) {
	if err := r.world.Cluster.CheckBalances(ctx); err != nil {
		r.violation("%v", err)
	}
}

// compare verifies every record in the stores of the stopped nodes and compares their contents.
func (r *trial) compare(ctx context.Context, dirs []string) {
	bin, err := proc.Binary()
	if err != nil {
		r.Fatal(err)
	}
	args := append([]string{"store", "verify", fmt.Sprint("--compare=", len(dirs) > 1)}, dirs...)
	out, err := exec.CommandContext(ctx, bin, args...).CombinedOutput()
	const behind = 4 // the exit status if a store lacks the last entry
	if failed, ok := errors.AsType[*exec.ExitError](err); err != nil && (!ok || failed.ExitCode() != behind) {
		r.violation("store verify --compare: %v\n%s", err, out)
		return
	}
	r.logEvent("%s", out)
}
