package store

import (
	"fmt"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A compaction writes its tables before it removes those that they replace, and has no
// bound of its own. So that it never takes the last room of a disk from the log, its
// files are frugal: they find the disk full as soon as there is no more than what is
// spared. So are all files of a spill.

// compactionCategory is what Pebble calls files that a compaction writes.
const compactionCategory vfs.DiskWriteCategory = "pebble-compaction"

// frugalStep is how many bytes are written between two looks at the disk.
const spaceCheckBytes = 1 << 20

type spaceLimitedFile struct {
	vfs.File
	fs        *indexFS
	name      string
	minFree   uint64 // free bytes that it leaves
	unchecked int    // bytes written since the last look
}

// frugal returns f as a file that leaves what is spared, if it is one of those.
func (f *indexFS) limitSpace(file vfs.File, name string, c vfs.DiskWriteCategory) vfs.File {
	if c != compactionCategory && !f.reserveAlways {
		return file
	}
	lowest := uint64(f.reserved())
	if u, err := f.GetDiskUsage(name); err == nil && !f.reserveAlways {
		lowest = min(lowest, u.AvailBytes/2) // what it writes gives room back
	}
	return &spaceLimitedFile{File: file, fs: f, name: name, minFree: lowest, unchecked: spaceCheckBytes}
}

// Write writes if there is room.
func (f *spaceLimitedFile) Write(p []byte) (int, error) {
	if f.unchecked += len(p); f.unchecked >= spaceCheckBytes {
		f.unchecked = 0
		if u, err := f.fs.GetDiskUsage(f.name); err == nil && u.AvailBytes < f.minFree {
			return 0, fmt.Errorf("write %s: %d bytes are free, %d are spared: %w", f.name, u.AvailBytes, f.minFree, syscall.ENOSPC)
		}
	}
	return f.File.Write(p)
}
