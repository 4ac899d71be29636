package disk

import (
	"errors"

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
	temp := fs.PathJoin(dir, name+TempSuffix)
	f, err := fs.Create(temp, category)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := fs.Rename(temp, fs.PathJoin(dir, name)); err != nil {
		return err
	}
	return SyncDir(fs, dir)
}
