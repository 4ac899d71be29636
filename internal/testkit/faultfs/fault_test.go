package faultfs

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestModes(t *testing.T) {
	f, root := newFS(t)
	file, err := f.Create(filepath.Join(root, "a"), vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := file.Write([]byte("0123456789")); err != nil {
		t.Fatal(err)
	}
	write := func(at int64) error { _, err := file.WriteAt([]byte("x"), at); return err }
	make := func() error { _, err := f.Create(filepath.Join(root, "b"), vfs.WriteCategoryUnspecified); return err }
	for _, c := range []struct {
		mode                       string
		within, beyond, sync, make error
	}{
		{"eio", syscall.EIO, syscall.EIO, syscall.EIO, syscall.EIO},
		{"full", nil, syscall.ENOSPC, nil, syscall.ENOSPC},
		{"eio-sync", nil, nil, syscall.EIO, nil},
		{"ok", nil, nil, nil, nil},
	} {
		if err := f.Set(c.mode); err != nil {
			t.Fatal(err)
		}
		for action, x := range map[string][2]error{
			"a write within the file": {write(0), c.within}, "a write beyond the end": {write(1000), c.beyond},
			"a flush": {file.Sync(), c.sync}, "a new file": {make(), c.make},
		} {
			if !errors.Is(x[0], x[1]) {
				t.Errorf("%s: %s returned %v, want %v", c.mode, action, x[0], x[1])
			}
		}
		if _, err := file.ReadAt([]byte{0}, 0); err != nil {
			t.Errorf("%s: read: %v", c.mode, err)
		}
	}
	if f.Set("angry") == nil {
		t.Error("Set accepted an unknown mode")
	}
}

func TestHangEnds(t *testing.T) { synctest.Test(t, hangEnds) }

func hangEnds(t *testing.T) {
	f, root := newFS(t)
	file, err := f.Create(filepath.Join(root, "a"), vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if err := f.Set("hang"); err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	go func() { _, err := file.Write([]byte("late")); done <- err }()
	select {
	case err := <-done:
		t.Fatalf("a write returned while the disk was hanging: %v", err)
	case <-time.After(time.Hour):
	}
	if err := f.Set("slow:1ms"); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

// The data of a failed flush is lost even if the next flush succeeds.
func TestFailedFlushLosesData(t *testing.T) {
	f, root := newFS(t)
	name := filepath.Join(root, "a")
	file, err := f.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(flushDir(f, root), f.Set("eio-sync")); err != nil {
		t.Fatal(err)
	}
	if _, err := file.Write([]byte("lost")); err != nil {
		t.Fatal(err)
	}
	if err := file.Sync(); !errors.Is(err, syscall.EIO) {
		t.Fatalf("flush: %v", err)
	}
	if err := errors.Join(f.Set("ok"), file.Sync(), f.Cut(0)); err != nil {
		t.Fatal(err)
	}
	if b, err := os.ReadFile(name); err != nil || len(b) != 0 {
		t.Fatalf("the file has %q, %v", b, err)
	}
}
