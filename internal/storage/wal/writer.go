package wal

import (
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/base/platform"
)

// writer is the writer's view of the newest segment.
type writer struct {
	seg       *segment
	file      vfs.File
	seed      uint32
	end       int64  // offset after the last byte written
	size      int64  // file size; the bytes between end and size are meaningless
	started   int64  // the kernel was asked to write the bytes below this offset
	synced    int64  // all bytes below this offset are durable
	markedEnd int64  // durableEnd of the last mark
	state     State  // last hard state in the segment
	clean     bool   // the segment was closed cleanly and has not been written since
	buf       []byte // encoded records waiting to be written at end
	zeros     []byte
	typical   int64 // moving average of the sizes of the writes
}

const (
	writeChunk       = 1 << 20 // buf is written when it reaches this size
	maxKeptBuf       = 4 << 20 // a larger buf is not reused
	blockSize        = 4096
	maxFillUnit      = 32 << 10  // the most zeros in one call
	earlyWriteback   = 512 << 10 // see startWriteback
	minWritesPerFill = 8         // zero-fill only if this many writes of the current size fit into the filled range
)

// next returns the offset of the next record.
func (w *writer) next() int64 { return w.end + int64(len(w.buf)) }

// write writes buf to the file. The file system may modify buf.
func (w *writer) write(o Options) error {
	w.startWriteback()
	if err := w.fillAhead(o); err != nil {
		return err
	}
	end := w.next()
	// Pad to a page boundary, so that the kernel does not have to read the page first. Write the
	// last page with a separate call, because the next write continues in it, and the kernel caches
	// and dirties the data of one call as a unit.
	if whole := roundUp(end, blockSize); whole <= w.size {
		w.buf = append(w.buf, zeroBlock[:whole-end]...)
	}
	cut := max((end-1)&^(blockSize-1)-w.end, 0)
	if err := w.put(w.buf[:cut], w.end); err != nil {
		return err
	}
	if err := w.put(w.buf[cut:], w.end+cut); err != nil {
		return err
	}
	w.end = end
	w.size = max(w.size, w.end)
	w.clean = false
	if w.buf = w.buf[:0]; cap(w.buf) > maxKeptBuf {
		w.buf = nil
	}
	return nil
}

// startWriteback starts writing the earlier data of a large group commit to the disk, so that the
// disk works while the rest is copied to the page cache. It leaves out the last page, in which the
// next write continues.
func (w *writer) startWriteback() {
	from, to := max(w.synced, w.started), w.end&^(blockSize-1)
	if to-from < earlyWriteback {
		return
	}
	if fd := w.file.Fd(); fd != vfs.InvalidFd {
		platform.StartWriteback(fd, from, to-from)
	}
	w.started = to
}

// syncData makes the written bytes durable. Any other file system than the real one must see the call.
func (w *writer) syncData(fs vfs.FS) error {
	if fs == vfs.Default {
		return platform.SyncData(w.file, w.file.Fd())
	}
	return w.file.SyncData()
}

// put writes b at an offset of the file.
func (w *writer) put(b []byte, at int64) error {
	if len(b) == 0 {
		return nil
	}
	n, err := w.file.WriteAt(b, at)
	if err == nil && n < len(b) {
		err = io.ErrShortWrite
	}
	if err != nil {
		return fmt.Errorf("write at offset %d: %w", at, err)
	}
	return nil
}

// truncate removes the bytes after the last record. The files of the operating system can do that,
// although vfs.File has no such method. Other files are overwritten with zeros.
func (w *writer) truncate() error {
	if f, ok := w.file.(interface{ Truncate(int64) error }); ok {
		w.size = w.end
		return f.Truncate(w.end)
	}
	return w.put(make([]byte, w.size-w.end), w.end)
}

func roundUp(n, to int64) int64 { return (n + to - 1) / to * to }

var zeroBlock [blockSize]byte

// fillAhead extends the file with zeros beyond the pending write, if that write would grow the
// file. Later writes then fall inside the file, and syncing such writes is cheaper than syncing
// writes that extend the file.
//
// Writing the zeros costs as much as writing data, so it pays off only if many later syncs benefit.
// fillAhead therefore does nothing before a large write, or between large writes. The kernel caches and
// dirties the data of one call as a unit, so a call writes one page, or at most half of a recent write.
func (w *writer) fillAhead(o Options) error {
	writeEnd := w.next()
	w.typical += (int64(len(w.buf)) - w.typical) / minWritesPerFill
	if writeEnd <= w.size || max(int64(len(w.buf)), w.typical) > o.FillAhead/minWritesPerFill {
		return nil
	}
	ahead := min(o.FillAhead, max(writeEnd, maxFillUnit)) // a short log, which Open scans to its end, stays short
	to := min((writeEnd+ahead)&^(blockSize-1), o.SegmentSize)
	if w.zeros == nil && to > writeEnd {
		w.zeros = make([]byte, maxFillUnit)
	}
	unit := int64(blockSize)
	for unit < maxFillUnit && 4*unit <= max(int64(len(w.buf)), w.typical) {
		unit *= 2
	}
	for at := writeEnd; at < to; {
		zeros := w.zeros[:min(roundUp(at+1, unit), to)-at]
		clear(zeros) // the file system may modify the buffer
		n, err := w.file.WriteAt(zeros, at)
		if err != nil {
			return fmt.Errorf("fill with zeros at offset %d: %w", at, err)
		}
		at += int64(n)
		w.size = at
	}
	return nil
}

// copyFrom copies the first end bytes of another file.
func (w *writer) copyFrom(old io.ReaderAt, end int64) error {
	buf := make([]byte, min(end, writeChunk))
	for w.end < end {
		b := buf[:min(int64(len(buf)), end-w.end)]
		if n, err := old.ReadAt(b, w.end); n < len(b) {
			return fmt.Errorf("read at offset %d: %w", w.end, err)
		}
		if _, err := w.file.WriteAt(b, w.end); err != nil {
			return fmt.Errorf("write at offset %d: %w", w.end, err)
		}
		w.end += int64(len(b))
	}
	w.size = w.end
	return nil
}

func (w *writer) close() error {
	if w.file == nil {
		return nil
	}
	err := w.file.Close()
	w.file = nil
	return err
}
