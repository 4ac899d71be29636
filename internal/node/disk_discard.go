package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/wal"
)

// A slave receives a snapshot beside its outdated state. If the disk cannot hold both, the slave deletes
// that state and restarts. It is then a node that has lost its state: it keeps its identity, log and vote,
// and supports only candidates that have all its entries.
//
// No confirmed message depends on the deleted state. The slave has never stored the snapshot's last entry, so
// a majority of other nodes has committed that entry, and has all earlier ones. This does not hold for a damaged
// slave, which may have forgotten the entry. Such a slave needs the permission that a repair needs. In both
// cases, the master first reads its files, because the outdated state may have the last good copy of a message.

const streamDiscard = "discard" // see confirmDiscard

// errDiscardState makes Run call discardState when the store is closed.
var errDiscardState = fmt.Errorf("make space for a snapshot: %w", ErrAgain)

// A discardAttempt is owned by runRepair.
type discardAttempt struct {
	last   wal.Index // the end of the log when the master was asked
	logged string    // the last obstacle
}

// stateBlocksSnapshot reports whether a refused snapshot would fit without the state and any state that was set aside.
func (n *Node) stateBlocksSnapshot(st *replica.Status) bool {
	if st.Refusal.Bytes == 0 || st.Leader == 0 || st.Role == replica.Leader {
		return false
	}
	paths, _ := n.store.Lasting() // without them, the state is kept
	if st.Refusal.Replayable {
		paths = slices.DeleteFunc(paths, func(path string) bool { return !strings.HasPrefix(path, n.stateDir()+disk.DamagedSuffix) })
	}
	usage, known := disk.DiskUsage(n.env.FS, n.cfg.Store.Dir)
	missing := st.Refusal.Bytes - int64(usage.AvailBytes)
	if n.history != nil {
		missing -= n.history.Status().Bytes // it gives way first
	}
	return known && missing > 0 && missing <= n.sizeOf(paths)
}

// mayDiscardState asks the master for its permission, and logs the outcome.
func (n *Node) mayDiscardState(ctx context.Context, st *replica.Status) bool {
	var damaged []byte
	if st.Damage != "" || n.damage().Problem != "" {
		damaged = []byte{1}
	}
	_, err := n.replica.Call(ctx, st.Leader, streamDiscard, damaged)
	attempt := &n.repair.discard
	if err != nil {
		if err.Error() != attempt.logged && ctx.Err() == nil {
			n.log.Warn("This node has no space for a snapshot, but must keep its outdated state", "reason", err)
		}
		attempt.logged = err.Error()
		return false
	}
	if now := n.replica.Status(); now.Term != st.Term || !n.stateBlocksSnapshot(&now) { // the master may have taken minutes
		return false
	}
	attempt.last = st.LastIndex
	n.log.Warn("The snapshot does not fit beside the outdated state: this node deletes that state, restarts and will resynchronize from the master")
	return true
}

// confirmDiscard answers mayDiscardState. A request that is not empty comes from a damaged member.
func (n *Node) confirmDiscard(ctx context.Context, member string, damaged []byte) ([]byte, error) {
	check := func(grant bool) error {
		holes, err := n.store.CountHoles()
		if holes > 0 || n.damage().Problem != "" || n.store.Failed() != nil {
			return fmt.Errorf("the master %s has damaged data", n.cfg.Store.MemberName())
		}
		if err == nil && len(damaged) > 0 {
			err = n.spare(member, grant)
		}
		return err
	}
	if err := check(false); err != nil {
		return nil, err
	}
	if err := n.checkFiles(ctx); err != nil {
		return nil, err
	}
	return nil, check(true)
}

// discardState deletes the state of a closed node, unless the node has begun to catch up after all. The state
// is moved away first, so that a crash leaves no part of it in use.
func (n *Node) discardState() error {
	if st := n.replica.Status(); st.Refusal.Bytes == 0 || st.LastIndex != n.repair.discard.last || errors.Is(st.Failed, replica.ErrDiverged) {
		return nil
	}
	if err := n.setStateAside(); err != nil {
		return err
	}
	return n.env.FS.RemoveAll(n.stateDir() + disk.DamagedSuffix)
}
