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

	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/wal"
)

// A preparedIndex is an opened and verified index, next to the current one, that Restore can switch
// to.
type preparedIndex struct {
	from   string // the checkpoint's directory
	ix     *index
	st     state
	unsure bool        // see keepGoodCopies
	used   atomic.Bool // set once this is the store's current index
}

// Prepare performs the slow part of Restore while entries are still being applied. It links or
// copies the checkpoint in dir next to the current index, syncs it, opens it and reads it
// completely. A later Restore of the same dir only switches indexes. dir must not change in
// between. Prepare discards any index that was prepared earlier.
func (s *Store) Prepare(ctx context.Context, dir string) error {
	s.restoring.Lock()
	defer s.restoring.Unlock()
	if err := s.prepare(ctx, dir); err != nil {
		return fmt.Errorf("prepare a restore: %w", err)
	}
	return nil
}

// Abandon discards the index that Prepare created.
func (s *Store) Abandon() error {
	s.restoring.Lock()
	defer s.restoring.Unlock()
	return s.abandon()
}

// Restore replaces the state of the store with the checkpoint in dir by switching CURRENT
// atomically. Until the switch, the old state survives any crash or error. dir itself is not
// modified. Restore must be called between two log entries. It is fast after Prepare.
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
	s.recording.seal()
	s.recording.sync()
	var err error
	if next.unsure {
		err = s.keepReplaced()
	}
	if err == nil {
		err = writeCurrent(s.fs, s.dir, next.ix.name)
	}
	if err != nil {
		// CURRENT may now name either index. Only a restart can determine which.
		err = errors.Join(fmt.Errorf("restore: %w", err), next.ix.close())
		s.fail(err)
		return err
	}
	old := s.swap(next.ix, next.st)
	s.recording.skip(next.st.applied, s.LastErasure())
	next.ix.compactions.allow()
	s.writer.start(s)
	signal(s.refill)
	s.settled.Broadcast() // CheckpointAt may wait for an entry that the snapshot includes
	if s.observer != nil {
		s.observer(Observation{Snapshot: true})
	}
	s.removing.Go(func() { s.removeIndex(old) })
	return nil
}

// prepare creates s.next from the checkpoint in dir.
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

// adopt links the checkpoint to path, opens it and verifies it against its metadata.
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
	if err := disk.SyncDir(s.fs, s.dir); err != nil {
		return err
	}
	next.ix, err = openIndexNoCompaction(s.fs, path, s.o, func(err error) {
		if next.used.Load() || !errors.Is(err, ErrCorrupt) { // a corrupt checkpoint must not fail the store; verify reports it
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
	if err == nil {
		err = next.ix.checkTables(ctx, s.fs)
	}
	if err == nil {
		next.unsure, err = s.keepGoodCopies(ctx, next.ix)
	}
	if err == nil && next.unsure {
		_, err = s.nextKept()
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

// swap installs next as the index and st as the state, and discards the overlay. It returns the
// previous index.
func (s *Store) swap(next *index, st state) (old *index) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old = s.mu.ix
	s.setIndexLocked(next, st)
	close(s.retired)
	close(s.replaced)
	s.retired, s.replaced = make(chan struct{}), make(chan struct{})
	return old
}

// removeIndex closes a replaced index and removes it file by file, because it may be large. If
// Close interrupts the removal, the next Open completes it.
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
		s.log.Warn("restore: cannot remove the previous index", "error", err)
	}
}

// linkAll links the files of a checkpoint into a new directory and syncs them. Files that Pebble
// modifies in place are copied.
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
			return fmt.Errorf("link or copy %s: %w", n, err)
		}
		if err := syncFile(fs, dst); err != nil {
			return fmt.Errorf("sync %s: %w", n, err)
		}
	}
	return disk.SyncDir(fs, to)
}

// isTable reports whether an index file is immutable.
func isTable(name string) bool {
	return strings.HasSuffix(name, ".sst") || strings.HasSuffix(name, ".blob") || strings.HasSuffix(name, wal.LinkExt)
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

// Lasting returns the paths of the index's immutable table files. They may be deleted at any time.
// A checkpoint of another store that applied the same log may contain identical files.
// The result includes the tables of a store that was set aside.
func (s *Store) Lasting() (paths []string, err error) {
	if paths, err = listTables(s.fs, s.currentIndex().dir); err != nil {
		return nil, fmt.Errorf("list the index: %w", err)
	}
	aside, _ := s.asideTables() // a snapshot transfers the others
	return append(paths, aside...), nil
}
