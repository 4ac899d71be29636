package store

import (
	"cmp"
	"context"
	"errors"
	"time"
)

// spillReclaimBytes is the number of removed bytes after which disk space is reclaimed explicitly.
// Pebble frees space only as a side effect of further writes, and there may be none after a backlog
// has been drained.
const spillReclaimBytes = minGarbage

func (s *Spill) reclaimBytes() int64 { return cmp.Or(s.o.reclaimBytes, spillReclaimBytes) }

// freeLocked accounts for removed bytes and starts reclaim once they reach spillReclaimBytes.
func (s *Spill) freeLocked(bytes int64) {
	s.mu.bytes -= bytes
	s.mu.freed += bytes
	if s.mu.freed >= s.reclaimBytes() {
		s.startReclaimLocked()
	}
}

// Sweep removes from the files, in the background, the messages that were removed before a sweep began. It must
// be called regularly with the time of the latest sweep, because only a call resumes work that has failed.
func (s *Spill) Sweep(began time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	isNew := !began.Equal(s.mu.swept)
	if s.mu.swept = began; s.mu.ix == nil {
		return
	}
	if isNew {
		s.mu.ix.sweep.requested.Add(1)
	}
	if s.mu.ix.sweep.isDue() {
		s.startReclaimLocked()
	}
}

func (s *Spill) startReclaimLocked() {
	if s.mu.compacting || s.mu.closed || s.mu.ix == nil {
		return
	}
	s.mu.freed, s.mu.compacting = 0, true
	s.background.Add(1)
	go s.reclaim()
}

// reclaim frees disk space. If the spill is empty, it removes the whole index. Otherwise it flushes
// the range deletions, so that whole tables can be dropped, and compacts tables that are mostly
// garbage, or that a sweep needs.
func (s *Spill) reclaim() {
	defer s.background.Done()
	ix, empty, live := s.indexToReclaim()
	var err error
	switch {
	case ix == nil: // the index was discarded in the meantime
	case empty:
		err = errors.Join(ix.close(), s.o.FS.RemoveAll(ix.name))
	default:
		err = s.compact(ix, live)
		ix.users.Done()
	}
	if err != nil && !errors.Is(err, context.Canceled) {
		s.o.Logger.Warn("cannot free the disk space of spilled messages", "err", err)
	}
	s.mu.Lock()
	s.mu.compacting = false
	s.freeLocked(0) // removals in the meantime may need another round
	s.mu.Unlock()
	if s.o.compacted != nil {
		s.o.compacted()
	}
}

// indexToReclaim returns the current index, and the bytes of messages in it. If the spill is empty, the index is detached from the
// spill. Otherwise the caller must call users.Done on it.
func (s *Spill) indexToReclaim() (ix *index, empty bool, live int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ix = s.mu.ix
	if empty = len(s.mu.lists) == 0; empty {
		s.mu.ix = nil
	} else if ix != nil {
		ix.users.Add(1)
	}
	for _, l := range s.mu.lists {
		live += l.bytes - l.fileBytes
	}
	return ix, empty, live
}

func (s *Spill) compact(ix *index, live int64) error {
	err := ix.flushMemtable(s.ctx)
	for more := true; more && err == nil && hasGarbage(ix.diskUsage(), live, s.reclaimBytes()); {
		more, err = ix.compactStep(s.ctx)
	}
	for more := true; more && err == nil; {
		more, err = ix.sweepStep(s.ctx)
	}
	return err
}
