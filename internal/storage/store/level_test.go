package store

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// TestLevel checks that a batch of a later version is rejected until the format level has been
// raised, and that the format level survives a restart.
func TestLevel(t *testing.T) {
	fs := vfs.NewMem()
	log := &memLog{t: t}
	s := log.open(t, fs, "store", Options{})
	propose := func(b *Batch) (err error) {
		s.Propose(b, func(_ Result, e error) { err = e })
		return err
	}
	later := func() *Batch { return &Batch{version: baseVersion + 1} }
	if err := propose(later()); !errors.Is(err, ErrLevel) || len(log.entries) != 0 {
		t.Errorf("before: %v, %d entries", err, len(log.entries))
	}
	var raise Batch
	raise.Level(branchVersion)
	if err := propose(&raise); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := propose(later()); err != nil {
			t.Errorf("at level %d: %v", s.Level(), err)
		}
		if _, err := s.atState(func(*index, metaRecord) error { return nil }); err != nil {
			t.Fatal(err)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		s = log.open(t, fs, "store", Options{})
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}
