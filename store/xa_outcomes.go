package store

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// maxEndings is how many committed branches are remembered, and how many that operators
// ended. It is part of the format: every node forgets the same.
const maxBranchOutcomes = 10_000

// An ending is how a branch ended. It does not change.
type branchOutcome struct {
	n uint64 // in the order of the log
	Branch
	uses []Use // of one that an operator ended
}

// A Use is that a branch sent to a queue, or took from it.
type Use struct {
	Queue QueueID
	Takes bool
}

// Uses returns which queues a branch had to do with that an operator ended, as long as its
// transaction manager has not said that it knows.
func (s *Store) Uses(x Xid) []Use {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if e := s.mu.branchOutcomes.byXid[x]; e != nil {
		return e.uses
	}
	return nil
}

// uses lists each queue of a staged transaction once.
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

// endings are those that are remembered.
type branchOutcomes struct {
	next   uint64 // number of the next
	limit  int    // maxEndings
	byXid  map[Xid]*branchOutcome
	recent []*branchOutcome // committed by their transaction managers, the oldest first
	forced []*branchOutcome // by operators
}

func newBranchOutcomes() branchOutcomes {
	return branchOutcomes{limit: maxBranchOutcomes, byXid: make(map[Xid]*branchOutcome)}
}

// listOf returns the list that an ending is in.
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

// remove forgets an ending.
func (l *branchOutcomes) remove(e *branchOutcome) {
	list := l.listOf(e)
	i := slices.Index(*list, e)
	*list = slices.Delete(*list, i, i+1)
	delete(l.byXid, e.Xid)
}

const branchOutcomeMemory = 256

// ended notes how the branch of o ended.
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

// endingWithUses is the version of an ending behind whose name the queues stand that its branch
// used: their number, and for each its id, doubled, and one more if messages were taken from it.
const branchOutcomeWithUses = 2

// append encodes an ending: version, state, time, name.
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
	r := reader{b: b}
	version := r.versionUpTo(branchOutcomeWithUses)
	e := &branchOutcome{n: n}
	if e.State = BranchState(r.byte()); e.State < BranchCommitted || e.State > BranchRolledBack {
		r.fail("a branch that ended in state %d", e.State)
	}
	e.Wall = r.varint()
	e.Xid = r.xid()
	if version == branchOutcomeWithUses {
		for left := r.uvarint(); left > 0 && r.err == nil; left-- {
			n := r.uvarint()
			e.uses = append(e.uses, Use{QueueID(n >> 1), n&1 != 0})
		}
	}
	return e, r.end()
}

// endings writes what the generation changed of them.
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

func readBranchOutcomes(r pebble.Reader, st *state) error {
	return scan(r, []byte{keyBranchOutcome}, []byte{keyBranchOutcome + 1}, func(k, v []byte) error {
		if len(k) != 9 {
			return fmt.Errorf("%w: key of %d bytes of a branch that ended", ErrCorrupt, len(k))
		}
		e, err := decodeBranchOutcome(binary.BigEndian.Uint64(k[1:]), v)
		if err != nil {
			return fmt.Errorf("branch that ended: %w", err)
		}
		if e.n >= st.branchOutcomes.next {
			return fmt.Errorf("%w: branch that ended as number %d, the next is %d", ErrCorrupt, e.n, st.branchOutcomes.next)
		}
		st.branchOutcomes.add(e)
		return nil
	})
}
