package replica

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/internal/storage/wal"
)

// maxRead limits how many bytes of log raft reads in one turn of the loop, so that a lagging slave
// never delays heartbeats [S7].
const maxRead = 1 << 20

// readError is the panic value for a failed log read. Raft would panic on any storage error anyway,
// and this type lets the loop distinguish a disk error from a broken invariant. The loop recovers
// the panic and fails the node.
type readError struct{ err error }

// storage implements raft.Storage on the log. Only the loop uses it.
type storage struct {
	log     *wal.Log
	state   *pb.HardState
	conf    *pb.ConfState
	budget  int // bytes that Entries may still return in this step; negative means unlimited
	prepare func() (*pb.Snapshot, error)
}

func (s *storage) InitialState() (*pb.HardState, *pb.ConfState, error) {
	return s.state, s.conf, nil
}

// Entries returns the entries in [lo, hi), within limit and the remaining budget. It returns
// no entries once the budget is used up.
func (s *storage) Entries(lo, hi, limit uint64) ([]*pb.Entry, error) {
	size := min(limit, maxRead)
	if s.budget >= 0 {
		if s.budget == 0 {
			return nil, nil
		}
		size = min(size, uint64(s.budget))
	}
	es, err := s.log.Entries(wal.Index(lo), wal.Index(hi), int(size))
	if err != nil {
		return nil, storageError("entries", lo, err)
	}
	if s.budget >= 0 {
		for i := range es {
			s.budget -= len(es[i].Data)
		}
		s.budget = max(s.budget, 0)
	}
	return fromLog(es), nil
}

func (s *storage) Term(i uint64) (uint64, error) {
	t, err := s.log.Term(wal.Index(i))
	if err != nil {
		return 0, storageError("term", i, err)
	}
	return t, nil
}

func (s *storage) LastIndex() (uint64, error)  { return uint64(s.log.LastIndex()), nil }
func (s *storage) FirstIndex() (uint64, error) { return uint64(s.log.FirstIndex()), nil }

// Snapshot returns the current checkpoint, or requests a new one.
func (s *storage) Snapshot() (*pb.Snapshot, error) { return s.prepare() }

func storageError(desc string, i uint64, err error) error {
	switch {
	case errors.Is(err, wal.ErrCompacted):
		return raft.ErrCompacted
	case errors.Is(err, wal.ErrUnavailable):
		return raft.ErrUnavailable
	}
	panic(readError{fmt.Errorf("read %s at index %d: %w", desc, i, err)})
}

// fromLog converts log entries to raft entries. The data is shared.
func fromLog(es []wal.Entry) []*pb.Entry {
	type box struct {
		e           pb.Entry
		term, index uint64
		kind        pb.EntryType
	}
	boxes := make([]box, len(es))
	out := make([]*pb.Entry, len(es))
	for i := range es {
		b := &boxes[i]
		b.term, b.index, b.kind = es[i].Term, uint64(es[i].Index), pb.EntryType(es[i].Kind)
		b.e.Term, b.e.Index, b.e.Type, b.e.Data = &b.term, &b.index, &b.kind, es[i].Data
		out[i] = &b.e
	}
	return out
}

// toLog converts raft entries to log entries and appends them to to. The data is shared.
func toLog(to []wal.Entry, es []*pb.Entry) []wal.Entry {
	for _, e := range es {
		to = append(to, wal.Entry{
			Index: wal.Index(e.GetIndex()),
			Term:  e.GetTerm(),
			Kind:  uint8(e.GetType()),
			Data:  e.GetData(),
		})
	}
	return to
}
