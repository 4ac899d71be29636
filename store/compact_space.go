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
const frugalStep = 1 << 20

type frugalFile struct {
	vfs.File
	fs     *dirFS
	name   string
	least  uint64 // free bytes that it leaves
	unseen int    // bytes written since the last look
}

// frugal returns f as a file that leaves what is spared, if it is one of those.
func (f *dirFS) frugal(file vfs.File, name string, c vfs.DiskWriteCategory) vfs.File {
	if c != compactionCategory && !f.always {
		return file
	}
	least := uint64(f.spare())
	if u, err := f.GetDiskUsage(name); err == nil && !f.always {
		least = min(least, u.AvailBytes/2) // what it writes gives room back
	}
	return &frugalFile{File: file, fs: f, name: name, least: least, unseen: frugalStep}
}

// Write writes if there is room.
func (f *frugalFile) Write(p []byte) (int, error) {
	if f.unseen += len(p); f.unseen >= frugalStep {
		f.unseen = 0
		if u, err := f.fs.GetDiskUsage(f.name); err == nil && u.AvailBytes < f.least {
			return 0, fmt.Errorf("write %s: %d bytes are free, %d are spared: %w", f.name, u.AvailBytes, f.least, syscall.ENOSPC)
		}
	}
	return f.File.Write(p)
}
