package broker

import (
	"maps"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/session"
	"github.com/quorate/quorate/store"
)

// recoveryKey is the record with the Config.RecoveryID for which the sessions were last revised.
const recoveryKey = "recovery"

// reviseSessions applies session.AfterRestore to each session, once after each restore of the cluster. It runs before
// any client can read its notes.
func (ret *retainedStore) reviseSessions() error {
	r := ret.r
	if id := r.cfg.RecoveryID; id == "" || id == ret.state.get(brokerRecords, recoveryKey) || r.ctx.Err() != nil {
		return nil
	}
	changes := map[string]session.Change{}
	ret.mu.Lock()
	for owner, notes := range ret.notes {
		if !strings.HasPrefix(owner, sharedPrefix) { // its notes are the client ids of its members
			changes[owner] = session.AfterRestore(slices.Collect(maps.Keys(notes)), r.now())
		}
	}
	ret.mu.Unlock()

	b := &sessionBatch{c: r.scheduler.c}
	for i, owner := range slices.Sorted(maps.Keys(changes)) {
		if c := changes[owner]; !c.Empty() {
			b.forget(owner, c.Remove...)
			b.note(owner, c.Add...)
		}
		if n := b.batch.Len(); n >= stateBatchRecords || n > 0 && i == len(changes)-1 {
			full := b
			if err := r.proposeThen(r.ctx, "restore sessions", &b.batch, func(res store.Result, err error) {
				if err == nil {
					full.applied(res.Ops)
				}
			}); err != nil {
				return err
			}
			b = &sessionBatch{c: r.scheduler.c}
		}
	}
	ret.state.set(brokerRecords, recoveryKey, r.cfg.RecoveryID)
	return nil
}
