package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/quorate/quorate/wal"
)

// Pebble gives the disk of consumed messages back in the course of its compactions,
// which stop when their levels are small enough. What is left after them is tidied
// up piece by piece, down to tidyGarbage or to an eighth of what is pending: less
// would cost more writing than it gives back.
const minGarbage = 16 << 20

// A tidier gives disk back while the writer has nothing to write.
type idleCompactor struct {
	s       *Store
	steps   sync.WaitGroup
	running atomic.Bool
	quiet   atomic.Bool // nothing was applied between the last two looks
	seen    wal.Index   // the last entry applied at the last look
}

// busyGarbage and a quarter of what is pending may wait until nothing is applied for a
// second. It is less than what makes the broker stop senders.
const busyGarbage = 64 << 20

// tidyEvery is how often the writer looks whether there is disk to give back.
const compactInterval = time.Second

func (t *idleCompactor) wait() { t.steps.Wait() }

// start gives back what there is, piece by piece, unless that is under way. It does not
// keep the writer, which may have a generation to write meanwhile.
func (t *idleCompactor) start(ctx context.Context) {
	if t.running.Swap(true) {
		return
	}
	t.steps.Go(func() {
		defer t.running.Store(false)
		for t.step(ctx) {
		}
	})
}

// step gives a piece of the index back if enough of it is garbage, and reports whether
// the next one can follow at once.
func (t *idleCompactor) step(ctx context.Context) (more bool) {
	if t.s.failed.Load() != nil || ctx.Err() != nil {
		return false
	}
	t.s.mu.RLock()
	ix := t.s.mu.ix
	t.s.mu.RUnlock()
	u := t.s.Usage()
	u.Used += u.Bin
	busy := !t.quiet.Load() && u.Disk-u.Used < min(t.s.garbageLimit.Load(), busyGarbage+u.Used/4)
	if busy || !hasGarbage(u.Disk, u.Used) {
		return false
	}
	more, err := ix.compactStep(ctx)
	if err != nil && !errors.Is(err, context.Canceled) && !isNoSpace(err) {
		t.s.fail(fmt.Errorf("compact the index: %w", err))
	}
	return more && err == nil
}

// look begins a step if it is time for one. Where nothing was applied since the last look,
// and the generation has removed messages, it ends the generation: nothing else may come
// that does.
func (t *idleCompactor) poll(ctx context.Context) {
	s := t.s
	s.mu.RLock()
	t.quiet.Store(s.mu.applied == t.seen)
	idle := t.quiet.Load() && s.mu.active.freed >= minGarbage/4 && s.mu.closing == nil
	t.seen = s.mu.applied
	s.mu.RUnlock()
	if idle && s.applying.TryLock() { // who holds it may be waiting for the writer
		s.mu.RLock()
		free := s.mu.closing == nil && !s.inEntry
		s.mu.RUnlock()
		if free {
			s.closeGeneration(nil)
		}
		s.applying.Unlock()
	}
	t.start(ctx)
	s.garbageLimit.Store(t.garbageLimit())
}

// mostGarbage is what consumed messages may take of a large disk until a generation ends
// for their sake: to write that they are gone costs a drain a third of its speed.
const maxGarbage = 512 << 20

// ample returns how much they may take of this disk.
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

// untidy reports whether the files have much more than the bytes that are used.
func hasGarbage(files, used int64) bool { return files > used+max(used/8, minGarbage) }

// tidy compacts the tables whose tombstones free most. It reports whether it found any.
func (ix *index) compactStep(ctx context.Context) (bool, error) {
	lo, hi, err := ix.nextCompactionRange()
	if lo == nil || err != nil {
		return false, err
	}
	return true, ix.db.Compact(ctx, lo, hi, false)
}

// buried returns the range of a table with tombstones above the lowest level, nil if
// there is none. Such a table overlaps a bounded part of the level below, so a step
// needs little room. A table that was flushed just now may span everything: one key of
// it is enough to bring it a level down, in pieces.
func (ix *index) nextCompactionRange() (lo, hi []byte, err error) {
	levels, err := await(ix, func() ([][]pebble.SSTableInfo, error) { return ix.db.SSTables() })
	if err != nil {
		return nil, nil, err
	}
	for level := len(levels) - 2; level >= 0; level-- {
		var best *pebble.SSTableInfo
		for i := range levels[level] {
			if t := &levels[level][i]; t.TableStats.NumDeletions > 0 && (best == nil || reclaimableBytes(t) > reclaimableBytes(best)) {
				best = t
			}
		}
		switch {
		case best == nil:
			continue
		case level == 0:
			lo = best.Smallest.UserKey
			return lo, append(bytes.Clone(lo), 0), nil
		}
		return best.Smallest.UserKey, append(bytes.Clone(best.Largest.UserKey), 0), nil
	}
	return nil, nil, nil
}

// frees returns about how many bytes the tombstones of a table free.
func reclaimableBytes(t *pebble.SSTableInfo) uint64 {
	return t.TableStats.PointDeletionsBytesEstimate + t.TableStats.RangeDeletionsBytesEstimate
}
