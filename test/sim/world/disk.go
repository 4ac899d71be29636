package world

import (
	"math/rand/v2"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/wal"
)

// A disk is one process's view of its host's disk: an in-memory file system that tracks flushed
// data. Flushes take virtual time, and faults can be switched on and off.
type disk struct {
	vfs.FS
	story *Story
	host  uint64
	rng   *rand.Rand

	maxFlushTime time.Duration // upper bound of a normal flush
	slow         time.Duration // added to each flush
	failing      bool          // all writes return EIO
	full         bool          // writes that need space return ENOSPC
	unblock      chan struct{} // if not nil, all writes block until it is closed
	busy         int           // number of log segment removals that will fail
	fileReadTime time.Duration // time to open a file of a snapshot
	faulted      bool          // an operation has failed or hung since the process started
}

func (d *disk) hang() {
	if d.unblock == nil {
		d.unblock = make(chan struct{})
	}
}

// heal ends all faults. It does not undo their effects on the process.
func (d *disk) heal() {
	if d.unblock != nil {
		close(d.unblock)
		d.unblock = nil
	}
	d.slow, d.failing, d.full = 0, false, false
}

// write applies the current faults before a modification. grows means that the modification needs
// space.
func (d *disk) write(grows bool) error {
	for d.unblock != nil {
		d.faulted = true
		<-d.unblock
	}
	switch {
	case d.failing:
		d.faulted = true
		return syscall.EIO
	case d.full && grows:
		d.faulted = true
		return syscall.ENOSPC
	}
	return nil
}

func (d *disk) flush(f func() error) error {
	if t := d.slow + time.Duration(d.rng.Int64N(int64(d.maxFlushTime)+1)); t > 0 {
		time.Sleep(t)
	}
	if err := d.write(false); err != nil {
		return err
	}
	d.story.event('f', d.host)
	return f()
}

func (d *disk) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return file{f, d}, nil
}

func (d *disk) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := d.write(true); err != nil {
		return nil, &os.PathError{Op: "create", Path: name, Err: err}
	}
	return d.wrap(d.FS.Create(name, c))
}

func (d *disk) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	return d.wrap(d.FS.OpenReadWrite(name, c, o...))
}

func (d *disk) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	if strings.Contains(name, "/staging/") {
		time.Sleep(d.fileReadTime)
	}
	return d.wrap(d.FS.Open(name, o...))
}
func (d *disk) OpenDir(name string) (vfs.File, error) { return d.wrap(d.FS.OpenDir(name)) }

func (d *disk) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := d.write(false); err != nil {
		return nil, err
	}
	return d.wrap(d.FS.ReuseForWrite(from, to, c))
}

func (d *disk) Link(from, to string) error {
	if err := d.write(true); err != nil {
		return err
	}
	err := d.FS.Link(from, to)
	if err == nil && strings.HasSuffix(from, ".wal") && strings.HasSuffix(to, wal.LinkExt) {
		d.story.count(WordSegments)
	}
	return err
}

func (d *disk) Rename(from, to string) error {
	if err := d.write(false); err != nil {
		return err
	}
	return d.FS.Rename(from, to)
}

func (d *disk) Remove(name string) error {
	if err := d.write(false); err != nil {
		return err
	}
	if d.busy > 0 && strings.HasSuffix(name, ".wal") {
		d.busy--
		return &os.PathError{Op: "remove", Path: name, Err: syscall.EBUSY}
	}
	return d.FS.Remove(name)
}

func (d *disk) RemoveAll(name string) error {
	if err := d.write(false); err != nil {
		return err
	}
	return d.FS.RemoveAll(name)
}

func (d *disk) MkdirAll(dir string, perm os.FileMode) error {
	if err := d.write(true); err != nil {
		return err
	}
	return d.FS.MkdirAll(dir, perm)
}

func (d *disk) Unwrap() vfs.FS { return d.FS }

// A file is an open file of a disk, subject to the disk's faults.
type file struct {
	vfs.File
	d *disk
}

func (f file) Write(b []byte) (int, error) {
	if err := f.d.write(true); err != nil {
		return 0, err
	}
	return f.File.Write(b)
}

func (f file) WriteAt(b []byte, off int64) (int, error) {
	if err := f.d.write(true); err != nil {
		return 0, err
	}
	return f.File.WriteAt(b, off)
}

func (f file) Preallocate(off, n int64) error {
	if err := f.d.write(true); err != nil {
		return err
	}
	return f.File.Preallocate(off, n)
}

func (f file) Sync() error     { return f.d.flush(f.File.Sync) }
func (f file) SyncData() error { return f.d.flush(f.File.SyncData) }

// sizeOf returns the total size of the files below a directory.
func sizeOf(fs vfs.FS, dir string) (size int64) {
	for _, name := range filesOf(fs, dir) {
		if s, err := fs.Stat(name); err == nil {
			size += s.Size()
		}
	}
	return size
}
