package master

import (
	"slices"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/storage/store"
)

// Damage can destroy a moved message and spare the record of its arrival. Before quorate migrate or quorate import
// relies on the records of an earlier run, it browses their queue with intactSelector, which a damaged store refuses.
const intactSelector = "QuorateIntact = TRUE"

// isDamaged reports whether a stored message may be unreadable. It counts the holes, because Damage omits them
// just after a start.
func (a *admin) isDamaged() bool {
	st := a.master.cfg.Store
	if st.Damage().Files > 0 { // first, because a repair turns a file into holes
		return true
	}
	holes, err := st.CountHoles()
	return holes > 0 || err != nil
}

// checkIntact answers a browser with intactSelector.
func (a *admin) checkIntact(spec *broker.Spec) error {
	if spec.Selector != intactSelector || !policy.IsMigrationQueue(spec.Destination) || !a.isDamaged() {
		return nil
	}
	return broker.Errorf(broker.KindInUse, "check the records of an earlier run", "the store has damaged messages, which those records may count as arrived: "+
		"unless another node repairs them, run quorate queue purge %s --force, and repeat this command, which can then create duplicates", spec.Destination.Name)
}

// checkDamageStays refuses an operator's request that could remove the damaged messages on which checkIntact depends.
func (a *admin) checkDamageStays(op string, v *Review) error {
	unfinished := func(q store.QueueInfo) bool { return q.Name == "Quorate.Migration" && q.Depth > 0 }
	if v.Force || v.client {
		return nil
	}
	if !a.isDamaged() || !slices.ContainsFunc(a.master.cfg.Store.Queues(), unfinished) {
		return nil
	}
	return broker.Errorf(broker.KindInUse, op, "the store has damaged messages, and the source of an unfinished migration may have good copies: "+
		"repeat quorate migrate first%s", v.forceHint("overrides this protection"))
}
