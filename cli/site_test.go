package cli

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/replica"
)

// Where a disk is mounted, its lost+found is no part of the store: only root may move it. A run that was
// killed half-way is gone on with, and no node starts before.
func TestMoveStoreAside(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"IDENTITY", "leaving/log", "lost+found", "store"} {
		if err := os.MkdirAll(filepath.Join(dir, name), 0o750); err != nil {
			t.Fatal(err)
		}
	}
	if err := replica.Finished(vfs.Default, dir); err == nil {
		t.Error("a node starts with half a store")
	}
	to, err := moveStoreAside(dir, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if !exists(filepath.Join(dir, "lost+found")) || !exists(filepath.Join(to, "store")) || !exists(filepath.Join(to, "log")) || exists(filepath.Join(dir, "IDENTITY")) {
		names, _ := os.ReadDir(dir)
		t.Errorf("%s has %v", dir, names)
	}
}
