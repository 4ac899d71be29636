// Package memdisk is an in-memory disk that simulates power cuts. A power cut can lose any
// unflushed change: file content, new directory entries and removals.
//
// File content is kept in pages, as in the kernel's page cache. A write makes a page dirty, and a
// flush writes the dirty pages. A failed flush marks the pages clean without writing them. Later
// flushes skip those pages until they are written again.
//
// [FS.Cut] simulates two kinds of file system. In the first, directory changes reach the disk in
// any order, and only a flush of the directory guarantees them. The second journals directory
// changes, as ext4 and XFS do: a flush of any file also makes all earlier directory changes
// durable. A removal can therefore become durable before file content that was written earlier.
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

// An FS is a process's view of a disk. It is safe for concurrent use.
type FS struct {
	*disk
	faults errorfs.Injector // consulted before each operation; may be nil
}

var _ vfs.FS = (*FS)(nil)

type disk struct {
	mu      sync.Mutex
	root    *inode
	changes []*change // directory changes whose directory has not been flushed yet
	ordered int       // number of leading changes that a journal would have made durable
	locked  map[string]bool
	usage   vfs.DiskUsage
}

// A change is the creation, replacement or removal of one directory entry.
type change struct {
	dir     *inode
	name    string
	to      *inode  // nil if the entry was removed
	moved   *change // for the removal half of a rename, the change that added the new name
	durable bool    // the change's directory has been flushed
}

// New returns an empty disk.
func New() *FS {
	return &FS{disk: &disk{root: newDir(), locked: map[string]bool{}}}
}

// ErrKilled is the error that an injector returns to simulate a killed process. The operation has
// no effect.
var ErrKilled = errors.New("the process was killed")

// WithFaults returns another view of the same disk that consults i before each operation. If i
// returns an error, the operation fails with that error. A failed flush loses the file's dirty
// pages, unless the error is ErrKilled.
func (f *FS) WithFaults(i errorfs.Injector) *FS { return &FS{f.disk, i} }

func (f *FS) injectFault(k errorfs.OpKind, name string, at int64) error {
	if f.faults == nil {
		return nil
	}
	return f.faults.MaybeError(errorfs.Op{Kind: k, Path: name, Offset: at})
}

// admit returns an injected error if there is one. Otherwise it locks f.mu, which the caller must
// unlock.
func (f *FS) admit(k errorfs.OpKind, name string) error {
	if err := f.injectFault(k, name, 0); err != nil {
		return err
	}
	f.mu.Lock()
	return nil
}

// find returns the parent directory of a path, the base name, and the inode, which is nil if the
// entry does not exist. The root is its own parent and has the base name "".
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

// existing is like find but returns ENOENT if the entry does not exist.
func (d *disk) existing(op, name string) (dir *inode, base string, n *inode, err error) {
	dir, base, n, err = d.find(name)
	if err == nil && n == nil {
		err = &os.PathError{Op: op, Path: name, Err: syscall.ENOENT}
	}
	return dir, base, n, err
}

// set points a directory entry to n and records the change. If n is nil, it removes the entry.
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

// flushed records a flush of a directory, or of a file if dir is nil.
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

// Create creates a file, replacing any existing file.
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

// OpenDir opens a directory so that it can be flushed.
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

// OpenReadWrite opens a file, creating it if necessary.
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

// Link creates a hard link.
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

// Rename renames a file or a directory, replacing any existing target.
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
	case existing == n: // if both names refer to the same file, both remain [rename(2)]
		return nil
	case existing != nil && len(existing.names) > 0:
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: syscall.ENOTEMPTY}
	}
	added := f.set(dir, base, n)
	f.set(source, old, nil).moved = added
	return nil
}

// ReuseForWrite renames a file and opens it for overwriting.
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

// RemoveAll removes a file, or a directory and its contents.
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

// clear removes the contents of a directory. Each removal is a separate change, so a power cut may
// keep only some of them.
func (f *FS) clear(dir *inode) {
	for _, name := range slices.Sorted(maps.Keys(dir.names)) {
		f.clear(dir.names[name])
		f.set(dir, name, nil)
	}
}

// MkdirAll creates a directory and any missing parents.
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

// Lock locks a file, creating it if necessary.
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

// TestingSetDiskUsage sets the result of GetDiskUsage, like the method of vfs.MemFS with the same
// name.
func (f *FS) TestingSetDiskUsage(u vfs.DiskUsage) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.usage = u
}

// GetDiskUsage returns the value set by TestingSetDiskUsage, or vfs.ErrUnsupported if none was set.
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

// Unwrap returns nil because there is no underlying file system.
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
