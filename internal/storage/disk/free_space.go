package disk

import (
	"errors"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// DiskUsage returns the free space and usage of the file system that contains dir. known is false if the
// file system or a sandbox does not report them. Callers should not treat that as a failure.
func DiskUsage(disk vfs.FS, dir string) (u vfs.DiskUsage, known bool) {
	const tries = 3 // a signal may interrupt the call [statfs(2)]
	for range tries {
		u, err := disk.GetDiskUsage(dir)
		if err == nil {
			return u, true
		}
		if !errors.Is(err, syscall.EINTR) {
			break
		}
	}
	return vfs.DiskUsage{}, false
}
