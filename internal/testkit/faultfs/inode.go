package faultfs

import (
	"maps"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"
)

// An inode is a file or a directory, independent of its names. Its own mu guards content, and FS.mu
// guards the other fields.
type inode struct {
	dir         bool
	links       int    // number of current directory entries that refer to the inode
	durableRefs int    // number of flushed entries that refer to it, including flushes in progress
	stashPath   string // link in the stash directory; empty if the file is not stashed

	// The following fields are used for directories only.
	entries       map[string]*inode // entries visible to programs
	flushed       map[string]*inode // durable entries
	lastStarted   int               // sequence number of the last flush that started
	lastCompleted int               // highest sequence number of a completed flush
	dirty         time.Time         // time of the oldest change that may be unflushed; zero if there is none

	mu      sync.Mutex
	content content
}

func newDir() *inode {
	return &inode{dir: true, entries: map[string]*inode{}, flushed: map[string]*inode{}}
}

// set points the directory entry name to n. If n is nil, it removes the entry.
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

// scan records the existing contents of a directory as flushed. seen maps real inode numbers to
// files, so that hard links share one inode.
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
			continue // for example a socket, which a power cut does not restore
		}
		d.entries[e.Name()], d.flushed[e.Name()] = n, n
		n.links++
		n.durableRefs++
	}
	return nil
}

// beginFlush returns the entries that a directory flush starting now will make durable, and the
// flush's sequence number.
func (d *inode) beginFlush() (entries map[string]*inode, seq int) {
	for _, n := range d.entries {
		n.durableRefs++ // keeps the file if it is removed during the flush
	}
	d.lastStarted++
	d.dirty = time.Time{}
	return maps.Clone(d.entries), d.lastStarted
}

// endFlush makes entries the durable state of d, unless the flush failed or a later flush completed
// first.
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

// release drops one durable reference to n. An inode without links and durable references is
// removed from the stash.
func (f *FS) release(n *inode) {
	if n.durableRefs--; n.durableRefs > 0 || n.links > 0 {
		return
	}
	if n.stashPath != "" {
		_ = os.Remove(n.stashPath) // New removes any leftover at the next start
		n.stashPath = ""
	}
	for _, c := range n.flushed {
		f.release(c)
	}
	n.flushed = nil
}

// writeBackDelay is the age at which the kernel writes back unflushed changes.
const writeBackDelay = 30 * time.Second

// writeBack flushes directories whose changes are older than writeBackDelay, as the kernel does.
// Otherwise a file whose removal is never flushed would stay in the stash forever.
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
