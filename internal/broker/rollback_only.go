package broker

import (
	"iter"
	"maps"

	"github.com/quorate/quorate/internal/storage/store"
)

// A RollbackOnlySet holds the ids of branches that lost work before they were prepared. A client
// that continues or restarts such a branch cannot know which work is missing.
type RollbackOnlySet struct {
	all  map[store.Xid]struct{}
	last []store.Xid // ring buffer in order of insertion
	next int
}

// MaxRollbackOnly limits the rollback-only branches of one user that are remembered until a client ends them.
const MaxRollbackOnly = 10_000

// Add adds a branch. In a full set, it replaces the oldest one.
func (t *RollbackOnlySet) Add(x store.Xid) {
	if _, known := t.all[x]; known {
		return
	}
	if t.all == nil {
		t.all = make(map[store.Xid]struct{})
	}
	if len(t.last) < MaxRollbackOnly {
		t.last = append(t.last, x)
	} else {
		delete(t.all, t.last[t.next])
		t.last[t.next] = x
		t.next = (t.next + 1) % MaxRollbackOnly
	}
	t.all[x] = struct{}{}
}

// Has reports whether the set has a branch.
func (t *RollbackOnlySet) Has(x store.Xid) bool {
	_, ok := t.all[x]
	return ok
}

// Len returns the number of branches.
func (t *RollbackOnlySet) Len() int { return len(t.all) }

// Delete removes a branch.
func (t *RollbackOnlySet) Delete(x store.Xid) { delete(t.all, x) }

// All returns the branches in no particular order.
func (t *RollbackOnlySet) All() iter.Seq[store.Xid] { return maps.Keys(t.all) }
