package broker

import (
	"errors"

	"github.com/quorate/quorate/store"
)

// ErrTorn says that a branch has lost a part of what was done in it, and can only be rolled
// back.
var ErrTorn = errors.New("a part of the branch was lost with a connection")

// maxTorn is how many torn branches are remembered that nobody has ended.
const maxRollbackOnly = 10_000

// torn are the names of branches that have lost a part before they were prepared. Whoever goes
// on with one, or begins it anew, does not know what is missing.
type rollbackOnlySet struct {
	all  map[store.Xid]struct{}
	last []store.Xid // in the order in which they came, as a ring
	next int
}

func (t *rollbackOnlySet) add(x store.Xid) {
	if _, known := t.all[x]; known {
		return
	}
	if t.all == nil {
		t.all = make(map[store.Xid]struct{})
	}
	if len(t.last) < maxRollbackOnly {
		t.last = append(t.last, x)
	} else {
		delete(t.all, t.last[t.next])
		t.last[t.next] = x
		t.next = (t.next + 1) % maxRollbackOnly
	}
	t.all[x] = struct{}{}
}

// tear notes that a branch has lost a part.
func (bs *branches) markRollbackOnly(x store.Xid) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	bs.rollbackOnly.add(x)
}

// isTorn reports whether a branch has lost a part.
func (bs *branches) isRollbackOnly(x store.Xid) bool {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	_, is := bs.rollbackOnly.all[x]
	return is
}

// endTorn forgets a torn branch, and reports whether it was one: its end is a rollback, whatever
// was asked for.
func (bs *branches) endRollbackOnly(x store.Xid) bool {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	_, is := bs.rollbackOnly.all[x]
	delete(bs.rollbackOnly.all, x)
	return is
}

func rollbackOnlyError(op string, x store.Xid) error {
	return &Error{Kind: KindTxRolledBack, Op: op, Detail: "transaction " + x.String() + " was rolled back", Err: ErrTorn}
}

// RepeatBranch tells that the client does again what it had done in a branch over an earlier
// connection. Acknowledgements that belonged to the branch may be lost, and the work of other
// connections. So it can only be rolled back, unless the store has it.
func (c *Conn) RepeatBranch(x store.Xid) error {
	bs := &c.r.branches
	b, err := bs.claim(c.ctx, "begin", x)
	if err != nil {
		return err
	}
	defer bs.release(b)
	if err := c.mayEnd(b); err != nil {
		return err
	}
	tx, prepared := bs.get(b)
	switch {
	case tx != nil:
		tx.Fail(ErrTorn)
	case prepared == nil && c.r.cfg.Store.Branch(x).State == store.BranchUnknown:
		bs.markRollbackOnly(x)
	}
	return nil
}
