package store

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/quorate/quorate/internal/storage/wal"
)

// minGarbage is the amount of garbage (disk space that consumed messages still occupy) that is
// always tolerated. Pebble frees that space during its compactions, but stops compacting once its
// levels are small enough. The store compacts the remaining garbage in steps, down to minGarbage or
// an eighth of the pending data. Compacting further would cost more in writes than it frees.
const minGarbage = 16 << 20

// An idleCompactor reclaims disk space while the writer is idle.
type idleCompactor struct {
	s       *Store
	steps   sync.WaitGroup
	running atomic.Bool
	quiet   atomic.Bool // no entry was applied between the last two polls
	seen    wal.Index   // last applied entry at the last poll
	merged  uint64      // Store.mu.epoch at the last call of mergeSmallTables; owned by the running step
}

// busyGarbage limits the garbage in a busy store, which tolerates busyGarbage plus a quarter of the
// pending data. A store counts as busy until no entry has been applied for a second. The limit is
// below the amount at which the broker blocks producers.
const busyGarbage = 64 << 20

// compactInterval is how often the writer checks for disk space to reclaim.
const compactInterval = time.Second

func (t *idleCompactor) wait() { t.steps.Wait() }

// start begins to reclaim space in steps, unless that is already in progress. The work runs on its
// own goroutine, so the writer can write a generation in the meantime.
func (t *idleCompactor) start(ctx context.Context) {
	if t.running.Swap(true) {
		return
	}
	t.steps.Go(func() {
		defer t.running.Store(false)
		t.mergeSmallTables(ctx)
		for t.step(ctx) {
		}
	})
}

// maxMerges limits the runs of small tables that are merged after one generation.
const maxMerges = 2 * maxDeep

// mergeSmallTables merges small tables if a generation was written since the last call.
func (t *idleCompactor) mergeSmallTables(ctx context.Context) {
	t.s.mu.RLock()
	ix, epoch := t.s.mu.ix, t.s.mu.epoch
	t.s.mu.RUnlock()
	if epoch == t.merged {
		return
	}
	t.merged = epoch
	for range maxMerges {
		if t.s.failed.Load() != nil || ctx.Err() != nil {
			return
		}
		if more, err := ix.mergeSmallTables(ctx); !t.succeeded(err) || !more {
			return
		}
	}
}

// succeeded reports whether a compaction returned no error. An error other than a cancellation, a
// full disk or a damaged file fails the store.
func (t *idleCompactor) succeeded(err error) bool {
	if err != nil && !errors.Is(err, context.Canceled) && !isNoSpace(err) && !isDamage(err) && !errors.Is(err, pebble.ErrCancelledCompaction) {
		t.s.fail(fmt.Errorf("compact the index: %w", err))
	}
	return err == nil
}

// step compacts one part of the index if there is enough garbage, or else for a sweep. It reports
// whether another step should follow immediately.
func (t *idleCompactor) step(ctx context.Context) (more bool) {
	if t.s.failed.Load() != nil || ctx.Err() != nil {
		return false
	}
	t.s.mu.RLock()
	ix := t.s.mu.ix
	t.s.mu.RUnlock()
	u := t.s.Usage()
	u.Used += u.Bin
	u.Disk -= max(u.Retained-ix.retained.live.Load(), 0) // compactions do not free retained segments
	busy := !t.quiet.Load() && u.Disk-u.Used < min(t.s.garbageLimit.Load(), busyGarbage+u.Used/4)
	var err error
	if !busy && hasGarbage(u.Disk, u.Used, t.s.o.minGarbage) {
		more, err = ix.compactStep(ctx)
	}
	if !more && err == nil {
		more, err = ix.sweepStep(ctx)
	}
	return t.succeeded(err) && more
}

// poll starts a compaction if one is needed. If the store has been idle since the last poll and the
// active generation has removed enough data, poll also closes the generation, because no further
// entry may arrive to close it.
func (t *idleCompactor) poll(ctx context.Context) {
	s := t.s
	s.mu.RLock()
	t.quiet.Store(s.mu.applied == t.seen)
	idle := t.quiet.Load() && s.mu.active.freed >= s.o.minGarbage/4 && s.mu.closing == nil
	t.seen = s.mu.applied
	s.mu.RUnlock()
	if idle {
		s.tryCloseGeneration()
	}
	t.start(ctx)
	s.garbageLimit.Store(t.garbageLimit())
}

// tryCloseGeneration is closeGeneration for the writer. It does nothing if it would have to wait, because
// the holder of Store.applying may be waiting for the writer.
func (s *Store) tryCloseGeneration() {
	if !s.applying.TryLock() {
		return
	}
	defer s.applying.Unlock()
	s.mu.RLock()
	free := s.mu.closing == nil && !s.inEntry
	s.mu.RUnlock()
	if free {
		s.closeGeneration(nil)
	}
}

// maxGarbage is the most space that consumed messages may occupy on a large disk before a
// generation is closed to delete them. The limit is high because writing the deletions slows the
// consumption of a backlog by a third.
const maxGarbage = 512 << 20

// garbageLimit returns the space that consumed messages may occupy on this disk.
func (t *idleCompactor) garbageLimit() int64 {
	t.s.mu.RLock()
	ix := t.s.mu.ix
	t.s.mu.RUnlock()
	u, err := ix.fs.GetDiskUsage(ix.dir)
	if err != nil {
		return 0
	}
	return int64(min(u.AvailBytes/8, maxGarbage))
}

// hasGarbage reports whether the size of the files substantially exceeds the bytes in use.
func hasGarbage(files, used, tolerated int64) bool { return files > used+max(used/8, tolerated) }

// compactStep compacts the table whose Pebble tombstones free the most space. It reports whether
// there was such a table. The deletions of a cleanup are flushed first, because they free no space
// while they are in the memtable.
func (ix *index) compactStep(ctx context.Context) (bool, error) {
	if ix.cleaned.Swap(false) {
		return true, ix.flushMemtable(ctx)
	}
	levels, err := ix.levels()
	if err != nil {
		return false, err
	}
	return ix.compactDeletions(ctx, levels)
}

// levels returns the tables of each level.
func (ix *index) levels() ([][]pebble.SSTableInfo, error) {
	return await(ix, func() ([][]pebble.SSTableInfo, error) { return ix.db.SSTables() })
}

// compactDeletions compacts one of the given tables that has deletions. It reports whether there was one.
//
// It names only the first key of the table. That moves the table down one level, where Pebble splits it into parts that
// overlap little of the next level. The whole range would join those parts again, and rewrite the backlog between them.
func (ix *index) compactDeletions(ctx context.Context, levels [][]pebble.SSTableInfo) (bool, error) {
	t := nextToCompact(levels)
	if t == nil {
		return false, nil
	}
	return true, ix.unlessAborted(func() error { return ix.db.Compact(ctx, t.Smallest.UserKey, successor(t.Smallest.UserKey), false) })
}

// flushMemtable writes the memtable to a table and waits for the result.
func (ix *index) flushMemtable(ctx context.Context) error {
	flushed, err := await(ix, ix.db.AsyncFlush)
	if err != nil {
		return err
	}
	select {
	case <-flushed:
		return nil
	case <-ix.aborted:
		return errIndexFailed
	case <-ctx.Done():
		return ctx.Err()
	}
}

// nextToCompact returns a table that contains deletions and is above the lowest level, or nil.
func nextToCompact(levels [][]pebble.SSTableInfo) (best *pebble.SSTableInfo) {
	for level := len(levels) - 2; level >= 0 && best == nil; level-- {
		for i := range levels[level] {
			if t := &levels[level][i]; t.TableStats.NumDeletions > 0 && (best == nil || reclaimableBytes(t) > reclaimableBytes(best)) {
				best = t
			}
		}
	}
	return best
}

// reclaimableBytes estimates the number of bytes that the deletions in a table will free.
func reclaimableBytes(t *pebble.SSTableInfo) uint64 {
	return t.TableStats.PointDeletionsBytesEstimate + t.TableStats.RangeDeletionsBytesEstimate
}
