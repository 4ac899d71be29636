package replica

import (
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// noUsageFS is a file system that does not report its free space.
type noUsageFS struct{ vfs.FS }

func (noUsageFS) GetDiskUsage(string) (vfs.DiskUsage, error) { return vfs.DiskUsage{}, syscall.EPERM }

// Snapshots can be created and received even if the free disk space is unknown.
func TestUnknownFreeSpace(t *testing.T) {
	n := &Node{fs: noUsageFS{vfs.NewMem()}}
	if err := n.checkSpace(1 << 50); err != nil {
		t.Error(err)
	}
	if err := (&checkpoint{dir: "/"}).measure(n); err != nil {
		t.Error(err)
	}
}
