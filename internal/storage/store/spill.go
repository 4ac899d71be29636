package store

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math"

	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/disk"
)

// ErrSpillFull is returned by Spill.Append if the spill is at its limit or the disk is full.
var ErrSpillFull = errors.New("spill store full")

// SpillOptions configures a Spill. A zero field selects the default.
type SpillOptions struct {
	Memory int64 // see Options.Memory

	FS     vfs.FS       // default vfs.Default
	Limit  int64        // bytes of messages; 0 means that only the disk is the limit
	Spare  func() int64 // returns the bytes of disk space to leave free; nil reserves none
	Logger *slog.Logger

	OpenTables int // as in Options

	reclaimBytes int64  // default spillReclaimBytes; tests lower it
	compacted    func() // test hook, called when reclaim has finished
	throttled    func() // test hook, called while Append waits for a flush or compaction
}

// A Spill stores non-persistent messages that do not fit in memory. It has one list for each key,
// ordered by SpillPlace. A Spill is wiped when it is opened, is not replicated and is never synced.
// It uses no memory or disk space before the first message.
//
// While the disk is full or file descriptors are short, a Spill rejects new messages and keeps the others.
// After any other disk error, its contents are lost and it starts again empty.
//
// A Spill is safe for concurrent use, but calls that modify the same list must be serialized. Load
// may run concurrently with them.
type Spill struct {
	dir string
	o   SpillOptions

	ctx        context.Context // canceled by Close
	cancel     context.CancelFunc
	background sync.WaitGroup

	unchecked atomic.Int64 // bytes appended since throttle last found the index within its limits
	mu        struct {
		sync.Mutex
		ix         *index
		failed     *atomic.Pointer[error] // the error with which ix failed
		opened     uint64                 // number of indexes opened so far; each has its own directory
		lists      map[uint64]*spillList
		lost       map[uint64]*SpillLostError // lists lost with a failed index; each is reported once
		bytes      int64
		freed      int64     // bytes removed since the last reclaim
		swept      time.Time // see Sweep
		compacting bool
		closed     bool
	}
}

// spillList holds the metadata of one list.
type spillList struct {
	head  SpillPlace // the list has no message before this position
	n     uint64
	bytes int64 // a shared body counts in each of its lists

	hasFiles  bool  // see bodyDir
	fileBytes int64 // the part of bytes that is not in the index
}

// A SpillPlace is a position in a list. Positions are ordered by Lane, then Seq, then Sub. The zero
// value precedes every message and is not a valid position.
type SpillPlace struct {
	Lane     uint8
	Seq, Sub uint64
}

// Spilled is a message read from a Spill.
type Spilled struct {
	Place        SpillPlace
	Header, Body []byte
}

// spillKeyLen is the length of a message's key: key:8 lane:1 seq:8 sub:8, big-endian. The value begins with the size of the
// body's file, which is 0 without a file, and is otherwise followed by the file's number and checksum. Then come the size of
// the header, the header, and a body that has no file. All numbers are varints.
const spillKeyLen = 8 + 1 + 8 + 8

func spillKey(key uint64, p SpillPlace) []byte {
	b := append(binary.BigEndian.AppendUint64(make([]byte, 0, spillKeyLen+1), key), p.Lane)
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, p.Seq), p.Sub)
}

// afterSpillKey returns the end of the key range of the message  at p.
func afterSpillKey(key uint64, p SpillPlace) []byte { return append(spillKey(key, p), 0xff) }

func spillPlaceOf(k []byte) (SpillPlace, error) {
	if len(k) != spillKeyLen {
		return SpillPlace{}, fmt.Errorf("%w: spill key of %d bytes", ErrCorrupt, len(k))
	}
	return SpillPlace{k[8], binary.BigEndian.Uint64(k[9:]), binary.BigEndian.Uint64(k[17:])}, nil
}

// Less reports whether p comes before o.
func (p SpillPlace) Less(o SpillPlace) bool {
	if p.Lane != o.Lane {
		return p.Lane < o.Lane
	}
	return p.Seq < o.Seq || p.Seq == o.Seq && p.Sub < o.Sub
}

func (p SpillPlace) String() string { return fmt.Sprintf("%d/%d.%d", p.Lane, p.Seq, p.Sub) }

// OpenSpill removes dir and returns an empty Spill. The directory is created on first use.
func OpenSpill(dir string, o SpillOptions) (*Spill, error) {
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.Limit <= 0 {
		o.Limit = math.MaxInt64
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if err := o.FS.RemoveAll(dir); err != nil {
		o.Logger.Warn("cannot remove the spilled messages of an earlier run", "err", err) // persistent messages do not need the spill
	}
	s := &Spill{dir: dir, o: o}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.mu.lists, s.mu.lost = make(map[uint64]*spillList), make(map[uint64]*SpillLostError)
	return s, nil
}

// openLocked opens an empty index in a new directory.
func (s *Spill) openLocked() error {
	fs := s.o.FS
	if info, err := fs.Stat(s.dir); err == nil && !info.IsDir() {
		if err := fs.Remove(s.dir); err != nil {
			return err
		}
	}
	dir := fs.PathJoin(s.dir, strconv.FormatUint(s.mu.opened, 10))
	s.mu.opened++ // an aborted index keeps the lock of its directory
	err := errors.Join(fs.RemoveAll(dir), fs.MkdirAll(dir, 0o750))
	if err == nil {
		// An index that fails while it opens cannot release its resources, and the caller keeps retrying.
		err = disk.ReplaceFile(fs, dir, "PROBE", []byte{0}, vfs.WriteCategoryUnspecified)
	}
	failed := new(atomic.Pointer[error])
	if err == nil {
		o := Options{FS: fs, Logger: s.o.Logger, Cache: 1 << 20, MemTable: s.memTableSize(), OpenTables: s.o.OpenTables, Spare: s.o.Spare, spill: true}.withDefaults()
		s.mu.ix, err = openIndex(fs, dir, o, func(err error) { failed.CompareAndSwap(nil, &err) })
	}
	if err != nil {
		return errors.Join(err, fs.RemoveAll(dir))
	}
	s.mu.ix.name, s.mu.failed = dir, failed
	return nil
}

// useLocked returns the index, opening it if necessary. The caller must call users.Done on the
// index.
func (s *Spill) useLocked() (*index, error) {
	if s.mu.closed {
		return nil, ErrClosed
	}
	if s.mu.ix == nil {
		if err := s.openLocked(); err != nil {
			return nil, err
		}
	}
	s.mu.ix.users.Add(1)
	return s.mu.ix, nil
}

// Append adds a message to a list at position p, which must be unused. The caller must never change a body that it has
// passed, because a further Append of the same memory shares the first one's file.
func (s *Spill) Append(key uint64, p SpillPlace, header, body []byte) error {
	if err := s.append(key, p, header, body); err != nil {
		return fmt.Errorf("spill: %w", err)
	}
	return nil
}

func (s *Spill) append(key uint64, p SpillPlace, header, body []byte) error {
	size, inFile := spilledSize(len(header), len(body)), len(body) > maxInlineBody
	indexed := size
	if inFile {
		indexed -= int64(len(body))
	}
	if err := s.throttle(indexed); err != nil {
		return err
	}
	ix, l, err := s.reserve(key, p, size, size-indexed)
	if err != nil {
		return err
	}
	defer ix.users.Done()
	var file bodyFile
	if inFile {
		file, err = s.writeBody(ix, key, body)
		body = nil
	}
	if err == nil {
		if err = ix.db.Set(spillKey(key, p), encodeSpilled(file, header, body), noSync); err != nil && inFile {
			s.removeBodies(ix, key, file)
		}
	}
	if err != nil && s.unreserve(key, l, size, size-indexed) {
		s.endList(ix, key, l)
	}
	return err
}

// reserve counts a message that is about to be written to a list.
func (s *Spill) reserve(key uint64, p SpillPlace, size, fileBytes int64) (*index, *spillList, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.resetIfFailedLocked()
	if used := s.usageLocked(); size > s.o.Limit-used {
		return nil, nil, fmt.Errorf("%w: %d bytes of %d", ErrSpillFull, used, s.o.Limit)
	}
	if s.mu.ix != nil && s.mu.ix.full.Load() {
		return nil, nil, errSpillDiskFull
	}
	ix, err := s.useLocked()
	if err != nil {
		return nil, nil, err
	}
	l := s.mu.lists[key]
	if l == nil {
		l = &spillList{head: p}
		s.mu.lists[key] = l
	}
	if p.Less(l.head) {
		l.head = p
	}
	l.hasFiles, l.fileBytes = l.hasFiles || fileBytes > 0, l.fileBytes+fileBytes
	l.n++
	l.bytes += size
	s.mu.bytes += size
	return ix, l, nil
}

// unreserve undoes reserve for a message that could not be written. It reports whether that has ended the list.
func (s *Spill) unreserve(key uint64, l *spillList, size, fileBytes int64) (ended bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.lists[key] != l { // the index has failed and all of its lists were dropped
		if lost := s.mu.lost[key]; lost != nil { // the caller still has this message
			lost.Bytes -= size
			if lost.Messages--; lost.Messages == 0 {
				delete(s.mu.lost, key)
			}
		}
		return false
	}
	l.n--
	l.bytes, l.fileBytes = l.bytes-size, l.fileBytes-fileBytes
	s.mu.bytes -= size
	if l.n == 0 {
		delete(s.mu.lists, key)
	}
	return l.n == 0
}

// Usage returns the total size of the spilled messages in bytes. A shared body counts once; see sharedFile.
func (s *Spill) Usage() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.usageLocked()
}

func (s *Spill) usageLocked() int64 {
	if s.mu.ix == nil {
		return s.mu.bytes
	}
	return s.mu.bytes - s.mu.ix.spilled.saved.Load()
}

// Close closes the spill and removes its files. It may be called more than once.
func (s *Spill) Close() error {
	s.mu.Lock()
	ix, closed := s.mu.ix, s.mu.closed
	s.mu.closed = true
	s.mu.Unlock()
	s.cancel()
	s.background.Wait()
	if closed {
		return nil
	}
	var err error
	if ix != nil {
		err = ix.close()
	}
	return errors.Join(err, s.o.FS.RemoveAll(s.dir))
}

// Clear drops all lists and frees their disk space. It must not run concurrently with other
// methods.
func (s *Spill) Clear() error {
	s.mu.Lock()
	s.resetIfFailedLocked()
	ix := s.mu.ix
	s.mu.ix, s.mu.bytes, s.mu.freed = nil, 0, 0
	clear(s.mu.lists)
	clear(s.mu.lost)
	s.mu.Unlock()
	if ix == nil {
		return nil
	}
	return errors.Join(ix.close(), s.o.FS.RemoveAll(ix.name))
}
