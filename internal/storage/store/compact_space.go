package store

import (
	"fmt"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A compaction writes its new tables before it removes the old ones, and Pebble does not limit the
// space that this takes. To keep compactions from using the last free space, which the log needs, a
// write to a compaction's file fails with ENOSPC when only the reserved space is left. The same
// applies to all tables of a Spill.

// compactionCategory is Pebble's write category for the output of compactions.
const compactionCategory vfs.DiskWriteCategory = "pebble-compaction"

// spaceCheckBytes is the number of bytes written between two checks of the free space.
const spaceCheckBytes = 1 << 20

type spaceLimitedFile struct {
	vfs.File
	fs        *indexFS
	name      string
	minFree   uint64 // bytes that must stay free
	unchecked int    // bytes written since the last check
}

// limitSpace wraps file so that it leaves the reserved space free. Files that may use the reserved
// space are returned unchanged.
func (f *indexFS) limitSpace(file vfs.File, name string, c vfs.DiskWriteCategory) vfs.File {
	if c != compactionCategory && !f.reserveAlways {
		return file
	}
	lowest := uint64(f.reserved())
	if u, err := f.GetDiskUsage(name); err == nil && !f.reserveAlways {
		lowest = min(lowest, u.AvailBytes/2) // a compaction may use part of the reserve, because it frees space when it completes
	}
	return &spaceLimitedFile{File: file, fs: f, name: name, minFree: lowest, unchecked: spaceCheckBytes}
}

// Write writes p, or returns ENOSPC if the free space is below the minimum.
func (f *spaceLimitedFile) Write(p []byte) (int, error) {
	if f.unchecked += len(p); f.unchecked >= spaceCheckBytes {
		f.unchecked = 0
		if u, err := f.fs.GetDiskUsage(f.name); err == nil && u.AvailBytes < f.minFree {
			return 0, fmt.Errorf("write %s: %d bytes are free, %d are reserved: %w", f.name, u.AvailBytes, f.minFree, syscall.ENOSPC)
		}
	}
	return f.File.Write(p)
}
