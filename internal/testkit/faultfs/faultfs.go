// Package faultfs is a file system for whole processes that suffers what disks
// do: it returns errors, is full, hangs, is slow, and forgets at a power cut
// what was not flushed.
//
// Everything is done to the real files at once. Beside that the FS remembers
// what the disk would still lack:
//
//	names   each directory has the entries that programs see, and those that were
//	        there when the directory was flushed last. A file that has no name any
//	        more, but is named by a flushed directory, is kept in the attic.
//	data    each file has the length that was flushed, and the old content of what
//	        was written over since.
//
// [FS.Cut] holds everything still, undoes what was not flushed, and lets nothing
// go on: the process is killed then. That is a power cut as the rest of the
// world sees it, since no operation ends between the two. The memory is the
// process's own, so a plain SIGKILL leaves all that was written, as it does on a
// real machine; what was written before the last start counts as flushed.
package faultfs

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// An FS is the real file system with faults. Outside of its root it has none.
type FS struct {
	vfs.FS
	root     string
	stashDir string
	fault    fault
	gate     sync.RWMutex // held by every operation; by Cut for good

	mu struct {
		sync.Mutex
		top           *inode
		stashed       int       // files that were put into the attic ever
		lastWriteBack time.Time // when writeBack looked last
	}
}

var _ vfs.FS = (*FS)(nil)

// New gives the file system of a process whose files are in root, a directory
// that exists. What is there is taken as flushed. Files without a name are kept
// in root.attic meanwhile.
func New(root string) (*FS, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return nil, err
	}
	f := &FS{FS: vfs.Default, root: root, stashDir: root + ".attic"}
	if err := os.RemoveAll(f.stashDir); err != nil {
		return nil, fmt.Errorf("empty the attic: %w", err)
	}
	if err := os.Mkdir(f.stashDir, 0o755); err != nil {
		return nil, fmt.Errorf("make the attic: %w", err)
	}
	f.mu.top, f.mu.lastWriteBack = newDir(), time.Now()
	if err := scan(root, f.mu.top, map[uint64]*inode{}); err != nil {
		return nil, fmt.Errorf("look at what is there: %w", err)
	}
	return f, nil
}

// Unwrap gives the file system below.
func (f *FS) Unwrap() vfs.FS { return f.FS }

// find gives the directory that a path is in, its name there, and what has it:
// nil if nothing does. ok is false outside of the root, and where the directory
// is not known. The caller holds mu.
func (f *FS) find(path string) (dir *inode, name string, n *inode, ok bool) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, "", nil, false
	}
	rel, inside := strings.CutPrefix(path, f.root+string(filepath.Separator))
	if !inside {
		return nil, "", nil, false
	}
	words := strings.Split(rel, string(filepath.Separator))
	dir = f.mu.top
	for _, w := range words[:len(words)-1] {
		if dir = dir.entries[w]; dir == nil || !dir.dir {
			return nil, "", nil, false
		}
	}
	name = words[len(words)-1]
	return dir, name, dir.entries[name], true
}

// keep saves a file whose name at path is about to go, if it is its last one
// and the disk still knows the file.
func (f *FS) stashIfNeeded(path string, n *inode) error {
	if n.dir || n.links > 1 || n.durableRefs == 0 || n.stashPath != "" {
		return nil
	}
	return f.stash(path, n)
}

func (f *FS) stash(path string, n *inode) error {
	f.mu.stashed++
	to := filepath.Join(f.stashDir, strconv.Itoa(f.mu.stashed))
	if err := os.Link(path, to); err != nil {
		return err
	}
	n.stashPath = to
	return nil
}

// Open opens a file for reading.
func (f *FS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f.gate.RLock()
	defer f.gate.RUnlock()
	file, err := f.FS.Open(name, opts...)
	if err != nil {
		return nil, err
	}
	return f.wrap(name, file), nil
}

// OpenDir opens a directory, to flush it.
func (f *FS) OpenDir(name string) (vfs.File, error) {
	f.gate.RLock()
	defer f.gate.RUnlock()
	d, err := f.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if abs, err := filepath.Abs(name); err == nil && abs == f.root {
		return &directory{d, f, f.mu.top}, nil
	}
	if _, _, n, _ := f.find(name); n != nil && n.dir {
		return &directory{d, f, n}, nil
	}
	return d, nil
}

func (f *FS) wrap(name string, file vfs.File) vfs.File {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, _, n, _ := f.find(name); n != nil && !n.dir {
		return &handle{File: file, fs: f, n: n}
	}
	return file
}

// GetDiskUsage tells how much room there is: none while the disk is full.
func (f *FS) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	u, err := f.FS.GetDiskUsage(path)
	if f.injectFault(extend, path) != nil {
		u.AvailBytes = 0
	}
	return u, err
}

// Lock locks a file, which is made if need be.
func (f *FS) Lock(name string) (io.Closer, error) {
	if err := f.injectFault(create, name); err != nil {
		return nil, err
	}
	f.gate.RLock()
	defer f.gate.RUnlock()
	l, err := f.FS.Lock(name)
	if err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if dir, base, n, ok := f.find(name); ok && n == nil {
		dir.set(base, &inode{})
	}
	return l, nil
}

// List gives the names in a directory.
func (f *FS) List(dir string) ([]string, error) {
	f.gate.RLock()
	defer f.gate.RUnlock()
	return f.FS.List(dir)
}

// Stat describes a file.
func (f *FS) Stat(name string) (vfs.FileInfo, error) {
	f.gate.RLock()
	defer f.gate.RUnlock()
	return f.FS.Stat(name)
}
