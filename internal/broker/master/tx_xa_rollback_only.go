package master

import (
	"encoding/hex"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/storage/store"
)

// markRollbackOnly records that a branch has lost work.
func (bs *branches) markRollbackOnly(user string, x store.Xid) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	if bs.rollbackOnly[user] == nil {
		put(&bs.rollbackOnly, user, new(broker.RollbackOnlySet))
	}
	bs.rollbackOnly[user].Add(x)
}

// isRollbackOnly reports whether a branch has lost work.
func (bs *branches) isRollbackOnly(x store.Xid) bool {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	for _, set := range bs.rollbackOnly {
		if set.Has(x) {
			return true
		}
	}
	return false
}

// endRollbackOnly reports whether a branch has lost work, and forgets that if the work was the user's.
// Such a branch is rolled back even if the client requests a commit.
func (bs *branches) endRollbackOnly(user string, x store.Xid) bool {
	is := bs.isRollbackOnly(x)
	bs.mu.Lock()
	defer bs.mu.Unlock()
	if set := bs.rollbackOnly[user]; set != nil && is {
		if set.Delete(x); set.Len() == 0 {
			delete(bs.rollbackOnly, user)
		}
	}
	return is
}

func rollbackOnlyError(op string, x store.Xid) error {
	return &broker.Error{Kind: broker.KindTxRolledBack, Op: op, Detail: "transaction " + x.String() + " was rolled back", Err: broker.ErrTorn}
}

// reusedIDError answers a prepare or a one-phase commit that has the id of a committed branch, and no work. A commit in two
// phases follows the answer to its prepare, so only a client that has reused the id can be waiting for this answer.
func reusedIDError(op string, x store.Xid) error {
	return &broker.Error{Kind: broker.KindTxRolledBack, Op: op, Detail: "transaction " + x.String() + " has the id of a committed one, so it cannot run after a reconnect: use each Xid once", Err: broker.ErrTorn}
}

func reusedBranchKey(x store.Xid) string { return endedBranchKey(x) + "/reused" }

// reusers returns the users, by ConnJMS.Sender, whose new work was refused because a prepared branch has its id. Their
// prepare, one-phase commit and next rollback refer to that work. The caller has claimed the branch.
func (bs *branches) reusers(x store.Xid) (users []string) {
	for _, text := range strings.Split(bs.master.retained.state.get(brokerRecords, reusedBranchKey(x)), ";")[1:] {
		user, _ := hex.DecodeString(text) // setReusers has encoded it
		users = append(users, string(user))
	}
	return users
}

func (bs *branches) setReusers(x store.Xid, users []string) {
	var record []byte
	for _, user := range users {
		record = hex.AppendEncode(append(record, ';'), []byte(user))
	}
	bs.master.retained.state.set(brokerRecords, reusedBranchKey(x), string(record))
}

// hasReused reports whether the user is among the reusers of a branch.
func (c *localConn) hasReused(b *branch) (bool, error) {
	if c.master.cfg.Store.Branch(b.xid).State != store.BranchPrepared {
		return false, nil
	}
	if _, prepared := c.master.branches.get(b); prepared == nil && !c.master.retained.state.awaitLoaded() {
		return false, broker.NotServing()
	}
	return slices.Contains(c.master.branches.reusers(b.xid), c.Sender()), nil
}

// setReused adds the user to the reusers of a branch or removes the user, and waits until the log has the change.
func (c *localConn) setReused(op string, x store.Xid, reused bool) error {
	if !c.master.retained.state.awaitLoaded() {
		return broker.NotServing()
	}
	users := slices.DeleteFunc(c.master.branches.reusers(x), func(user string) bool { return user == c.Sender() })
	if reused {
		users = append(users, c.Sender())
	}
	c.master.branches.setReusers(x, users)
	return c.master.retained.state.sync(op)
}

func (c *localConn) RepeatBranch(x store.Xid) error {
	bs := &c.master.branches
	b, err := bs.claim(c.Ctx, "begin", x)
	if err != nil {
		return err
	}
	defer bs.release(b)
	if err := c.mayJoin(b); err != nil {
		return err
	}
	tx, prepared := bs.get(b)
	switch state := c.master.cfg.Store.Branch(x).State; {
	case tx != nil:
		tx.Fail(broker.ErrTorn)
	case prepared == nil && (state == store.BranchUnknown || state == store.BranchCommitted): // Branch accepts new work in both states
		bs.markRollbackOnly(c.Sender(), x)
	}
	return nil
}

func (c *localConn) SyncBranches() error { return nil }
