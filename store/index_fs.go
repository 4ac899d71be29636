package store

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/durable"
)

// dirFS is the file system as Pebble sees it, with three things put right.
//
// Where a directory cannot be synced, Pebble panics; here it ends in fatal,
// which takes the node down in order. After that, or after an error in the
// background, no file is created any more.
//
// Pebble moves its markers (which manifest counts) by creating the new one,
// removing the old one and then one sync of the directory for these and for the
// manifest itself. A disk that keeps directory entries in another order could
// come back with a marker and no manifest, or with no marker at all, which
// Pebble takes for a new database. So the directory is synced before and after
// a marker is made.
//
// Pebble asks how much room there is after each file that it removes, and takes a
// failed answer for an error of its own background work, which ends the index.
type indexFS struct {
	vfs.FS
	fatal         func(format string, args ...any) // does not return
	aborted       <-chan struct{}                  // closed when the index gave up
	full          *atomic.Bool                     // see index
	reserved      func() int64                     // see Options
	reserveAlways bool                             // all files leave it
}

// fullPause is how long a flush waits that found no room, before it is tried again.
const fullPause = 100 * time.Millisecond

func (f *indexFS) OpenDir(name string) (vfs.File, error) {
	d, err := f.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return directory{d, f.fatal}, nil
}

// Create makes a file, while the index lives: later it does not return, so that
// what failed is not tried again.
func (f *indexFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	select {
	case <-f.aborted:
		select {}
	default:
	}
	if f.full.Load() {
		time.Sleep(fullPause)
	}
	if !strings.HasPrefix(f.PathBase(name), "marker.") {
		file, err := f.FS.Create(name, c)
		if err != nil {
			return nil, err
		}
		return f.limitSpace(file, name, c), nil
	}
	dir := f.PathDir(name)
	if err := durable.SyncDir(f, dir); err != nil {
		return nil, err
	}
	file, err := f.FS.Create(name, c)
	if err != nil {
		return nil, err
	}
	if err := durable.SyncDir(f, dir); err != nil {
		_ = file.Close()
		return nil, err
	}
	return file, nil
}

// GetDiskUsage returns how much room there is. Where that is not known, Pebble
// goes on with the last value if it is told ErrUnsupported, and with no other
// error.
func (f *indexFS) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	if u, known := durable.Room(f.FS, path); known {
		return u, nil
	}
	return vfs.DiskUsage{}, vfs.ErrUnsupported
}

// Unwrap gives the file system below [vfs.FS].
func (f *indexFS) Unwrap() vfs.FS { return f.FS }

type directory struct {
	vfs.File
	fatal func(format string, args ...any)
}

func (d directory) Sync() error {
	if err := d.File.Sync(); err != nil {
		d.fatal("sync directory: %w", err)
	}
	return nil
}
