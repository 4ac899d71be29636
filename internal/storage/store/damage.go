package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"maps"
	"math/bits"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/base/platform"
)

// Damage describes the damage that a store has found, and its repairs since it was opened.
type Damage struct {
	Problem string // empty if no damage is known
	Replace bool   // the store cannot repair itself, and needs the state of another node
	Files   int    // damaged files that are still in use
	Missing int    // bodies that another node may still supply
	Lost    int    // pending messages without a good copy
	Repairs uint64 // damaged files that were replaced
	Fetched uint64 // bytes received from other nodes
}

// Damaged reports that a file of the store is damaged or missing. It does not block. A store without
// Options.Peers fails.
func (s *Store) Damaged(path string, err error) {
	ix := s.currentIndex()
	if dir := s.fs.PathDir(path); dir != ix.dir && dir != s.fs.PathDir(ix.dir) {
		return // a snapshot has replaced the file
	}
	ix.damage.report(&fileError{path: path, cause: err})
}

// Damage returns the known damage.
func (s *Store) Damage() Damage {
	l := &s.currentIndex().damage
	l.mu.Lock()
	defer l.mu.Unlock()
	d := Damage{Files: len(l.files), Missing: l.holes.missing, Lost: l.holes.lost, Repairs: s.repairs.Load(), Fetched: s.fetched.Load()}
	switch err := s.Failed(); {
	case errors.Is(err, ErrCorrupt):
		d.Problem, d.Replace = err.Error(), true
	case d.Files > 0:
		d.Problem, d.Replace = l.files[slices.Min(slices.Collect(maps.Keys(l.files)))].Error(), l.hopeless
		if l.failure != nil {
			d.Problem += " (" + l.failure.Error() + ")"
		}
	case d.Missing > 0:
		d.Problem, d.Replace = fmt.Sprintf("%d damaged message bodies await a good copy from another node", d.Missing), l.holes.stalled
	case d.Lost > 0:
		d.Problem = fmt.Sprintf("%d messages have no good copy, such as %s; if any node has a directory store.replaced, first search it with quorate store salvage",
			d.Lost, l.holes.example)
	}
	return d
}

// DamagedFiles returns the paths of the damaged files that are still in use.
func (s *Store) DamagedFiles() []string {
	paths, _ := s.currentIndex().damage.paths()
	return paths
}

func (s *Store) currentIndex() *index {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.mu.ix
}

// A fileError is the error of a read from a damaged or missing file.
type fileError struct {
	path   string
	cause  error
	device bool // the read itself has failed, so the data may still exist
}

func (e *fileError) Error() string { return fmt.Sprintf("%v: %s: %v", ErrCorrupt, e.path, e.cause) }

// Unwrap hides the cause, because io.EOF and a missing file have other meanings for Pebble.
func (e *fileError) Unwrap() error { return ErrCorrupt }

// isDamage reports whether err comes from a damaged file. The index's damageList then has the file.
func isDamage(err error) bool {
	if err == nil {
		return false
	}
	_, ok := errors.AsType[*fileError](err)
	return ok || pebble.IsCorruptionError(err)
}

// isEnvironmental reports whether err says nothing about the contents of the disk.
func isEnvironmental(err error) bool {
	return isNoSpace(err) || isShortage(err) || platform.Is(err, syscall.EACCES) || platform.Is(err, syscall.EPERM)
}

// isShortage reports whether err is a lack of file descriptors or memory, which passes.
func isShortage(err error) bool {
	return platform.Is(err, syscall.EMFILE) || platform.Is(err, syscall.ENFILE) || platform.Is(err, syscall.ENOMEM)
}

// A damageList holds the known damage of one index.
type damageList struct {
	log  *slog.Logger
	fail func(error)   // nil if the index repairs itself
	wake chan struct{} // wakes the writer

	readErrors atomic.Uint64 // counts the reports with fileError.device
	awaited    []string      // files that were missing or short at the start, and that an operator may put back

	mu        sync.Mutex
	files     map[string]*fileError // by path
	since     time.Time             // when the repair of files began
	failure   error                 // of the last attempt
	hopeless  bool                  // see Damage.Replace
	attempted chan struct{}         // closed and recreated after each attempt
	holes     holeCount
}

func (l *damageList) init(o Options, fail func(error)) {
	l.log, l.files, l.wake, l.attempted = o.Logger, make(map[string]*fileError), make(chan struct{}, 1), make(chan struct{})
	if o.Peers == nil {
		l.fail = fail
	}
}

// report records a damaged file and returns e.
func (l *damageList) report(e *fileError) error {
	if l.fail != nil {
		l.fail(e)
		return e
	}
	l.readErrors.Add(uint64(bit(e.device)))
	l.mu.Lock()
	known := l.files[e.path] != nil
	if !known {
		l.files[e.path], l.since = e, time.Now()
	}
	l.mu.Unlock()
	if !known {
		l.log.Error("A file of the store is damaged", "file", e.path, "error", e.cause.Error())
		signal(l.wake)
	}
	return e
}

// has reports whether the file at path awaits its repair.
func (l *damageList) has(path string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.files[path] != nil
}

// paths returns the damaged files, and the time for which their repair has been attempted.
func (l *damageList) paths() ([]string, time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Sorted(maps.Keys(l.files)), time.Since(l.since)
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Pebble reads one block of a table at a time, except for the footer, which is shorter than
// minCheckedRead. watchedFile checks the blocks first, because Pebble answers each checksum mismatch
// with a search for the flipped bit that can take seconds.
const minCheckedRead = 512

// blockIntact checks the masked CRC-32C at the end of a block.
func blockIntact(b []byte) bool {
	n := len(b) - 4
	return bits.RotateLeft32(crc32.Checksum(b[:n], castagnoli), 17)+0xa282ead8 == binary.LittleEndian.Uint32(b[n:])
}

// watchedFS reports the tables and retained segments that are missing, too short or unreadable.
type watchedFS struct {
	vfs.FS
	damage *damageList
}

func (fs watchedFS) Unwrap() vfs.FS { return fs.FS }

func (fs watchedFS) Open(path string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.Open(path, opts...)
	switch {
	case !isTable(path) || err != nil && isEnvironmental(err):
		return f, err
	case err != nil:
		return nil, fs.damage.report(&fileError{path, err, true})
	}
	return watchedFile{f, path, fs.damage}, nil
}

type watchedFile struct {
	vfs.File
	path   string
	damage *damageList
}

func (f watchedFile) ReadAt(b []byte, offset int64) (int, error) {
	n, err := f.File.ReadAt(b, offset)
	switch {
	case n == len(b):
		if n >= minCheckedRead && strings.HasSuffix(f.path, ".sst") && !blockIntact(b) {
			return 0, f.damage.report(&fileError{path: f.path, cause: fmt.Errorf("checksum mismatch at offset %d", offset)})
		}
	case !isEnvironmental(err):
		err = f.damage.report(&fileError{f.path, fmt.Errorf("read at offset %d: %w", offset, err), !errors.Is(err, io.EOF)})
	}
	return n, err
}
