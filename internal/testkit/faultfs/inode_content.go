package faultfs

import "github.com/cockroachdb/pebble/v2/vfs"

// data is what the disk may lack of a file's content.
type content struct {
	size        int64    // as programs see it
	flushed     int64    // the length that the disk has
	overwritten []extent // of the flushed length, in the order in which it was written over
	first       int      // number of old[0]; those before it have been flushed
	failed      bool     // a flush failed, and what it was for is never written any more
}

// A piece is flushed content that was written over.
type extent struct {
	at    int64
	bytes []byte
}

// save keeps what a write of length bytes at an offset will replace.
func (n *inode) saveOverwritten(file vfs.File, at, length int64) error {
	n.mu.Lock()
	flushed := n.content.flushed
	n.mu.Unlock()
	if at >= flushed {
		return nil
	}
	b := make([]byte, min(length, flushed-at))
	if _, err := file.ReadAt(b, at); err != nil {
		return err
	}
	n.mu.Lock()
	n.content.overwritten = append(n.content.overwritten, extent{at, b})
	n.mu.Unlock()
	return nil
}

func (n *inode) wrote(end int64) {
	n.mu.Lock()
	n.content.size = max(n.content.size, end)
	n.mu.Unlock()
}

func (n *inode) length() int64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.content.size
}

// pending tells what a flush that begins now will have written.
func (n *inode) pending() (pieces int, size int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.content.first + len(n.content.overwritten), n.content.size
}

// settle notes the end of a flush. After one that failed, the kernel takes for
// clean what the disk lacks, so none that follows writes it.
func (n *inode) endFlush(pieces int, size int64, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	d := &n.content
	if err != nil {
		d.failed = true
	}
	if d.failed {
		return
	}
	if done := pieces - d.first; done > 0 {
		clear(d.overwritten[:done])
		if d.overwritten = d.overwritten[done:]; len(d.overwritten) == 0 {
			d.overwritten = nil
		}
		d.first = pieces
	}
	d.flushed = max(d.flushed, size)
}
