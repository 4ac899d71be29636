package wal

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// pool counts the readers of each segment and keeps a few idle files open. A segment's file stays
// readable while a reader holds a reference to the segment.
type pool struct {
	log  *Log
	mu   sync.Mutex
	idle []*segment // open files without readers, least recently used first
}

const idleFiles = 8

// acquire adds a reference to s. The caller holds Log.mu, which guarantees that s has not been
// removed.
func (p *pool) acquire(s *segment) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s.refs++
	if k := slices.Index(p.idle, s); k >= 0 {
		p.idle = slices.Delete(p.idle, k, k+1)
	}
}

// open returns the file of a segment that the caller has acquired.
func (p *pool) open(s *segment) (vfs.File, error) {
	s.opening.Lock()
	defer s.opening.Unlock()
	if s.file == nil {
		f, err := p.log.fs.Open(p.log.path(s.name))
		if err != nil {
			return nil, fmt.Errorf("open segment %s: %w", s.name, err)
		}
		s.file = f
	}
	return s.file, nil
}

// release drops a reference to s. The last reader of an obsolete segment removes its file.
func (p *pool) release(s *segment) {
	var idle vfs.File
	p.mu.Lock()
	s.refs--
	last := s.refs == 0
	if last && s.file != nil {
		p.idle = append(p.idle, s)
		if len(p.idle) > idleFiles {
			idle = p.idle[0].detach()
			p.idle = slices.Delete(p.idle, 0, 1)
		}
	}
	p.mu.Unlock()
	if idle != nil {
		idle.Close()
	}
	if last && p.log.isObsolete(s) {
		p.log.removeObsolete(nil)
	}
}

// detach returns the open file of a segment without readers and clears the field.
func (s *segment) detach() vfs.File {
	f := s.file
	s.file = nil
	return f
}

// closeIfUnused closes the file of s and returns true if s has no readers.
func (p *pool) closeIfUnused(s *segment) bool {
	p.mu.Lock()
	if s.refs > 0 {
		p.mu.Unlock()
		return false
	}
	if k := slices.Index(p.idle, s); k >= 0 {
		p.idle = slices.Delete(p.idle, k, k+1)
	}
	f := s.detach()
	p.mu.Unlock()
	if f != nil {
		f.Close()
	}
	return true
}

func (p *pool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.idle {
		s.detach().Close()
	}
	p.idle = nil
}

func (l *Log) isObsolete(s *segment) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return slices.Contains(l.mu.obsolete, s)
}

// disposeObsolete removes the obsolete segments that have no readers and syncs the directory. It may keep one
// file as the spare.
func (l *Log) disposeObsolete() error {
	removed, err := l.removeObsolete(l.keepAsSpare)
	if removed {
		if err := l.w.dirFD.Sync(); err != nil {
			return l.fail("sync log directory", err)
		}
		l.w.spare.ready = l.w.spare.size > 0
	}
	return err
}

// removeObsolete removes the obsolete segments that have no readers. The writer and the last reader
// of a segment both call it. A crash may undo a removal, in which case the next Open removes the
// file again. The writer passes keep, which may recycle a file instead.
func (l *Log) removeObsolete(keep func(*segment) (bool, error)) (removed bool, err error) {
	l.mu.Lock()
	obsolete := l.mu.obsolete
	l.mu.obsolete = nil
	l.mu.Unlock()
	var remaining []*segment
	for _, s := range obsolete {
		if !l.pool.closeIfUnused(s) {
			remaining = append(remaining, s)
			continue
		}
		if rerr := l.dispose(s, keep); rerr != nil {
			err = errors.Join(err, fmt.Errorf("remove segment %s: %w", s.name, rerr))
			remaining = append(remaining, s)
			continue
		}
		removed = true
	}
	if len(remaining) > 0 {
		l.mu.Lock()
		l.mu.obsolete = append(l.mu.obsolete, remaining...)
		l.mu.Unlock()
	}
	return removed, err
}

func (l *Log) dispose(s *segment, keep func(*segment) (bool, error)) error {
	if keep != nil {
		if kept, err := keep(s); kept || err != nil {
			return err
		}
	}
	if err := l.fs.Remove(l.path(s.name)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}
