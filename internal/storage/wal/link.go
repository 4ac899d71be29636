package wal

import (
	"errors"
	"fmt"
	"io/fs"
)

// LinkExt is the extension of the files that Link creates.
const LinkExt = ".seg"

// A LinkedSegment is a hard link to a segment file. The file never changes. Its name depends on the
// segment's random salt, so it differs from the names in other logs, except in copies of this one.
type LinkedSegment struct {
	Name  string // file name within the directory that was passed to Link
	First Index  // first entry of the segment; the next segment supersedes the entries from its First on
	Size  int64  // file size in bytes
}

// Link creates hard links in dir to the segments that contain the committed entries lo to hi, and
// returns them in order. If entry hi is in the newest segment, Link first starts a new one. The
// contents of the files are durable, but the caller must sync dir. After an error, some of the links
// may exist.
func (l *Log) Link(lo, hi Index, dir string) ([]LinkedSegment, error) {
	l.w.Lock()
	defer l.w.Unlock()
	if err := l.usable(); err != nil {
		return nil, err
	}
	if err := l.checkRange(lo, hi+1); err != nil {
		return nil, err
	}
	if hi >= l.w.active.seg.first {
		if err := l.rotateFull(l.mu.state); err != nil {
			return nil, err
		}
	}
	var links []LinkedSegment
	for k, s := range l.mu.segments {
		if s.first > hi {
			break
		}
		if l.mu.segments[k+1].first <= lo {
			continue
		}
		s.linked = true
		// If the newer files are lost, the log continues in a longer copy of s, which needs another name.
		name := fmt.Sprintf("%016x-%016x%s", uint64(s.first), s.salt+uint64(s.end), LinkExt)
		if err := l.fs.Link(l.path(s.name), l.fs.PathJoin(dir, name)); err != nil && !errors.Is(err, fs.ErrExist) {
			return nil, fmt.Errorf("link segment %s: %w", s.name, err)
		}
		links = append(links, LinkedSegment{name, s.first, s.size})
	}
	return links, nil
}

// Locate returns the data of entry i and the offset of that data in the entry's segment file. The
// caller must not modify the data.
func (l *Log) Locate(i Index) (data []byte, offset int64, err error) {
	const dataOffset = recordHead + entryHead
	l.mu.RLock()
	if err := l.checkRange(i, i+1); err != nil {
		l.mu.RUnlock()
		return nil, 0, err
	}
	if first, ok := l.mu.recent.first(); ok && i >= first {
		e := l.mu.recent.at(i)
		l.mu.RUnlock()
		return e.Data, e.offset + dataOffset, nil
	}
	s, _, off, end := l.locateLocked(i)
	l.pool.acquire(s)
	l.mu.RUnlock()
	defer l.pool.release(s)
	r := readRequest{lo: i, hi: i + 1}
	if err := l.readSegment(s, &r, r.hi, off, end); err != nil {
		return nil, 0, err
	}
	return r.out[0].Data, r.offset + dataOffset, nil
}
