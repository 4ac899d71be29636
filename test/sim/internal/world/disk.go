package world

import (
	"math/rand/v2"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/internal/storage/wal"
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

// mount puts the faults in front of the host's files.
func (d *disk) mount(files vfs.FS) *disk {
	d.FS = errorfs.Wrap(files, errorfs.InjectorFunc(d.before))
	return d
}

// before delays or fails an operation.
func (d *disk) before(op errorfs.Op) error {
	switch op.Kind {
	case errorfs.OpCreate, errorfs.OpLink, errorfs.OpMkdirAll, errorfs.OpFileWrite, errorfs.OpFileWriteAt, errorfs.OpFilePreallocate:
		return d.write(true)
	case errorfs.OpReuseForWrite, errorfs.OpRename, errorfs.OpRemoveAll:
		return d.write(false)
	case errorfs.OpFileSync, errorfs.OpFileSyncData:
		time.Sleep(d.slow + time.Duration(d.rng.Int64N(int64(d.maxFlushTime)+1)))
		if err := d.write(false); err != nil {
			return err
		}
		d.story.event('f', d.host)
	case errorfs.OpOpen:
		if strings.Contains(op.Path, "/staging/") {
			time.Sleep(d.fileReadTime)
		}
	}
	return nil
}

// ReuseForWrite adds the faults to the file, which errorfs does not.
func (d *disk) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := d.FS.ReuseForWrite(from, to, c)
	if err != nil {
		return nil, err
	}
	return errorfs.WrapFile(f, errorfs.InjectorFunc(d.before)), nil
}

func (d *disk) Link(from, to string) error {
	err := d.FS.Link(from, to)
	if err == nil && strings.HasSuffix(from, ".wal") && strings.HasSuffix(to, wal.LinkExt) {
		d.story.count(WordSegments)
	}
	return err
}

func (d *disk) Remove(name string) error {
	if err := d.write(false); err != nil {
		return err
	}
	if d.busy > 0 && strings.HasSuffix(name, ".wal") {
		d.busy--
		return &os.PathError{Op: "remove", Path: name, Err: syscall.EBUSY}
	}
	return d.Unwrap().Remove(name) // errorfs would hide that a file is missing
}

// sizeOf returns the total size of the files below a directory.
func sizeOf(fs vfs.FS, dir string) (size int64) {
	for _, name := range filesOf(fs, dir) {
		if s, err := fs.Stat(name); err == nil {
			size += s.Size()
		}
	}
	return size
}
