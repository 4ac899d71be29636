package store

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
)

// maxBranchOutcomes limits the number of remembered commits and, separately, the number of
// remembered operator decisions. It is part of the format, because every node must forget the same
// branches.
const maxBranchOutcomes = 10_000

// A branchOutcome records how an XA branch was completed. It is immutable.
type branchOutcome struct {
	n uint64 // serial number, in log order
	Branch
	uses []Use // set only if an operator completed the branch
}

// A Use records that a branch sent to a queue or, if Takes is set, consumed from it.
type Use struct {
	Queue QueueID
	Takes bool
}

// Uses returns the queues used by a branch that an operator completed. The result is available
// until the transaction manager forgets the branch.
func (s *Store) Uses(x Xid) []Use {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if e := s.mu.branchOutcomes.byXid[x]; e != nil {
		return e.uses
	}
	return nil
}

// uses returns the distinct uses of queues in a staged transaction.
func (st *stage) uses() []Use {
	known := make(map[Use]struct{})
	for i := range st.ops {
		o := &st.ops[i].op
		for _, id := range o.sendsTo() {
			known[Use{id, false}] = struct{}{}
		}
		if o.typ == opRemove || o.typ == opMove {
			known[Use{o.queue, true}] = struct{}{}
		}
	}
	return slices.SortedFunc(maps.Keys(known), func(a, b Use) int { return cmp.Compare(a.number(), b.number()) })
}

func (u Use) number() uint64 { return uint64(u.Queue)<<1 | uint64(bit(u.Takes)) }

// branchOutcomes holds the remembered outcomes of completed branches.
type branchOutcomes struct {
	next   uint64 // serial number of the next outcome
	limit  int    // maxBranchOutcomes, except in tests
	byXid  map[Xid]*branchOutcome
	recent []*branchOutcome // committed by their transaction managers, oldest first
	forced []*branchOutcome // completed by operators
}

func newBranchOutcomes() branchOutcomes {
	return branchOutcomes{limit: maxBranchOutcomes, byXid: make(map[Xid]*branchOutcome)}
}

// listOf returns the list that e belongs in.
func (l *branchOutcomes) listOf(e *branchOutcome) *[]*branchOutcome {
	if e.State == BranchCommitted {
		return &l.recent
	}
	return &l.forced
}

func (l *branchOutcomes) add(e *branchOutcome) {
	list := l.listOf(e)
	*list = append(*list, e)
	l.byXid[e.Xid] = e
}

// remove forgets the outcome e.
func (l *branchOutcomes) remove(e *branchOutcome) {
	list := l.listOf(e)
	i := slices.Index(*list, e)
	*list = slices.Delete(*list, i, i+1)
	delete(l.byXid, e.Xid)
}

const branchOutcomeMemory = 256

// recordBranchOutcome records how the branch named by o was completed.
func (s *Store) recordBranchOutcome(o *op, state BranchState, uses []Use) {
	l := &s.mu.branchOutcomes
	e := &branchOutcome{l.next, Branch{Xid: *o.xid, State: state, Wall: o.wall}, uses}
	l.next++
	l.add(e)
	s.mu.active.branchOutcomes[e.n] = e
	s.mu.active.memory += branchOutcomeMemory
	if list := l.listOf(e); len(*list) > l.limit {
		s.forgetBranchOutcome((*list)[0])
	}
}

func (s *Store) forgetBranchOutcome(e *branchOutcome) {
	s.mu.branchOutcomes.remove(e)
	s.mu.active.branchOutcomes[e.n] = nil
	s.mu.active.memory += branchOutcomeMemory
}

func appendBranchOutcomeKey(b []byte, n uint64) []byte {
	return binary.BigEndian.AppendUint64(append(b, keyBranchOutcome), n)
}

// branchOutcomeWithUses is the record version in which the XID is followed by the queues that the
// branch used: their count, then for each queue 2*ID, plus 1 if the branch consumed from it.
const branchOutcomeWithUses = 2

// append encodes the outcome: version, state, time and XID.
func (e *branchOutcome) append(b []byte) []byte {
	version := byte(recordVersion)
	if len(e.uses) > 0 {
		version = branchOutcomeWithUses
	}
	b = append(b, version, byte(e.State))
	b = binary.AppendVarint(b, e.Wall)
	b = e.Xid.append(b)
	if version == recordVersion {
		return b
	}
	b = binary.AppendUvarint(b, uint64(len(e.uses)))
	for _, u := range e.uses {
		b = binary.AppendUvarint(b, u.number())
	}
	return b
}

func decodeBranchOutcome(n uint64, b []byte) (*branchOutcome, error) {
	r := newReader(b)
	version := r.versionUpTo(branchOutcomeWithUses)
	e := &branchOutcome{n: n}
	if e.State = BranchState(r.Byte()); e.State < BranchCommitted || e.State > BranchRolledBack {
		r.fail("completed branch has state %d", e.State)
	}
	e.Wall = r.Varint()
	e.Xid = r.xid()
	if version == branchOutcomeWithUses {
		for left := r.Uvarint(); left > 0 && !r.Bad; left-- {
			n := r.Uvarint()
			e.uses = append(e.uses, Use{QueueID(n >> 1), n&1 != 0})
		}
	}
	return e, r.end()
}

// branchOutcomes writes the generation's changes to the outcomes of branches.
func (f *flush) branchOutcomes() {
	for n, e := range f.sl.gen.branchOutcomes {
		k := appendBranchOutcomeKey(nil, n)
		if e == nil {
			f.del(k)
			continue
		}
		f.v = e.append(f.v[:0])
		f.set(k, f.v)
	}
}

func readBranchOutcomes(r indexReader, st *state) error {
	return scan(r, []byte{keyBranchOutcome}, []byte{keyBranchOutcome + 1}, func(k, v []byte) error {
		if len(k) != 9 {
			return fmt.Errorf("%w: key of a completed branch has %d bytes", ErrCorrupt, len(k))
		}
		e, err := decodeBranchOutcome(binary.BigEndian.Uint64(k[1:]), v)
		if err != nil {
			return fmt.Errorf("completed branch: %w", err)
		}
		if e.n >= st.branchOutcomes.next {
			return fmt.Errorf("%w: completed branch has number %d, but the next number is %d", ErrCorrupt, e.n, st.branchOutcomes.next)
		}
		st.branchOutcomes.add(e)
		return nil
	})
}
