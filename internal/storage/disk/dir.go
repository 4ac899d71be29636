// Package disk writes directories and small files so that they survive a power cut. It also reports
// free disk space, and names the parts of a store directory.
//
// Flushing a file does not make its name durable. The name is an entry in the directory, which must
// be flushed too [fsync(2)]. The same applies to a directory and its parent.
package disk

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/base/platform"
)

// MakeDir creates dir and any missing parents. If it returns nil, all of them survive a power cut.
// MakeDir makes each directory durable before it creates the next one. If an earlier process was
// killed during MakeDir, only the deepest existing directory may not be durable yet, so MakeDir
// flushes that directory's entry again.
func MakeDir(disk vfs.FS, dir string, perm os.FileMode) error {
	parent := disk.PathDir(dir)
	_, err := disk.Stat(dir)
	existed := !errors.Is(err, fs.ErrNotExist)
	if !existed && parent != dir {
		if err := MakeDir(disk, parent, perm); err != nil {
			return err
		}
	}
	if err := disk.MkdirAll(dir, perm); err != nil {
		return fmt.Errorf("make directory: %w", err)
	}
	err = SyncDir(disk, parent)
	if existed && errors.Is(err, fs.ErrPermission) {
		return nil // this process cannot read the parent, so it did not create dir there
	}
	return err
}

// MakePrivateDir is MakeDir for a directory that holds messages. Accounts outside the owner's group
// get no access, even if the directory exists with wider permissions.
func MakePrivateDir(disk vfs.FS, dir string) error {
	if err := MakeDir(disk, dir, 0o750); err != nil {
		return err
	}
	return KeepPrivate(disk, dir)
}

// KeepPrivate closes a directory to the accounts outside the owner's group.
func KeepPrivate(disk vfs.FS, dir string) error { return restrict(disk, dir, 0o007) }

// KeepSecret leaves only the owner's access to a file, which need not exist.
func KeepSecret(disk vfs.FS, path string) error { return restrict(disk, path, 0o077) }

// restrict removes permission bits where this process can. The mode stays if the path belongs to another user, or if its
// file system is read-only or has no modes. A sticky directory, such as /tmp, stays open to the users who share it.
func restrict(disk vfs.FS, path string, bits fs.FileMode) error {
	info, err := disk.Stat(path)
	if err == nil {
		isInMemory, isShared := info.Sys() == nil, info.Mode()&fs.ModeSticky != 0
		if isInMemory || isShared || info.Mode()&bits == 0 {
			return nil
		}
		err = os.Chmod(path, info.Mode()&^bits)
	}
	harmless := []error{nil, fs.ErrNotExist, fs.ErrPermission, errors.ErrUnsupported, syscall.EROFS}
	if slices.ContainsFunc(harmless, func(kind error) bool { return errors.Is(err, kind) }) {
		return nil
	}
	return fmt.Errorf("restrict the permissions: %w", err)
}

// Lock is disk.Lock for a command that examines a stopped node's store. If root runs the command,
// a new lock file gets the owner of its directory. The node could not start otherwise.
func Lock(disk vfs.FS, name string) (io.Closer, error) {
	_, missing := os.Lstat(name)
	lock, err := disk.Lock(name)
	if err != nil || missing == nil || os.Geteuid() != 0 {
		return lock, err
	}
	if dir, err := disk.Stat(disk.PathDir(name)); err == nil {
		if uid, gid, ok := platform.Owner(dir); ok && uid != 0 {
			_ = os.Lchown(name, uid, gid) // some file systems refuse, and the lock is valid anyway
		}
	}
	return lock, nil
}

// SyncDir flushes dir, which makes the creation, renaming and removal of its entries durable.
func SyncDir(disk vfs.FS, dir string) error {
	d, err := disk.OpenDir(dir)
	if err != nil {
		return fmt.Errorf("open directory to flush it: %w", err)
	}
	if err := errors.Join(d.Sync(), d.Close()); err != nil {
		return fmt.Errorf("flush directory %s: %w", dir, err)
	}
	return nil
}
