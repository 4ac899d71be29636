package durable

import (
	"errors"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Room returns how much room there is in a directory. It is not known where the
// file system or a sandbox does not tell; that is no reason to stop anything.
func Room(disk vfs.FS, dir string) (u vfs.DiskUsage, known bool) {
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
