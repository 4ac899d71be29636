package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/durable"
)

// successor is an index that Restore can switch to: opened and checked, beside
// the one in use.
type preparedIndex struct {
	from string // the checkpoint's directory
	ix   *index
	st   state
	used atomic.Bool // it has become the store's index
}

// Prepare does the long part of Restore beforehand, while entries are applied:
// the checkpoint in dir is linked (or copied) beside the present index, synced,
// opened, and read completely. Restore of the same dir then only switches. dir is
// not to be changed in between. What was prepared before is given up.
func (s *Store) Prepare(ctx context.Context, dir string) error {
	s.restoring.Lock()
	defer s.restoring.Unlock()
	if err := s.prepare(ctx, dir); err != nil {
		return fmt.Errorf("prepare a restore: %w", err)
	}
	return nil
}

// Abandon gives up what Prepare has made ready.
func (s *Store) Abandon() error {
	s.restoring.Lock()
	defer s.restoring.Unlock()
	return s.abandon()
}

// Restore makes the checkpoint in dir the state of the store: CURRENT switches in
// one step. Until then the old state stays, also after a crash or an error. dir
// itself is left as it was. Restore is called between two entries. It is quick
// after Prepare.
func (s *Store) Restore(dir string) error {
	s.restoring.Lock()
	defer s.restoring.Unlock()
	if s.next == nil || s.next.from != dir {
		if err := s.prepare(context.Background(), dir); err != nil {
			return fmt.Errorf("restore: %w", err)
		}
	}
	s.applying.Lock()
	defer s.applying.Unlock()
	if err := s.Failed(); err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	next := s.next
	s.next = nil
	next.used.Store(true)
	s.writer.stop()
	if err := writeCurrent(s.fs, s.dir, next.ix.name); err != nil {
		// The directory may name either now; only a new start can tell.
		err = errors.Join(fmt.Errorf("restore: %w", err), next.ix.close())
		s.fail(err)
		return err
	}
	old := s.swap(next.ix, next.st)
	next.ix.compactions.allow()
	s.writer.start(s)
	s.removing.Go(func() { s.removeIndex(old) })
	return nil
}

// prepare makes the checkpoint in dir the next index.
func (s *Store) prepare(ctx context.Context, dir string) error {
	if err := errors.Join(s.Failed(), s.abandon()); err != nil {
		return err
	}
	s.removing.Wait()
	s.mu.RLock()
	present := s.mu.ix.name
	s.mu.RUnlock()
	name, err := nextIndex(present)
	if err != nil {
		return err
	}
	path := s.fs.PathJoin(s.dir, name)
	next := &preparedIndex{from: dir}
	if err := s.adopt(ctx, next, path); err != nil {
		return errors.Join(err, s.fs.RemoveAll(path))
	}
	next.ix.name = name
	s.next = next
	return nil
}

// adopt brings the checkpoint to path, opens it and checks that it is what it says.
func (s *Store) adopt(ctx context.Context, next *preparedIndex, path string) error {
	meta, err := readCheckpointMeta(s.fs, next.from)
	if err != nil {
		return err
	}
	if err := s.fs.RemoveAll(path); err != nil {
		return err
	}
	if err := linkAll(ctx, s.fs, next.from, path); err != nil {
		return err
	}
	if err := durable.SyncDir(s.fs, s.dir); err != nil {
		return err
	}
	next.ix, err = openIndexNoCompaction(s.fs, path, s.o, func(err error) {
		if next.used.Load() || !errors.Is(err, ErrCorrupt) { // damage in a checkpoint is not the store's; verify finds it
			s.fail(err)
		}
	})
	if err != nil {
		return err
	}
	next.st, err = next.ix.recover()
	if st := &next.st; err == nil && (st.applied != meta.applied || st.term != meta.term || !bytes.Equal(st.membership, meta.membership)) {
		err = fmt.Errorf("%w: %w: %d, %d", ErrCorrupt, errStateDiffers, st.applied, meta.applied)
	}
	if err == nil {
		err = next.ix.verify(ctx)
	}
	if err != nil {
		return errors.Join(err, next.ix.close())
	}
	return nil
}

func (s *Store) abandon() error {
	next := s.next
	if next == nil {
		return nil
	}
	s.next = nil
	return errors.Join(next.ix.close(), s.fs.RemoveAll(next.ix.dir))
}

func nextIndex(name string) (string, error) {
	n, err := strconv.Atoi(strings.TrimPrefix(name, indexPrefix))
	if err != nil {
		return "", fmt.Errorf("%w: index %q", ErrCorrupt, name)
	}
	return fmt.Sprintf("%s%06d", indexPrefix, n+1), nil
}

// swap makes next the index and st the state, and returns the index before;
// nothing of the overlay stays.
func (s *Store) swap(next *index, st state) (old *index) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old = s.mu.ix
	s.mu.state, s.mu.ix, s.mu.low = st, next, st.applied
	s.mu.active, s.mu.closing = newGeneration(1, &st.sentIDs), nil
	s.mu.epoch++
	s.logCache.clear()
	s.runs.clear()
	close(s.retired)
	close(s.replaced)
	s.retired, s.replaced = make(chan struct{}), make(chan struct{})
	return old
}

// leave closes an index that is not used any more and removes it, a file at a time:
// it may be big. What a Close leaves of it goes at the next open.
func (s *Store) removeIndex(old *index) {
	err := old.close()
	names, lerr := s.fs.List(old.dir)
	err = errors.Join(err, lerr)
	for _, name := range names {
		select {
		case <-s.closing:
			return
		default:
		}
		err = errors.Join(err, s.fs.RemoveAll(s.fs.PathJoin(old.dir, name)))
	}
	if err = errors.Join(err, s.fs.RemoveAll(old.dir)); err != nil {
		s.log.Warn("restore: the index before is still there", "error", err)
	}
}

// linkAll links the files of a checkpoint into a new directory and makes them
// durable. Those that Pebble changes in place are copied.
func linkAll(ctx context.Context, fs vfs.FS, from, to string) error {
	names, err := fs.List(from)
	if err != nil {
		return err
	}
	if err := fs.MkdirAll(to, 0o750); err != nil {
		return err
	}
	for _, n := range names {
		if n == metaFile {
			continue
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		src, dst := fs.PathJoin(from, n), fs.PathJoin(to, n)
		put := vfs.Copy
		if isTable(n) {
			put = vfs.LinkOrCopy
		}
		if err := put(fs, src, dst); err != nil {
			return fmt.Errorf("take %s: %w", n, err)
		}
		if err := syncFile(fs, dst); err != nil {
			return fmt.Errorf("sync %s: %w", n, err)
		}
	}
	return durable.SyncDir(fs, to)
}

// isTable reports whether a file of the index never changes once it is written.
func isTable(name string) bool {
	return strings.HasSuffix(name, ".sst") || strings.HasSuffix(name, ".blob")
}

func syncFile(fs vfs.FS, name string) error {
	f, err := fs.OpenReadWrite(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	err = f.Sync()
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	return err
}

// Lasting returns the paths of the index's tables, which never change once they are
// written, though they may go at any time. A checkpoint of another store that applied
// the same log may have the same ones.
func (s *Store) Lasting() ([]string, error) {
	s.mu.RLock()
	dir := s.mu.ix.dir
	s.mu.RUnlock()
	names, err := s.fs.List(dir)
	if err != nil {
		return nil, fmt.Errorf("list the index: %w", err)
	}
	var paths []string
	for _, name := range names {
		if isTable(name) {
			paths = append(paths, s.fs.PathJoin(dir, name))
		}
	}
	return paths, nil
}
