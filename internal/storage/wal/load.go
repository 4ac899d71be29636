package wal

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// image is the result of reading and validating a log on disk without modifying it.
type image struct {
	segments  []*segment // oldest first; nil if the log does not exist yet
	terms     terms
	last      Index
	entries   uint64
	state     State
	oldestSeq uint64
	newest    scanResult
	tail      tail
	clean     bool     // the newest segment ends with a clean-close mark
	leftover  []string // files that the log does not need
}

// load reads every segment that the log needs. It starts with the newest segment, which determines
// the others.
func load(fs vfs.FS, dir string) (*image, error) {
	names, err := fs.List(dir)
	if err != nil {
		return nil, fmt.Errorf("list log: %w", err)
	}
	img := &image{}
	present := map[uint64]bool{}
	var newest uint64
	for _, name := range names {
		if seq, ok := parseName(name); ok {
			present[seq] = true
			newest = max(newest, seq)
		} else if strings.HasSuffix(name, tempExt) {
			img.leftover = append(img.leftover, name)
		}
	}
	if newest == 0 {
		return img, nil
	}
	if err := img.loadChain(fs, dir, newest, present); err != nil {
		return img, err
	}
	for seq := range present {
		img.leftover = append(img.leftover, segmentName(seq))
	}
	slices.Sort(img.leftover)
	return img, img.checkCommit()
}

// leftovers splits the unneeded files into temporary files and dropped segments.
func (img *image) leftovers() (unfinished, dropped []string) {
	for _, name := range img.leftover {
		if strings.HasSuffix(name, tempExt) {
			unfinished = append(unfinished, name)
		} else {
			dropped = append(dropped, name)
		}
	}
	return unfinished, dropped
}

// loadChain reads the newest segment and its predecessors, back to the oldest segment needed. It
// deletes each from present, so the segments that remain in present are not part of the log.
func (img *image) loadChain(fs vfs.FS, dir string, newest uint64, present map[uint64]bool) error {
	var successor *segment
	var parts []scanResult
	for seq := newest; ; {
		if !present[seq] {
			return &CorruptError{Segment: segmentName(seq), Reason: fmt.Sprintf("file is missing, but segment %s depends on it", successor.name)}
		}
		delete(present, seq)
		s, c, err := img.loadSegment(fs, dir, seq, successor)
		if s != nil {
			img.segments = append(img.segments, s)
		}
		if err != nil {
			return err
		}
		parts = append(parts, c)
		successor = s
		if seq == img.oldestSeq {
			break
		}
		if seq = s.prevSeq; seq < img.oldestSeq {
			return s.corrupt(48, fmt.Sprintf("the chain of previous segments does not reach segment %d, where the log begins", img.oldestSeq))
		}
	}
	slices.Reverse(img.segments)
	slices.Reverse(parts)
	img.assemble(parts)
	return nil
}

func (img *image) loadSegment(fs vfs.FS, dir string, seq uint64, successor *segment) (*segment, scanResult, error) {
	name := segmentName(seq)
	f, err := fs.Open(fs.PathJoin(dir, name), vfs.SequentialReadsOption)
	if err != nil {
		return nil, scanResult{}, fmt.Errorf("open segment %s: %w", name, unreadable(err))
	}
	defer f.Close()
	s, err := readHeader(f, name)
	if err != nil {
		return nil, scanResult{}, err
	}
	if s.seq != seq {
		return s, scanResult{}, s.corrupt(16, fmt.Sprintf("header has sequence number %d, which differs from the file name", s.seq))
	}
	if successor == nil {
		c, err := img.loadNewest(f, s)
		return s, c, err
	}
	c, err := s.scan(f, min(s.size, successor.prevEnd), successor.first)
	if err != nil {
		return s, c, err
	}
	if s.end != successor.prevEnd {
		return s, c, s.corrupt(s.end, fmt.Sprintf("%s, but bytes up to %d were durable", c.reason, successor.prevEnd))
	}
	if c.last != successor.first-1 || s.first >= successor.first {
		return s, c, s.corrupt(s.end, fmt.Sprintf("ends with entry %d, but segment %s begins with %d", c.last, successor.name, successor.first))
	}
	if c.runs[len(c.runs)-1].term != successor.prevTerm {
		return s, c, s.corrupt(s.end, fmt.Sprintf("term of entry %d differs from the term recorded in segment %s", c.last, successor.name))
	}
	return s, c, nil
}

func readHeader(f vfs.File, name string) (*segment, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, fmt.Errorf("segment %s: %w", name, unreadable(err))
	}
	b := make([]byte, headerLen)
	n, err := f.ReadAt(b, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("segment %s: read header: %w", name, unreadable(err))
	}
	h, err := decodeHeader(name, b[:n])
	if err != nil {
		return nil, err
	}
	return &segment{header: h, name: name, size: info.Size()}, nil
}

func (img *image) loadNewest(f vfs.File, s *segment) (scanResult, error) {
	c, err := s.scan(f, s.size, ^Index(0))
	if err != nil {
		return c, err
	}
	img.newest, img.state = c, c.state
	img.oldestSeq = max(s.oldestSeq, c.mark.oldestSeq)
	if img.tail, err = readTail(f, s.salt, s.end, s.size); err != nil {
		return c, fmt.Errorf("segment %s: %w", s.name, err)
	}
	if img.tail.durableEnd > s.end {
		return c, s.corrupt(s.end, fmt.Sprintf("%s, but bytes up to %d were durable", c.reason, img.tail.durableEnd))
	}
	img.clean = c.closed && img.tail.dataEnd == s.end
	return c, nil
}

func (img *image) assemble(parts []scanResult) {
	oldest := img.segments[0]
	img.terms.reset(oldest.first-1, oldest.prevTerm)
	img.last = oldest.first - 1
	for _, c := range parts {
		for _, r := range c.runs {
			img.terms.append(r.first, r.term)
		}
		img.last = max(img.last, c.last)
		img.entries += c.entries
	}
}

// checkCommit verifies that the log contains every committed entry.
func (img *image) checkCommit() error {
	s := img.segments[len(img.segments)-1]
	if img.state.Commit > img.last {
		return s.corrupt(s.end, fmt.Sprintf("%s after entry %d, but entry %d is committed", img.newest.reason, img.last, img.state.Commit))
	}
	return nil
}
