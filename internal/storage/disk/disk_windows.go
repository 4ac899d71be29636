package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/base/platform"
)

// init replaces vfs.Default with a posixDisk. Every package that writes a store imports this
// package, so the replacement applies to all of them.
func init() { vfs.Default = posixDisk{vfs.Default} }

// A posixDisk adds the POSIX behaviour that Pebble's file system lacks on Windows:
// an open file can be renamed, replaced and removed, and a directory can be flushed.
type posixDisk struct{ vfs.FS }

func (d posixDisk) Unwrap() vfs.FS { return d.FS }

// Create removes an existing file instead of truncating it, because a backup may have a hard link to it.
func (posixDisk) Create(name string, _ vfs.DiskWriteCategory) (vfs.File, error) {
	if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return openShared(name, os.O_RDWR|os.O_CREATE|os.O_EXCL)
}

// Open ignores the options, which are read-ahead advice for Linux.
func (posixDisk) Open(name string, _ ...vfs.OpenOption) (vfs.File, error) {
	return openShared(name, os.O_RDONLY)
}

func (posixDisk) OpenReadWrite(name string, _ vfs.DiskWriteCategory, _ ...vfs.OpenOption) (vfs.File, error) {
	return openShared(name, os.O_RDWR|os.O_CREATE)
}

func (d posixDisk) OpenDir(name string) (vfs.File, error) {
	f, err := d.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return directory{f, name}, nil
}

// Rename uses os.Root if both names are in one directory, because os.Root, unlike os.Rename, can
// replace an open file.
func (d posixDisk) Rename(from, to string) error {
	if filepath.Dir(from) != filepath.Dir(to) {
		return d.FS.Rename(from, to)
	}
	dir, err := os.OpenRoot(filepath.Dir(from))
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Rename(filepath.Base(from), filepath.Base(to))
}

type directory struct {
	vfs.File
	path string
}

func (d directory) Sync() error     { return platform.Sync(d.path) }
func (d directory) SyncData() error { return d.Sync() }

type sharedFile struct{ *os.File }

func openShared(name string, flag int) (vfs.File, error) {
	f, err := platform.OpenFile(name, flag, 0o666)
	if err != nil {
		return nil, err
	}
	return sharedFile{f}, nil
}

func (sharedFile) Preallocate(_, _ int64) error { return nil }
func (sharedFile) Prefetch(_, _ int64) error    { return nil }
func (f sharedFile) SyncData() error            { return f.Sync() }

func (f sharedFile) SyncTo(int64) (fullSync bool, err error) {
	err = f.Sync()
	return err == nil, err
}

func (f sharedFile) Stat() (vfs.FileInfo, error) {
	info, err := f.File.Stat()
	if err != nil {
		return nil, err
	}
	return fileInfo{info}, nil
}

type fileInfo struct{ fs.FileInfo }

func (fileInfo) DeviceID() vfs.DeviceID { return vfs.DeviceID{} }
