package replica

import (
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// secretive is a file system that does not tell how much room it has.
type noUsageFS struct{ vfs.FS }

func (noUsageFS) GetDiskUsage(string) (vfs.DiskUsage, error) { return vfs.DiskUsage{}, syscall.EPERM }

// Snapshots are made and taken also where nobody tells how full the disk is.
func TestUnknownFreeSpace(t *testing.T) {
	n := &Node{fs: noUsageFS{vfs.NewMem()}}
	if err := n.checkSpace(1 << 50); err != nil {
		t.Error(err)
	}
	if err := (&checkpoint{dir: "/"}).measure(n); err != nil {
		t.Error(err)
	}
}
