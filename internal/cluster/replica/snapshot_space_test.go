package replica

import (
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/internal/testkit/faultfs"
)

// Snapshots can be created and received even if the free disk space is unknown.
func TestUnknownFreeSpace(t *testing.T) {
	n := &Node{fs: faultfs.Failing(vfs.NewMem(), errorfs.OpGetDiskUsage, "", syscall.EPERM)}
	if err := n.checkSpace(1 << 50); err != nil {
		t.Error(err)
	}
	if err := (&checkpoint{dir: "/"}).measure(n); err != nil {
		t.Error(err)
	}
}
