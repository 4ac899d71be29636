package wal

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Salvage makes a log in the directory to, which begins behind an entry that the caller has,
// and puts into it what can be read of the damaged log in dir: the entries that follow, until
// one is missing. It returns the last one. The damaged log stays as it is.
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

// A remnant is a segment whose header can be read.
type salvageSegment struct {
	*segment
	until Index // entries from it on were cut off
}

// readable returns the segments that have a sound header, the oldest first.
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

// salvage appends the entries of a segment that follow the last one of a log. Behind a bad
// record it looks for the next good one: what is missing may not be needed.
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
