package store

import "github.com/quorate/quorate/internal/storage/wal"

// Reign is the former name of BeginTerm.
//
// Deprecated: Use BeginTerm.
func (b *Batch) Reign(term, node uint64, wall int64) {
	b.BeginTerm(term, node, wall)
}

// Lasts is the former name of IsImmutable.
//
// Deprecated: Use IsImmutable.
func Lasts(name string) bool {
	return IsImmutable(name)
}

// JobRoom is the former name of JobHeaderReserve.
//
// Deprecated: Use JobHeaderReserve.
const JobRoom = JobHeaderReserve

// ReignIndex is the former name of TermIndex.
//
// Deprecated: Use TermIndex.
func (s *Store) ReignIndex() wal.Index { return s.TermIndex() }

// PreviousReignIndex is the former name of PreviousTermIndex.
//
// Deprecated: Use PreviousTermIndex.
func (s *Store) PreviousReignIndex() wal.Index { return s.PreviousTermIndex() }
