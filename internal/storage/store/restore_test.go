package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// checkpointed returns a store and creates a checkpoint of a second store that has n more messages.
func checkpointed(t *testing.T, n int) (fs *vfs.MemFS, s *Store, q QueueID) {
	t.Helper()
	fs = vfs.NewMem()
	s, _, q = newRig(t, fs, Options{})
	log := &memLog{t: t, model: newModel()}
	other := log.open(t, fs, "other", Options{})
	defer other.Close()
	b := &Batch{}
	b.CreateQueue(KindQueue, "q", nil)
	propose(t, other, b)
	for i := range n {
		b := &Batch{}
		b.Enqueue(Enqueue{Targets: []Target{{q, 0}}, Header: []byte("h"), Body: fmt.Appendf(nil, "%0200d", i)})
		propose(t, other, b)
	}
	if _, _, _, err := other.Checkpoint("checkpoint"); err != nil {
		t.Fatal(err)
	}
	return fs, s, q
}

func indexes(t *testing.T, fs vfs.FS) []string {
	t.Helper()
	names, err := fs.List("store")
	if err != nil {
		t.Fatal(err)
	}
	names = slices.DeleteFunc(names, func(n string) bool { return !strings.HasPrefix(n, indexPrefix) })
	slices.Sort(names)
	return names
}

// Prepare does all of the slow work while the store keeps running. Restore then does not read the
// checkpoint.
func TestPrepare(t *testing.T) {
	fs, s, q := checkpointed(t, 50)
	if err := s.Prepare(t.Context(), "checkpoint"); err != nil {
		t.Fatal(err)
	}
	b := &Batch{}
	b.Enqueue(Enqueue{Targets: []Target{{q, 0}}, Header: []byte("h"), Body: []byte("meanwhile")})
	propose(t, s, b)
	if err := fs.RemoveAll("checkpoint"); err != nil {
		t.Fatal(err)
	}
	if err := s.Restore("checkpoint"); err != nil {
		t.Fatal(err)
	}
	if info, _ := s.Queue(q); info.Depth != 50 {
		t.Errorf("%d messages, 50 are in the checkpoint", info.Depth)
	}
	s.removing.Wait()
	if got := indexes(t, fs); len(got) != 1 {
		t.Errorf("the store keeps %v", got)
	}
}

func TestAbandon(t *testing.T) {
	fs, s, _ := checkpointed(t, 1)
	before := indexes(t, fs)
	for range 2 {
		if err := s.Prepare(t.Context(), "checkpoint"); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Abandon(); err != nil {
		t.Fatal(err)
	}
	if got := indexes(t, fs); !slices.Equal(got, before) {
		t.Errorf("the store keeps %v, it had %v", got, before)
	}
	if err := s.Restore("checkpoint"); err != nil {
		t.Errorf("Restore after Abandon: %v", err)
	}
}

func TestPrepareEndsWithItsContext(t *testing.T) {
	fs, s, _ := checkpointed(t, 1)
	before := indexes(t, fs)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := s.Prepare(ctx, "checkpoint"); !errors.Is(err, context.Canceled) {
		t.Errorf("prepare: %v", err)
	}
	if got := indexes(t, fs); !slices.Equal(got, before) {
		t.Errorf("the store keeps %v, it had %v", got, before)
	}
}

// A checkpoint with a corrupt block is rejected, and the store keeps its state. If the store failed
// instead, one bad block on the master would bring down all slaves.
func TestDamagedCheckpoint(t *testing.T) {
	fs, s, q := checkpointed(t, 100)
	names, err := fs.List("checkpoint")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if !isTable(name) {
			continue
		}
		f, err := fs.OpenReadWrite("checkpoint/"+name, vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.WriteAt([]byte("damage"), 50); err != nil {
			t.Fatal(err)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Restore("checkpoint"); err == nil {
		t.Fatal("a corrupt checkpoint was accepted")
	}
	b := &Batch{}
	b.Enqueue(Enqueue{Targets: []Target{{q, 0}}, Header: []byte("h"), Body: []byte("goes on")})
	propose(t, s, b)
	if info, _ := s.Queue(q); info.Depth != 1 || s.Failed() != nil {
		t.Errorf("%d messages, failed: %v", info.Depth, s.Failed())
	}
}

// The check of the records reads no table that has only obsolete keys. The receiver would inherit its damage.
func TestDamagedTableWithoutLiveRecords(t *testing.T) {
	fs, s, _ := checkpointed(t, 1)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ix, err := openIndexNoCompaction(fs, "checkpoint", s.o, func(err error) { t.Error(err) })
	must(err)
	must(errors.Join(ix.db.Delete([]byte("\xff\xff"), pebble.NoSync), ix.db.Flush()))
	names, err := ix.tableNames()
	must(errors.Join(err, ix.close()))
	must(errors.Join(s.Prepare(t.Context(), "checkpoint"), s.Abandon()))

	f, err := fs.OpenReadWrite("checkpoint/"+slices.Max(names), vfs.WriteCategoryUnspecified)
	must(err)
	_, err = f.WriteAt([]byte("damage"), 0)
	must(errors.Join(err, f.Close()))
	if _, err := Summarize(t.Context(), fs, "checkpoint", true, io.Discard); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "all messages are readable") {
		t.Errorf("verification of a backup: %v", err)
	}
	if err := s.Restore("checkpoint"); !errors.Is(err, ErrCorrupt) || s.Failed() != nil {
		t.Errorf("restore: %v, failed: %v", err, s.Failed())
	}
}

// If a checkpoint is started while Restore replaces the state with a snapshot, the checkpoint
// contains the snapshot's state. The checkpoint must not wait for the memtable generation that
// Restore discards, because that generation is never written.
func TestCheckpointBesideRestore(t *testing.T) {
	fs, s, q := checkpointed(t, 50)
	b := &Batch{}
	b.Enqueue(Enqueue{Targets: []Target{{q, 0}}, Header: []byte("h"), Body: []byte("before")})
	propose(t, s, b)
	s.writer.stop() // simulate a writer that has not started on the generation yet
	done := make(chan error, 1)
	go func() {
		_, _, _, err := s.CheckpointBeside(t.Context(), "copy")
		done <- err
	}()
	for closing := false; !closing; runtime.Gosched() {
		s.mu.RLock()
		closing = s.mu.closing != nil
		s.mu.RUnlock()
	}
	if err := s.Restore("checkpoint"); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if summary, err := Summarize(t.Context(), fs, "copy", true, io.Discard); err != nil || summary.Messages != 50 {
		t.Errorf("the copy has %d messages, want 50, %v", summary.Messages, err)
	}
}

// A second process on the same directory must not take the prepared index for a leftover.
func TestSecondOpenKeepsPreparedIndex(t *testing.T) {
	fs := vfs.NewMem()
	x := newRetainRig(t, fs)
	x.send(3, x.a)
	_, _, _, err := x.s.Checkpoint("checkpoint")
	if err := errors.Join(err, x.s.Prepare(t.Context(), "checkpoint")); err != nil {
		t.Fatal(err)
	}
	if _, err := Open("store", Options{FS: fs, Peers: func() []Peer { return nil }}); err == nil || errors.Is(err, ErrCorrupt) {
		t.Fatalf("got %v, want a lock error", err)
	}
	if err := errors.Join(x.s.Restore("checkpoint"), x.s.Close(), Verify(fs, "store", io.Discard)); err != nil {
		t.Fatal(err)
	}
}

// vanishingFS calls before, and then finds no file.
type vanishingFS struct {
	vfs.FS
	before func()
}

func (v vanishingFS) Open(string, ...vfs.OpenOption) (vfs.File, error) {
	v.before()
	return nil, os.ErrNotExist
}

func TestDroppedTableIsNotMissing(t *testing.T) {
	s, err := Open("store", Options{FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	ix, key := s.mu.ix, []byte("\xffunused")
	if err := errors.Join(ix.db.DB.Set(key, nil, pebble.NoSync), ix.db.DB.Flush()); err != nil {
		t.Fatal(err)
	}
	if err := ix.checkTables(t.Context(), vanishingFS{s.fs, func() {}}); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a table that the index needs: %v", err)
	}
	drop := func() {
		first, last := []byte{0}, []byte{0xff, 0xff}
		if err := errors.Join(ix.db.DB.DeleteRange(first, last, pebble.NoSync), ix.db.DB.Flush(), ix.db.DB.Compact(t.Context(), first, last, false)); err != nil {
			t.Fatal(err)
		}
	}
	if err := ix.checkTables(t.Context(), vanishingFS{s.fs, drop}); err != nil {
		t.Errorf("a table that was dropped meanwhile: %v", err)
	}
}
