package wal

import (
	"fmt"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A segment is the readers' view of one log file.
type segment struct {
	header
	name string

	linked bool // the file may have another name, so it must not be recycled; guarded by Log.w

	lent atomic.Bool // see Lender

	// Guarded by Log.mu.
	end    int64        // offset after the last record
	size   int64        // file size
	sparse []indexPoint // sparse index of entry offsets

	// Guarded by pool.mu, except that file is opened under opening.
	refs    int
	opening sync.Mutex
	file    vfs.File
}

// An indexPoint records the offset of an entry. A segment keeps one for every sparseStride bytes.
type indexPoint struct {
	index Index
	off   int64
}

const sparseStride = 16 << 10

// addIndexPoint records the offset of an entry if it is at least sparseStride bytes after the
// previous index point.
func (s *segment) addIndexPoint(i Index, off int64) {
	if n := len(s.sparse); n == 0 || off-s.sparse[n-1].off >= sparseStride {
		s.sparse = append(s.sparse, indexPoint{i, off})
	}
}

// find returns an offset at or before entry i from which to start scanning.
func (s *segment) find(i Index) int64 {
	k := sort.Search(len(s.sparse), func(k int) bool { return s.sparse[k].index > i })
	if k == 0 {
		return headerLen
	}
	return s.sparse[k-1].off
}

func (s *segment) corrupt(offset int64, reason string) error {
	return &CorruptError{Segment: s.name, Offset: offset, Reason: reason}
}

// scanResult summarizes the records of a segment.
type scanResult struct {
	last    Index  // last live entry; first-1 if there is none
	runs    []run  // terms of the live entries
	entries uint64 // number of live entries
	state   State
	mark    mark // last mark; zero if there is none
	closed  bool // the last record is a clean-close mark
	reason  string
}

// scan reads records up to the offset limit or up to the first invalid record, and sets s.end to
// the offset at which it stopped. Entries whose index is at or above the argument until are
// superseded and are not counted.
func (s *segment) scan(f vfs.File, limit int64, until Index) (scanResult, error) {
	c := scanResult{last: s.first - 1, state: s.state}
	sc := newScanner(f, s.salt, headerLen, limit, nil)
	next, term := s.first, s.prevTerm
	for {
		rec, reason, err := sc.next()
		if err != nil {
			return c, fmt.Errorf("segment %s: %w", s.name, err)
		}
		s.end = sc.off
		if reason != "" {
			c.reason = reason
			return c, nil
		}
		c.closed = false
		switch rec.kind {
		case kindEntry:
			e := decodeEntry(rec.payload)
			if e.Index != next || e.Term < term {
				return c, s.corrupt(rec.off, fmt.Sprintf("entry %d of term %d follows entry %d of term %d", e.Index, e.Term, next-1, term))
			}
			if e.Index < until {
				c.add(e.Index, e.Term)
				s.addIndexPoint(e.Index, rec.off)
			}
			next, term = next+1, e.Term
		case kindState:
			c.state = decodeState(rec.payload)
		case kindMark:
			m := decodeMark(rec.payload)
			if m.salt != s.salt || m.offset != rec.off || m.durableEnd > rec.off || m.oldestSeq > s.seq {
				return c, s.corrupt(rec.off, "mark does not match its segment or offset")
			}
			c.mark = m
			c.closed = m.flags&flagClean != 0
		}
	}
}

func (c *scanResult) add(i Index, term uint64) {
	c.last = i
	c.entries++
	if n := len(c.runs); n == 0 || c.runs[n-1].term != term {
		c.runs = append(c.runs, run{i, term})
	}
}
