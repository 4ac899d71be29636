package world

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// StorySize is the size of the trace file, which is sparse.
const StorySize = 1 << 30

// A Story is the trace of a run: lines of text and a running checksum of all events. The trace is a
// memory-mapped file, so writing needs no system call and the contents survive a crash of the
// process. The header is
//
//	uint64 bytes of text, uint64 checksum, uint64 virtual time in ns, uint64 violations,
//	uint64 confirmed operations, uint64 1 when the run is complete,
//	uint64 seed, uint32 rounds, uint32 1 to store no lines
//
// in little-endian order. The parent process writes the last three fields. The text follows the
// header. The file ends with a trailer of two more words:
//
//	uint64 log segments linked into an index, uint64 installed snapshots with such segments
type Story struct {
	Seed   uint64
	rounds int
	quiet  bool // lines are added to the checksum but not stored

	b     []byte
	n     int
	sum   uint64
	began time.Time
}

// StoryHead is the size of the trace header in bytes.
const StoryHead = 64

// Indexes of the 64-bit words in the trace header.
const (
	WordText = iota
	WordSum
	WordTime
	WordViolations
	WordConfirmed
	WordComplete
	WordSeed
	WordRounds
)

// Indexes of the 64-bit words in the trailer, counted from the start of the file.
const (
	WordSegments = StorySize/8 - 2 + iota
	WordSegmentSnapshots
)

// OpenStory maps a trace file, which must have at least StorySize bytes.
func OpenStory(f *os.File) (*Story, error) {
	b, err := unix.Mmap(int(f.Fd()), 0, StorySize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return nil, fmt.Errorf("map the trace file: %w", err)
	}
	how := binary.LittleEndian.Uint64(b[8*WordRounds:])
	return &Story{
		Seed: binary.LittleEndian.Uint64(b[8*WordSeed:]), rounds: int(uint32(how)), quiet: how>>32 != 0,
		b: b, sum: 14695981039346656037,
	}, nil
}

func (s *Story) set(word int, v uint64) { binary.LittleEndian.PutUint64(s.b[word*8:], v) }

func (s *Story) count(word int) { s.set(word, binary.LittleEndian.Uint64(s.b[word*8:])+1) }

func (s *Story) now() time.Duration {
	if s.began.IsZero() {
		s.began = time.Now()
	}
	return time.Since(s.began)
}

// event adds an event to the checksum.
func (s *Story) event(kind byte, numbers ...uint64) {
	now := s.now()
	s.mix(uint64(kind))
	s.mix(uint64(now))
	for _, n := range numbers {
		s.mix(n)
	}
	s.set(WordSum, s.sum)
	s.set(WordTime, uint64(now))
}

func (s *Story) mix(v uint64) {
	s.sum = (s.sum ^ v) * 0x9e3779b97f4a7c15
	s.sum ^= s.sum >> 29
}

// logf adds a line to the trace.
func (s *Story) logf(source, format string, args ...any) {
	s.line(source, fmt.Appendf(nil, format, args...))
}

func (s *Story) line(source string, text []byte) {
	now := s.now()
	s.event('l', checksum(text))
	line := fmt.Appendf(nil, "%12.6f %-5s %s\n", now.Seconds(), source, text)
	if s.quiet || StoryHead+s.n+len(line) > 8*WordSegments {
		return
	}
	s.n += copy(s.b[StoryHead+s.n:], line)
	s.set(WordText, uint64(s.n))
}

// Close marks the run as complete.
func (s *Story) Close() { s.set(WordComplete, 1) }

// checksum returns the CRC of b combined with its length.
func checksum(b []byte) uint64 {
	return uint64(crc32.Checksum(b, castagnoli)) | uint64(len(b))<<32
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// newLogger returns a logger for lines of the trace, which have their own time.
func newLogger(w io.Writer) *slog.Logger {
	drop := func(groups []string, a slog.Attr) slog.Attr {
		if len(groups) == 0 && (a.Key == slog.TimeKey || a.Key == "component") {
			return slog.Attr{}
		}
		return a
	}
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{ReplaceAttr: drop}))
}
