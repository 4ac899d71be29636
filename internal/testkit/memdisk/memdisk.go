// Package memdisk is a disk in memory that can lose, at a power cut, everything
// that was not flushed: content, new names, and also the removal of names.
//
// Content is kept in pages, as a kernel does. A write makes a page dirty, and a
// flush writes the dirty ones. A flush that fails leaves them clean although the
// disk lacks them: no later flush writes them, and only a new write changes that.
//
// A name is an entry of a directory. [FS.Cut] knows two kinds of disks. One writes
// entries in any order, and a flush of a directory is all that counts. The other
// has a journal of names, as ext4 and XFS do: each flush, of whatever file, also
// writes every change of a name before it. So a removal may be durable before
// older content is.
package memdisk

import (
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// An FS is a process's view of a disk. It may be used by any goroutine.
type FS struct {
	*disk
	faults errorfs.Injector // asked before each operation; nil for none
}

var _ vfs.FS = (*FS)(nil)

type disk struct {
	mu      sync.Mutex
	root    *inode
	changes []*change // of names, whose directories were not flushed since
	ordered int       // how many of them a journal has written
	locked  map[string]bool
	usage   vfs.DiskUsage
}

// A change is what became of one name in a directory.
type change struct {
	dir     *inode
	name    string
	to      *inode  // nil: the name was removed
	moved   *change // where the removed name went to, when it was renamed
	durable bool    // on the disk: by a flush, or by the luck of a power cut
}

// New returns an empty disk.
func New() *FS {
	return &FS{disk: &disk{root: newDir(), locked: map[string]bool{}}}
}

// ErrKilled is what each operation of a process returns that was killed: it does
// nothing any more.
var ErrKilled = errors.New("the process was killed")

// WithFaults returns another view of the disk. An error of the injector takes the
// place of an operation. A flush that fails so loses what it was for, but for
// ErrKilled.
func (f *FS) WithFaults(i errorfs.Injector) *FS { return &FS{f.disk, i} }

func (f *FS) injectFault(k errorfs.OpKind, name string, at int64) error {
	if f.faults == nil {
		return nil
	}
	return f.faults.MaybeError(errorfs.Op{Kind: k, Path: name, Offset: at})
}

// admit asks for an error and takes the lock, which the caller releases.
func (f *FS) admit(k errorfs.OpKind, name string) error {
	if err := f.injectFault(k, name, 0); err != nil {
		return err
	}
	f.mu.Lock()
	return nil
}

// find returns the directory that a name is in, and what has the name: nil if
// nothing does. The root is in itself, by the name "".
func (d *disk) find(name string) (dir *inode, base string, n *inode, err error) {
	name = strings.Trim(path.Clean("/"+name), "/")
	if name == "" {
		return d.root, "", d.root, nil
	}
	words := strings.Split(name, "/")
	dir = d.root
	for _, w := range words[:len(words)-1] {
		switch dir = dir.names[w]; {
		case dir == nil:
			return nil, "", nil, &os.PathError{Op: "find", Path: name, Err: syscall.ENOENT}
		case !dir.isDir():
			return nil, "", nil, &os.PathError{Op: "find", Path: name, Err: syscall.ENOTDIR}
		}
	}
	base = words[len(words)-1]
	return dir, base, dir.names[base], nil
}

// existing returns what has a name.
func (d *disk) existing(op, name string) (dir *inode, base string, n *inode, err error) {
	dir, base, n, err = d.find(name)
	if err == nil && n == nil {
		err = &os.PathError{Op: op, Path: name, Err: syscall.ENOENT}
	}
	return dir, base, n, err
}

// set makes a name lead to n, nil to nowhere.
func (d *disk) set(dir *inode, name string, n *inode) *change {
	if n == nil {
		delete(dir.names, name)
	} else {
		dir.names[name] = n
	}
	c := &change{dir: dir, name: name, to: n}
	d.changes = append(d.changes, c)
	return c
}

// flushed notes a flush of a directory, or of a file if dir is nil.
func (d *disk) flushed(dir *inode) {
	if dir != nil {
		dir.durable = maps.Clone(dir.names)
		d.changes = slices.DeleteFunc(d.changes, func(c *change) bool {
			c.durable = c.durable || c.dir == dir
			return c.dir == dir
		})
	}
	d.ordered = len(d.changes)
}

// Create makes a new file in place of one that may be there.
func (f *FS) Create(name string, _ vfs.DiskWriteCategory) (vfs.File, error) {
	if err := f.admit(errorfs.OpCreate, name); err != nil {
		return nil, err
	}
	defer f.mu.Unlock()
	return f.create(name)
}

func (f *FS) create(name string) (vfs.File, error) {
	dir, base, old, err := f.find(name)
	if err != nil {
		return nil, err
	}
	if old != nil && old.isDir() {
		return nil, &os.PathError{Op: "create", Path: name, Err: syscall.EISDIR}
	}
	n := &inode{}
	f.set(dir, base, n)
	return f.opened(name, n), nil
}

func (f *FS) opened(name string, n *inode) *file { return &file{fs: f, name: name, n: n} }

// Open opens a file for reading.
func (f *FS) Open(name string, _ ...vfs.OpenOption) (vfs.File, error) {
	return f.open(errorfs.OpOpen, name)
}

// OpenDir opens a directory, to flush it.
func (f *FS) OpenDir(name string) (vfs.File, error) { return f.open(errorfs.OpOpenDir, name) }

func (f *FS) open(k errorfs.OpKind, name string) (vfs.File, error) {
	if err := f.admit(k, name); err != nil {
		return nil, err
	}
	defer f.mu.Unlock()
	_, _, n, err := f.existing("open", name)
	if err != nil {
		return nil, err
	}
	return f.opened(name, n), nil
}

// OpenReadWrite opens a file, and makes it if there is none.
func (f *FS) OpenReadWrite(name string, _ vfs.DiskWriteCategory, _ ...vfs.OpenOption) (vfs.File, error) {
	if err := f.admit(errorfs.OpOpen, name); err != nil {
		return nil, err
	}
	defer f.mu.Unlock()
	_, _, n, err := f.find(name)
	if err != nil {
		return nil, err
	}
	if n == nil {
		return f.create(name)
	}
	return f.opened(name, n), nil
}

// Link gives a file another name.
func (f *FS) Link(from, to string) error {
	if err := f.admit(errorfs.OpLink, from); err != nil {
		return err
	}
	defer f.mu.Unlock()
	_, _, n, err := f.existing("link", from)
	if err != nil {
		return err
	}
	dir, base, existing, err := f.find(to)
	if err == nil && existing != nil {
		err = &os.LinkError{Op: "link", Old: from, New: to, Err: syscall.EEXIST}
	}
	if err != nil {
		return err
	}
	f.set(dir, base, n)
	return nil
}

// Rename gives a file or a directory another name, and takes that from what had it.
func (f *FS) Rename(from, to string) error {
	if err := f.admit(errorfs.OpRename, from); err != nil {
		return err
	}
	defer f.mu.Unlock()
	return f.rename(from, to)
}

func (f *FS) rename(from, to string) error {
	source, old, n, err := f.existing("rename", from)
	if err != nil {
		return err
	}
	dir, base, existing, err := f.find(to)
	switch {
	case err != nil:
		return err
	case existing == n: // two names of one file both stay [rename(2)]
		return nil
	case existing != nil && len(existing.names) > 0:
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: syscall.ENOTEMPTY}
	}
	added := f.set(dir, base, n)
	f.set(source, old, nil).moved = added
	return nil
}

// ReuseForWrite renames a file and opens it to be written over.
func (f *FS) ReuseForWrite(from, to string, _ vfs.DiskWriteCategory) (vfs.File, error) {
	if err := f.admit(errorfs.OpReuseForWrite, from); err != nil {
		return nil, err
	}
	defer f.mu.Unlock()
	if err := f.rename(from, to); err != nil {
		return nil, err
	}
	_, _, n, err := f.existing("open", to)
	if err != nil {
		return nil, err
	}
	return f.opened(to, n), nil
}

// Remove removes a file or an empty directory.
func (f *FS) Remove(name string) error {
	if err := f.admit(errorfs.OpRemove, name); err != nil {
		return err
	}
	defer f.mu.Unlock()
	dir, base, n, err := f.existing("remove", name)
	if err == nil && len(n.names) > 0 {
		err = &os.PathError{Op: "remove", Path: name, Err: syscall.ENOTEMPTY}
	}
	if err != nil {
		return err
	}
	f.set(dir, base, nil)
	return nil
}

// RemoveAll removes a file, or a directory and all that is in it.
func (f *FS) RemoveAll(name string) error {
	if err := f.admit(errorfs.OpRemoveAll, name); err != nil {
		return err
	}
	defer f.mu.Unlock()
	dir, base, n, err := f.find(name)
	if errors.Is(err, fs.ErrNotExist) || err == nil && n == nil {
		return nil
	}
	if err != nil {
		return err
	}
	f.clear(n)
	f.set(dir, base, nil)
	return nil
}

// clear removes what is in a directory, one entry after the other: a power cut
// may come between any two.
func (f *FS) clear(dir *inode) {
	for _, name := range slices.Sorted(maps.Keys(dir.names)) {
		f.clear(dir.names[name])
		f.set(dir, name, nil)
	}
}

// MkdirAll makes a directory and those that it is in.
func (f *FS) MkdirAll(name string, _ os.FileMode) error {
	if err := f.admit(errorfs.OpMkdirAll, name); err != nil {
		return err
	}
	defer f.mu.Unlock()
	dir := f.root
	for _, w := range strings.Split(strings.Trim(path.Clean("/"+name), "/"), "/") {
		if w == "" {
			return nil // the root
		}
		n := dir.names[w]
		if n == nil {
			n = newDir()
			f.set(dir, w, n)
		} else if !n.isDir() {
			return &os.PathError{Op: "mkdir", Path: name, Err: syscall.ENOTDIR}
		}
		dir = n
	}
	return nil
}

// Lock locks a file, which is made if need be.
func (f *FS) Lock(name string) (io.Closer, error) {
	if err := f.admit(errorfs.OpLock, name); err != nil {
		return nil, err
	}
	defer f.mu.Unlock()
	if f.locked[name] {
		return nil, &os.PathError{Op: "lock", Path: name, Err: syscall.EAGAIN}
	}
	if _, _, n, err := f.find(name); err != nil {
		return nil, err
	} else if n == nil {
		if _, err := f.create(name); err != nil {
			return nil, err
		}
	}
	f.locked[name] = true
	return &lock{f.disk, name}, nil
}

type lock struct {
	disk *disk
	name string
}

func (l *lock) Close() error {
	l.disk.mu.Lock()
	defer l.disk.mu.Unlock()
	if l.name != "" {
		delete(l.disk.locked, l.name)
		l.name = ""
	}
	return nil
}

// List returns the names in a directory.
func (f *FS) List(name string) ([]string, error) {
	if err := f.admit(errorfs.OpList, name); err != nil {
		return nil, err
	}
	defer f.mu.Unlock()
	_, _, n, err := f.existing("list", name)
	if err == nil && !n.isDir() {
		err = &os.PathError{Op: "list", Path: name, Err: syscall.ENOTDIR}
	}
	if err != nil {
		return nil, err
	}
	return slices.Sorted(maps.Keys(n.names)), nil
}

// Stat describes a file.
func (f *FS) Stat(name string) (vfs.FileInfo, error) {
	if err := f.admit(errorfs.OpStat, name); err != nil {
		return nil, err
	}
	defer f.mu.Unlock()
	_, _, n, err := f.existing("stat", name)
	if err != nil {
		return nil, err
	}
	return n.info(name), nil
}

// PathBase returns the last element of a path.
func (*FS) PathBase(p string) string { return path.Base(p) }

// PathJoin joins the elements of a path.
func (*FS) PathJoin(elem ...string) string { return path.Join(elem...) }

// PathDir returns all but the last element of a path.
func (*FS) PathDir(p string) string { return path.Dir(p) }

// TestingSetDiskUsage says what GetDiskUsage returns, as that of vfs.MemFS does.
func (f *FS) TestingSetDiskUsage(u vfs.DiskUsage) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.usage = u
}

// GetDiskUsage returns what was set, or vfs.ErrUnsupported.
func (f *FS) GetDiskUsage(name string) (vfs.DiskUsage, error) {
	if err := f.admit(errorfs.OpGetDiskUsage, name); err != nil {
		return vfs.DiskUsage{}, err
	}
	defer f.mu.Unlock()
	if f.usage == (vfs.DiskUsage{}) {
		return f.usage, vfs.ErrUnsupported
	}
	return f.usage, nil
}

// Unwrap returns nil: there is no file system below.
func (*FS) Unwrap() vfs.FS { return nil }

type info struct {
	name string
	size int64
	dir  bool
}

func (n *inode) info(name string) vfs.FileInfo {
	return info{path.Base(name), int64(len(n.data)), n.isDir()}
}

func (i info) Name() string           { return i.name }
func (i info) Size() int64            { return i.size }
func (i info) IsDir() bool            { return i.dir }
func (i info) ModTime() time.Time     { return time.Time{} }
func (i info) Sys() any               { return nil }
func (i info) DeviceID() vfs.DeviceID { return vfs.DeviceID{} }
func (i info) Mode() os.FileMode {
	if i.dir {
		return os.ModeDir | 0o755
	}
	return 0o644
}
