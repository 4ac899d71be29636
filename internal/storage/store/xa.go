package store

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/quorate/quorate/internal/storage/wal"
)

// An XA branch is a staged transaction with an XID. A prepared branch survives a change of master.
// The messages that it removes are locked, and the queues that it sends to cannot be deleted, so
// the branch can be committed at any time. Both restrictions are derived from the staged operations
// and are not stored.

// BranchState is the state of an XA branch.
type BranchState uint8

// Branch states. The values are part of the stored format. Of the branches that their transaction
// managers completed, only the most recent commits are remembered.
const (
	BranchUnknown    BranchState = iota
	BranchPrepared               // awaiting commit or rollback
	BranchCommitted              // committed by its transaction manager
	BranchForced                 // committed by an operator
	BranchRolledBack             // rolled back by an operator
)

func (s BranchState) String() string {
	names := [...]string{"unknown", "prepared", "committed", "committed by an operator", "rolled back by an operator"}
	if int(s) < len(names) {
		return names[s]
	}
	return fmt.Sprintf("state(%d)", uint8(s))
}

// A Branch describes an XA branch.
type Branch struct {
	Xid
	State   BranchState
	Wall    int64 // time of the last state change by the master's clock, in milliseconds since 1970
	Sends   int   // number of messages that a prepared branch sends
	Removes int   // number of messages that a prepared branch removes
}

// A Touch describes one operation of a prepared branch: either the targets of a message that the
// branch sends, or the position of a message that it removes.
type Touch struct {
	Targets []Target
	Queue   QueueID
	Pos     Pos
	Header  []byte // header of a sent or scheduled message

	BodySize int   // body size of that message, in bytes
	Due      int64 // of a scheduled message, in milliseconds since 1970; otherwise 0

	body bodyID
}

// Branch describes the XA branch x. The state is BranchUnknown if the store has no record of it.
func (s *Store) Branch(x Xid) Branch {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if st := s.mu.branches[x]; st != nil {
		return st.describe()
	}
	if e := s.mu.branchOutcomes.byXid[x]; e != nil {
		return e.Branch
	}
	return Branch{Xid: x}
}

// Branches returns, oldest first, the prepared branches and the branches that an operator
// completed. The latter are listed until their transaction managers forget them.
func (s *Store) Branches() []Branch {
	s.mu.RLock()
	all := make([]Branch, 0, len(s.mu.branches)+len(s.mu.branchOutcomes.forced))
	for _, st := range s.mu.branches {
		all = append(all, st.describe())
	}
	for _, e := range s.mu.branchOutcomes.forced {
		all = append(all, e.Branch)
	}
	s.mu.RUnlock()
	slices.SortFunc(all, func(a, b Branch) int {
		return cmp.Or(cmp.Compare(a.Wall, b.Wall), cmp.Compare(a.Xid.String(), b.Xid.String()))
	})
	return all
}

// Touches returns the operations of a prepared branch, in the order of the outcomes of its commit.
// It returns nil if x is not prepared.
func (s *Store) Touches(x Xid) []Touch {
	s.mu.RLock()
	defer s.mu.RUnlock()
	st := s.mu.branches[x]
	if st == nil {
		return nil
	}
	all := make([]Touch, 0, len(st.ops))
	for o := range st.joined {
		var t Touch
		switch o.typ {
		case opNote:
			continue
		case opEnqueue:
			t.Targets, t.Header, t.BodySize, t.body = o.targetList(), o.header, int(o.size), o.src
		case opSchedule:
			t.Header, t.BodySize, t.Due, t.body = o.header, int(o.size), o.due, o.src
		case opRemove:
			t.Queue, t.Pos = o.queue, o.pos
		}
		all = append(all, t)
	}
	return all
}

func (o *op) targetList() []Target {
	list := make([]Target, o.ntargets)
	rest := o.targets
	for i := range list {
		list[i], rest = nextTarget(rest)
	}
	return list
}

func (st *stage) describe() Branch {
	b := Branch{Xid: st.xid, State: BranchPrepared, Wall: st.wall}
	for i := range st.ops {
		switch st.ops[i].typ {
		case opEnqueue, opSchedule:
			b.Sends++
		case opRemove:
			b.Removes++
		}
	}
	return b
}

// applyPrepare turns a staged transaction into a prepared branch. If that is not allowed, it drops
// the transaction.
func (s *Store) applyPrepare(at wal.Index, o *op) Outcome {
	st := s.mu.stages[o.id]
	if st == nil && o.n == 0 {
		s.stageDelta(o.id, nil).from = 0
		st = &stage{id: o.id}
		s.mu.stages[o.id] = st
	}
	out := Outcome{Index: at}
	if st == nil || st.prepared || st.pieces != o.n {
		out.Code = NoStage
		return out
	}
	if out.Code, out.Branch = s.mu.mayPrepare(*o.xid, st); out.Code != Done {
		s.dropStage(st)
		return out
	}
	if e := s.mu.branchOutcomes.byXid[*o.xid]; e != nil {
		s.forgetBranchOutcome(e) // the transaction manager is reusing the XID
	}
	s.stageDelta(st.id, st)
	st.prepared, st.xid, st.wall = true, *o.xid, o.wall
	s.mu.branches[st.xid] = st
	s.mu.adjustLocks(st, 1)
	return out
}

// mayPrepare returns Done if the transaction can be prepared, and otherwise the reason why not.
func (st *state) mayPrepare(x Xid, t *stage) (Code, BranchState) {
	if st.branches[x] != nil {
		return KnownBranch, BranchPrepared
	}
	if e := st.branchOutcomes.byXid[x]; e != nil && e.State != BranchCommitted {
		return KnownBranch, e.State
	}
	for i := range t.ops {
		so := &t.ops[i]
		if so.bodyMissing {
			return NoUpload, 0
		}
		for _, id := range so.sendsTo() {
			if id > st.lastQueue {
				return NoQueue, 0
			}
		}
		if so.typ != opRemove && so.typ != opMove {
			continue
		}
		q := st.queues[so.queue]
		switch {
		case so.queue > st.lastQueue:
			return NoQueue, 0
		case q != nil && so.pos.Seq >= q.next:
			return NoMessage, 0
		case st.lockedAt(so.queue, so.pos):
			return Locked, 0
		}
	}
	return Done, 0
}

// sendsTo lists the queues that an operation puts a message into.
func (o *op) sendsTo() []QueueID {
	if o.typ == opMove {
		return []QueueID{o.to.Queue}
	}
	var ids []QueueID
	for _, t := range o.targetList() {
		ids = append(ids, t.Queue)
	}
	return ids
}

// adjustLocks, with n = 1, locks the messages that a prepared branch removes and protects the
// queues that it sends to from deletion. With n = -1 it releases both.
func (st *state) adjustLocks(t *stage, n int) {
	for i := range t.ops {
		o := &t.ops[i].op
		if o.typ == opNote {
			continue
		}
		st.preparedOps += n
		for _, id := range o.sendsTo() {
			if q := st.queues[id]; q != nil {
				q.preparedSends += n
			}
		}
		if q := st.queueHolding(o.queue, o.pos); q == nil || o.typ != opRemove && o.typ != opMove || o.pos.Seq <= q.purged {
			continue
		} else if n < 0 {
			delete(q.locks, o.pos)
		} else {
			if q.locks == nil {
				q.locks = make(map[Pos]struct{})
			}
			q.locks[o.pos] = struct{}{}
		}
	}
}

// locked reports whether a prepared branch removes the message at p.
func (q *queue) locked(p Pos) bool {
	if q.locks == nil {
		return false
	}
	_, ok := q.locks[p]
	return ok
}

// neededByBranch reports whether a prepared XA branch prevents the deletion of q. A durable
// subscription can always be deleted, because a subscriber that unsubscribes no longer needs its
// messages.
func (q *queue) neededByBranch() bool {
	return q.kind == KindQueue && (q.preparedSends > 0 || len(q.locks) > 0)
}

// commitBranch applies the operations of a prepared branch. Their outcomes precede the outcome of
// the commit.
func (s *Store) commitBranch(at wal.Index, o *op, outs []Outcome) []Outcome {
	st := s.mu.branches[*o.xid]
	if st == nil {
		return append(outs, s.noBranch(at, o))
	}
	s.release(st)
	if o.on {
		s.recordBranchOutcome(o, BranchForced, st.uses())
	} else {
		s.recordBranchOutcome(o, BranchCommitted, nil)
	}
	return s.applyTransaction(at, st, o.wall, outs)
}

// release releases the locks of a branch and removes it from the prepared branches.
func (s *Store) release(st *stage) {
	s.mu.adjustLocks(st, -1)
	delete(s.mu.branches, st.xid)
}

func (s *Store) applyRollback(at wal.Index, o *op) Outcome {
	st := s.mu.branches[*o.xid]
	if st == nil {
		return s.noBranch(at, o)
	}
	s.release(st)
	if o.on {
		s.recordBranchOutcome(o, BranchRolledBack, st.uses())
	}
	s.dropStage(st)
	return Outcome{Index: at}
}

// applyForget deletes the record of an operator's decision.
func (s *Store) applyForget(at wal.Index, o *op) Outcome {
	e := s.mu.branchOutcomes.byXid[*o.xid]
	if e == nil || e.State == BranchCommitted {
		return s.noBranch(at, o)
	}
	s.forgetBranchOutcome(e)
	return Outcome{Index: at}
}

// noBranch returns the outcome of an operation on a branch that is unknown or in the wrong state.
func (s *Store) noBranch(at wal.Index, o *op) Outcome {
	if s.mu.branches[*o.xid] != nil {
		return Outcome{Code: KnownBranch, Branch: BranchPrepared, Index: at}
	}
	if e := s.mu.branchOutcomes.byXid[*o.xid]; e != nil {
		return Outcome{Code: KnownBranch, Branch: e.State, Index: at}
	}
	return Outcome{Code: NoBranch, Index: at}
}
