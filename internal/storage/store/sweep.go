package store

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/wal"
)

// Sweep makes the store remove from its files all messages that have left up to the given entry, and raise
// Low to that entry. The work runs in the background once the entry is applied, and is retried until it succeeds.
// A repeated call with the same entry has no effect. The request survives a Restore, but not a restart.
func (s *Store) Sweep(upTo wal.Index) { s.sweepTo.Store(uint64(upTo)) }

// pollSweep has the generation written that Sweep asks for, and then begins the release of retained
// segments and the compactions. The index must have no tombstones, because they keep entries and bodies.
func (w *writer) pollSweep() {
	s := w.s
	switch upTo := wal.Index(s.sweepTo.Load()); {
	case upTo == w.swept:
	case upTo <= s.Low():
		w.swept, w.sweptLow = upTo, s.Low()
		s.currentIndex().sweep.requested.Add(1)
	case s.canWriteUpTo(upTo):
		s.tryCloseGeneration()
	}
}

// canWriteUpTo reports whether the active generation reaches an entry and fits on the disk. A generation that
// does not fit fails the store.
func (s *Store) canWriteUpTo(entry wal.Index) bool {
	s.mu.RLock()
	applied, bytes := s.mu.applied, s.mu.active.unwritten+s.mu.active.memory
	s.mu.RUnlock()
	u, known := disk.DiskUsage(s.fs, s.dir)
	return applied >= entry && (!known || u.AvailBytes > uint64(2*bytes+spaceCheckBytes))
}

// A tableSweep compacts the deletions of an index down to the lowest level. That rewrites the tables with
// the deleted values, and only those that lie between the deletions of one table.
type tableSweep struct {
	requested, completed atomic.Uint64 // numbers of requests

	// Only the caller of sweepStep uses the following fields.
	begun   uint64        // the request that is being served
	through pebble.SeqNum // its last write; later deletions wait for the next sweep, so that a busy index finishes too
	retryAt time.Time
}

// sweepRetry is the delay after a failed step. A compaction that runs out of space has written in vain.
const sweepRetry = time.Minute

func (t *tableSweep) isDue() bool { return t.requested.Load() != t.completed.Load() }

// sweepStep performs one step of a requested sweep. It reports whether another step should follow immediately.
func (ix *index) sweepStep(ctx context.Context) (more bool, err error) {
	t := &ix.sweep
	if !t.isDue() || time.Now().Before(t.retryAt) {
		return false, nil
	}
	if request := t.requested.Load(); request == t.begun {
		more, err = ix.continueSweep(ctx)
	} else if t.through, err = ix.beginSweep(ctx); err == nil {
		t.begun, more = request, true
	}
	if err != nil {
		t.retryAt = time.Now().Add(sweepRetry)
	}
	return more, err
}

// beginSweep writes all deletions to tables, and returns the sequence number of the last write.
func (ix *index) beginSweep(ctx context.Context) (last pebble.SeqNum, err error) {
	if err := ix.coverVirtualTables(); err != nil {
		return 0, err
	}
	if err := ix.flushMemtable(ctx); err != nil {
		return 0, err
	}
	levels, err := ix.levels()
	for _, t := range slices.Concat(levels...) {
		last = max(last, t.LargestSeqNum)
	}
	return last, err
}

// coverVirtualTables deletes unused keys around the first key of each table that an excision has narrowed,
// so that the sweep rewrites the table. Its file still has the excised values, which no deletion reaches.
func (ix *index) coverVirtualTables() error {
	levels, err := ix.levels()
	for _, t := range slices.Concat(levels...) {
		if key := t.Smallest.UserKey; t.Virtual && key[0] != keyWindow {
			err = errors.Join(err, ix.db.Delete(unusedKeyBefore(key), noSync), ix.db.Delete(unusedKeyAfter(key), noSync))
		}
	}
	return err
}

// unusedKeyBefore is the counterpart of unusedKeyAfter.
func unusedKeyBefore(key []byte) []byte {
	before := slices.Concat(bytes.TrimRight(key, "\x00"))
	before[len(before)-1]--
	return append(before, bytes.Repeat([]byte{0xff}, 64)...)
}

// continueSweep compacts one table with deletions that precede the sweep, or else completes the sweep.
func (ix *index) continueSweep(ctx context.Context) (more bool, err error) {
	levels, err := ix.levels()
	if err != nil {
		return false, err
	}
	for i := range levels {
		levels[i] = slices.DeleteFunc(levels[i], func(t pebble.SSTableInfo) bool { return t.SmallestSeqNum > ix.sweep.through })
	}
	if more, err = ix.compactDeletions(ctx, levels); more {
		return true, err
	}
	uncounted := func(t pebble.SSTableInfo) bool { return t.TableStats.NumEntries == 0 } // Pebble counts in the background
	if !slices.ContainsFunc(slices.Concat(levels[:len(levels)-1]...), uncounted) {
		ix.sweep.completed.Store(ix.sweep.begun)
	}
	return false, nil
}
