package store

import (
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/base/timing"
)

// Pebble's write stall ends only after a successful flush or compaction, so it would block the
// caller for as long as the disk is full or broken. The spill therefore disables the stall and
// applies these limits itself. Removals are not throttled.
const (
	spillMemTables    = 4       // memtables that may be unflushed
	spillCheckBytes   = 1 << 20 // appended bytes between two checks of the limits
	spillEntryBytes   = 128     // approximate memtable overhead of one message
	spillPollInterval = 2 * time.Millisecond
)

var errSpillDiskFull = fmt.Errorf("%w: the disk is full", ErrSpillFull)

func (s *Spill) memTableSize() int64 { return limits.SpillMemory.Of(s.o.Memory) / spillMemTables }

// throttle delays a message of the given size while flushes or compactions are too far behind. It
// returns an error if they cannot catch up because the disk is full.
func (s *Spill) throttle(size int64) error {
	if s.unchecked.Add(size+spillEntryBytes) < spillCheckBytes {
		return nil
	}
	ix := s.currentIndex()
	if ix == nil {
		return nil
	}
	defer ix.users.Done()
	for !ix.full.Load() {
		var m *pebble.Metrics
		if ix.unlessAborted(func() error { m = ix.db.Metrics(); return nil }) != nil || ix.isAborted() {
			return nil // reserve replaces the failed index
		}
		switch tooDeep := m.Levels[0].Sublevels >= maxSublevels; {
		case tooDeep && ix.compactions.paused():
			return errSpillDiskFull
		case !tooDeep && m.MemTable.Size < uint64(spillMemTables*s.memTableSize()):
			s.unchecked.Store(0)
			return nil
		}
		if s.o.throttled != nil {
			s.o.throttled()
		}
		if timing.Sleep(s.ctx, spillPollInterval) != nil {
			return ErrClosed
		}
	}
	return errSpillDiskFull
}

// currentIndex returns the open index, or nil. The caller must call users.Done on the index.
func (s *Spill) currentIndex() *index {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.resetIfFailedLocked()
	if s.mu.closed || s.mu.ix == nil {
		return nil
	}
	s.mu.ix.users.Add(1)
	return s.mu.ix
}
