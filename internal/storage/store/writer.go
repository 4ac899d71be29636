package store

import (
	"context"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/storage/wal"
)

// writer is the only goroutine that writes to the index. It writes closed generations. Between them
// it cleans up tombstones, releases retained log segments and replaces damaged files. It also starts
// compactions to reclaim space.
type writer struct {
	s    *Store
	jobs chan flushJob
	stop func() // stops the writer and waits for it, unless the index has failed; may be called more than once

	lastBurst time.Time // when the last generation of a burst was written, or the writer started
	nextLink  time.Time // no log segment is linked before this time; see linkRetry
	swept     wal.Index // the argument of the last Store.Sweep that this run of the writer has begun
	sweptLow  wal.Index // Store.Low at that time; the retained generations up to this entry are released
}

// A flushJob is a closed generation to write, with an optional function to call afterward.
type flushJob struct {
	sealed *sealed
	after  func(*index, metaRecord)
}

func (w *writer) start(s *Store) {
	ctx, cancel := context.WithCancel(context.Background())
	w.s, w.jobs, w.lastBurst = s, make(chan flushJob, 1), time.Now()
	w.swept, w.sweptLow = 0, 0 // the index of a snapshot has the sender's garbage
	done := make(chan struct{})
	s.mu.RLock()
	aborted := s.mu.ix.aborted
	s.mu.RUnlock()
	w.stop = func() {
		cancel()
		select {
		case <-done:
		case <-aborted:
		}
	}
	go func() {
		defer close(done)
		w.run(ctx)
	}()
}

func (w *writer) run(ctx context.Context) {
	if w.s.o.Peers != nil {
		if err := w.separateKinds(ctx); err != nil && ctx.Err() == nil {
			w.s.log.Warn("Cannot split the tables that mix records and messages; the next start tries again", "error", err)
		}
	}
	tick := time.NewTicker(compactInterval)
	defer tick.Stop()
	t := idleCompactor{s: w.s}
	defer t.wait()
	var release <-chan time.Time // fires when the next step is due; nil if none is scheduled
	immediately := make(chan time.Time)
	close(immediately)
	scheduleRelease := func() {
		if release == nil {
			release = immediately
		}
	}
	damage := &w.s.currentIndex().damage
	var retry <-chan time.Time
	tombstones := true // an earlier run may have left tombstones
	repair := func() {
		retry, tombstones = nil, true
		if delay := w.repair(ctx); delay > 0 {
			retry = time.After(delay)
		}
	}
	for {
		if tombstones {
			select {
			case <-ctx.Done():
				return
			case j := <-w.jobs:
				w.handle(ctx, j)
			case <-damage.wake:
				repair()
			default:
				if tombstones = w.clean(ctx); !tombstones {
					t.start(ctx)
					scheduleRelease()
				}
			}
			continue
		}
		select {
		case <-ctx.Done():
			return
		case j := <-w.jobs:
			w.handle(ctx, j)
			tombstones = true
		case <-damage.wake:
			repair()
		case <-retry:
			repair()
		case <-tick.C:
			w.pollSweep()
			t.poll(ctx)
			scheduleRelease()
		case <-release:
			release = nil
			if more, delay := w.releaseStep(ctx, t.quiet.Load()); more && delay > 0 {
				release = time.After(delay)
			} else if more {
				release = immediately
			}
		}
	}
}

// A compaction or another program may fill the disk briefly, so a generation that runs out of space
// is retried for up to noSpaceTimeout.
const (
	noSpaceTimeout       = 5 * time.Second
	noSpaceRetryInterval = 100 * time.Millisecond
)

func (w *writer) handle(ctx context.Context, j flushJob) {
	s := w.s
	if s.failed.Load() != nil {
		return
	}
	s.mu.RLock()
	ix := s.mu.ix
	s.mu.RUnlock()
	s.recording.sync()
	begin := time.Now()
	err := s.writeGeneration(ctx, ix, j.sealed)
	for w.repaired(ctx, err) || isNoSpace(err) && s.failed.Load() == nil && time.Since(begin) < noSpaceTimeout && timing.Sleep(ctx, noSpaceRetryInterval) == nil {
		s.removeUnusedSegments(ix) // the next attempt may copy the bodies
		err = s.writeGeneration(ctx, ix, j.sealed)
	}
	if err != nil {
		if ctx.Err() == nil {
			s.fail(fmt.Errorf("write generation to the index: %w", err))
		}
		return
	}
	s.retire(j.sealed, time.Since(begin))
	if j.after != nil {
		j.after(ix, j.sealed.meta)
	}
}

func (w *writer) clean(ctx context.Context) bool {
	if w.s.failed.Load() != nil {
		return false
	}
	more, err := w.s.cleanStep(w.s.currentIndex())
	if w.repaired(ctx, err) || ctx.Err() != nil {
		return true
	}
	if err != nil {
		w.s.fail(fmt.Errorf("clean the index: %w", err))
	}
	return more && err == nil
}

// cleanStep performs one step of the cleanup of tombstones, and reports whether more may remain.
func (s *Store) cleanStep(ix *index) (bool, error) {
	more, overcount, err := ix.cleanTombstone()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.ix == ix {
		s.mu.overcount = max(s.mu.overcount-overcount, 0) // after a restart, the total is an estimate
	}
	return more, err
}
