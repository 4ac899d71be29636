package broker

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/session"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// Damage can destroy a moved message and spare the record of its arrival. Before quorate migrate or quorate import
// relies on the records of an earlier run, it browses their queue with intactSelector, which a damaged store refuses.
const intactSelector = "QuorateIntact = TRUE"

// A damageReporter is a Store that knows its damage.
type damageReporter interface {
	Damage() store.Damage
	CountHoles() (int, error)
}

// isDamaged reports whether a stored message may be unreadable. It counts the holes, because Damage omits them
// just after a start.
func (r *master) isDamaged() bool {
	st, ok := r.cfg.Store.(damageReporter)
	if !ok {
		return false
	}
	if st.Damage().Files > 0 { // first, because a repair turns a file into holes
		return true
	}
	holes, err := st.CountHoles()
	return holes > 0 || err != nil
}

// checkIntact answers a browser with intactSelector.
func (r *master) checkIntact(spec *Spec) error {
	if spec.Selector != intactSelector || !IsMigrationQueue(spec.Destination) || !r.isDamaged() {
		return nil
	}
	return errorf(KindInUse, "check the records of an earlier run", "the store has damaged messages, which those records may count as arrived: "+
		"unless another node repairs them, run quorate queue purge %s --force, and repeat this command, which can then create duplicates", spec.Destination.Name)
}

// checkDamageStays refuses an operator's request that could remove the damaged messages on which checkIntact depends.
func (r *master) checkDamageStays(op string, v *Review) error {
	unfinished := func(q store.QueueInfo) bool { return q.Name == "Quorate.Migration" && q.Depth > 0 }
	if v.Force || v.client || !r.isDamaged() || !slices.ContainsFunc(r.cfg.Store.Queues(), unfinished) {
		return nil
	}
	return errorf(KindInUse, op, "the store has damaged messages, and the source of an unfinished migration may have good copies: "+
		"repeat quorate migrate first%s", v.forceHint("overrides this protection"))
}

// durableBox returns the mailbox of a durable subscription, or nil.
func (r *master) durableBox(client, name string) *mailbox {
	r.registry.mu.RLock()
	defer r.registry.mu.RUnlock()
	return r.registry.subs[subscriber{client, name}]
}

// checkOutlivesMigration refuses the target of a migration or an import if it would be deleted soon after the command
// closes it. The commands open a target with Spec.Exclusive, and a source without.
func (c *localConn) checkOutlivesMigration(spec *Spec, want *store.Subscription) error {
	if !spec.Exclusive || !c.migrates() || !c.r.isTransient(want) {
		return nil
	}
	if box := c.r.durableBox(want.Client, want.Name); box != nil && box.stats.consumers.Load() > 0 {
		return inUse(want)
	}
	return errorf(KindInUse, "subscribe", "the subscription %q is not durable or has expired, so it would be deleted with its messages: "+
		"consume them at their source, or let its client subscribe here first", clip(want.Name))
}

// answerMembers answers a migration that lists the persistent members of a shared MQTT subscription, one per request.
// The request is the name of a durable subscription to a temporary topic, which every release refuses without an effect.
// The answer is the text of that refusal, and has an empty name after the last member. Any other spec yields nil.
func (c *localConn) answerMembers(spec *Spec) error {
	const op = "list members"
	var group, name, after string
	if spec.Destination.Kind != message.TempTopic || !c.migrates() {
		return nil
	}
	if n, _ := fmt.Sscanf(spec.DurableName, "member of %q %q after %q", &group, &name, &after); n < 3 {
		return nil
	}
	box := c.r.durableBox(group, name)
	filter, shared := strings.CutPrefix(name, session.SharedNamePrefix)
	if box == nil || !shared || !IsShared(box.durable) || c.mayReadStored(box.dest) != nil {
		return errorf(KindNotFound, op, "this user sees no shared subscription %s", clip(name))
	}
	members, err := c.Notes(group + "/" + filter)
	if err != nil {
		return err
	}
	for _, member := range members {
		if member <= after || member == session.TransientMember {
			continue
		}
		notes, err := c.Notes(member)
		if err != nil {
			return err
		}
		if stored, now := session.Parse(notes), c.r.now(); stored.ExpiresAt(now) > now {
			return errorf(KindInvalidArgument, op, "the next member is %+q", member)
		}
	}
	return errorf(KindInvalidArgument, op, `the next member is ""`)
}
