// Package faultfs is a file system that injects disk faults into a real process. It can return I/O
// errors, run out of space, hang, be slow, and lose unflushed data in a simulated power cut.
//
// Every operation is applied to the real files immediately. In addition, the FS tracks the changes
// that are not durable yet:
//
//   - For each directory, it tracks the current entries and the entries at the last flush. A
//     removed file that still has a flushed entry is kept in a stash directory.
//   - For each file, it tracks the flushed length and the previous content of the bytes that were
//     overwritten since the last flush.
//
// [FS.Cut] blocks all operations and undoes the unflushed changes. The caller then kills the
// process. No operation completes between the cut and the kill, so other processes observe a real
// power cut. The tracking state is in the process's memory. A plain SIGKILL therefore keeps all
// written data, as on a real machine, and data written before the last start counts as flushed.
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

// An FS wraps the real file system and injects faults. A power cut affects only the files below its
// root.
type FS struct {
	vfs.FS
	root     string
	stashDir string
	fault    fault
	gate     sync.RWMutex // read-locked by every operation; write-locked permanently by Cut

	mu struct {
		sync.Mutex
		top           *inode
		stashed       int       // number of files stashed so far
		lastWriteBack time.Time // time of the last scan by writeBack
	}
}

var _ vfs.FS = (*FS)(nil)

// New returns a file system for a process whose files are in root, which must be an existing
// directory. Existing files count as flushed. The stash directory for removed files is root +
// ".attic".
func New(root string) (*FS, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return nil, err
	}
	f := &FS{FS: vfs.Default, root: root, stashDir: root + ".attic"}
	if err := os.RemoveAll(f.stashDir); err != nil {
		return nil, fmt.Errorf("clear the stash directory: %w", err)
	}
	if err := os.Mkdir(f.stashDir, 0o755); err != nil {
		return nil, fmt.Errorf("create the stash directory: %w", err)
	}
	f.mu.top, f.mu.lastWriteBack = newDir(), time.Now()
	if err := scan(root, f.mu.top, map[uint64]*inode{}); err != nil {
		return nil, fmt.Errorf("scan the existing files: %w", err)
	}
	return f, nil
}

// Unwrap returns the underlying file system.
func (f *FS) Unwrap() vfs.FS { return f.FS }

// find returns the parent directory of path, the base name, and the inode, which is nil if the
// entry does not exist. ok is false if path is outside the root or its parent is not tracked. The
// caller must hold f.mu.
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

// stashIfNeeded is called before path is removed or replaced. It stashes the file if path is its
// last link and a durable directory entry still refers to it.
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

// OpenDir opens a directory so that it can be flushed.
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

// GetDiskUsage returns the disk usage. It reports no available space while the fault mode prevents
// files from growing.
func (f *FS) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	u, err := f.FS.GetDiskUsage(path)
	if f.injectFault(extend, path) != nil {
		u.AvailBytes = 0
	}
	return u, err
}

// Lock locks a file, creating it if necessary.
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

// List returns the names in a directory.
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
