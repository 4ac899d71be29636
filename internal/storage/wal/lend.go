package wal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/disk"
)

// A Lender lends the segments of a log to one borrower, who keeps them after the log has dropped them. Unlike
// Link, it never ends a segment, and the borrower can return a file for recycling.
type Lender struct{ log *Log }

// Lender returns the lender of the log's segments.
func (l *Log) Lender() Lender { return Lender{l} }

// FirstIndex is Log.FirstIndex. The log has dropped the segments that begin earlier.
func (e Lender) FirstIndex() Index { return e.log.FirstIndex() }

// LentName returns the file name of the lent segment that begins with the given entry.
func LentName(first Index) string { return fmt.Sprintf("%016x%s", uint64(first), LinkExt) }

// ParseLentName is the inverse of LentName.
func ParseLentName(name string) (first Index, ok bool) {
	n, err := strconv.ParseUint(strings.TrimSuffix(name, LinkExt), 16, 64)
	return Index(n), err == nil && LentName(Index(n)) == name
}

// Lend creates hard links in dir to the segments with the committed entries up to hi, and returns the first entry of
// each segment that it had not lent before. The last one may still grow. The caller must sync dir.
func (e Lender) Lend(hi Index, dir string) (lent []Index, err error) {
	l := e.log
	for _, s := range l.unlent(hi) {
		path := l.fs.PathJoin(dir, LentName(s.first))
		if err := l.fs.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) { // Open may have replaced the segment with a copy
			return lent, err
		}
		if err := l.fs.Link(l.path(s.name), path); err != nil {
			return lent, fmt.Errorf("link segment %s: %w", s.name, err)
		}
		s.lent.Store(true)
		lent = append(lent, s.first)
	}
	return lent, nil
}

func (l *Log) unlent(hi Index) (all []*segment) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, s := range l.mu.segments {
		if s.first <= hi && !s.lent.Load() {
			all = append(all, s)
		}
	}
	return all
}

// Retire returns the size of a lent segment that the log has dropped, or 0 if the file is missing. It also evicts
// the file from the page cache, where it would displace pending messages, unless the store has linked it for those.
func (e Lender) Retire(first Index, dir string) (size int64) {
	l := e.log
	f, err := l.fs.Open(l.fs.PathJoin(dir, LentName(first)))
	if err != nil {
		return 0
	}
	defer f.Close()
	l.w.Lock()
	_, unlinked := l.w.lent[first]
	l.w.Unlock()
	if unlinked {
		dropPageCache(f)
	}
	if info, err := f.Stat(); err == nil {
		size = info.Size()
	}
	return size
}

// Return ends the loan of a segment that the log has dropped, and removes its link in dir. With recycle, the log
// may take the file as its spare.
func (e Lender) Return(first Index, dir string, recycle bool) error {
	l := e.log
	path := l.fs.PathJoin(dir, LentName(first))
	if !l.takeBack(first, path, recycle) {
		return l.fs.Remove(path)
	}
	if err := disk.SyncDir(l.fs, l.dir); err != nil {
		return err
	}
	l.w.Lock()
	defer l.w.Unlock()
	l.w.spare.ready = l.w.spare.size > 0
	return nil
}

// takeBack reports whether a returned segment has become the spare.
func (l *Log) takeBack(first Index, path string, recycle bool) bool {
	l.w.Lock()
	defer l.w.Unlock()
	size, recyclable := l.w.lent[first]
	delete(l.w.lent, first)
	wanted := recycle && recyclable && !l.w.closed && l.w.spare.size == 0
	if !wanted || l.fs.Rename(path, l.path(spareName)) != nil {
		return false
	}
	l.w.spare = spare{size: size}
	return true
}

// A LentSegment reads the entries of a lent segment. It needs no index, and damage hides only the entries that it
// hits, because a valid record can be recognized at any offset. It is not safe for concurrent use.
type LentSegment struct {
	file vfs.File
	scan *scanner
	next Index // the entries from this one on lie after the scanner's offset
}

const (
	// maxLentEntry is the distance within which a search expects the next entry. It exceeds the entries of package replica.
	maxLentEntry = 2 << 20
	// lentStride is the distance below which reading on is cheaper than halving the distance.
	lentStride = 256 << 10
)

// OpenLent opens the segment in dir that begins with the given entry.
func OpenLent(fsys vfs.FS, dir string, first Index) (*LentSegment, error) {
	f, err := fsys.Open(fsys.PathJoin(dir, LentName(first)))
	if err != nil {
		return nil, err
	}
	s, err := readHeader(f, LentName(first))
	if err == nil && s.first != first {
		err = s.corrupt(0, "the file was recycled")
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &LentSegment{file: f, scan: newScanner(f, s.salt, headerLen, s.size, make([]byte, 0, 64<<10)), next: first}, nil
}

// Close closes the file.
func (s *LentSegment) Close() error { return s.file.Close() }

// Entry returns a copy of the data of entry i. The caller must know that no later segment supersedes it.
func (s *LentSegment) Entry(i Index) ([]byte, error) {
	if i < s.next {
		s.scan.off = headerLen
	}
	e, err := s.find(i, s.scan.off+lentStride)
	if err == nil && e.Index < i {
		if err = s.approach(i); err == nil {
			e, err = s.find(i, s.scan.limit)
		}
	}
	switch s.next = e.Index + 1; {
	case err != nil:
		s.next = maxIndex
		return nil, fmt.Errorf("read entry %d: %w", i, err)
	case e.Index != i:
		return nil, fmt.Errorf("%w: entry %d is damaged", ErrCorrupt, i)
	}
	return append([]byte(nil), e.Data...), nil
}

// find reads on until entry i or a later one, or until it has passed an offset.
func (s *LentSegment) find(i Index, until int64) (Entry, error) {
	for {
		e, err := s.entryFrom(s.scan.off)
		if err != nil || e.Index >= i || s.scan.off > until {
			return e, err
		}
	}
}

// approach moves the scanner forward to shortly before entry i, by a binary search.
func (s *LentSegment) approach(i Index) error {
	lo, hi := s.scan.off, s.scan.limit
	for hi-lo > lentStride {
		middle := (lo + hi) / 2 &^ (recordAlign - 1)
		switch e, err := s.entryFrom(middle); {
		case err == nil && e.Index < i:
			lo = s.scan.off
		case err == nil, errors.Is(err, io.EOF):
			hi = middle
		default:
			return err
		}
	}
	s.scan.off = lo
	return nil
}

// entryFrom returns the first valid entry at or after an offset, or io.EOF.
func (s *LentSegment) entryFrom(offset int64) (Entry, error) {
	for s.scan.off = offset; s.scan.off < min(offset+maxLentEntry, s.scan.limit); {
		head, err := s.scan.window(recordHead)
		if err != nil {
			return Entry{}, err
		}
		if head == nil {
			break
		}
		if n, reason := payloadLen(head); reason != "" || n > maxLentEntry || head[8] != kindEntry {
			s.scan.off += recordAlign
			continue
		}
		switch rec, reason, err := s.scan.next(); {
		case err != nil:
			return Entry{}, err
		case reason == "":
			return decodeEntry(rec.payload), nil
		}
		s.scan.off += recordAlign
	}
	return Entry{}, io.EOF
}
