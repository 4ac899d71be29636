package store

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/quorate/quorate/internal/storage/wal"
)

// takes reports whether o removes or moves the message at p in queue q.
func (o *op) takes(q QueueID, p Pos) bool {
	return (o.typ == opRemove || o.typ == opMove) && o.queue == q && o.pos == p
}

// branches returns the prepared branches.
func (m *model) branches() (all []*modelStage) {
	for _, st := range m.stages {
		if st.branch != nil {
			all = append(all, st)
		}
	}
	return all
}

// locked reports whether a prepared branch removes the message.
func (m *model) locked(id QueueID, p Pos) bool {
	return m.lockedIn(m.queueHolding(id, p), p)
}

// lockedIn is like locked but takes the queue that currently holds the message.
func (m *model) lockedIn(q *modelQueue, p Pos) bool {
	return q != nil && p.Seq > q.purged && slices.ContainsFunc(m.branches(), func(st *modelStage) bool {
		return slices.ContainsFunc(st.ops, func(o modelOp) bool { return o.takes(o.queue, p) && m.queueHolding(o.queue, p) == q })
	})
}

// neededByBranch reports whether a prepared branch prevents the deletion of the queue.
func (m *model) neededByBranch(id QueueID) bool {
	if m.queues[id].kind != KindQueue {
		return false
	}
	for _, st := range m.branches() {
		for i := range st.ops {
			o := &st.ops[i].op
			if slices.Contains(o.sendsTo(), id) || o.takes(id, o.pos) && m.queueHolding(id, o.pos) == m.queues[id] && m.locked(id, o.pos) {
				return true
			}
		}
	}
	return false
}

func (m *model) branch(x Xid) (opaqueID, *modelStage) {
	for id, st := range m.stages {
		if st.branch != nil && st.branch.Xid == x {
			return id, st
		}
	}
	return opaqueID{}, nil
}

func (m *model) outcomeIndex(x Xid) int {
	return slices.IndexFunc(m.branchOutcomes, func(b Branch) bool { return b.Xid == x })
}

func (m *model) prepare(at wal.Index, o *op) Outcome {
	st := m.stages[o.id]
	if st == nil && o.n == 0 {
		st = &modelStage{}
		m.stages[o.id] = st
	}
	if st == nil || st.branch != nil || st.pieces != o.n {
		return Outcome{Code: NoStage, Index: at}
	}
	if out := m.mayPrepare(at, o, st); out.Code != Done {
		delete(m.stages, o.id)
		return out
	}
	if i := m.outcomeIndex(*o.xid); i >= 0 {
		m.branchOutcomes = slices.Delete(m.branchOutcomes, i, i+1)
	}
	st.branch = &Branch{Xid: *o.xid, State: BranchPrepared, Wall: o.wall}
	for i := range st.ops {
		switch st.ops[i].typ {
		case opEnqueue, opSchedule:
			st.branch.Sends++
		case opRemove:
			st.branch.Removes++
		}
	}
	return Outcome{Index: at}
}

func (m *model) mayPrepare(at wal.Index, o *op, st *modelStage) Outcome {
	if _, other := m.branch(*o.xid); other != nil {
		return Outcome{Code: KnownBranch, Branch: BranchPrepared, Index: at}
	}
	if i := m.outcomeIndex(*o.xid); i >= 0 && m.branchOutcomes[i].State != BranchCommitted {
		return Outcome{Code: KnownBranch, Branch: m.branchOutcomes[i].State, Index: at}
	}
	for i := range st.ops {
		so := &st.ops[i]
		takes := so.typ == opRemove || so.typ == opMove
		q := m.queues[so.queue]
		switch {
		case so.lost:
			return Outcome{Code: NoUpload, Index: at}
		case slices.ContainsFunc(so.sendsTo(), func(id QueueID) bool { return id > m.last }), takes && so.queue > m.last:
			return Outcome{Code: NoQueue, Index: at}
		case takes && q != nil && so.pos.Seq >= q.next:
			return Outcome{Code: NoMessage, Index: at}
		case takes && m.locked(so.queue, so.pos):
			return Outcome{Code: Locked, Index: at}
		}
	}
	return Outcome{Index: at}
}

func (m *model) commitBranch(at wal.Index, o *op, outs []Outcome) []Outcome {
	id, st := m.branch(*o.xid)
	if st == nil {
		return append(outs, m.noBranch(at, o))
	}
	delete(m.stages, id)
	for _, so := range st.effective() {
		outs = append(outs, m.one(at, so))
	}
	state := BranchCommitted
	if o.on {
		state = BranchForced
	}
	m.branchOutcomes = append(m.branchOutcomes, Branch{Xid: *o.xid, State: state, Wall: o.wall})
	return append(outs, Outcome{Index: at})
}

// endBranch applies a rollback or forget operation.
func (m *model) endBranch(at wal.Index, o *op) Outcome {
	if o.typ == opForgetBranch {
		i := m.outcomeIndex(*o.xid)
		if i < 0 || m.branchOutcomes[i].State == BranchCommitted {
			return m.noBranch(at, o)
		}
		m.branchOutcomes = slices.Delete(m.branchOutcomes, i, i+1)
		return Outcome{Index: at}
	}
	id, st := m.branch(*o.xid)
	if st == nil {
		return m.noBranch(at, o)
	}
	delete(m.stages, id)
	if o.on {
		m.branchOutcomes = append(m.branchOutcomes, Branch{Xid: *o.xid, State: BranchRolledBack, Wall: o.wall})
	}
	return Outcome{Index: at}
}

func (m *model) noBranch(at wal.Index, o *op) Outcome {
	if _, st := m.branch(*o.xid); st != nil {
		return Outcome{Code: KnownBranch, Branch: BranchPrepared, Index: at}
	}
	if i := m.outcomeIndex(*o.xid); i >= 0 {
		return Outcome{Code: KnownBranch, Branch: m.branchOutcomes[i].State, Index: at}
	}
	return Outcome{Code: NoBranch, Index: at}
}

func (m *model) checkBranches(s *Store) error {
	want := 0
	for _, st := range m.branches() {
		want++
		if got := s.Branch(st.branch.Xid); !reflect.DeepEqual(got, *st.branch) {
			return fmt.Errorf("branch %+v, %+v expected", got, *st.branch)
		}
		if n := len(s.Touches(st.branch.Xid)); n != len(st.effective()) {
			return fmt.Errorf("branch %s touches %d, %d expected", st.branch.Xid, n, len(st.effective()))
		}
	}
	for _, b := range m.branchOutcomes {
		if got := s.Branch(b.Xid); got != b {
			return fmt.Errorf("branch %+v, %+v expected", got, b)
		}
		if b.State != BranchCommitted {
			want++
		}
	}
	if got := s.Branches(); len(got) != want {
		return fmt.Errorf("%d branches, %d expected", len(got), want)
	}
	return nil
}
