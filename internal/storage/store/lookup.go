package store

import (
	"fmt"

	"github.com/quorate/quorate/internal/storage/wal"
)

// messageInfo holds the facts about a message that Apply needs.
type messageInfo struct {
	index    wal.Index
	header   []byte // may be nil for a message in the index, unless it precedes the recorder's horizon
	body     bodyID
	size     uint32
	hlen     uint32
	shared   bool
	inMemory bool
	data     []byte // the body, if inMemory
	trail    []byte // of a hole
	missing  bool   // the message is not in the index
	lost     bool   // see entryRecord.lost
}

func (m *messageInfo) bytes() uint64 { return uint64(m.hlen) + uint64(m.size) }

// lookup returns the live message at p, from the overlay or from the prefetched messages. Store.mu
// must be held.
func (s *Store) lookup(q *queue, p Pos) (messageInfo, bool) {
	if e := q.find(p); e != nil {
		m := messageInfo{index: e.index, header: e.data[:e.hlen], body: e.body, size: e.size, hlen: e.hlen, shared: e.state&entryShared != 0}
		if m.inMemory = e.state&entryMemory != 0; e.isHole() {
			m.trail = e.data[e.hlen:]
		} else if m.inMemory {
			m.data = e.data[e.hlen:]
		} else if f, ok := s.scratch.found[queuePos{q.home, p}]; ok && f.inMemory {
			m.data, m.inMemory = f.data, true // read from the log by prefetch, for a move
		}
		return m, true
	}
	if !q.maybeIndexed(p) {
		return messageInfo{}, false
	}
	m, ok := s.scratch.found[queuePos{q.home, p}]
	return m, ok && !m.missing
}

// lockPrefetched prefetches the data that the operations need from the index and then locks
// Store.mu. It starts over if a generation was flushed in between.
func (s *Store) lockPrefetched(ops []op) error {
	for {
		s.mu.RLock()
		epoch := s.mu.epoch
		s.mu.RUnlock()
		if err := s.untilRepaired(true, func() error { return s.prefetch(ops) }); err != nil {
			return err
		}
		s.mu.Lock()
		if s.mu.epoch == epoch {
			return nil
		}
		s.mu.Unlock()
	}
}

// prefetch reads from the index the messages and jobs that the operations name and that are not in
// the overlay.
func (s *Store) prefetch(ops []op) error {
	if len(s.scratch.found) > 0 {
		clear(s.scratch.found)
	}
	if len(s.scratch.jobs) > 0 {
		clear(s.scratch.jobs)
	}
	for i := range ops {
		if err := s.prefetchOp(&ops[i]); err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) prefetchOp(o *op) error {
	switch o.typ {
	case opRemove, opMove, opShift, opSetCount:
		return s.prefetchOne(o)
	case opFire, opUnschedule:
		return s.prefetchJob(o)
	case opCommit, opCommitBranch:
		return s.prefetchStage(o)
	}
	return nil
}

// moves reports whether o takes a message's body to another queue.
func (o *op) moves() bool { return o.typ == opMove || o.typ == opShift }

func (s *Store) prefetchStage(commit *op) error {
	s.mu.RLock()
	st := s.mu.stages[commit.id]
	if commit.typ == opCommitBranch {
		st = s.mu.branches[*commit.xid]
	}
	s.mu.RUnlock()
	if st == nil {
		return nil
	}
	for i := range st.ops { // safe without the lock, because only Apply modifies st.ops
		if err := s.prefetchOp(&st.ops[i].op); err != nil {
			return err
		}
	}
	return nil
}

// prefetchOne reads the message that o names if the message may be in the index. For a move it also
// reads the body into memory, unless the active generation can address the body. A body that an
// older generation stored may be deleted together with the source message.
func (s *Store) prefetchOne(o *op) error {
	if o.isTag() {
		return nil
	}
	s.mu.RLock()
	q := s.mu.queueHolding(o.queue, o.pos)
	var id, home QueueID
	var fromIndex, fromOverlay bool
	if q != nil {
		id, home = q.id, q.home
		if e := q.find(o.pos); e != nil {
			fromOverlay = o.moves() && e.state&(entryMemory|entryShared) == 0 && e.size > 0 &&
				(q.active == nil || o.pos.Seq < q.active.first)
		} else {
			fromIndex = q.maybeIndexed(o.pos)
		}
	}
	ix, epoch := s.mu.ix, s.mu.epoch
	s.mu.RUnlock()
	at := queuePos{home, o.pos}
	if fromOverlay {
		body, err := s.Body(id, &Stored{Pos: o.pos})
		if err != nil {
			return err
		}
		s.remember(at, messageInfo{inMemory: true, data: body})
	}
	if !fromIndex {
		return nil
	}
	if f, ok := s.scratch.found[at]; ok && (!o.moves() || f.inMemory || f.shared || f.missing) {
		return nil
	}
	return s.prefetchIndexed(ix, epoch, o, at)
}

func (s *Store) prefetchIndexed(ix *index, epoch uint64, o *op, at queuePos) error {
	m, err := s.scratch.entryCache.at(ix, epoch, at.queue, o.pos, s.recording.horizon())
	if err != nil {
		return fmt.Errorf("read message %s of queue %d: %w", o.pos, o.queue, err)
	}
	if o.moves() && !m.missing && !m.lost && !m.shared && m.size > 0 {
		if m.data, err = ix.ownBody(at.queue, o.pos); err != nil {
			return fmt.Errorf("read the body of message %s of queue %d: %w", o.pos, o.queue, err)
		}
		if m.inMemory = true; len(m.data) == 0 {
			m.trail = ix.trailOf(appendPosKey(nil, at.queue, inBodies, o.pos))
			s.holeMoves(ix)
		}
	}
	s.remember(at, m)
	return nil
}

func (s *Store) remember(at queuePos, m messageInfo) {
	if s.scratch.found == nil {
		s.scratch.found = make(map[queuePos]messageInfo)
	}
	s.scratch.found[at] = m
}
