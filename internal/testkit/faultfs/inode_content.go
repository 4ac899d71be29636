package faultfs

import "github.com/cockroachdb/pebble/v2/vfs"

// content tracks the changes to a file's content that are not durable yet.
type content struct {
	size        int64    // length visible to programs
	flushed     int64    // durable length
	overwritten []extent // previous content of overwritten durable bytes, oldest write first
	first       int      // sequence number of overwritten[0]; earlier overwrites are flushed
	failed      bool     // a flush failed, so the durable state never advances again
}

// An extent is durable content that has been overwritten.
type extent struct {
	at    int64
	bytes []byte
}

// saveOverwritten saves the durable bytes that a write of length bytes at offset at will replace.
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

// pending returns the number of overwrites and the file length that a flush starting now will make
// durable.
func (n *inode) pending() (pieces int, size int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.content.first + len(n.content.overwritten), n.content.size
}

// endFlush records the result of a flush. After a failed flush the kernel marks the unwritten pages
// clean, so later flushes do not write them.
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
