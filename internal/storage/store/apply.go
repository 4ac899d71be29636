package store

import (
	"fmt"

	"github.com/quorate/quorate/internal/storage/wal"
)

// scratch holds buffers that Apply reuses between calls.
type scratch struct {
	ops         []op
	nested      []op
	found       map[queuePos]messageInfo
	entryCache  entryCache
	results     resultMemory
	observation Observation     // of the current batch
	jobs        map[JobPos]*Job // prefetched from the index, keyed by the due time in the operation
}

// A queuePos identifies a message across all queues.
type queuePos struct {
	queue QueueID
	pos   Pos
}

// Apply applies one batch of the log entry at index. offset is the position of the batch in the
// entry's data. Apply returns a *Result, or nil if the store has failed. It does not retain batch.
func (s *Store) Apply(index wal.Index, term uint64, offset int, batch []byte) any {
	s.applying.Lock()
	defer s.applying.Unlock()
	s.awaitRelease(index)
	if s.failed.Load() != nil {
		return nil
	}
	s.inEntry = true
	var err error
	if s.scratch.ops, err = decodeBatch(s.scratch.ops[:0], batch); err != nil {
		s.fail(fmt.Errorf("entry %d: %w", index, err))
		return nil
	}
	if err := s.lockPrefetched(s.scratch.ops); err != nil {
		s.fail(fmt.Errorf("apply entry %d: %w", index, err))
		return nil
	}
	r := s.scratch.results.newResult(countOutcomes(s.scratch.ops))
	s.recording.beginBatch(index, offset, s.mu.level)
	for i := range s.scratch.ops {
		o := &s.scratch.ops[i]
		switch o.typ {
		case opNote:
			s.applyNote(index, o)
			continue
		case opCommit:
			r.Ops = s.commitStage(index, o, r.Ops)
			continue
		case opCommitBranch:
			r.Ops = s.commitBranch(index, o, r.Ops)
			continue
		}
		r.Ops = append(r.Ops, s.applyOp(index, offset, o))
		if len(o.header) > 0 && r.Ops[len(r.Ops)-1].Code != Done {
			s.recording.wasted(bodyID{})
		}
	}
	s.mu.active.log += int64(len(batch))
	s.mu.Unlock()
	s.report(r.Ops)
	return r
}

func countOutcomes(ops []op) (n int) {
	for i := range ops {
		if ops[i].typ != opNote {
			n++
		}
	}
	return n
}

// applyOp applies one operation. Store.mu is held.
func (s *Store) applyOp(at wal.Index, offset int, o *op) Outcome {
	switch o.typ {
	case opEnqueue:
		return s.applyEnqueue(at, offset, o)
	case opRemove:
		if o.isTag() {
			s.noteTag(o)
			return Outcome{Index: at}
		}
		return s.applyRemove(at, o)
	case opMove:
		return s.applyMove(at, o)
	case opSetCount:
		return s.applySetCount(at, o)
	case opCreateQueue:
		return s.applyCreate(at, o)
	case opDeleteQueue:
		return s.applyDelete(at, o)
	case opDeleteIdle:
		return s.applyDeleteIdle(at, o)
	case opPurgeQueue:
		return s.applyPurge(at, o)
	case opPause:
		return s.applyPause(at, o)
	case opMark:
		return s.applyMark(at, o)
	case opBin:
		return s.applyBin(at, o)
	case opShift:
		return s.applyShift(at, o)
	case opSchedule:
		return s.applySchedule(at, offset, o)
	case opFire:
		return s.applyFire(at, o)
	case opUnschedule:
		return s.applyUnschedule(at, o)
	case opPart:
		return s.applyPart(at, offset, o)
	case opStage:
		return s.applyStage(at, offset, o)
	case opDrop:
		return s.applyDrop(at, o)
	case opTermRecord:
		s.scratch.observation.TermRecord = true
		s.recording.newTerm()
		return s.applyTermRecord(at, o)
	case opLimits:
		s.mu.producers.limit = o.n
		s.evictProducers()
		return Outcome{Index: at}
	case opLimitIDs:
		s.mu.sentIDs.limit = o.n
		s.mu.sentIDs.evict()
		return Outcome{Index: at}
	case opPrepare:
		return s.applyPrepare(at, o)
	case opRollbackBranch:
		return s.applyRollback(at, o)
	case opForgetBranch:
		return s.applyForget(at, o)
	case opLevel:
		s.mu.level = max(s.mu.level, o.n)
		s.level.Store(s.mu.level)
		return Outcome{Index: at}
	case opErase:
		return s.applyErase(at, o.erasure)
	case opSetRecord:
		s.mu.records = s.mu.records.with(string(o.name), string(o.body))
		return Outcome{Index: at}
	}
	panic("store: decoded operation of an unknown type")
}

// delta returns the active generation's changes to q, creating the delta if necessary.
func (s *Store) delta(q *queue) *delta {
	if q.active == nil {
		q.active = &delta{queue: q, first: q.next}
		s.mu.active.deltas = append(s.mu.active.deltas, q.active)
		s.mu.active.memory += deltaMemory
	}
	return q.active
}

func (s *Store) applyCreate(at wal.Index, o *op) Outcome {
	name := queueName{o.kind, string(o.name)}
	if id, ok := s.mu.byName[name]; ok {
		return Outcome{Queue: id, Index: at}
	}
	s.mu.lastQueue++
	q := &queue{id: s.mu.lastQueue, home: s.mu.lastQueue, kind: o.kind, name: name.name, sub: o.sub, next: 1}
	s.mu.queues[q.id] = q
	s.mu.byName[name] = q.id
	s.delta(q).created = true
	return Outcome{Created: true, Queue: q.id, Index: at}
}

func (s *Store) applyDelete(at wal.Index, o *op) Outcome {
	q := s.mu.queues[o.queue]
	if q == nil {
		return Outcome{Code: NoQueue, Queue: o.queue, Index: at}
	}
	if q.neededByBranch() {
		return Outcome{Code: Locked, Queue: o.queue, Index: at}
	}
	s.recording.emptied(q)
	d := s.delta(q)
	s.mu.active.freed += int64(q.bytes)
	s.emptyDelta(d)
	d.deleted = true
	s.mu.totalOf(q).sub(q.depth, q.bytes)
	delete(s.mu.queues, q.id)
	if q.binned != nil {
		s.mu.unbin(q)
	} else {
		delete(s.mu.byName, queueName{q.kind, q.name})
	}
	return Outcome{Queue: q.id, Index: at, Messages: q.depth}
}

// applyDeleteIdle deletes a queue if it has no pending messages.
func (s *Store) applyDeleteIdle(at wal.Index, o *op) Outcome {
	if q := s.mu.queues[o.queue]; q != nil && (q.depth > 0 || q.neededByBranch()) {
		return Outcome{Code: NotEmpty, Queue: o.queue, Index: at}
	}
	return s.applyDelete(at, o)
}

func (s *Store) applyPurge(at wal.Index, o *op) Outcome {
	q := s.mu.open(o.queue)
	if q == nil {
		return Outcome{Code: NoQueue, Queue: o.queue, Index: at}
	}
	s.recording.emptied(q)
	d := s.delta(q)
	s.mu.active.freed += int64(q.bytes)
	s.emptyDelta(d)
	d.purged = true
	out := Outcome{Queue: q.id, Index: at, Messages: q.depth}
	q.purged = q.next - 1
	s.mu.totalOf(q).sub(q.depth, q.bytes)
	q.depth, q.bytes = 0, 0
	q.locks = nil // the messages that prepared XA branches had locked are gone
	return out
}

func (s *Store) applyPause(at wal.Index, o *op) Outcome {
	q := s.mu.open(o.queue)
	if q == nil {
		return Outcome{Code: NoQueue, Queue: o.queue, Index: at}
	}
	if q.paused != o.on {
		s.delta(q)
		q.paused = o.on
	}
	return Outcome{Queue: q.id, Index: at}
}

// emptyDelta discards the messages that the active generation added to a purged or deleted queue.
// The queue's older messages are deleted from the index when the generation is written.
func (s *Store) emptyDelta(d *delta) {
	g := s.mu.active
	for i := range d.lanes {
		l := d.lanes[i].lane
		d.lanes[i].added.from(0, func(e *entry) bool {
			g.account(e, -1)
			if e.state&entryShared != 0 {
				g.release(e.body, queueRef(d.queue.home, Pos{l, e.seq}), e.size)
			}
			return true
		})
		g.memory -= int64(len(d.lanes[i].removed.pages)) * removedPageMemory
	}
	d.lanes, d.counts = nil, nil
}

func queueRef(q QueueID, p Pos) ref {
	return ref{kind: refQueue, lane: p.Lane, a: uint64(q), b: uint64(p.Seq)}
}

// A bodySource locates the body of a message that is being enqueued.
type bodySource struct {
	id     bodyID
	data   []byte // inline bytes, must not be retained; nil for a shared body
	shared bool   // the body is already stored as a shared body
	upload *op    // the upload to end once the body is referenced
}

func (s *Store) applyEnqueue(at wal.Index, offset int, o *op) Outcome {
	src := bodySource{id: bodyID{at, uint32(offset + o.at)}, data: o.body}
	if o.upload {
		id, ok := s.upload(o)
		if !ok {
			return Outcome{Code: NoUpload, Index: at}
		}
		src = bodySource{id: id, shared: true, upload: o}
	}
	out := s.enqueue(at, o, src)
	if src.upload != nil {
		s.endUpload(o.id)
	}
	return out
}

// enqueue adds a message to its target queues.
func (s *Store) enqueue(at wal.Index, o *op, src bodySource) Outcome {
	out := Outcome{Index: at}
	live := s.resolve(o, &out)
	if live == 0 {
		s.recording.wasted(src.id)
		out.Code = NoQueue
		return out
	}
	if !s.admit(o) {
		s.recording.wasted(src.id)
		return Outcome{Code: Duplicate, Queue: out.Queue, Index: at}
	}
	e := s.newEntry(at, o, &src, live)
	rest, first := o.targets, true
	for i := range o.ntargets {
		var t Target
		t, rest = nextTarget(rest)
		if q := s.mu.enqueueTarget(t.Queue); q != nil {
			out.Seqs[i] = s.add(q, t.Lane, e)
			s.recording.enqueued(o, &e, q, Pos{t.Lane, out.Seqs[i]}, first)
			first = false
		}
	}
	return out
}

// resolve counts the targets that exist and allocates out.Seqs.
func (s *Store) resolve(o *op, out *Outcome) (live int) {
	rest := o.targets
	for i := range o.ntargets {
		var t Target
		t, rest = nextTarget(rest)
		if i == 0 {
			out.Queue = t.Queue
		}
		if s.mu.enqueueTarget(t.Queue) != nil {
			live++
		}
	}
	if live > 0 {
		out.Seqs = carve(&s.scratch.results.seqs, o.ntargets)
	}
	return live
}

// admit reports whether a message passes duplicate detection, and records the message if it does.
func (s *Store) admit(o *op) bool {
	if len(o.once) > 0 && s.mu.sentIDs.has(o.once) || o.sequence != 0 && !s.admitSequence(o) {
		return false
	}
	if len(o.once) > 0 {
		s.admitID(o.once)
	}
	return true
}

// admitSequence checks the message's sequence number against the producer's window and records it.
func (s *Store) admitSequence(o *op) bool {
	w := s.mu.producers.find(o.name)
	if w != nil && w.seen(o.sequence) {
		return false
	}
	w = s.mu.producers.touch(w, o.name)
	w.mark(o.sequence)
	g := s.mu.active
	if w.generation != g.number {
		w.generation = g.number
		g.windows = append(g.windows, w)
		g.memory += deltaMemory
	}
	s.evictProducers()
	return true
}

func (s *Store) evictProducers() {
	s.mu.producers.evict(func(name string) { s.mu.active.evicted[name] = struct{}{} })
}

// newEntry builds the entry that each target queue receives. If there are several targets, it also
// stores the body as a shared body.
func (s *Store) newEntry(at wal.Index, o *op, src *bodySource, live int) entry {
	g := s.mu.active
	e := entry{index: at, body: src.id, size: uint32(o.size), hlen: uint32(len(o.header))}
	if o.size > 0 && (src.shared || live > 1) {
		e.state |= entryShared
		if !src.shared {
			g.addChunk(src.id, 0, src.id, src.data, s.o.GenerationBodies)
		}
	}
	if n := len(src.data); e.state&entryShared == 0 && n > 0 && g.bodies+int64(n) <= s.o.GenerationBodies {
		e.state |= entryMemory
		e.data = make([]byte, len(o.header)+n)
		copy(e.data[copy(e.data, o.header):], src.data)
		return e
	}
	e.data = append([]byte(nil), o.header...)
	return e
}

// add appends e to a lane of q.
func (s *Store) add(q *queue, lane Lane, e entry) Seq {
	d, g := s.delta(q), s.mu.active
	e.seq = q.next
	q.next++
	d.laneFor(lane).added.push(e)
	q.depth++
	q.bytes += e.bytes()
	s.mu.totalOf(q).add(1, e.bytes())
	g.entries++
	g.account(&e, 1)
	if e.state&entryShared != 0 {
		g.refer(e.body, queueRef(q.home, Pos{lane, e.seq}), e.size)
	}
	return e.seq
}

func (s *Store) applyRemove(at wal.Index, o *op) Outcome {
	out := Outcome{Queue: o.queue, Index: at}
	q := s.mu.queueHolding(o.queue, o.pos)
	if q == nil {
		out.Code = NoQueue
		return out
	}
	m, ok := s.lookup(q, o.pos)
	if !ok {
		out.Code = NoMessage
		return out
	}
	if q.locked(o.pos) {
		out.Code = Locked
		return out
	}
	s.remove(q, o.pos, &m)
	out.Bin = q.binID()
	return out
}

// remove removes the message m, found by lookup, from q.
func (s *Store) remove(q *queue, p Pos, m *messageInfo) {
	s.recording.left(q, p, m)
	d, g := s.delta(q), s.mu.active
	q.depth--
	q.bytes -= m.bytes()
	s.mu.totalOf(q).sub(1, m.bytes())
	g.entries++
	if p.Seq >= d.first {
		l := d.lane(p.Lane)
		g.account(l.added.find(p.Seq), -1)
		l.added.remove(p.Seq)
	} else {
		g.memory += int64(d.laneFor(p.Lane).removed.add(p.Seq))
		g.freed += int64(m.bytes())
		delete(d.counts, p)
	}
	if m.shared {
		g.release(m.body, queueRef(q.home, p), m.size)
	}
}

func (s *Store) applyMove(at wal.Index, o *op) Outcome {
	return s.move(at, o, s.mu.open(o.queue), s.mu.open(o.to.Queue))
}

// move moves a message from q to another queue.
func (s *Store) move(at wal.Index, o *op, q, to *queue) Outcome {
	out := Outcome{Queue: o.queue, Index: at}
	if q == nil || to == nil {
		out.Code = NoQueue
		return out
	}
	m, ok := s.lookup(q, o.pos)
	if !ok {
		out.Code = NoMessage
		return out
	}
	if q.locked(o.pos) {
		out.Code = Locked
		return out
	}
	e := entry{index: at, count: uint32(o.n), body: m.body, size: m.size, hlen: uint32(len(o.header))}
	e.data = append(make([]byte, 0, len(o.header)+len(m.data)), o.header...)
	switch {
	case m.lost, m.inMemory && len(m.data) == 0:
		e.state, e.size = entryMemory|entryHole, max(m.size, 1)
		if e.data = append(e.data, m.trail...); len(m.trail) < maxTrail {
			e.data = appendPosKey(e.data, q.home, inBodies, o.pos)
		}
	case m.shared:
		e.state |= entryShared
	case m.inMemory:
		e.state |= entryMemory
		e.data = append(e.data, m.data...)
	}
	seq := s.add(to, o.to.Lane, e)
	s.remove(q, o.pos, &m)
	s.recording.moved(o, &e, to, Pos{o.to.Lane, seq})
	out.Seqs, out.Bin = []Seq{seq}, q.binID()
	return out
}

func (s *Store) applySetCount(at wal.Index, o *op) Outcome {
	out := Outcome{Queue: o.queue, Index: at}
	q := s.mu.queueHolding(o.queue, o.pos)
	if q == nil {
		out.Code = NoQueue
		return out
	}
	if _, ok := s.lookup(q, o.pos); !ok {
		out.Code = NoMessage
		return out
	}
	if q.locked(o.pos) {
		out.Code = Locked
		return out
	}
	d := s.delta(q)
	if o.pos.Seq >= d.first {
		d.find(o.pos).count = uint32(o.n)
		return out
	}
	if d.counts == nil {
		d.counts = make(map[Pos]uint32)
	}
	if _, ok := d.counts[o.pos]; !ok {
		s.mu.active.memory += refMemory
	}
	d.counts[o.pos] = uint32(o.n)
	return out
}
