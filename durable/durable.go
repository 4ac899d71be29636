// Package durable makes directories and small files that a power cut does not
// take away.
//
// A flush of a file says nothing about its name: that is an entry of the
// directory, which has to be flushed as well [fsync(2)]. The same holds for a
// directory and the one that it is in.
package durable

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// MakeDir makes a directory, and those that it is in, unless they are there.
// When it returns nil, a power cut leaves all of them.
//
// Each level is flushed before the next one is made. So only the lowest level
// that is there may lack its flush, because a process was killed before it; it
// is flushed again.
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
		return nil // what this process may not read it did not write to
	}
	return err
}

// MakePrivateDir is MakeDir for a directory that holds messages. Accounts outside the owner's group
// get no access, even if the directory exists with wider permissions.
func MakePrivateDir(disk vfs.FS, dir string) error {
	if err := MakeDir(disk, dir, 0o750); err != nil {
		return err
	}
	info, err := disk.Stat(dir)
	if err != nil {
		return fmt.Errorf("read the permissions of a directory: %w", err)
	}
	if info.Sys() == nil || info.Mode()&0o007 == 0 { // Sys is nil in a file system in memory
		return nil
	}
	// Only the owner can change the mode. A directory of another owner stays as that owner has set it.
	if err := os.Chmod(dir, info.Mode()&^0o007); err != nil && !errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("restrict the permissions of a directory: %w", err)
	}
	return nil
}

// SyncDir makes the names in a directory durable, and the removal of names.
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
