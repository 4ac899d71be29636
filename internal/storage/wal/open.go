package wal

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/disk"
)

// Open opens the log in dir and creates it if necessary. It discards the torn tail of an append
// that was never synced. All remaining data is durable when Open returns. If the log is corrupt,
// Open returns a CorruptError and changes nothing.
func Open(dir string, o Options) (_ *Log, err error) {
	o = o.withDefaults()
	l := &Log{opts: o, fs: o.FS, dir: dir}
	l.w.lent = map[Index]int64{}
	l.pool.log = l
	l.mu.recent.limit = o.CacheBytes
	if err := disk.MakePrivateDir(o.FS, dir); err != nil {
		return nil, fmt.Errorf("create log directory: %w", err)
	}
	if l.w.lock, err = o.FS.Lock(o.FS.PathJoin(dir, lockName)); err != nil {
		return nil, fmt.Errorf("lock log %s (is another process using it?): %w", dir, err)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, l.w.active.close(), l.w.lock.Close())
		}
	}()
	if l.w.dirFD, err = o.FS.OpenDir(dir); err != nil {
		return nil, fmt.Errorf("open log directory: %w", err)
	}
	if err := l.restore(); err != nil {
		l.w.dirFD.Close()
		return nil, err
	}
	return l, nil
}

// restore loads the existing log, makes it durable, and removes unneeded files.
func (l *Log) restore() error {
	img, err := load(l.fs, l.dir)
	if err != nil {
		return err
	}
	unfinished, dropped := img.leftovers()
	if err := l.remove(unfinished); err != nil {
		return err
	}
	switch {
	case img.segments == nil:
		err = l.createFirstSegment()
	case img.clean:
		err = l.resume(img)
	default:
		err = l.repair(img)
	}
	if err != nil {
		return err
	}
	// Remove dropped segments last. Until this point, the record that drops them may have been only
	// in the page cache. A removal can reach the disk at any time, so a power failure could have
	// kept the removal and lost the record.
	if err := l.remove(dropped); err != nil {
		return err
	}
	if err := l.w.dirFD.Sync(); err != nil {
		return fmt.Errorf("sync log directory: %w", err)
	}
	return nil
}

func (l *Log) remove(leftover []string) error {
	for _, name := range leftover {
		if err := l.fs.Remove(l.path(name)); err != nil {
			return fmt.Errorf("remove leftover %s: %w", name, err)
		}
	}
	return nil
}

// createFirstSegment initializes a new log.
func (l *Log) createFirstSegment() error {
	h := header{seq: 1, salt: newSalt(false), first: 1, oldestSeq: 1}
	w, err := l.create(h, nil)
	if err != nil {
		return err
	}
	l.w.active = w
	l.mu.segments = []*segment{w.seg}
	l.mu.terms.reset(0, 0)
	return nil
}

// resume reopens a cleanly closed segment for appending. It rewrites the clean-close mark, because
// the sync of that mark may have failed. The page cache would then hold the mark in a page that is
// not marked dirty but is missing on disk. After a power failure, all later appends would look like
// a torn tail.
func (l *Log) resume(img *image) error {
	s := img.segments[len(img.segments)-1]
	f, err := l.fs.OpenReadWrite(l.path(s.name), vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("open segment %s: %w", s.name, err)
	}
	l.w.active = writer{seg: s, file: f, seed: seed(s.salt), end: s.end, size: s.size,
		synced: s.end, markedEnd: s.end, state: img.state, clean: true}
	m := img.newest.mark
	if err := l.w.active.put(appendMark(nil, l.w.active.seed, m), m.offset); err != nil {
		return fmt.Errorf("segment %s: %w", s.name, err)
	}
	if err := f.SyncData(); err != nil {
		return fmt.Errorf("sync segment %s: %w", s.name, err)
	}
	l.adopt(img)
	return nil
}

// repair replaces the newest segment with a copy of its valid part. Syncing the existing file is
// not enough: after a failed sync in an earlier process, the page cache may hold pages that are not
// marked dirty but are missing on disk.
func (l *Log) repair(img *image) error {
	s := img.segments[len(img.segments)-1]
	h := s.header
	h.oldestSeq = img.oldestSeq
	w, err := l.create(h, s)
	if err != nil {
		return err
	}
	w.state = img.state
	w.seg.sparse = s.sparse
	img.segments[len(img.segments)-1] = w.seg
	l.w.active = w
	l.adopt(img)
	return nil
}

func (l *Log) adopt(img *image) {
	l.stopRecycling() // an earlier process may have linked any segment, even the last one, whose successor may be lost
	l.mu.segments = img.segments
	l.mu.terms = img.terms
	l.mu.last = img.last
	l.mu.state = img.state
}

// create durably creates the segment that h describes. If old is nil, the segment contains only the
// header. Otherwise it contains the valid bytes of old, followed by a mark that declares them
// durable.
func (l *Log) create(h header, old *segment) (w writer, err error) {
	s := &segment{header: h, name: segmentName(h.seq)}
	temp, size := l.tempFile(h.seq)
	w = writer{seg: s, seed: seed(h.salt), state: h.state, markedEnd: headerLen, size: size}
	w.file, err = l.fs.OpenReadWrite(temp, vfs.WriteCategoryUnspecified)
	if err != nil {
		return writer{}, fmt.Errorf("create segment %s: %w", s.name, err)
	}
	defer func() {
		if err != nil {
			err = errors.Join(fmt.Errorf("create segment %s: %w", s.name, err), w.close())
			w = writer{}
		}
	}()
	if size > 0 {
		dropPageCache(w.file)
	}
	if old == nil {
		w.buf = append(w.buf, h.encode()...)
	} else {
		if err = l.copySegment(&w, old); err != nil {
			return w, err
		}
		m := mark{salt: h.salt, offset: old.end, durableEnd: old.end, oldestSeq: h.oldestSeq}
		w.buf, w.markedEnd = appendMark(w.buf, w.seed, m), old.end
	}
	if err = w.write(l.opts); err != nil {
		return w, err
	}
	if err = w.file.Sync(); err != nil {
		return w, err
	}
	w.synced = w.end
	s.end, s.size = w.end, w.size
	if err = l.fs.Rename(temp, l.path(s.name)); err != nil {
		return w, err
	}
	return w, l.w.dirFD.Sync()
}

// copySegment copies the valid bytes of s to w. It closes the file of s, because not every system can
// replace an open file.
func (l *Log) copySegment(w *writer, s *segment) error {
	f, err := l.fs.Open(l.path(s.name), vfs.SequentialReadsOption)
	if err != nil {
		return err
	}
	defer f.Close()
	return w.copyFrom(f, s.end)
}

func (l *Log) path(name string) string { return l.fs.PathJoin(l.dir, name) }
