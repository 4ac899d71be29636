package history

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"io/fs"
	"slices"
	"sort"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/base/varint"
	"github.com/quorate/quorate/internal/storage/wal"
)

// An extract replaces a segment, and has only the pieces that are still wanted. It is not safe for concurrent use.
type extract struct {
	file    vfs.File
	blocks  []*block
	beyond  error  // for a piece after the blocks
	current *block // the last one that was read
	records []byte // of current
	passed  piece  // the last one that was found in current
	rest    []byte // the records after it
}

// errPruned is the error for a piece that an extract lacks. The index locates such pieces until the pruning has reached it.
var errPruned = fmt.Errorf("%w any more", errNotKept)

// A piece locates a header, a body or a part of an upload in the log.
type piece struct {
	entry        wal.Index
	offset, size uint32
}

func comparePieces(a, b piece) int {
	return cmp.Or(cmp.Compare(a.entry, b.entry), cmp.Compare(a.offset, b.offset))
}

// fingerprintOf identifies a sorted list of pieces.
func fingerprintOf(pieces []piece) int64 {
	sum, b := fnv.New64a(), []byte(nil)
	for _, p := range pieces {
		b = binary.AppendUvarint(binary.AppendUvarint(b[:0], uint64(p.entry)), uint64(p.offset))
		sum.Write(b)
	}
	return int64(sum.Sum64())
}

// extractHead returns the first block of a file, which has the fingerprint, or nil if the file is no extract.
func extractHead(f vfs.File) (*block, error) {
	header, b := make([]byte, headerSize), new(block)
	if _, err := f.ReadAt(header, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if b.decodeHeader(header) != nil {
		return nil, nil
	}
	return b, nil
}

// openExtract returns nil if the segment's file is still the one that the log has written.
func (h *History) openExtract(s *segment) (*extract, error) {
	f, err := h.o.FS.Open(h.path("%s", wal.LentName(s.first)))
	if err != nil {
		return nil, err
	}
	head, err := extractHead(f)
	if head == nil {
		return nil, errors.Join(err, f.Close())
	}
	h.mu.Lock()
	blocks := s.blocks
	h.mu.Unlock()
	if len(blocks) == 0 || blocks[0].until != head.until {
		var size int64
		if blocks, size = blocksIn(f, s.first); endOf(blocks) != size {
			return &extract{file: f, blocks: blocks, beyond: errDamaged}, nil
		}
		h.mu.Lock()
		s.blocks = blocks
		h.mu.Unlock()
	}
	return &extract{file: f, blocks: blocks, beyond: errPruned}, nil
}

// read returns the bytes of a piece. The caller must not modify them.
func (x *extract) read(p piece) ([]byte, error) {
	k := sort.Search(len(x.blocks), func(k int) bool { return x.blocks[k].last >= p.entry })
	if k == len(x.blocks) {
		return nil, x.beyond
	}
	if b := x.blocks[k]; b != x.current {
		records, err := b.readFrom(x.file, nil)
		if err != nil {
			return nil, err
		}
		x.current, x.records, x.rest = b, records, nil
	}
	if x.rest == nil || comparePieces(p, x.passed) <= 0 {
		x.rest = x.records
	}
	data, rest := findPiece(x.rest, x.current.first, p)
	if x.passed, x.rest = p, rest; data == nil {
		return nil, errPruned
	}
	return data, nil
}

// findPiece searches the records of an extract's block that begins with the given entry. It returns nil if they lack p.
func findPiece(records []byte, first wal.Index, p piece) (data, rest []byte) {
	for in := (varint.Reader{B: records}); len(in.B) > 0 && !in.Bad; {
		entry, offset, data := first+wal.Index(in.Uvarint()), uint32(in.Uvarint()), in.Bytes()
		if (piece{entry, offset, uint32(len(data))}) == p {
			return slices.Clip(data), in.B
		}
	}
	return nil, nil
}

func appendPiece(b []byte, first wal.Index, p piece, data []byte) []byte {
	return appendText(binary.AppendUvarint(binary.AppendUvarint(b, uint64(p.entry-first)), uint64(p.offset)), data)
}

// writeExtract writes the sorted pieces of a segment. It leaves out those that are damaged or missing.
func (r *reader) writeExtract(out *bufio.Writer, first wal.Index, pieces []piece) error {
	b := &block{first: first, last: first - 1, until: fingerprintOf(pieces)}
	for _, p := range pieces {
		if full := len(b.records) >= blockSize && p.entry > b.last; full || b.last < b.first {
			if _, err := out.Write(b.encode()); err != nil {
				return err
			}
			b = &block{first: b.last + 1, records: b.records[:0]}
		}
		switch data, err := r.lent(p); {
		case err == nil:
			b.records = appendPiece(b.records, b.first, p, data)
		case !isLoss(err):
			return err
		}
		b.last = p.entry
	}
	_, err := out.Write(b.encode())
	return err
}

// isLoss reports whether another attempt to read would fail too.
func isLoss(err error) bool {
	losses := []error{errNotKept, errDamaged, wal.ErrCorrupt, io.EOF, fs.ErrNotExist}
	return slices.ContainsFunc(losses, func(loss error) bool { return errors.Is(err, loss) })
}
