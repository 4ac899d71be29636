package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"syscall"

	"github.com/quorate/quorate/internal/base/platform"
)

// scanner reads the records of one segment in order.
type scanner struct {
	f     io.ReaderAt
	seed  uint32
	off   int64 // offset of the next record
	limit int64 // end offset of the readable bytes
	base  int64 // file offset of buf
	buf   []byte
}

// rawRecord is an undecoded record. The payload is valid until the next call of the scanner.
type rawRecord struct {
	off     int64
	kind    byte
	payload []byte
}

const scanChunk = 256 << 10

func newScanner(f io.ReaderAt, salt uint64, off, limit int64, buf []byte) *scanner {
	return &scanner{f: f, seed: seed(salt), off: off, limit: limit, base: off, buf: buf[:0]}
}

// next returns the next record. If there is no valid record, reason describes the problem and s.off
// stays at the record's expected offset. err is a file system error.
func (s *scanner) next() (rec rawRecord, reason string, err error) {
	if s.off >= s.limit {
		return rec, reasonEnd, nil
	}
	b, err := s.window(recordHead)
	if err != nil {
		return rec, "", err
	}
	if len(b) < recordHead {
		return rec, "record is truncated", nil
	}
	n, reason := payloadLen(b)
	if reason != "" {
		return rec, reason, nil
	}
	if b, err = s.window(aligned(n)); err != nil {
		return rec, "", err
	}
	payload, kind, reason := decodeRecord(b, s.seed)
	if reason != "" {
		return rec, reason, nil
	}
	rec = rawRecord{off: s.off, kind: kind, payload: payload}
	s.off += int64(aligned(n))
	return rec, "", nil
}

const reasonEnd = "end of the segment"

// window returns the n bytes at s.off, or nil if fewer bytes are left.
func (s *scanner) window(n int) ([]byte, error) {
	if left := s.limit - s.off; int64(n) > left {
		return nil, nil
	}
	if s.off < s.base || s.off+int64(n) > s.base+int64(len(s.buf)) {
		if err := s.fill(n); err != nil {
			return nil, err
		}
	}
	at := int(s.off - s.base)
	if at+n > len(s.buf) {
		return nil, nil
	}
	return s.buf[at : at+n], nil
}

// fill reads at least n bytes at s.off into the buffer, or all remaining bytes if there are fewer.
func (s *scanner) fill(n int) error {
	kept := 0
	if s.off >= s.base && s.off < s.base+int64(len(s.buf)) {
		kept = copy(s.buf, s.buf[s.off-s.base:])
	}
	want := max(n, cap(s.buf))
	if want == 0 {
		want = scanChunk
	}
	want = int(min(int64(want), s.limit-s.off))
	if cap(s.buf) < want {
		bigger := make([]byte, want)
		copy(bigger, s.buf[:kept])
		s.buf = bigger
	}
	s.buf, s.base = s.buf[:want], s.off
	m, err := s.f.ReadAt(s.buf[kept:], s.off+int64(kept))
	s.buf = s.buf[:kept+m]
	if err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("read at offset %d: %w", s.off, unreadable(err))
	}
	return nil
}

// unreadable makes the error of a read wrap ErrCorrupt if the device cannot read the file, or if the file
// is gone.
func unreadable(err error) error {
	if platform.Is(err, syscall.EIO) || errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return err
}

// tail describes the bytes after the last valid record of the newest segment.
type tail struct {
	durableEnd int64 // highest durableEnd of the marks in the tail
	dataEnd    int64 // offset after the last non-zero byte
}

// readTail searches for marks after an invalid record. It can find them because records start at
// multiples of recordAlign, and a mark contains the salt and its own offset.
func readTail(f io.ReaderAt, salt uint64, from, size int64) (tail, error) {
	t := tail{dataEnd: from}
	sum := seed(salt)
	buf := make([]byte, min(scanChunk, size-from))
	for pos := from; pos < size; {
		n, err := f.ReadAt(buf[:min(int64(len(buf)), size-pos)], pos)
		if err != nil && !errors.Is(err, io.EOF) {
			return t, fmt.Errorf("read at offset %d: %w", pos, unreadable(err))
		}
		if n == 0 {
			return t, nil
		}
		b := buf[:n]
		for at := 0; at < n; at += recordAlign {
			if at+recordAlign <= n && binary.LittleEndian.Uint64(b[at:]) == 0 {
				continue
			}
			if m, ok := markAt(b[at:], sum, salt, pos+int64(at)); ok {
				t.durableEnd = max(t.durableEnd, m.durableEnd)
			}
			for k := at; k < min(at+recordAlign, n); k++ {
				if b[k] != 0 {
					t.dataEnd = pos + int64(k) + 1
				}
			}
		}
		if pos+int64(n) >= size {
			return t, nil
		}
		// Overlap the chunks by the size of a mark, because a mark may span a chunk boundary.
		pos += max(recordAlign, (int64(n)-markRecord)&^(recordAlign-1))
	}
	return t, nil
}

func markAt(b []byte, seed uint32, salt uint64, offset int64) (mark, bool) {
	if len(b) < recordHead+markLen || b[8] != kindMark {
		return mark{}, false
	}
	payload, kind, reason := decodeRecord(b, seed)
	if reason != "" || kind != kindMark {
		return mark{}, false
	}
	m := decodeMark(payload)
	return m, m.salt == salt && m.offset == offset
}
