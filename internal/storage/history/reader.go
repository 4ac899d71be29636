package history

import (
	"cmp"
	"errors"
	"fmt"
	"sort"

	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// maxCached limits the bytes of log entries that a reader keeps.
const maxCached = 4 << 20

var errNotKept = errors.New("the message arrived in a part of the log that the history does not have")

// A reader reads the blocks that a history had at one moment, and the bytes that their spans locate.
type reader struct {
	h             *History
	blocks        []*block
	last          *block // that blockOf has found, or nil
	expiredBefore int64  // see History.expiredBefore

	entries map[wal.Index][]byte
	cached  int

	first   wal.Index // of the segment that was read last, which is open in one of two forms, or 0
	segment *wal.LentSegment
	extract *extract
}

func (h *History) newReader() *reader {
	return &reader{h: h, blocks: h.blocks(), expiredBefore: h.expiredBefore(), entries: map[wal.Index][]byte{}}
}

func (r *reader) close() {
	if r.segment != nil {
		r.h.warn(r.segment.Close())
	}
	if r.extract != nil {
		r.h.warn(r.extract.file.Close())
	}
	r.first, r.segment, r.extract = 0, nil, nil
}

// blockAt returns the position of the first block that ends at or after an entry.
func (r *reader) blockAt(i wal.Index) int {
	return sort.Search(len(r.blocks), func(k int) bool { return r.blocks[k].last >= i })
}

// blockOf returns the block that covers an entry, or nil.
func (r *reader) blockOf(i wal.Index) *block {
	if b := r.last; b != nil && b.first <= i && i <= b.last {
		return b
	}
	if k := r.blockAt(i); k < len(r.blocks) && r.blocks[k].first <= i {
		r.last = r.blocks[k]
		return r.last
	}
	return nil
}

// scan returns a scanner for a block.
func (r *reader) scan(b *block) (*scanner, error) { return r.scanIn(nil, b) }

// scanIn is scan with a buffer for the block.
func (r *reader) scanIn(buffer []byte, b *block) (*scanner, error) {
	unapplied := r.h.unapplied() // before the file is read, which a pruning may replace meanwhile
	records, err := r.h.recordsIn(buffer, b)
	if r.h.warn(unlessMissing(err)); err != nil {
		return nil, err
	}
	s := newScanner(b, records)
	s.erasures = unapplied
	return s, nil
}

// firstEntry is the first entry that can have an event. The bootstrap of a cluster takes entry 1.
const firstEntry = 2

// gapBefore returns the gap from an entry up to the block at position k, which may be the number of blocks.
func (r *reader) gapBefore(k int, first, through wal.Index) *Gap {
	g := &Gap{First: first, Last: through, Until: instant(r.h.now()), Reason: "no node has this part of the history"}
	if k > 0 {
		g.From = instant(r.blocks[k-1].until)
	}
	if k < len(r.blocks) {
		g.Last, g.Until = min(r.blocks[k].first-1, through), instant(r.blocks[k].from)
	}
	return g
}

func unreadable(b *block) *Gap {
	return &Gap{First: b.first, Last: b.last, From: instant(b.from), Until: instant(b.until), Reason: "a file of the history is damaged or missing"}
}

// bytes returns the contents of a span. The caller must not modify them.
func (r *reader) bytes(s store.Span) ([]byte, error) {
	switch {
	case s.Size == 0 || s.Data != nil:
		return s.Data, nil
	case s.Entry == 0:
		return nil, errNotKept
	case s.Size > store.PartSize:
		return r.uploaded(s)
	}
	p := piece{s.Entry, s.Offset, s.Size}
	if l := r.h.log.Load(); l != nil && r.entries[p.entry] == nil {
		if data, err := (*l).Entry(p.entry); err == nil {
			r.remember(p.entry, data)
		}
	}
	return r.lent(p)
}

// uploaded joins the parts of a large body.
func (r *reader) uploaded(whole store.Span) ([]byte, error) {
	var body []byte
	for k, next := r.blockAt(whole.Entry), whole.Entry; k < len(r.blocks) && r.blocks[k].first <= next; k++ {
		s, err := r.scan(r.blocks[k])
		if err != nil {
			return nil, err
		}
		for next = r.blocks[k].last + 1; s.next(); {
			if s.kind != store.Uploaded || s.whole.Entry != whole.Entry || s.whole.Offset != whole.Offset {
				continue
			}
			part, err := r.bytes(s.body)
			if err != nil {
				return nil, err
			}
			if body == nil {
				body = make([]byte, 0, whole.Size)
			}
			if body = append(body, part...); len(body) == int(whole.Size) {
				return body, nil
			}
		}
	}
	return nil, errNotKept
}

func (r *reader) remember(i wal.Index, data []byte) {
	if r.cached += len(data); r.cached > maxCached {
		clear(r.entries)
		r.cached = len(data)
	}
	r.entries[i] = data
}

// lent returns the bytes of a piece from the reader's entries, or else from the history's segments.
func (r *reader) lent(p piece) ([]byte, error) {
	data, known := r.entries[p.entry]
	if !known {
		err := r.open(p.entry)
		if err != nil {
			return nil, err
		}
		if r.extract != nil {
			return r.extract.read(p)
		}
		if data, err = r.segment.Entry(p.entry); err != nil {
			return nil, err
		}
		r.remember(p.entry, data)
	}
	if end := uint64(p.offset) + uint64(p.size); end <= uint64(len(data)) {
		return data[p.offset:end:end], nil
	}
	return nil, fmt.Errorf("%w: entry %d is too short", errDamaged, p.entry)
}

// open opens the segment of an entry, if the index covers it. A segment that a snapshot has replaced can end with entries that were never committed.
func (r *reader) open(i wal.Index) (err error) {
	var s *segment
	r.h.mu.Lock()
	if k, _ := r.h.segmentLocked(i + 1); k > 0 {
		s = r.h.mu.segments[k-1]
	}
	r.h.mu.Unlock()
	if s == nil || r.blockOf(i) == nil {
		return errNotKept
	}
	if r.first == s.first {
		return nil
	}
	r.close()
	if r.segment, err = wal.OpenLent(r.h.o.FS, r.h.dir, s.first); err != nil { // a file can only become an extract, and never the reverse
		var failed error
		if r.extract, failed = r.h.openExtract(s); r.extract == nil {
			return cmp.Or(failed, err)
		}
	}
	r.first = s.first
	return nil
}
