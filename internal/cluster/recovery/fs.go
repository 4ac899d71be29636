package recovery

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
)

// FS is Pebble's file system interface with the additional operations that a recovery needs.
type FS interface {
	vfs.FS

	// Lstat is like Stat, but does not follow a symbolic link.
	Lstat(name string) (fs.FileInfo, error)
	// WriteFile creates or truncates a file and writes data to it. Unlike Create, it does not
	// remove an existing file first, so the name exists at all times.
	WriteFile(name string, data []byte) error
	// CopyFile copies a file to a name that does not exist yet. It does not flush the copy.
	CopyFile(from, to string) error
	// Sync flushes a file or a directory.
	Sync(name string) error
	// Exchange swaps two directories atomically. Not every file system supports this.
	Exchange(a, b string) error
	// IsMountPoint reports whether dir is known to be a mount point, which cannot be renamed.
	IsMountPoint(dir string) bool
}

// Disk is the file system of the operating system. WriteFile and CopyFile create files with mode 0640.
var Disk FS = osFS{vfs.Default}

type osFS struct{ vfs.FS }

// Lstat implements FS.
func (osFS) Lstat(name string) (fs.FileInfo, error) { return os.Lstat(name) }

// WriteFile implements FS.
func (osFS) WriteFile(name string, data []byte) error { return os.WriteFile(name, data, 0o640) }

// Sync implements FS. It does not use vfs, which skips the flush of a directory on Windows.
func (osFS) Sync(name string) error { return platform.Sync(name) }

// CopyFile implements FS.
func (osFS) CopyFile(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o640)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}

// CopyOwner changes the owner of every file in the directory tree to the owner of the directory
// model. It changes nothing unless the process runs as root, and nothing in a file system without
// owners.
func CopyOwner(disk FS, model, tree string) error {
	info, err := disk.Stat(model)
	if err != nil || os.Geteuid() != 0 {
		return err
	}
	uid, gid, ok := platform.Owner(info)
	if !ok {
		return nil
	}
	return walk(disk, tree, func(path string, _ bool) error { return os.Lchown(path, uid, gid) })
}

func exists(disk FS, path string) bool {
	_, err := disk.Stat(path)
	return err == nil
}

// mkdir creates a directory that must not exist yet.
func mkdir(disk FS, dir string, perm fs.FileMode) error {
	if _, err := disk.Lstat(dir); err == nil {
		return &fs.PathError{Op: "mkdir", Path: dir, Err: fs.ErrExist}
	}
	return disk.MkdirAll(dir, perm)
}

// keepPrivate closes an old store to other users. It keeps a copy of the node's key, and no start corrects it again.
func keepPrivate(fsys FS, dir string) error { return disk.KeepPrivate(fsys, dir) }

// list returns the sorted names in a directory.
func list(disk FS, dir string) ([]string, error) {
	names, err := disk.List(dir)
	slices.Sort(names)
	return names, err
}

// walk calls visit for path and for everything below it, parents first. It does not follow symbolic links.
func walk(disk FS, path string, visit func(path string, isDir bool) error) error {
	info, err := disk.Lstat(path)
	if err != nil {
		return err
	}
	if err := visit(path, info.IsDir()); err != nil || !info.IsDir() {
		return err
	}
	names, err := list(disk, path)
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := walk(disk, filepath.Join(path, name), visit); err != nil {
			return err
		}
	}
	return nil
}

// syncTree flushes dir and all files and directories below it.
func syncTree(disk FS, dir string) error {
	return walk(disk, dir, func(path string, _ bool) error { return disk.Sync(path) })
}

// cloneTree copies a file or directory, and follows symbolic links. The index's tables and retained log
// segments never change, so they are hard-linked if possible.
func cloneTree(disk FS, from, to string) error {
	info, err := disk.Stat(from)
	switch {
	case err != nil, filepath.Base(from) == "lost+found": // only root can read it
		return err
	case store.IsImmutable(filepath.Base(from)) && disk.Link(from, to) == nil:
		return nil
	case !info.IsDir():
		return disk.CopyFile(from, to)
	}
	names, err := list(disk, from)
	err = errors.Join(err, disk.MkdirAll(to, 0o750))
	for _, name := range names {
		if err == nil {
			err = cloneTree(disk, filepath.Join(from, name), filepath.Join(to, name))
		}
	}
	return err
}

// cloneData copies the log and the index of a store directory to another directory.
func cloneData(fsys FS, from, to string) error {
	for _, part := range []string{disk.LogDir, disk.StateDir} {
		if part == disk.LogDir && hasOnlyIndex(fsys, from) {
			continue
		}
		if err := cloneTree(fsys, filepath.Join(from, part), filepath.Join(to, part)); err != nil {
			return err
		}
	}
	return nil
}
