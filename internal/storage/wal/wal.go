package wal

import (
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Index is a position in the replicated log. The first entry has index 1, and 0 is the position
// before it.
type Index uint64

// An Entry is one entry of the replicated log. The log retains Data without copying it and returns
// it to readers, so Data must not be modified.
type Entry struct {
	Index Index
	Term  uint64
	Kind  uint8 // raft's entry type; opaque to this package
	Data  []byte
}

// State is raft's hard state. It is kept when entries are dropped.
type State struct {
	Term, Vote uint64
	Commit     Index
}

// MaxData is the maximum size of an entry's Data, in bytes.
const MaxData = 64 << 20

var (
	// ErrCompacted means that an entry was dropped from the front of the log.
	ErrCompacted = errors.New("log entry is compacted")
	// ErrUnavailable means that an entry is beyond the end of the log.
	ErrUnavailable = errors.New("log entry is unavailable")
	// ErrCorrupt is wrapped by every CorruptError.
	ErrCorrupt = errors.New("log is corrupt")
	// ErrFailed means that an earlier write or sync failed. The error is permanent. To recover,
	// open the log again, which reads its contents from disk.
	ErrFailed = errors.New("log has failed")
	// ErrVersion means that a newer version of the program wrote the log.
	ErrVersion = errors.New("unsupported log format version")
	// ErrClosed is returned by a log after Close.
	ErrClosed = errors.New("log is closed")
	// ErrInvalid means that an append would make the log inconsistent, for example by a gap, a
	// decreasing term, or a truncation at or below the commit index. Nothing was written.
	ErrInvalid = errors.New("invalid append to the log")
)

// A CorruptError reports the location of corrupt data. It wraps ErrCorrupt.
type CorruptError struct {
	Segment string // file name within the log's directory
	Offset  int64  // byte offset within the file
	Reason  string
}

func (e *CorruptError) Error() string {
	return fmt.Sprintf("%v: segment %s at offset %d: %s", ErrCorrupt, e.Segment, e.Offset, e.Reason)
}

func (e *CorruptError) Unwrap() error { return ErrCorrupt }

// Options configure a log. A zero field selects the default.
type Options struct {
	FS          vfs.FS // default vfs.Default
	SegmentSize int64  // size in bytes at which a new segment starts; default 64 MiB
	CacheBytes  int64  // size of the entry cache, counting 64 bytes of overhead per entry; default 32 MiB
	Recycle     bool   // reuse the file of a dropped segment for the next segment; at most one file is kept
	FillAhead   int64  // most bytes to zero-fill after the end, so that a sync writes no metadata; default 512 KiB, negative disables
}

func (o Options) withDefaults() Options {
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.SegmentSize <= 0 {
		o.SegmentSize = 64 << 20
	}
	if o.CacheBytes <= 0 {
		o.CacheBytes = 32 << 20
	}
	switch {
	case o.FillAhead == 0:
		o.FillAhead = 512 << 10
	case o.FillAhead < 0:
		o.FillAhead = 0
	}
	return o
}

// A Log is an open write-ahead log. Append, Sync, TruncateFront, Reset and Close are intended for a
// single writer, and concurrent calls are serialized. Link waits for the writer. The other methods
// may be called concurrently with the writer and never wait for its disk I/O.
type Log struct {
	opts Options
	fs   vfs.FS
	dir  string

	// w guards the writer's private state. It is held during I/O.
	w struct {
		sync.Mutex
		active     writer
		spare      spare
		recycleSeq uint64          // the segments with a lower sequence number are never recycled
		lent       map[Index]int64 // the sizes of the dropped segments that can be recycled when they are returned
		dirFD      vfs.File
		lock       io.Closer
		closed     bool
	}

	// mu guards the state that readers use. It is never held during I/O. The lock order is w, mu,
	// pool.mu.
	mu struct {
		sync.RWMutex
		segments []*segment // oldest first, never empty; the last one is active
		terms    terms
		recent   entryCache
		last     Index
		state    State
		cuts     uint64 // number of tail truncations, which readers use to detect a concurrent one
		obsolete []*segment
		failed   error
	}

	pool pool
}

// State returns the hard state last appended.
func (l *Log) State() State {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.mu.state
}

// FirstIndex returns the index of the first entry that Entries can return, or LastIndex+1 if the
// log is empty.
func (l *Log) FirstIndex() Index {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.firstLocked()
}

func (l *Log) firstLocked() Index { return l.mu.segments[0].first }

// LastIndex returns the index of the last entry appended, or FirstIndex-1 if the log is empty.
func (l *Log) LastIndex() Index {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.mu.last
}

// Files returns the index of the first entry of each file, in order.
func (l *Log) Files() []Index {
	l.mu.RLock()
	defer l.mu.RUnlock()
	first := make([]Index, len(l.mu.segments))
	for i, s := range l.mu.segments {
		first[i] = s.first
	}
	return first
}

// Size returns the total size of the log's files in bytes. It includes dropped segments that still
// have readers.
func (l *Log) Size() int64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	var n int64
	for _, s := range l.mu.segments {
		n += s.size
	}
	for _, s := range l.mu.obsolete {
		n += s.size
	}
	return n
}

// usable returns an error if the log has failed or is closed.
func (l *Log) usable() error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.mu.failed == nil && l.w.closed {
		return ErrClosed
	}
	return l.mu.failed
}

// fail puts the log into the permanent failed state. After a failed write or sync the contents of
// the disk are unknown, and the page cache may hold clean pages that never reached the disk.
func (l *Log) fail(op string, cause error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.failed == nil {
		l.mu.failed = fmt.Errorf("%w: %s: %w", ErrFailed, op, cause)
	}
	return l.mu.failed
}

// Close syncs the log, marks it as cleanly closed, and releases its files. All reads must have
// finished. If the log has failed, Close releases the files and returns the failure. A second Close
// returns nil.
func (l *Log) Close() error {
	l.w.Lock()
	defer l.w.Unlock()
	if l.w.closed {
		return nil
	}
	err := l.usable()
	if err == nil {
		err = l.closeClean()
	}
	l.w.closed = true
	l.disposeObsolete()
	l.pool.close()
	if cerr := l.w.active.close(); err == nil && cerr != nil {
		err = fmt.Errorf("close log: %w", cerr)
	}
	l.w.dirFD.Close()
	l.w.lock.Close()
	return err
}

func (l *Log) closeClean() error {
	if err := l.sync(); err != nil {
		return err
	}
	if l.w.active.clean {
		return nil // nothing was written since Open found the clean-close mark
	}
	l.mark(flagClean)
	if err := l.flush(); err != nil {
		return err
	}
	return l.sync()
}
