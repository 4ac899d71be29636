package faultfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// change injects the current fault for a directory operation, and then calls do with f.mu held.
func (f *FS) change(op operation, path string, do func() error) error {
	if err := f.injectFault(op, path); err != nil {
		return err
	}
	f.gate.RLock()
	defer f.gate.RUnlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.writeBack()
	return do()
}

// Create creates a file, replacing any existing file.
func (f *FS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	var file vfs.File
	err := f.change(create, name, func() error {
		dir, base, old, ok := f.find(name)
		if old != nil {
			if err := f.stashIfNeeded(name, old); err != nil {
				return err
			}
		}
		created, err := f.FS.Create(name, c)
		if err != nil {
			return err
		}
		file = created
		if ok {
			n := &inode{}
			dir.set(base, n)
			file = &handle{File: created, fs: f, n: n}
		}
		return nil
	})
	return file, err
}

// OpenReadWrite opens a file, creating it if necessary.
func (f *FS) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	if _, err := f.Stat(name); errors.Is(err, fs.ErrNotExist) {
		return f.Create(name, c)
	}
	f.gate.RLock()
	defer f.gate.RUnlock()
	file, err := f.FS.OpenReadWrite(name, c, opts...)
	if err != nil {
		return nil, err
	}
	return f.wrap(name, file), nil
}

// Link creates a hard link.
func (f *FS) Link(from, to string) error {
	return f.change(create, to, func() error {
		if err := f.FS.Link(from, to); err != nil {
			return err
		}
		_, _, n, _ := f.find(from)
		if dir, base, _, ok := f.find(to); ok && n != nil {
			dir.set(base, n)
		}
		return nil
	})
}

// Remove removes a file or an empty directory.
func (f *FS) Remove(name string) error {
	return f.change(remove, name, func() error { return f.remove(name) })
}

func (f *FS) remove(name string) error {
	dir, base, n, _ := f.find(name)
	if n != nil {
		if err := f.stashIfNeeded(name, n); err != nil {
			return err
		}
	}
	if err := f.FS.Remove(name); err != nil {
		return err
	}
	if n != nil {
		dir.set(base, nil)
		f.releaseIfUnreferenced(n)
	}
	return nil
}

// releaseIfUnreferenced frees an inode that has no links and no durable references. For a
// directory, this releases its flushed entries.
func (f *FS) releaseIfUnreferenced(n *inode) {
	if n.links == 0 && n.durableRefs == 0 {
		n.durableRefs++
		f.release(n)
	}
}

// RemoveAll removes a file, or a directory and its contents.
func (f *FS) RemoveAll(name string) error {
	return f.change(remove, name, func() error {
		if _, _, n, _ := f.find(name); n != nil {
			if err := f.removeAll(name, n); err != nil {
				return err
			}
		}
		return f.FS.RemoveAll(name) // also remove files that were created without going through the FS
	})
}

func (f *FS) removeAll(name string, n *inode) error {
	for c, child := range n.entries {
		if err := f.removeAll(filepath.Join(name, c), child); err != nil {
			return err
		}
	}
	if err := f.remove(name); err != nil && !errors.Is(err, syscall.ENOTEMPTY) {
		return err
	}
	return nil
}

// Rename renames a file or a directory, replacing any existing target.
func (f *FS) Rename(from, to string) error {
	return f.change(rename, to, func() error {
		source, old, n, _ := f.find(from)
		dir, base, replaced, ok := f.find(to)
		if replaced != nil && replaced != n {
			if err := f.stashIfNeeded(to, replaced); err != nil {
				return err
			}
		}
		if err := f.FS.Rename(from, to); err != nil {
			return err
		}
		if n == nil || !ok || replaced == n { // if both names refer to the same file, both remain [rename(2)]
			return nil
		}
		dir.set(base, n)
		source.set(old, nil)
		if replaced != nil {
			f.releaseIfUnreferenced(replaced)
		}
		return nil
	})
}

// ReuseForWrite renames a file and opens it for overwriting.
func (f *FS) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := f.Rename(from, to); err != nil {
		return nil, err
	}
	return f.OpenReadWrite(to, c)
}

// MkdirAll creates a directory and any missing parents.
func (f *FS) MkdirAll(name string, perm os.FileMode) error {
	if info, err := f.Stat(name); err == nil && info.IsDir() {
		return nil
	}
	return f.change(create, name, func() error {
		if err := f.FS.MkdirAll(name, perm); err != nil {
			return err
		}
		f.trackDirs(name)
		return nil
	})
}

// trackDirs starts tracking a newly created directory and its new parents.
func (f *FS) trackDirs(name string) {
	dir, base, n, ok := f.find(name)
	if !ok {
		up := filepath.Dir(name)
		if up == name || up == f.root {
			return // outside the root
		}
		f.trackDirs(up)
		if dir, base, n, ok = f.find(name); !ok {
			return
		}
	}
	if n == nil {
		dir.set(base, newDir())
	}
}
