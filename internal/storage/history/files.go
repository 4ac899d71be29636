package history

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/wal"
)

// A file is an index file. History.mu guards its fields.
type file struct {
	first  wal.Index // immutable
	size   int64
	blocks []*block // consecutive
	loaded bool     // blocks is valid
	closed bool
	done   int64 // when none of its messages was pending any more; 0 if that is not known
}

// A segment is a link to a file of the log, or the extract that has replaced it. History.mu guards its fields.
type segment struct {
	first    wal.Index // immutable
	size     int64     // 0 until the log has dropped the segment
	replaced bool      // by this process, so the log must not recycle the file
	blocks   []*block  // of the extract that was last opened
}

const (
	indexName = "%016x.idx"
	doneName  = "%016x-%d.done"
	category  = vfs.DiskWriteCategory("history")
)

func (h *History) path(format string, args ...any) string {
	return h.o.FS.PathJoin(h.dir, fmt.Sprintf(format, args...))
}

// findFiles lists the files that begin within the store's state, and removes the others. The index file that follows the
// state stays until it is written again.
func (h *History) findFiles(applied wal.Index) error {
	names, err := h.o.FS.List(h.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	slices.Sort(names)
	done := map[wal.Index]int64{}
	for _, name := range names {
		first, isSegment := wal.ParseLentName(name)
		var at int64
		switch {
		case name == agendaName:
		case isSegment && first <= applied:
			h.mu.segments = append(h.mu.segments, &segment{first: first})
		case parses(name, doneName, &first, &at) && first <= applied:
			done[first] = at
		case parses(name, indexName, &first) && first <= applied:
			h.mu.files = append(h.mu.files, &file{first: first, closed: true, done: done[first]})
		case applied == 0 || name != fmt.Sprintf(indexName, applied+1):
			err = errors.Join(err, h.o.FS.Remove(h.path("%s", name)))
		}
	}
	return err
}

func parses(name, format string, values ...any) bool {
	_, err := fmt.Sscanf(name, format, values...)
	return err == nil
}

// readBlocks returns the blocks of an index file up to the first damaged header, and the size of the file.
func (h *History) readBlocks(first wal.Index) (blocks []*block, size int64) {
	f, err := h.o.FS.Open(h.path(indexName, first))
	if err != nil {
		return nil, 0
	}
	defer f.Close()
	return blocksIn(f, first)
}

// endOf returns the offset that follows the blocks of a file.
func endOf(blocks []*block) int64 {
	if n := len(blocks); n > 0 {
		return blocks[n-1].offset + int64(blocks[n-1].size)
	}
	return 0
}

func blocksIn(f vfs.File, first wal.Index) (blocks []*block, size int64) {
	if info, err := f.Stat(); err == nil {
		size = info.Size()
	}
	header := make([]byte, headerSize)
	for offset, next := int64(0), first; offset < size; {
		b := &block{file: first, offset: offset + headerSize}
		if n, _ := f.ReadAt(header, offset); n < headerSize || b.decodeHeader(header) != nil || b.first != next {
			break
		}
		blocks, offset, next = append(blocks, b), b.offset+int64(b.size), b.last+1
	}
	return blocks, size
}

// load reads the lists of blocks that earlier processes have written.
func (h *History) load() {
	h.mu.Lock()
	files := slices.DeleteFunc(slices.Clone(h.mu.files), func(f *file) bool { return f.loaded })
	h.mu.Unlock()
	for _, f := range slices.Backward(files) {
		blocks, size := h.readBlocks(f.first)
		h.mu.Lock()
		if !f.loaded {
			f.blocks, f.size, f.loaded = blocks, size, true
		}
		h.mu.Unlock()
	}
}

// blocks returns the blocks that cover entries, in order, and the open one.
func (h *History) blocks() (all []*block) {
	h.load()
	h.mu.Lock()
	defer h.mu.Unlock()
	floor := h.currentAgenda().Floor
	for _, f := range h.mu.files {
		if f.first > floor {
			all = append(all, f.blocks...)
		}
	}
	all = slices.DeleteFunc(append(all, h.mu.unwritten...), func(b *block) bool { return b.last < b.first })
	return append(all, new(h.mu.open))
}

// closedFiles returns the index files that the writer has finished. Only the goroutine of expire changes them once they are loaded.
func (h *History) closedFiles() []*file {
	h.load()
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(h.mu.files), func(f *file) bool { return !f.closed })
}

// recordsOf returns the records of a block, or of the one that a pruning has put in its place.
func (h *History) recordsOf(b *block) ([]byte, error) { return h.recordsIn(nil, b) }

// recordsIn is recordsOf with a buffer, which it uses if the records are in a file and fit.
func (h *History) recordsIn(buffer []byte, b *block) ([]byte, error) {
	if b.file == 0 {
		return b.records, nil
	}
	records, err := h.readRecords(buffer, b)
	if !errors.Is(err, errDamaged) {
		return records, err
	}
	h.removing.Lock()
	defer h.removing.Unlock()
	if current := h.currentBlock(b); current != b {
		return h.readRecords(buffer, current)
	}
	return nil, err
}

// currentBlock returns the block that has replaced b, or else b.
func (h *History) currentBlock(b *block) *block {
	h.mu.Lock()
	defer h.mu.Unlock()
	if i := slices.IndexFunc(h.mu.files, func(f *file) bool { return f.first == b.file }); i >= 0 {
		for _, other := range h.mu.files[i].blocks {
			if other.first == b.first && other.last == b.last {
				return other
			}
		}
	}
	return b
}

func (h *History) readRecords(buffer []byte, b *block) ([]byte, error) {
	f, err := h.o.FS.Open(h.path(indexName, b.file))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return b.readFrom(f, buffer)
}

func (b *block) readFrom(f vfs.File, buffer []byte) ([]byte, error) {
	records := slices.Grow(buffer[:0], int(b.size))[:b.size]
	if _, err := f.ReadAt(records, b.offset); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if checksum(records) != b.sum {
		return nil, fmt.Errorf("%w: the block of entry %d in the file %016x", errDamaged, b.first, b.file)
	}
	return records, nil
}

// write moves the waiting blocks to the disk.
func (h *History) write() {
	h.writing.Lock()
	defer h.writing.Unlock()
	for {
		h.mu.Lock()
		waiting, starved := h.mu.unwritten, h.mu.starved
		h.mu.Unlock()
		if len(waiting) == 0 {
			return
		}
		b, f := waiting[0], h.writing.file
		if follows := f != nil && f.blocks[len(f.blocks)-1].last+1 == b.first; b.opens || starved || !follows {
			h.warn(h.closeFile(true))
		}
		var written *block
		if !starved {
			var err error
			written, err = h.writeBlock(b)
			h.warn(err)
		}
		h.dequeue(written)
	}
}

// writeBlock appends a block to the open file, or to a new one, and returns it in its written form.
func (h *History) writeBlock(b *block) (_ *block, err error) {
	w := &h.writing
	if w.out == nil {
		if err := disk.MakeDir(h.o.FS, h.dir, 0o750); err != nil {
			return nil, err
		}
		if w.out, err = h.o.FS.Create(h.path(indexName, b.first), category); err != nil {
			w.out = nil
			return nil, err
		}
		w.file = &file{first: b.first, loaded: true}
	}
	written := *b
	data := written.encode()
	written.records, written.file, written.offset = nil, w.file.first, w.file.size+headerSize
	if _, err := w.out.Write(data); err != nil {
		if w.file.size == 0 {
			err = errors.Join(err, h.o.FS.Remove(h.path(indexName, b.first)))
		}
		return nil, errors.Join(err, h.closeFile(true))
	}
	return &written, nil
}

// dequeue replaces the first waiting block with its written form, or drops it if that is nil.
func (h *History) dequeue(written *block) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.waiting -= len(h.mu.unwritten[0].records)
	h.mu.unwritten = slices.Delete(slices.Clone(h.mu.unwritten), 0, 1)
	if written == nil {
		return
	}
	f := h.writing.file
	if f.size == 0 {
		h.mu.files = append(slices.DeleteFunc(h.mu.files, func(empty *file) bool { return empty.first == f.first }), f)
	}
	f.blocks, f.size = append(f.blocks, written), written.offset+int64(written.size)
}

// closeFile closes the open file, if any. History.writing is held.
func (h *History) closeFile(durably bool) (err error) {
	w := &h.writing
	if w.out == nil {
		return nil
	}
	if durably {
		err = w.out.SyncData()
	}
	err = errors.Join(err, w.out.Close())
	h.mu.Lock()
	defer h.mu.Unlock()
	w.file.closed, w.file, w.out = true, nil, nil
	return err
}

// sync makes the sealed files and the agenda durable, and links the segments that have their entries.
func (h *History) sync() {
	h.write()
	h.warn(h.saveAgenda())
	lender, lends := h.lender()
	err := disk.MakeDir(h.o.FS, h.dir, 0o750)
	if err == nil && lends {
		err = h.borrow(lender)
	}
	h.warn(cmp.Or(err, disk.SyncDir(h.o.FS, h.dir)))
}

func (h *History) borrow(lender wal.Lender) error {
	lent, err := lender.Lend(h.settled(), h.dir)
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, first := range lent {
		if i, known := h.segmentLocked(first); !known {
			h.mu.segments = slices.Insert(h.mu.segments, i, &segment{first: first})
		}
	}
	return err
}

func (h *History) segmentLocked(first wal.Index) (i int, found bool) {
	return slices.BinarySearchFunc(h.mu.segments, first, func(s *segment, i wal.Index) int { return cmp.Compare(s.first, i) })
}
