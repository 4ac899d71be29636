package store

import (
	"context"
	"errors"
	"fmt"

	"github.com/quorate/quorate/internal/storage/wal"
)

// CheckpointAt writes the state at an agreed log entry into dir, so that several nodes can compare
// their states without an operation in the log.
//
// It suspends Apply and calls agree with the last entry that the store has begun to apply. agree must
// soon return that entry or a later one. Apply then continues, and the checkpoint is made when the
// store reaches the entry. Calls must not overlap.
func (s *Store) CheckpointAt(ctx context.Context, dir string, agree func(applied wal.Index) (wal.Index, error)) error {
	s.applying.Lock()
	applied, _, _ := s.Applied()
	if s.inEntry {
		applied++
	}
	s.holdAt = applied + 1
	s.applying.Unlock()

	target, err := agree(applied)

	defer context.AfterFunc(ctx, func() {
		s.applying.Lock()
		defer s.applying.Unlock()
		s.settled.Broadcast()
	})()
	s.applying.Lock()
	if err == nil {
		err = s.applyUpTo(ctx, target)
	}
	s.holdAt = 0
	s.settled.Broadcast()
	if err != nil {
		s.applying.Unlock()
		return err
	}
	_, err = s.atStateAndUnlock(s.checkpointTo(dir))
	return err
}

// applyUpTo waits until the store has applied exactly the entries up to target. Store.applying is held.
func (s *Store) applyUpTo(ctx context.Context, target wal.Index) error {
	s.holdAt = target + 1
	s.settled.Broadcast()
	for {
		applied, _, _ := s.Applied()
		switch err := errors.Join(ctx.Err(), s.Failed()); {
		case err != nil:
			return fmt.Errorf("only entry %d of %d is applied: %w", applied, target, err)
		case applied > target:
			return errReplaced
		case applied == target && !s.inEntry:
			return nil
		}
		s.settled.Wait()
	}
}

// awaitRelease waits while CheckpointAt holds back an entry. Store.applying is held.
func (s *Store) awaitRelease(index wal.Index) {
	for s.holdAt != 0 && index == s.holdAt {
		s.settled.Wait()
	}
}
