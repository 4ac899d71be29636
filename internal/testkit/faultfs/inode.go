package faultfs

import (
	"maps"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"
)

// An inode is a file or a directory, whatever names it has. FS.mu guards it, but
// for what mu of its own guards.
type inode struct {
	dir         bool
	links       int    // directory entries that programs see it by
	durableRefs int    // flushed entries that name it, and flushes under way that will
	stashPath   string // a name that keeps it, "" if none was needed

	// Of a directory.
	entries       map[string]*inode // as programs see it
	flushed       map[string]*inode // as the disk has it
	lastStarted   int               // flushes begun
	lastCompleted int               // the youngest one that is complete
	dirty         time.Time         // the first change that may not be flushed; zero: none

	mu      sync.Mutex
	content content
}

func newDir() *inode {
	return &inode{dir: true, entries: map[string]*inode{}, flushed: map[string]*inode{}}
}

// set makes name lead to n, nil to nowhere.
func (d *inode) set(name string, n *inode) {
	if old := d.entries[name]; old != nil {
		old.links--
	}
	if n == nil {
		delete(d.entries, name)
	} else {
		d.entries[name] = n
		n.links++
	}
	if d.dirty.IsZero() {
		d.dirty = time.Now()
	}
}

// scan takes over what is in a directory as flushed. seen has the files by the
// number that the real file system gave them, as some have several names.
func scan(path string, d *inode, seen map[uint64]*inode) error {
	entries, err := os.ReadDir(path)
	if err != nil {
		return err
	}
	for _, e := range entries {
		var n *inode
		switch {
		case e.IsDir():
			n = newDir()
			if err := scan(filepath.Join(path, e.Name()), n, seen); err != nil {
				return err
			}
		case e.Type().IsRegular():
			info, err := e.Info()
			if err != nil {
				return err
			}
			ino := info.Sys().(*syscall.Stat_t).Ino
			if n = seen[ino]; n == nil {
				n = &inode{content: content{size: info.Size(), flushed: info.Size()}}
				seen[ino] = n
			}
		default:
			continue // a socket: no power cut brings it back
		}
		d.entries[e.Name()], d.flushed[e.Name()] = n, n
		n.links++
		n.durableRefs++
	}
	return nil
}

// beginFlush notes what a flush of the directory will have written at least.
func (d *inode) beginFlush() (entries map[string]*inode, seq int) {
	for _, n := range d.entries {
		n.durableRefs++ // so that it is kept if its name goes meanwhile
	}
	d.lastStarted++
	d.dirty = time.Time{}
	return maps.Clone(d.entries), d.lastStarted
}

// endFlush makes entries what the disk has, unless the flush failed or a younger
// one was faster.
func (f *FS) endFlush(d *inode, entries map[string]*inode, seq int, err error) {
	if err == nil && seq > d.lastCompleted {
		d.lastCompleted = seq
		entries, d.flushed = d.flushed, entries
	}
	if err != nil && d.dirty.IsZero() {
		d.dirty = time.Now()
	}
	for _, n := range entries {
		f.release(n)
	}
}

// release lets go one entry of the disk. Nobody needs a file any more that has no
// name and is not known to the disk.
func (f *FS) release(n *inode) {
	if n.durableRefs--; n.durableRefs > 0 || n.links > 0 {
		return
	}
	if n.stashPath != "" {
		_ = os.Remove(n.stashPath) // what stays is removed at the next start
		n.stashPath = ""
	}
	for _, c := range n.flushed {
		f.release(c)
	}
	n.flushed = nil
}

// writtenBack is after how long a kernel writes by itself what nobody flushes.
const writeBackDelay = 30 * time.Second

// writeBack flushes the directories that changed long ago, as kernels do: what is
// removed and never flushed would take room in the attic for ever.
func (f *FS) writeBack() {
	if time.Since(f.mu.lastWriteBack) < writeBackDelay {
		return
	}
	f.mu.lastWriteBack = time.Now()
	var walk func(d *inode)
	walk = func(d *inode) {
		if !d.dirty.IsZero() && time.Since(d.dirty) >= writeBackDelay {
			entries, seq := d.beginFlush()
			f.endFlush(d, entries, seq, nil)
		}
		for _, n := range d.entries {
			if n.dir {
				walk(n)
			}
		}
	}
	walk(f.mu.top)
}
