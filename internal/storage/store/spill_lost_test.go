package store

import (
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/internal/base/timing"
)

// A badDisk is a file system in memory whose writes fail while an error is set.
type badDisk struct{ err atomic.Pointer[error] }

func (d *badDisk) fs() vfs.FS {
	return errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if err := d.err.Load(); err != nil && (op.Kind == errorfs.OpFileWrite || op.Kind == errorfs.OpCreate) {
			return *err
		}
		return nil
	}))
}

func (d *badDisk) fail(err error) { d.err.Store(&err) }
func (d *badDisk) repair()        { d.err.Store(nil) }

// spillUntil appends messages until one is rejected, and returns the number accepted.
func spillUntil(t *testing.T, s *Spill, key uint64) (n uint64, err error) {
	t.Helper()
	body := make([]byte, 64<<10)
	for deadline := time.Now().Add(2 * time.Minute); err == nil; n++ {
		if time.Now().After(deadline) {
			t.Fatal("no message was rejected")
		}
		err = s.Append(key, SpillPlace{Seq: n + 1}, fmt.Append(nil, n), body)
	}
	return n - 1, err
}

// count returns the number of messages in the spill's list for key, by reading all of them.
func (s *Spill) count(key uint64) (n uint64, err error) {
	for after := (SpillPlace{}); ; n++ {
		got, err := s.Load(key, after, 1, 1)
		if err != nil || len(got) == 0 {
			return n, err
		}
		after = got[0].Place
	}
}

// While its disk is full, a spill rejects new messages and keeps the existing ones. It accepts
// messages again as soon as there is free space.
func TestSpillOnAFullDisk(t *testing.T) {
	disk := &badDisk{}
	s := openTestSpill(t, SpillOptions{FS: disk.fs()})
	if err := s.Append(1, SpillPlace{Seq: 1}, nil, nil); err != nil {
		t.Fatal(err)
	}
	disk.fail(syscall.ENOSPC)
	n, err := spillUntil(t, s, 2)
	if !errors.Is(err, ErrSpillFull) {
		t.Fatal(err)
	}
	if got, err := s.count(2); got != n || err != nil {
		t.Errorf("%d of %d messages can be read: %v", got, n, err)
	}
	disk.repair()
	until(t, "the spill accepts a message", func() bool { return s.Append(1, SpillPlace{Seq: 2}, nil, nil) == nil })
	if got, err := s.count(2); got != n || err != nil {
		t.Errorf("%d of %d messages are left: %v", got, n, err)
	}
	if err := s.Clear(); err != nil || s.Usage() != 0 {
		t.Errorf("%d bytes are left: %v", s.Usage(), err)
	}
}

// After a disk failure, a spill reports the loss once for each list and keeps working.
func TestSpillOnABrokenDisk(t *testing.T) {
	disk := &badDisk{}
	s := openTestSpill(t, SpillOptions{FS: disk.fs()})
	for i := range uint64(3) {
		if err := s.Append(1, SpillPlace{Seq: i + 1}, nil, nil); err != nil {
			t.Fatal(err)
		}
	}
	disk.fail(syscall.EIO)
	if _, err := spillUntil(t, s, 2); !errors.Is(err, syscall.EIO) {
		t.Fatal(err)
	}
	disk.repair()
	if err := s.Append(1, SpillPlace{Seq: 9}, nil, nil); err != nil {
		t.Fatal(err)
	}
	var lost *SpillLostError
	if _, err := s.Load(1, SpillPlace{}, 1, 1); !errors.As(err, &lost) || lost.Messages != 3 || !errors.Is(err, syscall.EIO) {
		t.Fatal(err)
	}
	if got, err := s.Load(1, SpillPlace{}, 9, 1); err != nil || len(got) != 1 || got[0].Place.Seq != 9 {
		t.Errorf("%v, %v", got, err)
	}
}

// A message that the index refuses is not counted.
func TestSpillRefusedByTheIndex(t *testing.T) {
	fs := vfs.NewMem()
	s := openTestSpill(t, SpillOptions{FS: fs})
	if err := s.Append(1, SpillPlace{Seq: 1}, nil, []byte("1")); err != nil {
		t.Fatal(err)
	}
	used, ix := s.Usage(), s.mu.ix
	if err := ix.db.Flush(); err != nil {
		t.Fatal(err)
	}
	if err := ix.db.Close(); err != nil {
		t.Fatal(err)
	}
	var err error
	if ix.db.DB, err = pebble.Open(ix.name, &pebble.Options{FS: fs, ReadOnly: true, Logger: &pebbleLogger{log: s.o.Logger}}); err != nil {
		t.Fatal(err)
	}
	for key := range uint64(3) {
		if err := s.Append(key, SpillPlace{Seq: 2}, nil, []byte("2")); !errors.Is(err, pebble.ErrReadOnly) {
			t.Fatalf("got %v, want ErrReadOnly", err)
		}
	}
	if got := s.Usage(); got != used {
		t.Errorf("%d bytes are in use, %d expected", got, used)
	}
	if n := len(s.mu.lists); n != 1 {
		t.Errorf("there are %d lists", n)
	}
}

func TestSpillOutlastsLackOfFileDescriptors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var noCreate, noOpen atomic.Bool
		s := openTestSpill(t, SpillOptions{FS: errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpCreate && noCreate.Load() || op.Kind == errorfs.OpOpen && noOpen.Load() {
				return syscall.EMFILE
			}
			return nil
		}))})
		if err := s.Append(1, SpillPlace{Seq: 1}, nil, nil); err != nil {
			t.Fatal(err)
		}
		noCreate.Store(true)
		noOpen.Store(true)
		flushed, err := s.mu.ix.db.AsyncFlush()
		if err != nil {
			t.Fatal(err)
		}
		_ = timing.Sleep(t.Context(), time.Second)
		noCreate.Store(false)
		<-flushed
		if _, err := s.count(1); !errors.Is(err, syscall.EMFILE) {
			t.Errorf("load: %v", err)
		}
		if err := s.Remove(1, SpillPlace{Seq: 1}); !errors.Is(err, syscall.EMFILE) {
			t.Errorf("remove: %v", err)
		}
		noOpen.Store(false)
		if err := s.Append(1, SpillPlace{Seq: 2}, nil, nil); err != nil {
			t.Error(err)
		}
		if n, err := s.count(1); n != 2 || err != nil {
			t.Errorf("%d messages are left: %v", n, err)
		}
	})
}
