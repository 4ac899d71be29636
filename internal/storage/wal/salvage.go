package wal

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Salvage copies the readable entries of the corrupt log in dir to a new log in the directory named
// by to. The arguments after and term are the index and the term of the last entry that the caller
// already has, and the new log starts with the next entry. Copying stops at the first missing
// entry. Salvage returns the index of the last entry and does not modify the corrupt log.
func Salvage(fs vfs.FS, dir, to string, after Index, term uint64) (last Index, err error) {
	l, err := Open(to, Options{FS: fs, FillAhead: -1}) // filling pays off only for frequent syncs
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	if after > 0 {
		if err := l.Reset(after, term); err != nil {
			return 0, err
		}
	}
	var failed error
	last = after
	err = readDamaged(fs, dir, after, func(e Entry, before uint64) bool {
		if e.Index == after+1 && before == unknownTerm && e.Term >= term {
			before = term // the caller has the unreadable entry
		}
		if follows(e, before, last, term) {
			e.Data, last, term = bytes.Clone(e.Data), e.Index, e.Term
			failed = l.Append(&State{Term: e.Term}, []Entry{e})
		}
		return failed == nil && e.Index <= last
	})
	return last, errors.Join(err, failed, l.Sync())
}

// ReadAfter returns readable entries of the log in dir that are certain to follow the entry with the given
// index and term, up to maxBytes but at least one. The log may be corrupt or open.
func ReadAfter(fs vfs.FS, dir string, after Index, term uint64, maxBytes int) (entries []Entry, err error) {
	err = readDamaged(fs, dir, after, func(e Entry, before uint64) bool {
		if maxBytes -= len(e.Data) + entryOverhead; !follows(e, before, after, term) || maxBytes < 0 && entries != nil {
			return false
		}
		e.Data, after, term = bytes.Clone(e.Data), e.Index, e.Term
		entries = append(entries, e)
		return true
	})
	return entries, err
}

// LastReadable returns the index and the term of the last readable entry of the corrupt log in dir.
func LastReadable(fs vfs.FS, dir string) (last Index, term uint64, err error) {
	err = readDamaged(fs, dir, 0, func(e Entry, _ uint64) bool {
		last, term = e.Index, e.Term
		return true
	})
	return last, term, err
}

// unknownTerm stands for the term of an unreadable entry.
const unknownTerm = ^uint64(0)

// follows reports whether e, which was written after an entry of the term before, continues a log that
// ends with the given entry. The index is not enough: a missing segment uncovers the entries that it
// had superseded.
func follows(e Entry, before uint64, last Index, term uint64) bool {
	return e.Index == last+1 && (e.Term == term || before == term)
}

// readDamaged calls visit with each readable entry above the index after and with the term of the entry
// before it, until visit returns false. The entry's data is valid during the call.
func readDamaged(fs vfs.FS, dir string, after Index, visit func(e Entry, before uint64) bool) error {
	segments, err := readableSegments(fs, dir)
	if err != nil {
		return err
	}
	for _, s := range segments {
		if s.until <= after+1 {
			continue
		}
		if more, err := s.read(fs, dir, after, visit); !more {
			return err
		}
	}
	return nil
}

// A salvageSegment is a segment with a readable header.
type salvageSegment struct {
	*segment
	until Index // entries from this index on were superseded
}

// readableSegments returns the segments that have a valid header, oldest first.
func readableSegments(fs vfs.FS, dir string) ([]salvageSegment, error) {
	names, err := fs.List(dir)
	if err != nil {
		return nil, fmt.Errorf("list log: %w", err)
	}
	var all []salvageSegment
	for _, name := range names {
		if _, ok := parseName(name); !ok {
			continue
		}
		f, err := fs.Open(fs.PathJoin(dir, name))
		if errors.Is(unreadable(err), ErrCorrupt) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("open segment %s: %w", name, err)
		}
		s, err := readHeader(f, name)
		if err := f.Close(); err != nil {
			return nil, err
		}
		if err == nil {
			all = append(all, salvageSegment{segment: s})
		}
	}
	slices.SortFunc(all, func(a, b salvageSegment) int { return int(a.seq) - int(b.seq) })
	until := ^Index(0)
	for i := len(all) - 1; i >= 0; i-- {
		all[i].until = until
		until = min(until, all[i].first)
	}
	return all, nil
}

// read is readDamaged for one segment. After an invalid record it searches for the next valid one.
func (s salvageSegment) read(fs vfs.FS, dir string, after Index, visit func(Entry, uint64) bool) (more bool, err error) {
	const page = 4096
	f, err := fs.Open(fs.PathJoin(dir, s.name), vfs.SequentialReadsOption)
	if err != nil {
		return false, fmt.Errorf("open segment %s: %w", s.name, err)
	}
	defer f.Close()
	sc := newScanner(f, s.salt, headerLen, s.size, make([]byte, page))
	for next, before := s.first, s.prevTerm; next < s.until; {
		rec, reason, err := sc.next()
		switch {
		case errors.Is(err, ErrCorrupt):
			sc.off += page - sc.off%page
		case err != nil:
			return false, fmt.Errorf("segment %s: %w", s.name, err)
		case reason == reasonEnd:
			return true, nil
		case reason != "":
			sc.off += recordAlign
		case rec.kind == kindEntry:
			e := decodeEntry(rec.payload)
			if e.Index != next {
				before = unknownTerm
			}
			if e.Index > after && e.Index < s.until && !visit(e, before) {
				return false, nil
			}
			next, before = e.Index+1, e.Term
		}
	}
	return true, nil
}
