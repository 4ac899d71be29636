package leveldb

import (
	"context"
	"encoding/binary"
	"hash/crc32"

	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// The kinds of log records.
const (
	kindAddCollection    = 1
	kindRemoveCollection = 2
	kindAddEntry         = 3
	kindRemoveEntry      = 4
	kindMessage          = 5
	kindUpdateEntry      = 7
	kindEndOfUnit        = 255
)

const headerSize = 10

// maxEntrySize is the maximum size in bytes of a log record that is not a message.
const maxEntrySize = 1 << 20

// A header is the fixed-size start of a log record.
type header struct {
	kind     byte
	checksum uint32
	length   int64
}

// headerAt returns the header at an offset, without looking at the data.
func headerAt(f *content.File, offset int64) (h header, ok bool) {
	b := f.At(offset, headerSize)
	if b == nil || b[0] != '*' || b[1] == 0 || b[1] > kindUpdateEntry && b[1] != kindEndOfUnit {
		return h, false
	}
	h = header{b[1], binary.BigEndian.Uint32(b[2:]), int64(binary.BigEndian.Uint32(b[6:]))}
	return h, h.length > 0 && (h.kind == kindMessage || h.length <= maxEntrySize)
}

// recordAt returns the header of the record at an offset if its checksum is right.
func recordAt(f *content.File, offset int64) (header, bool) {
	h, ok := headerAt(f, offset)
	if !ok {
		return h, false
	}
	if h.length <= maxEntrySize {
		b := f.At(offset+headerSize, h.length)
		return h, b != nil && crc32.ChecksumIEEE(b) == h.checksum
	}
	sum := crc32.NewIEEE()
	return h, f.Copy(sum, offset+headerSize, h.length) && sum.Sum32() == h.checksum
}

// A record is a log record other than a message or the end of a unit.
type record struct {
	kind byte
	data []byte
}

// A scan is the result of reading one log file.
type scan struct {
	content.Log
	damage []content.Damage
	tail   int64          // the length of an incomplete write after the last complete unit
	marks  []content.Mark // the last messages that are in complete units and follow the last damaged range
}

// scanLog calls apply for each unit of a log file, with the position of the unit's end. After a
// damaged range it continues at the next valid record.
func scanLog(ctx context.Context, f *content.File, start int64, apply func(end int64, unit []record)) (*scan, error) {
	s := &scan{Start: start, End: start}
	var unit []record
	var marks []content.Mark // the messages of the current unit
	for at := int64(0); at < f.Size && ctx.Err() == nil; {
		h, ok := recordAt(f, at)
		if !ok {
			if at = s.skip(f, at); at < f.Size {
				s.marks, marks = nil, nil
			}
			continue
		}
		switch h.kind {
		case kindMessage:
			marks = content.LastMarks(append(marks, content.Mark{start + at, int64(h.checksum)}))
			if s.First == 0 {
				s.First = uint64(at+1)<<32 | uint64(h.checksum)
			}
		case kindEndOfUnit:
			c := content.Cursor{Rest: f.At(at+headerSize, h.length)}
			if began := c.Int(8); began != s.End && len(s.damage) == 0 {
				s.damage = append(s.damage, content.Damage{File: f.Path, From: s.End - start, To: at + headerSize + h.length,
					Reason: "the log records in this range belong to a different log position, so the file was renamed or overwritten"})
			}
			s.End = start + at + headerSize + h.length
			apply(s.End, unit)
			s.marks = content.LastMarks(append(s.marks, marks...))
			unit, marks = unit[:0], marks[:0]
		default:
			unit = append(unit, record{h.kind, append([]byte(nil), f.At(at+headerSize, h.length)...)})
		}
		at += headerSize + h.length
		s.tail = start + at - s.End
	}
	if f.Err() != nil {
		return nil, f.Err()
	}
	return s, ctx.Err()
}

// skip classifies the invalid bytes at an offset, and returns the offset of the next valid record or the
// size of the file.
func (s *scan) skip(f *content.File, at int64) int64 {
	for next := f.Index(at+1, []byte{'*'}); next >= 0; next = f.Index(next+1, []byte{'*'}) {
		if _, ok := recordAt(f, next); ok {
			s.damage = append(s.damage, content.Damage{File: f.Path, From: at, To: next, Reason: "no valid log record"})
			return next
		}
	}
	end := f.DataEnd(at)
	h, ok := headerAt(f, at)
	switch claimed := at + headerSize + h.length; {
	case end == at: // preallocated space
	case (ok || f.Size-at < headerSize) && claimed > f.Size:
		s.damage = append(s.damage, content.Damage{File: f.Path, From: at, To: claimed, Reason: "the file is truncated within a record"})
	case end-at < headerSize || ok && h.kind == kindMessage && end+32 < claimed:
		// An interrupted write left the rest of the record as preallocated zeros. An intact message
		// would end with fewer zeros.
		s.tail += end - at
	default:
		s.damage = append(s.damage, content.Damage{File: f.Path, From: at, To: end, Reason: "no valid log record"})
	}
	return f.Size
}

// Divergence returns the first position at which two replicas have different valid records. It returns -1 if
// they agree wherever both have valid records.
func Divergence(ctx context.Context, a, b *content.Store) (int64, error) {
	for _, x := range a.Lineage.Logs {
		for _, y := range b.Lineage.Logs {
			if x.Start != y.Start {
				if x.Start < y.End && y.Start < x.End {
					return max(x.Start, y.Start), nil
				}
				continue
			}
			at, err := compareLogs(ctx, a.Reader.(*reader), b.Reader.(*reader), x.Start, min(x.End, y.End))
			if at >= 0 || err != nil {
				return at, err
			}
		}
	}
	return -1, nil
}

func compareLogs(ctx context.Context, a, b *reader, start, end int64) (int64, error) {
	f, err := a.files.Get(a.path(start))
	if err != nil {
		return -1, err
	}
	g, err := b.files.Get(b.path(start))
	if err != nil {
		return -1, err
	}
	for at := int64(0); at < end-start && ctx.Err() == nil; {
		x, validX := recordAt(f, at)
		y, validY := recordAt(g, at)
		switch {
		case validX && validY && x != y:
			return start + at, nil
		case validX:
			at += headerSize + x.length
		case validY:
			at += headerSize + y.length
		default:
			at = end - start
		}
	}
	return -1, ctx.Err()
}
