package history

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// Options configure a History.
type Options struct {
	FS        vfs.FS
	Retention time.Duration // how long a message is kept after it has left its queue
	Now       func() time.Time
	Logger    *slog.Logger
	// Filter compiles the filter of a query.
	Filter func(*Query) (Filter, error)
	// Held returns the entries that unfinished replays read. It may be nil.
	Held func() []Range
	// Isolated reports whether no master confirms the node's clock. It may be nil.
	Isolated func() bool
	// Peers returns the other members, reachable or not. It may be nil.
	Peers func() []Peer
}

// A Log reads the committed entries that the node's log still has.
type Log interface {
	Entry(i wal.Index) ([]byte, error)
}

// A lendingLog is a Log with files. With any other Log, the history ends where the log does.
type lendingLog interface {
	Lender() wal.Lender
}

// A History is the history of one node. It is safe for concurrent use. A failure of its files leaves a gap, and is only logged.
type History struct {
	o       Options
	dir     string
	store   *store.Store
	log     atomic.Pointer[Log]
	horizon atomic.Uint64 // see store.Recorder
	noted   atomic.Int64  // see Noted
	begun   atomic.Uint64 // the last entry with an event, which may not be settled yet
	wake    chan struct{} // blocks wait for the disk
	warned  atomic.Int64  // when the last failure was logged

	prunable      chan struct{} // Trim has found that a pruning is due
	pruneFailed   atomic.Int64  // when the last pruning failed
	pruneFailures int           // in a row; only pruneIfNeeded uses it

	saving sync.Mutex // held while the agenda is written
	// agenda follows all other locks.
	agenda struct {
		sync.Mutex
		agenda
		changed bool // since it was written
	}

	// writing is held during the I/O of the writer. It precedes mu.
	writing struct {
		sync.Mutex
		out  vfs.File // nil between two files
		file *file
	}
	removing sync.Mutex // held while files are removed or replaced; it precedes mu

	// mu is never held during I/O.
	mu struct {
		sync.Mutex
		files     []*file    // oldest first
		segments  []*segment // oldest first
		unwritten []*block
		waiting   int   // bytes of unwritten
		open      block // the settled part of the recorder's block
		starved   bool  // the disk has no space for the history
		room      int64 // that the last Trim has left on the disk
		cut       cut
	}
}

// Open opens the history in dir, and makes it the recorder of s, which must not have applied an entry yet. It discards
// the records beyond the state of s, because the log is applied again from there.
func Open(dir string, s *store.Store, o Options) *History {
	h := &History{o: o, dir: dir, store: s, wake: make(chan struct{}, 1), prunable: make(chan struct{}, 1)}
	h.mu.room = maxRoom
	applied, _, _ := s.Applied()
	h.warn(h.findFiles(applied))
	r := newRecorder(h)
	r.at, r.since = h.now(), h.openAgenda(applied)
	if blocks, _ := h.readBlocks(applied + 1); len(blocks) > 0 { // without that file, the first events lack their clients
		if records, err := h.recordsOf(blocks[0]); err == nil {
			r.resume(blocks[0], records)
		}
	}
	h.horizon.Store(uint64(applied + 1))
	r.begin(applied + 1)
	if r.since == 0 {
		r.openFile(applied + 1)
	}
	r.Settle(applied)
	s.SetRecorder(r)
	return h
}

// SetLog sets the log of the store. It must be called before the log drops entries.
func (h *History) SetLog(l Log) { h.log.Store(&l) }

func (h *History) lender() (wal.Lender, bool) {
	if l := h.log.Load(); l != nil {
		if lending, ok := (*l).(lendingLog); ok {
			return lending.Lender(), true
		}
	}
	return wal.Lender{}, false
}

// Run writes the index and removes what is expired or erased, until ctx is done.
func (h *History) Run(ctx context.Context) error {
	var expiring sync.WaitGroup
	defer expiring.Wait()
	expiring.Go(func() { h.expireRegularly(ctx) })
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-h.wake:
			h.write()
		}
	}
}

// Close closes the open file. The store must be closed first.
func (h *History) Close() {
	h.writing.Lock()
	defer h.writing.Unlock()
	h.warn(h.closeFile(false))
}

// publish queues a block that the recorder has ended, if any, and shows its open block to readers.
func (h *History) publish(done, open *block) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.open = *open
	if done == nil || done.last < done.first && !done.opens || h.mu.waiting > maxUnwritten {
		return
	}
	h.mu.unwritten, h.mu.waiting = append(h.mu.unwritten, done), h.mu.waiting+len(done.records)
	signal(h.wake)
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// unapplied returns the erasures that the index files may lack, or nil.
func (h *History) unapplied() *erasures {
	if a := h.currentAgenda(); a.Due != 0 {
		return a.Erasures
	}
	return nil
}

// Noted returns the time of the last note that the history has recorded, in milliseconds since 1970, or 0. h may be nil.
func (h *History) Noted() int64 {
	if h == nil {
		return 0
	}
	return h.noted.Load()
}

// Status describes the history on one node.
type Status struct {
	Since    time.Time // from then on, the node has no gap that it knows of
	Bytes    int64     // on the disk, without the segments that the log still has
	Shortage Shortage
}

// Status returns the state of this node's history.
func (h *History) Status() Status {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, since := h.reachLocked()
	return Status{time.UnixMilli(max(since+1, h.now()-h.o.Retention.Milliseconds())), h.sizeLocked(), h.shortageLocked()}
}

// reachLocked returns the entry and the time from which on the blocks are consecutive.
func (h *History) reachLocked() (first wal.Index, since int64) {
	first, since = h.mu.open.first, h.mu.open.from
	extend := func(head, tail *block) bool {
		if tail.last+1 != first {
			return false
		}
		first, since = head.first, head.from
		return true
	}
	for i := len(h.mu.unwritten) - 1; i >= 0; i-- {
		if b := h.mu.unwritten[i]; !extend(b, b) {
			return first, since
		}
	}
	for i := len(h.mu.files) - 1; i >= 0; i-- {
		if blocks := h.mu.files[i].blocks; len(blocks) > 0 && !extend(blocks[0], blocks[len(blocks)-1]) {
			break
		}
	}
	return first, since
}

func (h *History) now() int64 { return h.o.Now().UnixMilli() }

// step is the precision with which the history expires.
func (h *History) step() time.Duration { return min(max(h.o.Retention/24, time.Second), time.Hour) }

// expiredBefore returns the time before which the history has expired. The extra step lets a reader ask for the whole retention.
func (h *History) expiredBefore() int64 { return h.now() - (h.o.Retention + h.step()).Milliseconds() }

// warn logs a failure, at most once in a minute. err may be nil.
func (h *History) warn(err error) {
	if err == nil {
		return
	}
	if now, last := h.now(), h.warned.Load(); now-last >= time.Minute.Milliseconds() && h.warned.CompareAndSwap(last, now) {
		h.o.Logger.Warn("The message history of this node has a gap, which affects no pending message", "error", err)
	}
}
