package wal

import (
	"errors"
	"io"
	"slices"

	"github.com/quorate/quorate/internal/storage/scrub"
)

// Scrub reads every record of the open log, and reports the damaged and missing segments to p.
func (l *Log) Scrub(p *scrub.Pass) error {
	l.mu.RLock()
	segments := slices.Clone(l.mu.segments)
	l.mu.RUnlock()
	for _, s := range segments {
		l.mu.RLock()
		end := s.end
		l.mu.RUnlock()
		needed := func() bool {
			l.w.Lock() // the writer may be replacing the file
			defer l.w.Unlock()
			return l.usable() == nil && slices.Contains(l.mu.segments, s)
		}
		check := func(f *scrub.File) error { return s.checkRecords(pinningReader{l, s, f}, end) }
		if err := p.Check(l.fs, l.path(s.name), needed, check); err != nil {
			return err
		}
	}
	return nil
}

// checkRecords verifies the header, and the checksums of the records before the offset end.
func (s *segment) checkRecords(f io.ReaderAt, end int64) error {
	b := make([]byte, headerLen)
	n, err := f.ReadAt(b, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if h, err := decodeHeader(s.name, b[:n]); err != nil || h.salt != s.salt {
		return s.corrupt(0, "the header has changed")
	}
	for sc := newScanner(f, s.salt, headerLen, end, nil); sc.off < end; {
		if _, reason, err := sc.next(); err != nil {
			return err
		} else if reason != "" {
			return s.corrupt(sc.off, reason)
		}
	}
	return nil
}

// A pinningReader keeps a segment from being removed or recycled during each read.
type pinningReader struct {
	log  *Log
	seg  *segment
	file io.ReaderAt
}

func (r pinningReader) ReadAt(b []byte, offset int64) (int, error) {
	r.log.mu.RLock()
	if !slices.Contains(r.log.mu.segments, r.seg) {
		r.log.mu.RUnlock()
		return 0, ErrCompacted
	}
	r.log.pool.acquire(r.seg)
	r.log.mu.RUnlock()
	defer r.log.pool.release(r.seg)
	return r.file.ReadAt(b, offset)
}
