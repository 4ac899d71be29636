package wal

import (
	"errors"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/base/platform"
)

// A spare is the file of a dropped segment that is kept for reuse by the next segment. Its blocks
// are already allocated, so a sync writes only data, with no inode update and no zero fill. Its old
// contents are never read as records, because the record checksums and the marks depend on the old salt.
type spare struct {
	size  int64 // file size; 0 if there is no spare
	ready bool  // the rename to spareName is durable, so the file may be overwritten
}

// spareName has the extension of a temporary file, so that Open removes it.
const spareName = "spare" + tempExt

// salt returns a random salt for the next segment.
func (s spare) salt() uint64 { return newSalt(s.ready) }

// keepAsSpare turns the file of an obsolete segment without readers into the spare, if the file has
// full size, is neither linked nor lent, and there is no spare yet. Only the writer calls it.
func (l *Log) keepAsSpare(s *segment) (bool, error) {
	reusable := s.seq >= l.w.recycleSeq && !s.linked && s.size >= l.opts.SegmentSize
	if !l.opts.Recycle || l.w.closed || !reusable {
		return false, nil
	}
	if s.lent.Load() {
		l.w.lent[s.first] = s.size
		return false, nil
	}
	if l.w.spare.size > 0 {
		return false, nil
	}
	switch err := l.fs.Rename(l.path(s.name), l.path(spareName)); {
	case errors.Is(err, os.ErrNotExist): // already removed
		return false, nil
	case err != nil:
		return false, err
	}
	l.w.spare = spare{size: s.size}
	return true, nil
}

// stopRecycling keeps all existing segments from becoming the spare, including those that are lent.
func (l *Log) stopRecycling() {
	l.w.recycleSeq = l.w.active.seg.seq + 1
	clear(l.w.lent)
}

func (l *Log) removeSpare() error {
	if l.w.spare.size == 0 {
		return nil
	}
	l.w.spare = spare{}
	if err := l.fs.Remove(l.path(spareName)); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// removeOldData durably removes what follows the last record of a recycled segment that is about to end.
// The store or a borrower may keep the file, and neither knows which messages those bytes belong to.
func (l *Log) removeOldData() error {
	w := &l.w.active
	if !w.seg.reused() || w.size == w.end {
		return nil
	}
	if err := w.truncate(); err != nil {
		return err
	}
	l.mu.Lock()
	w.seg.size = w.size
	l.mu.Unlock()
	return w.file.Sync()
}

// tempFile returns the path and current size of the file in which to build a new segment.
func (l *Log) tempFile(seq uint64) (path string, size int64) {
	if !l.w.spare.ready {
		return l.path(tempName(seq)), 0
	}
	size, l.w.spare = l.w.spare.size, spare{}
	return l.path(spareName), size
}

// dropPageCache evicts a recycled file from the page cache before it is overwritten. The kernel
// caches pages in the units in which they were written. If the old units stayed cached, a small
// write would dirty a whole unit and be accounted with the unit's full size.
func dropPageCache(f vfs.File) {
	if fd := f.Fd(); fd != vfs.InvalidFd {
		platform.DropCache(fd)
	}
}
