package broker

import (
	"encoding/hex"
	"errors"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/storage/store"
)

// ErrTorn means that an XA branch is rollback-only, because part of its work was lost.
var ErrTorn = errors.New("part of the XA branch was lost when a connection closed")

// maxRollbackOnly limits the rollback-only branches of one user that are remembered until a client ends them.
const maxRollbackOnly = 10_000

// A rollbackOnlySet holds the ids of branches that lost work before they were prepared. A client
// that continues or restarts such a branch cannot know which work is missing.
type rollbackOnlySet struct {
	all  map[store.Xid]struct{}
	last []store.Xid // ring buffer in order of insertion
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

// markRollbackOnly records that a branch has lost work.
func (bs *branches) markRollbackOnly(user string, x store.Xid) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	if bs.rollbackOnly[user] == nil {
		put(&bs.rollbackOnly, user, new(rollbackOnlySet))
	}
	bs.rollbackOnly[user].add(x)
}

// isRollbackOnly reports whether a branch has lost work.
func (bs *branches) isRollbackOnly(x store.Xid) bool {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	for _, set := range bs.rollbackOnly {
		if _, is := set.all[x]; is {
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
		if delete(set.all, x); len(set.all) == 0 {
			delete(bs.rollbackOnly, user)
		}
	}
	return is
}

func rollbackOnlyError(op string, x store.Xid) error {
	return &Error{Kind: KindTxRolledBack, Op: op, Detail: "transaction " + x.String() + " was rolled back", Err: ErrTorn}
}

// reusedIDError answers a prepare or a one-phase commit that has the id of a committed branch, and no work. A commit in two
// phases follows the answer to its prepare, so only a client that has reused the id can be waiting for this answer.
func reusedIDError(op string, x store.Xid) error {
	return &Error{Kind: KindTxRolledBack, Op: op, Detail: "transaction " + x.String() + " has the id of a committed one, so it cannot run after a reconnect: use each Xid once", Err: ErrTorn}
}

func reusedBranchKey(x store.Xid) string { return endedBranchKey(x) + "/reused" }

// reusers returns the users, by Conn.Sender, whose new work was refused because a prepared branch has its id. Their
// prepare, one-phase commit and next rollback refer to that work. The caller has claimed the branch.
func (r *master) reusers(x store.Xid) (users []string) {
	for _, text := range strings.Split(r.retained.state.get(brokerRecords, reusedBranchKey(x)), ";")[1:] {
		user, _ := hex.DecodeString(text) // setReusers has encoded it
		users = append(users, string(user))
	}
	return users
}

func (r *master) setReusers(x store.Xid, users []string) {
	var record []byte
	for _, user := range users {
		record = hex.AppendEncode(append(record, ';'), []byte(user))
	}
	r.retained.state.set(brokerRecords, reusedBranchKey(x), string(record))
}

// hasReused reports whether the user is among the reusers of a branch.
func (c *localConn) hasReused(b *branch) (bool, error) {
	if c.r.cfg.Store.Branch(b.xid).State != store.BranchPrepared {
		return false, nil
	}
	if _, prepared := c.r.branches.get(b); prepared == nil && !c.r.retained.state.awaitLoaded() {
		return false, notServing()
	}
	return slices.Contains(c.r.reusers(b.xid), c.Sender()), nil
}

// setReused adds the user to the reusers of a branch or removes the user, and waits until the log has the change.
func (c *localConn) setReused(op string, x store.Xid, reused bool) error {
	if !c.r.retained.state.awaitLoaded() {
		return notServing()
	}
	users := slices.DeleteFunc(c.r.reusers(x), func(user string) bool { return user == c.Sender() })
	if reused {
		users = append(users, c.Sender())
	}
	c.r.setReusers(x, users)
	return c.r.retained.state.sync(op)
}

func (c *localConn) RepeatBranch(x store.Xid) error {
	bs := &c.r.branches
	b, err := bs.claim(c.ctx, "begin", x)
	if err != nil {
		return err
	}
	defer bs.release(b)
	if err := c.mayJoin(b); err != nil {
		return err
	}
	tx, prepared := bs.get(b)
	switch state := c.r.cfg.Store.Branch(x).State; {
	case tx != nil:
		tx.Fail(ErrTorn)
	case prepared == nil && (state == store.BranchUnknown || state == store.BranchCommitted): // Branch accepts new work in both states
		bs.markRollbackOnly(c.Sender(), x)
	}
	return nil
}

func (c *localConn) SyncBranches() error { return nil }
