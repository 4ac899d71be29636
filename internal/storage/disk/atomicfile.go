package disk

import (
	"errors"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// TempSuffix is appended to a file's name to form the name of its temporary file.
const TempSuffix = ".tmp"

// ReplaceFile writes data to the file name in dir. It writes a temporary file,
// flushes it, renames it to name, and flushes dir. After a power cut the file
// has either its old or its new contents. If Replace returns nil, the new
// contents are durable.
//
// After an error the temporary file may remain; the next call overwrites it.
// Calls for the same file must not run concurrently.
func ReplaceFile(fs vfs.FS, dir, name string, data []byte, category vfs.DiskWriteCategory) error {
	f, err := fs.Create(fs.PathJoin(dir, name+TempSuffix), category)
	if err != nil {
		return err
	}
	return commit(fs, f, dir, name, data)
}

// ReplaceSecret is ReplaceFile for a file that only its owner may read, whatever the umask and the mode of dir.
func ReplaceSecret(fs vfs.FS, dir, name string, data []byte, category vfs.DiskWriteCategory) error {
	if fs != vfs.Default { // a test's file system
		return ReplaceFile(fs, dir, name, data, category)
	}
	// Create takes no mode, and a later chmod would not stop a reader who has opened the file meanwhile.
	temp := fs.PathJoin(dir, name+TempSuffix)
	if err := os.RemoveAll(temp); err != nil {
		return err
	}
	empty, err := os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err := empty.Close(); err != nil {
		return err
	}
	f, err := fs.OpenReadWrite(temp, category)
	if err != nil {
		return err
	}
	return commit(fs, f, dir, name, data)
}

// commit writes data to f, the temporary file of name, and renames it.
func commit(fs vfs.FS, f vfs.File, dir, name string, data []byte) error {
	_, err := f.Write(data)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := fs.Rename(fs.PathJoin(dir, name+TempSuffix), fs.PathJoin(dir, name)); err != nil {
		return err
	}
	return SyncDir(fs, dir)
}
