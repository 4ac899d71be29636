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
	l, err := Open(to, Options{FS: fs})
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	if after > 0 {
		if err := l.Reset(after, term); err != nil {
			return 0, err
		}
	}
	segments, err := readableSegments(fs, dir)
	if err != nil {
		return 0, err
	}
	for _, s := range segments {
		if err := s.salvage(fs, dir, l); err != nil {
			return 0, err
		}
	}
	return l.LastIndex(), l.Sync()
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

// salvage appends to l the entries of the segment that continue l. After an invalid record it
// searches for the next valid one, because the unreadable entries may precede the point at which l
// continues.
func (s salvageSegment) salvage(fs vfs.FS, dir string, l *Log) error {
	f, err := fs.Open(fs.PathJoin(dir, s.name), vfs.SequentialReadsOption)
	if err != nil {
		return fmt.Errorf("open segment %s: %w", s.name, err)
	}
	defer f.Close()
	sc := newScanner(f, s.salt, headerLen, s.size, nil)
	for {
		rec, reason, err := sc.next()
		switch {
		case err != nil:
			return fmt.Errorf("segment %s: %w", s.name, err)
		case reason == reasonEnd:
			return nil
		case reason != "":
			sc.off += recordAlign
			continue
		case rec.kind != kindEntry:
			continue
		}
		e := decodeEntry(rec.payload)
		if e.Index != l.LastIndex()+1 || e.Index >= s.until || e.Term < l.State().Term {
			continue
		}
		e.Data = bytes.Clone(e.Data)
		if err := l.Append(&State{Term: e.Term}, []Entry{e}); err != nil {
			return err
		}
	}
}
