package store

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// writer is the one goroutine that writes to the index: closed generations,
// and between them the cleaning of graves and the tidying behind a drain.
type writer struct {
	s    *Store
	jobs chan flushJob
	stop func() // ends it and waits, unless the index died on it; may be called twice
}

// job is a closed generation to be written, and what to do at that state.
type flushJob struct {
	sealed *sealed
	after  func(*index, metaRecord)
}

func (w *writer) start(s *Store) {
	ctx, cancel := context.WithCancel(context.Background())
	w.s, w.jobs = s, make(chan flushJob, 1)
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
	tick := time.NewTicker(compactInterval)
	defer tick.Stop()
	t := idleCompactor{s: w.s}
	defer t.wait()
	tombstones := true // there may be some
	for {
		if tombstones {
			select {
			case <-ctx.Done():
				return
			case j := <-w.jobs:
				w.handle(ctx, j)
			default:
				if tombstones = w.clean(); !tombstones {
					t.start(ctx)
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
		case <-tick.C:
			t.poll(ctx)
		}
	}
}

// A compaction or another program may take the last room of a disk for a moment, so a
// generation that finds none is written again until roomPatience is over.
const (
	noSpaceTimeout       = 5 * time.Second
	noSpaceRetryInterval = 100 * time.Millisecond
)

// pause waits for d, and reports false if ctx ended meanwhile.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

func (w *writer) handle(ctx context.Context, j flushJob) {
	s := w.s
	if s.failed.Load() != nil {
		return
	}
	s.mu.RLock()
	ix := s.mu.ix
	s.mu.RUnlock()
	begin := time.Now()
	err := s.writeGeneration(ctx, ix, j.sealed)
	for isNoSpace(err) && s.failed.Load() == nil && time.Since(begin) < noSpaceTimeout && pause(ctx, noSpaceRetryInterval) {
		j.sealed.overcount = 0
		err = s.writeGeneration(ctx, ix, j.sealed)
	}
	if err != nil {
		if !errors.Is(err, context.Canceled) {
			s.fail(fmt.Errorf("write generation to the index: %w", err))
		}
		return
	}
	s.retire(j.sealed, time.Since(begin))
	if j.after != nil {
		j.after(ix, j.sealed.meta)
	}
}

func (w *writer) clean() bool {
	if w.s.failed.Load() != nil {
		return false
	}
	w.s.mu.RLock()
	ix := w.s.mu.ix
	w.s.mu.RUnlock()
	more, err := ix.cleanTombstone()
	if err != nil {
		w.s.fail(fmt.Errorf("clean the index: %w", err))
		return false
	}
	return more
}
