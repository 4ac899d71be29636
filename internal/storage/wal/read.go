package wal

import (
	"fmt"
	"sort"
	"sync"
)

// Term returns the term of entry i without disk access. It also accepts FirstIndex-1. It returns
// ErrCompacted for a lower index and ErrUnavailable for an index above LastIndex.
func (l *Log) Term(i Index) (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if i+1 < l.firstLocked() {
		return 0, ErrCompacted
	}
	if i > l.mu.last {
		return 0, ErrUnavailable
	}
	return l.mu.terms.at(i), nil
}

// Entries returns the entries in the range [lo, hi). It returns at least one entry, unless lo
// equals hi, and otherwise no more than fit into maxBytes. Each entry counts as its data plus 64
// bytes.
//
// Recent entries come from memory, and all callers share their Data. Older entries are read from
// disk without blocking the writer. A concurrent append or truncation may shorten the result.
//
// The error is ErrCompacted, ErrUnavailable, a CorruptError, or a file system error.
func (l *Log) Entries(lo, hi Index, maxBytes int) ([]Entry, error) {
	r := readRequest{lo: lo, hi: hi, bytesLeft: int64(maxBytes)}
	l.mu.RLock()
	if err := l.checkRange(lo, hi); err != nil || lo == hi {
		l.mu.RUnlock()
		return nil, err
	}
	cuts := l.mu.cuts
	for {
		if first, ok := l.mu.recent.first(); ok && r.lo >= first {
			r.takeRecent(&l.mu.recent)
			l.mu.RUnlock()
			return r.out, nil
		}
		s, until, off, end := l.locateLocked(r.lo)
		l.pool.acquire(s)
		l.mu.RUnlock()
		err := l.readSegment(s, &r, min(until, hi), off, end)
		l.pool.release(s)
		if err != nil || r.full || r.lo == hi {
			return r.out, err
		}
		l.mu.RLock()
		if l.mu.cuts != cuts || l.checkRange(r.lo, hi) != nil {
			l.mu.RUnlock()
			return r.out, nil
		}
	}
}

func (l *Log) checkRange(lo, hi Index) error {
	switch {
	case lo < l.firstLocked():
		return ErrCompacted
	case hi > l.mu.last+1 || lo > hi:
		return fmt.Errorf("%w: [%d,%d) of a log that ends with %d", ErrUnavailable, lo, hi, l.mu.last)
	}
	return nil
}

// readRequest is the state of one call of Entries.
type readRequest struct {
	lo, hi    Index // range that is still to be read
	bytesLeft int64 // remaining size budget
	full      bool
	out       []Entry
	offset    int64 // of the last record that was read from a file
}

// reserve reports whether another entry with n data bytes fits into the result, and if so deducts
// it from the budget.
func (r *readRequest) reserve(n int) bool {
	size := int64(n) + entryOverhead
	if len(r.out) > 0 && size > r.bytesLeft {
		r.full = true
		return false
	}
	r.bytesLeft -= min(size, r.bytesLeft)
	return true
}

func (r *readRequest) takeRecent(c *entryCache) {
	if r.out == nil {
		n, left := 0, r.bytesLeft
		for i := r.lo; i < r.hi; i++ {
			size := int64(len(c.at(i).Data)) + entryOverhead
			if n > 0 && size > left {
				break
			}
			n, left = n+1, left-min(size, left)
		}
		r.out = make([]Entry, 0, n)
	}
	for ; r.lo < r.hi; r.lo++ {
		e := c.at(r.lo).Entry
		if !r.reserve(len(e.Data)) {
			return
		}
		r.out = append(r.out, e)
	}
}

// locateLocked returns the segment that contains entry i. until is the first index after the
// segment, off is an offset at or before entry i, and end is the end offset of the segment's
// records.
func (l *Log) locateLocked(i Index) (s *segment, until Index, off, end int64) {
	segments := l.mu.segments
	k := sort.Search(len(segments), func(k int) bool { return segments[k].first > i }) - 1
	s, until = segments[k], l.mu.last+1
	if k+1 < len(segments) {
		until = segments[k+1].first
	}
	return s, until, s.find(i), s.end
}

var readBuffers = sync.Pool{New: func() any { b := make([]byte, 0, 64<<10); return &b }}

// readSegment adds the requested entries below until to r. It scans the records between off and
// end.
func (l *Log) readSegment(s *segment, r *readRequest, until Index, off, end int64) error {
	f, err := l.pool.open(s)
	if err != nil {
		return unreadable(err)
	}
	buf := readBuffers.Get().(*[]byte)
	sc := newScanner(f, s.salt, off, end, *buf)
	defer func() {
		if cap(sc.buf) <= writeChunk {
			*buf = sc.buf
		}
		readBuffers.Put(buf)
	}()
	for r.lo < until {
		rec, reason, err := sc.next()
		if err != nil {
			return fmt.Errorf("segment %s: %w", s.name, err)
		}
		if reason != "" {
			return s.corrupt(sc.off, fmt.Sprintf("%s where entry %d should be", reason, r.lo))
		}
		if rec.kind != kindEntry {
			continue
		}
		e := decodeEntry(rec.payload)
		if e.Index < r.lo {
			continue
		}
		if e.Index > r.lo {
			return s.corrupt(rec.off, fmt.Sprintf("entry %d where entry %d should be", e.Index, r.lo))
		}
		if !r.reserve(len(e.Data)) {
			return nil
		}
		e.Data = append([]byte(nil), e.Data...)
		r.out, r.offset = append(r.out, e), rec.off
		r.lo++
	}
	return nil
}
