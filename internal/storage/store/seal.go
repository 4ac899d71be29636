package store

import (
	"slices"
	"time"

	"github.com/quorate/quorate/internal/storage/wal"
)

// sealed is a closed generation together with a copy of the state other than messages, such as
// queue counters and producer windows, as of the generation's last log entry. It contains
// everything that the writer needs, so Apply can continue concurrently.
type sealed struct {
	gen       *generation
	meta      metaRecord
	queues    []sealedQueue // for each delta of gen
	windows   []window
	evicted   []string
	stages    []sealedStage
	uploads   map[opaqueID]uploadState
	ids       sealedIDs
	overcount int64 // change in the overcount for shared bodies from earlier generations
}

// A sealedQueue is a queue record together with the queue's ID at the time of sealing. The queue
// may move to the bin under a new ID while the generation is written.
type sealedQueue struct {
	id QueueID
	queueRecord
}

type sealedStage struct {
	id    opaqueID
	wipe  bool
	alive bool
	head  stageHead
	from  int
	ops   []stagedOp // all operations; those before from are already in the index
}

// overlayUsage holds the overlay's statistics.
type overlayUsage struct {
	generations uint64
	stalls      uint64
	stalled     time.Duration
	flushing    time.Duration
}

// Settle marks the log entry at index as completely applied. membership is non-nil if the entry
// changed the membership. Settle closes the active generation if it is full, so a generation always
// ends between two entries. If the previous generation is still being written, Settle waits. This
// backpressure keeps the input from outrunning the index.
func (s *Store) Settle(index wal.Index, term uint64, membership []byte) {
	s.applying.Lock()
	defer s.applying.Unlock()
	s.awaitRelease(index)
	s.inEntry = false
	defer s.settled.Broadcast()
	if s.failed.Load() != nil {
		return
	}
	s.mu.Lock()
	s.mu.applied, s.mu.term = index, term
	if membership != nil {
		s.mu.membership = slices.Clone(membership)
	}
	s.mu.active.log += 32
	if g := s.mu.active; g.unwritten >= s.o.RetainMin/2 && g.halfFull.IsZero() {
		g.halfFull = time.Now()
	}
	full := s.fullLocked()
	s.mu.Unlock()
	s.recording.settle(index)
	if full {
		s.closeGeneration(nil)
	}
}

func (s *Store) fullLocked() bool {
	g := s.mu.active
	return g.memory >= s.o.GenerationMemory || g.log >= s.o.GenerationLog || g.unwritten >= s.o.maxUnwritten() ||
		g.entries >= s.o.GenerationEntries || g.freed >= max(s.o.GenerationFreed, s.garbageLimit.Load())
}

// closeGeneration waits until the previous generation is written, and then passes the active
// generation to the writer. If the function after is not nil, the writer calls it when the index
// holds exactly the state at the end of that generation. Store.applying must be held, so that no
// entries are applied in the meantime. closeGeneration returns false if the store has failed or is
// closed.
func (s *Store) closeGeneration(after func(*index, metaRecord)) bool {
	if !s.awaitWriter() {
		return false
	}
	s.mu.Lock()
	j := flushJob{after: after, sealed: s.sealLocked()}
	s.mu.Unlock()
	s.recording.seal()
	s.writer.jobs <- j
	return true
}

// awaitWriter waits until no generation is closing.
func (s *Store) awaitWriter() bool {
	var since time.Time
	for {
		s.mu.RLock()
		busy, retired := s.mu.closing != nil, s.retired
		s.mu.RUnlock()
		if !busy {
			break
		}
		if since.IsZero() {
			since = time.Now()
			s.mu.Lock()
			s.mu.usage.stalls++
			s.mu.Unlock()
			s.log.Debug("apply is waiting for an index flush")
		}
		select {
		case <-retired:
		case <-s.failing:
			return false
		case <-s.closing:
			return false
		}
	}
	if !since.IsZero() {
		s.mu.Lock()
		s.mu.usage.stalled += time.Since(since)
		s.mu.Unlock()
	}
	return s.failed.Load() == nil
}

// sealLocked closes the active generation and begins the next.
func (s *Store) sealLocked() *sealed {
	g, st := s.mu.active, &s.mu.state
	sl := &sealed{gen: g, uploads: g.uploads, meta: metaRecord{
		applied: st.applied, term: st.term, membership: st.membership, leaderTerm: st.leaderTerm,
		lastQueue: st.lastQueue, clock: st.producers.clock, limit: st.producers.limit, jobs: st.jobCounters, ids: st.sentIDs.idCounters,
		level: st.level, branchOutcomes: st.branchOutcomes.next, records: st.records,
	}}
	sl.queues = make([]sealedQueue, len(g.deltas))
	for i, d := range g.deltas {
		q := d.queue
		sl.queues[i] = sealedQueue{q.id, q.record()}
		q.closing, q.active = q.active, nil
	}
	for _, w := range g.windows {
		if st.producers.byName[w.name] == w {
			sl.windows = append(sl.windows, w.sealed())
		}
	}
	for name := range g.evicted {
		if st.producers.byName[name] == nil {
			sl.evicted = append(sl.evicted, name)
		}
	}
	for id, d := range g.stages {
		ss := sealedStage{id: id, wipe: d.wipe, from: d.from}
		if cur := st.stages[id]; cur != nil {
			ss.alive, ss.ops = true, cur.ops[:len(cur.ops):len(cur.ops)]
			ss.head = stageHead{cur.pieces, uint64(len(cur.ops)), cur.prepared, cur.xid, cur.wall}
		}
		sl.stages = append(sl.stages, ss)
	}
	sl.ids = st.sentIDs.seal(g.nextID)
	s.mu.closing = g
	s.mu.active = newGeneration(g.number+1, &st.sentIDs)
	return sl
}

// retire drops the closing generation from the overlay after it has been written to the index.
func (s *Store) retire(sl *sealed, took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, d := range sl.gen.deltas {
		q, rec := d.queue, &sl.queues[i]
		q.flushed, q.indexDepth = rec.next-1, rec.depth
		q.heads, q.shared = rec.heads, rec.shared
		q.closing = nil
	}
	s.mu.closing = nil
	s.low.Store(uint64(sl.meta.applied))
	s.mu.overcount += sl.gen.overcount + sl.overcount
	s.mu.epoch++
	s.mu.usage.generations++
	s.mu.usage.flushing += took
	close(s.retired)
	s.retired = make(chan struct{})
}
