package store

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/disk"
)

// indexFS is the file system that Pebble uses. It works around three behaviors of Pebble.
//
// Pebble panics if a directory cannot be synced. indexFS calls fatal instead, which shuts the node
// down cleanly. After that, or after a background error, no more files are created.
//
// Pebble moves a marker file (which names the current manifest) by creating the new marker,
// removing the old one, and then syncing the directory once for both changes and for the manifest.
// If the disk reorders directory updates, a crash could leave a marker without a manifest, or no
// marker at all, which Pebble treats as a new database. indexFS therefore syncs the directory
// before and after it creates a marker.
//
// Pebble queries the free space after each file removal and treats a failed query as a background
// error, which would abort the index. See GetDiskUsage.
type indexFS struct {
	vfs.FS
	fatal         func(format string, args ...any) // does not return
	aborted       <-chan struct{}                  // closed when the index has failed
	full          *atomic.Bool                     // see index.full
	reserved      func() int64                     // see Options.Spare
	reserveAlways bool                             // all files respect the reserved space, not only those of compactions
	catalog       *catalog
}

// fullPause is the delay before a flush that ran out of disk space is retried.
const fullPause = 100 * time.Millisecond

func (f *indexFS) OpenDir(name string) (vfs.File, error) {
	d, err := f.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return directory{d, f.fatal}, nil
}

// Create creates a file. After the index has failed, Create blocks forever, so that Pebble does not
// retry the failed operation.
func (f *indexFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	select {
	case <-f.aborted:
		select {}
	default:
	}
	if f.full.Load() {
		time.Sleep(fullPause)
	}
	file, err := f.create(name, c)
	if base := f.PathBase(name); catalogKind(base) >= 0 && name == f.PathJoin(f.catalog.dir, base) {
		recorded := &catalogFile{file, f, catalogEntry{name: base}}
		if recorded.abortOn(err) == nil {
			f.catalog.set(recorded.written)
			return recorded, nil
		}
	}
	if err != nil {
		return nil, err
	}
	return f.limitSpace(file, name, c), nil
}

// create creates a file, and syncs the directory before and after it creates a marker.
func (f *indexFS) create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if !strings.HasPrefix(f.PathBase(name), "marker.") {
		return f.FS.Create(name, c)
	}
	dir := f.PathDir(name)
	if err := disk.SyncDir(f, dir); err != nil {
		return nil, err
	}
	file, err := f.FS.Create(name, c)
	if err != nil {
		return nil, err
	}
	if err := disk.SyncDir(f, dir); err != nil {
		_ = file.Close()
		return nil, err
	}
	return file, nil
}

// GetDiskUsage returns the free space, or ErrUnsupported if the free space cannot be determined.
// ErrUnsupported is the only error after which Pebble continues with the last known value.
func (f *indexFS) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	if u, known := disk.DiskUsage(f.FS, path); known {
		return u, nil
	}
	return vfs.DiskUsage{}, vfs.ErrUnsupported
}

// Unwrap returns the underlying file system, as [vfs.FS] requires.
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
