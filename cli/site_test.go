package cli

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/replica"
)

// The lost+found directory of a mounted disk is not part of the store, and only root may move it. A
// move that was killed halfway is continued, and no node starts until it is complete.
func TestMoveStoreAside(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"IDENTITY", "leaving/log", "lost+found", "store"} {
		if err := os.MkdirAll(filepath.Join(dir, name), 0o750); err != nil {
			t.Fatal(err)
		}
	}
	if err := replica.Finished(vfs.Default, dir); err == nil {
		t.Error("a node could start with an incomplete store")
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
