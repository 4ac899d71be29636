package store

import "fmt"

// A SpillLostError reports that the messages of a list were lost in a disk failure. Spill.Load
// returns it once for each affected list, which is then empty.
type SpillLostError struct {
	Messages uint64
	Bytes    int64
	Cause    error
}

func (e *SpillLostError) Error() string {
	return fmt.Sprintf("spill: %d messages were lost: %v", e.Messages, e.Cause)
}

// Unwrap returns the cause.
func (e *SpillLostError) Unwrap() error { return e.Cause }

// takeLost returns and clears the unreported loss of a list. It returns nil if there is none.
func (s *Spill) takeLost(key uint64) *SpillLostError {
	s.mu.Lock()
	defer s.mu.Unlock()
	lost := s.mu.lost[key]
	delete(s.mu.lost, key)
	return lost
}

// discard drops ix after an error, which would recur and block all later messages. It ignores a shortage.
func (s *Spill) discard(ix *index, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.ix == ix && !isShortage(err) {
		s.mu.failed.CompareAndSwap(nil, &err)
		s.resetIfFailedLocked()
	}
}

// resetIfFailedLocked discards the index if it has failed. The next message opens a new index.
func (s *Spill) resetIfFailedLocked() {
	ix := s.mu.ix
	if ix == nil || s.mu.closed || s.mu.failed.Load() == nil {
		return
	}
	cause := *s.mu.failed.Load()
	s.o.Logger.Error("The temporary store failed: its non-persistent messages are lost", "directory", ix.name, "error", cause)
	for key, l := range s.mu.lists {
		if s.mu.lost[key] == nil {
			s.mu.lost[key] = &SpillLostError{Cause: cause}
		}
		s.mu.lost[key].Messages += l.n
		s.mu.lost[key].Bytes += l.bytes
	}
	clear(s.mu.lists)
	s.mu.bytes, s.mu.freed = 0, 0
	s.mu.ix = nil
	s.background.Go(func() {
		if err := ix.close(); err != nil {
			s.o.Logger.Warn("cannot close the failed index of spilled messages", "err", err)
		}
		if err := s.o.FS.RemoveAll(ix.name); err != nil {
			s.o.Logger.Warn("cannot remove the failed index of spilled messages", "err", err)
		}
	})
}
