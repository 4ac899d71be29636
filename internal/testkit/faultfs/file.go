package faultfs

import "github.com/cockroachdb/pebble/v2/vfs"

// A handle is an open file.
type handle struct {
	vfs.File
	fs  *FS
	n   *inode
	pos int64 // offset for Read and Write
}

// Read reads at the current offset.
func (h *handle) Read(p []byte) (int, error) {
	h.fs.gate.RLock()
	defer h.fs.gate.RUnlock()
	n, err := h.File.Read(p)
	h.pos += int64(n)
	return n, err
}

// ReadAt reads at an offset.
func (h *handle) ReadAt(p []byte, at int64) (int, error) {
	h.fs.gate.RLock()
	defer h.fs.gate.RUnlock()
	return h.File.ReadAt(p, at)
}

// Write writes at the current offset.
func (h *handle) Write(p []byte) (int, error) {
	n, err := h.write(p, h.pos, func() (int, error) { return h.File.Write(p) })
	h.pos += int64(n)
	return n, err
}

// WriteAt writes at an offset.
func (h *handle) WriteAt(p []byte, at int64) (int, error) {
	return h.write(p, at, func() (int, error) { return h.File.WriteAt(p, at) })
}

func (h *handle) write(p []byte, at int64, do func() (int, error)) (int, error) {
	op := overwrite
	if at+int64(len(p)) > h.n.length() {
		op = extend
	}
	if err := h.fs.injectFault(op, "file"); err != nil {
		return 0, err
	}
	h.fs.gate.RLock()
	defer h.fs.gate.RUnlock()
	if err := h.n.saveOverwritten(h.File, at, int64(len(p))); err != nil {
		return 0, err
	}
	n, err := do()
	h.n.wrote(at + int64(n))
	return n, err
}

// Preallocate reserves disk space.
func (h *handle) Preallocate(at, length int64) error {
	if err := h.fs.injectFault(extend, "file"); err != nil {
		return err
	}
	return h.File.Preallocate(at, length)
}

// Sync flushes the file.
func (h *handle) Sync() error { return h.flush(h.File.Sync) }

// SyncData flushes the file's content.
func (h *handle) SyncData() error { return h.flush(h.File.SyncData) }

// SyncTo starts writeback. It counts as a flush only if the underlying file system reports a full
// sync.
func (h *handle) SyncTo(length int64) (full bool, err error) {
	if err := h.fs.injectFault(flush, "file"); err != nil {
		return false, err
	}
	pieces, size := h.n.pending()
	full, err = h.File.SyncTo(length)
	h.fs.gate.RLock()
	defer h.fs.gate.RUnlock()
	if full && err == nil {
		h.n.endFlush(pieces, size, nil)
	}
	return full, err
}

// flush calls do without holding the gate, so that a power cut can happen during the flush.
func (h *handle) flush(do func() error) error {
	pieces, size := h.n.pending()
	err := h.fs.injectFault(flush, "file")
	if err == nil {
		err = do()
	}
	h.fs.gate.RLock()
	defer h.fs.gate.RUnlock()
	h.n.endFlush(pieces, size, err)
	return err
}

// A directory is an open directory.
type directory struct {
	vfs.File
	fs *FS
	n  *inode
}

// Sync makes the directory's entries durable.
func (d *directory) Sync() error {
	d.fs.gate.RLock()
	d.fs.mu.Lock()
	entries, seq := d.n.beginFlush()
	d.fs.mu.Unlock()
	d.fs.gate.RUnlock()
	err := d.fs.injectFault(flush, "directory")
	if err == nil {
		err = d.File.Sync()
	}
	d.fs.gate.RLock()
	defer d.fs.gate.RUnlock()
	d.fs.mu.Lock()
	defer d.fs.mu.Unlock()
	d.fs.endFlush(d.n, entries, seq, err)
	return err
}

// SyncData is Sync.
func (d *directory) SyncData() error { return d.Sync() }
