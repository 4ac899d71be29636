package store

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/wal"
)

// Log is the store's interface to the replicated log.
type Log interface {
	// Propose submits a batch, which it must not keep. It calls done.Finish exactly once, in log order, with the result
	// of Apply or with ErrRefused or ErrUnknown. later lets it delay the batch; see Batch.Later.
	Propose(batch []byte, later bool, done Completion)
	// Entry returns the data of a committed entry above Store.Low.
	Entry(i wal.Index) ([]byte, error)
}

// A Store is the durable state machine. Apply and Settle must be called from a single goroutine.
// All other methods are safe for concurrent use.
type Store struct {
	dir  string
	o    Options
	fs   vfs.FS
	log  *slog.Logger
	wlog atomic.Pointer[Log]

	garbageLimit atomic.Int64 // see idleCompactor.garbageLimit
	failed       atomic.Pointer[error]
	failing      chan struct{} // closed when failed is set
	closing      chan struct{} // closed by Close
	once         sync.Once
	counter      atomic.Uint64 // numbers uploads and staged transactions
	low          atomic.Uint64 // see Low; written with mu held
	level        atomic.Uint64 // a copy of mu.level, so that a proposal does not wait for the entry that is being applied
	sweepTo      atomic.Uint64 // see Sweep

	applying sync.Mutex        // held while an entry's batch is applied or a generation closes
	settled  *sync.Cond        // uses applying; signaled between two log entries
	inEntry  bool              // guarded by applying
	holdAt   wal.Index         // guarded by applying; the entry that must wait for CheckpointAt, or 0
	scratch  scratch           // guarded by applying
	observer func(Observation) // guarded by applying; may be nil

	recording recording // guarded by applying, except for its recorder

	mu struct {
		sync.RWMutex
		state
		active    *generation
		closing   *generation // nil if no generation is being written
		epoch     uint64      // incremented when a generation has been flushed or the index replaced
		ix        *index
		closed    bool
		usage     overlayUsage
		overcount int64 // bytes of shared bodies in the index that the totals of queues and jobs count more than once
	}
	retired  chan struct{} // guarded by mu; closed and recreated when mu.closing becomes nil
	replaced chan struct{} // guarded by mu; closed and recreated when Restore replaces the state
	logCache logCache
	sizes    sizeEstimator

	restoring sync.Mutex     // held while an index is prepared or installed; acquired before applying
	next      *preparedIndex // guarded by restoring; nil if no index is prepared
	removing  sync.WaitGroup // goroutines that remove replaced indexes

	writer writer

	ctx              context.Context // canceled by Close
	cancel           context.CancelFunc
	refill           chan struct{} // wakes refillHoles
	refilling        sync.WaitGroup
	repairs, fetched atomic.Uint64 // see Damage
}

// state is the replicated state, except for the contents of queues.
type state struct {
	applied      wal.Index
	term         uint64
	membership   []byte
	leaderTerm   termRecord
	previousTerm wal.Index // see PreviousTermIndex; not stored
	lastQueue    QueueID
	queues       map[QueueID]*queue
	byName       map[queueName]QueueID
	binned       map[QueueID]*queue   // the queues that are in the bin
	purges       map[QueueID][]*queue // for each purged queue, its queues in the bin, oldest first
	pending      total                // the sum over the queues outside the bin
	inBin        total                // the sum over the queues in the bin
	producers    producers
	stages       map[opaqueID]*stage
	uploads      map[opaqueID]uploadState
	jobCounters
	sentIDs sentIDs
	level   uint64 // format level set by Level operations, or 0
	records clusterRecords

	branches       map[Xid]*stage // the staged transactions that are prepared
	preparedOps    int            // total number of their operations
	branchOutcomes branchOutcomes
}

// A termRecord is the first operation of a master's term.
type termRecord struct {
	index wal.Index
	term  uint64
	node  uint64
	wall  int64
}

func newState() state {
	return state{
		queues: make(map[QueueID]*queue), byName: make(map[queueName]QueueID), binned: make(map[QueueID]*queue), purges: make(map[QueueID][]*queue),
		producers: newProducers(), sentIDs: newSentIDs(),
		branches: make(map[Xid]*stage), branchOutcomes: newBranchOutcomes(),
		stages: make(map[opaqueID]*stage), uploads: make(map[opaqueID]uploadState),
	}
}

// Open opens the store in dir, or creates an empty store. The caller then applies the log entries
// after Applied. For a store written by a later release, Open returns ErrVersion.
func Open(dir string, o Options) (*Store, error) {
	o = o.withDefaults()
	s := &Store{dir: dir, o: o, fs: o.FS, log: o.Logger, failing: make(chan struct{}), closing: make(chan struct{})}
	s.settled = sync.NewCond(&s.applying)
	s.retired, s.replaced = make(chan struct{}), make(chan struct{})
	if err := disk.MakeDir(s.fs, dir, 0o750); err != nil {
		return nil, fmt.Errorf("open store: %w", err)
	}
	err := s.openCurrent(o)
	if err != nil && o.Peers != nil {
		err = s.openDamaged(err)
	}
	if isDamage(err) && !errors.Is(err, ErrCorrupt) { // the recovery reads more tables than openDamaged
		err = fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if err != nil {
		return nil, fmt.Errorf("open store: %w", err)
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.refill = make(chan struct{}, 1)
	s.writer.start(s)
	if o.Peers != nil && !o.noRefill {
		s.refilling.Go(s.refillHoles)
	}
	return s, nil
}

// openCurrent opens the index that CURRENT names and loads the state from it.
func (s *Store) openCurrent(o Options) error {
	name, err := currentIndex(s.fs, s.dir)
	if err != nil {
		return err
	}
	dir := s.fs.PathJoin(s.dir, name)
	if err := checkMarker(s.fs, dir); err != nil {
		return err
	}
	ix, err := openIndex(s.fs, dir, o, s.fail)
	if err != nil {
		return errors.Join(err, s.Failed()) // s.Failed() holds the root cause
	}
	ix.name = name
	st, err := ix.recover()
	if err != nil {
		return errors.Join(err, ix.close())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.setIndexLocked(ix, st)
	return nil
}

// setIndexLocked makes ix the current index and st the state. It discards the overlay and
// everything that was derived from the previous index.
func (s *Store) setIndexLocked(ix *index, st state) {
	s.mu.state, s.mu.ix = st, ix
	s.low.Store(uint64(st.applied))
	s.level.Store(st.level)
	s.mu.active, s.mu.closing = newGeneration(1, &st.sentIDs), nil
	s.mu.epoch++
	s.mu.overcount = 0
	s.logCache.clear()
}

// SetLog sets the store's log. It must be called before Propose and before the first Apply.
func (s *Store) SetLog(l Log) { s.wlog.Store(&l) }

func (s *Store) entry(i wal.Index) ([]byte, error) {
	l := s.wlog.Load()
	if l == nil {
		return nil, errors.New("store has no log")
	}
	return (*l).Entry(i)
}

// fail marks the store as failed and calls Options.Fatal. Only the first call has an effect.
func (s *Store) fail(err error) {
	if isDamage(err) && !errors.Is(err, ErrCorrupt) {
		err = fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if !s.failed.CompareAndSwap(nil, &err) {
		return
	}
	close(s.failing)
	s.log.Error("store failed", "error", err)
	go func() {
		s.applying.Lock()
		s.settled.Broadcast()
		s.applying.Unlock()
		s.o.Fatal(err)
	}()
}

// Failed returns the error with which the store failed, or nil.
func (s *Store) Failed() error {
	if err := s.failed.Load(); err != nil {
		return *err
	}
	return nil
}

// stopReason returns the error with which the store failed, or else ErrClosed.
func (s *Store) stopReason() error {
	if err := s.Failed(); err != nil {
		return err
	}
	return ErrClosed
}

// Close stops the writer and closes the index. Changes that are not yet in the index remain in the
// log. Close may be called more than once.
func (s *Store) Close() error {
	var err error
	s.once.Do(func() {
		close(s.closing)
		s.cancel()
		s.refilling.Wait()
		s.restoring.Lock()
		defer s.restoring.Unlock()
		err = s.abandon()
		s.applying.Lock()
		defer s.applying.Unlock()
		s.writer.stop()
		s.mu.Lock()
		s.mu.closed = true
		ix := s.mu.ix
		s.mu.Unlock()
		err = errors.Join(err, ix.close())
		s.removing.Wait()
	})
	return err
}

// Applied returns the index and term of the last applied log entry, and the membership at that
// entry. Directly after Open, this is the durable state. An empty store returns zero values.
func (s *Store) Applied() (index wal.Index, term uint64, membership []byte) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.mu.applied, s.mu.term, s.mu.membership
}

// Low returns the last log entry whose effects are durable in the index. The log may discard
// entries up to and including that one. Low takes no lock, because the raft loop must not wait for a
// large commit.
func (s *Store) Low() wal.Index { return wal.Index(s.low.Load()) }

// Level returns the format level that the log has recorded; see Batch.Level.
func (s *Store) Level() uint64 {
	return max(s.level.Load(), baseVersion)
}

// TermIndex returns the log index of the last term record. A message enqueued before that index
// may have been delivered by an earlier master.
func (s *Store) TermIndex() wal.Index {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.mu.leaderTerm.index
}

// TermTime returns the time of the last term record, by the clock of its master.
func (s *Store) TermTime() time.Time {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return time.UnixMilli(s.mu.leaderTerm.wall)
}

// PreviousTermIndex returns the log index of the term record before the last one. The result is
// valid only if this process has applied the last term record, as a new master has.
func (s *Store) PreviousTermIndex() wal.Index {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.mu.previousTerm
}

// Queues lists all queues that are not in the bin, in unspecified order.
func (s *Store) Queues() []QueueInfo {
	s.mu.RLock()
	defer s.mu.RUnlock()
	all := make([]QueueInfo, 0, len(s.mu.queues))
	for _, q := range s.mu.queues {
		if q.binned != nil {
			continue
		}
		all = append(all, q.info())
	}
	return all
}

// Queue describes the queue with the given ID, and reports whether it exists outside the bin.
func (s *Store) Queue(id QueueID) (QueueInfo, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if q := s.mu.open(id); q != nil {
		return q.info(), true
	}
	return QueueInfo{}, false
}

// Lookup finds a queue by kind and name.
func (s *Store) Lookup(kind Kind, name string) (QueueInfo, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if id, ok := s.mu.byName[queueName{kind, name}]; ok {
		return s.mu.queues[id].info(), true
	}
	return QueueInfo{}, false
}

// noSync is the option for all writes. The index has no write-ahead log, and only a flush makes it
// durable.
var noSync = pebble.NoSync
