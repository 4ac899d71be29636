package store

import (
	"encoding/binary"
	"slices"

	"github.com/quorate/quorate/internal/storage/wal"
)

// A stage is a staged transaction: its operations are in the log but await the commit. The bodies
// of its messages are stored as shared bodies, to which the transaction holds references.
type stage struct {
	id       opaqueID
	pieces   uint64
	ops      []stagedOp
	prepared bool // a prepared XA branch, which survives a term record
	xid      Xid  // set only if prepared
	wall     int64
}

// A stagedOp is an operation without its body. For an enqueue or a schedule, src locates the body,
// and bodyMissing is set if the upload was incomplete.
type stagedOp struct {
	op
	src         bodyID
	bodyMissing bool
}

const stagedOverhead = 320

// joined yields the notes and the operations that have an outcome, each with all of its targets.
func (st *stage) joined(yield func(*stagedOp) bool) {
	var targets []byte
	n := 0
	for i := range st.ops {
		so := &st.ops[i]
		if so.typ == opTargets {
			targets, n = append(targets, so.targets...), n+so.ntargets
			continue
		}
		if n > 0 && so.typ != opNote {
			so = new(*so)
			so.targets, so.ntargets = append(targets, so.targets...), n+so.ntargets
			targets, n = nil, 0
		}
		if !yield(so) {
			return
		}
	}
}

// A stageDelta holds a generation's changes to a staged transaction.
type stageDelta struct {
	existed bool // the transaction was in the index when the generation began
	wipe    bool // its records must be deleted from the index
	from    int  // index of the first new operation
}

// stageDelta returns the active generation's changes to a staged transaction. st is nil for a new
// transaction.
func (s *Store) stageDelta(id opaqueID, st *stage) *stageDelta {
	d := s.mu.active.stages[id]
	if d == nil {
		d = &stageDelta{}
		if st != nil {
			d.existed, d.from = true, len(st.ops)
		}
		s.mu.active.stages[id] = d
	}
	return d
}

// uploadState is an upload in progress.
type uploadState struct {
	body  bodyID // address of the first byte
	parts uint32
	size  uint64
}

// applyPart adds a part to an upload.
func (s *Store) applyPart(at wal.Index, offset int, o *op) Outcome {
	g, st := s.mu.active, &s.mu.state
	u := st.uploads[o.id]
	out := Outcome{Index: at}
	if o.n != uint64(u.parts) || len(o.body) == 0 {
		out.Code = OutOfPlace
		return out
	}
	here := bodyID{at, uint32(offset + o.at)}
	if u.parts == 0 {
		u.body = here
	}
	g.addChunk(u.body, u.parts, here, o.body, s.o.GenerationBodies)
	s.recording.uploaded(u.body, here, len(o.body))
	if u.parts == 0 {
		g.refer(u.body, uploadRef(o.id), 0)
	}
	u.parts++
	u.size += uint64(len(o.body))
	st.uploads[o.id] = u
	g.uploads[o.id] = u
	return out
}

func uploadRef(id opaqueID) ref { return ref{kind: refUpload, a: id.term, b: id.counter} }

// upload returns the body of an upload and reports whether the upload is complete. The caller must
// add a reference to the body before it calls endUpload.
func (s *Store) upload(o *op) (bodyID, bool) {
	u, ok := s.mu.uploads[o.id]
	return u.body, ok && u.size == o.size
}

func (s *Store) endUpload(id opaqueID) {
	u, ok := s.mu.uploads[id]
	if !ok {
		return
	}
	delete(s.mu.uploads, id)
	s.mu.active.uploads[id] = uploadState{}
	s.mu.active.release(u.body, uploadRef(id), 0)
}

// applyStage stores the operations of one piece until the commit.
func (s *Store) applyStage(at wal.Index, offset int, o *op) Outcome {
	st := s.mu.stages[o.id]
	if st == nil && o.n != 0 || st != nil && (o.n != st.pieces || st.prepared) {
		return Outcome{Code: OutOfPlace, Index: at}
	}
	d := s.stageDelta(o.id, st)
	if st == nil {
		d.from = 0
		st = &stage{id: o.id}
		s.mu.stages[o.id] = st
	}
	st.pieces++
	s.scratch.nested, _ = decodeNested(s.scratch.nested[:0], o.body)
	for i := range s.scratch.nested {
		so := s.stageOp(st, at, offset+o.at, &s.scratch.nested[i])
		st.ops = append(st.ops, so)
		s.mu.active.memory += stagedOverhead + int64(len(so.header)+len(so.targets)+len(so.name)+len(so.spec)+len(so.once))
	}
	return Outcome{Index: at}
}

func (s *Store) stageOp(st *stage, at wal.Index, offset int, o *op) stagedOp {
	so := stagedOp{op: *o}
	so.header, so.targets, so.name = slices.Clone(o.header), slices.Clone(o.targets), slices.Clone(o.name)
	so.spec, so.once, so.body = slices.Clone(o.spec), slices.Clone(o.once), nil
	s.recording.stagedOp(o)
	if !o.hasBody() {
		return so
	}
	r := stageRef(st.id, len(st.ops))
	if o.upload {
		id, ok := s.upload(o)
		if so.bodyMissing = !ok; ok {
			so.src = id
			s.mu.active.refer(id, r, uint32(o.size))
			s.endUpload(o.id)
		}
		return so
	}
	so.src = bodyID{at, uint32(offset + o.at)}
	s.mu.active.addChunk(so.src, 0, so.src, o.body, s.o.GenerationBodies)
	s.mu.active.refer(so.src, r, uint32(o.size))
	return so
}

func stageRef(id opaqueID, n int) ref {
	return ref{kind: refStage, a: id.term, b: id.counter, n: uint32(n)}
}

// commitStage applies the operations of a staged transaction.
func (s *Store) commitStage(at wal.Index, o *op, outs []Outcome) []Outcome {
	st := s.mu.stages[o.id]
	if st == nil || st.prepared || st.pieces != o.n {
		return append(outs, Outcome{Code: NoStage, Index: at})
	}
	return s.applyTransaction(at, st, 0, outs)
}

// applyTransaction applies and drops st. It appends the outcomes of its operations, and then that of the commit.
// wall is the time of an XA branch's commit, and otherwise 0.
func (s *Store) applyTransaction(at wal.Index, st *stage, wall int64, outs []Outcome) []Outcome {
	s.recording.beginStaged(wall)
	for so := range st.joined {
		if so.typ == opNote {
			s.applyNote(at, &so.op)
		} else {
			outs = append(outs, s.applyStaged(at, so))
		}
	}
	s.endStage(st)
	return append(outs, Outcome{Index: at})
}

func (s *Store) applyStaged(at wal.Index, so *stagedOp) Outcome {
	src := bodySource{id: so.src, shared: so.size > 0}
	switch {
	case so.bodyMissing:
		return Outcome{Code: NoUpload, Index: at}
	case so.typ == opEnqueue:
		return s.enqueue(at, &so.op, src)
	case so.typ == opSchedule:
		return s.schedule(at, &so.op, src)
	}
	return s.applyOp(at, 0, &so.op)
}

// dropStage discards a staged transaction.
func (s *Store) dropStage(st *stage) {
	for i := range st.ops {
		if so := &st.ops[i]; so.hasBody() {
			s.recording.wasted(so.src)
		}
	}
	s.endStage(st)
}

// endStage removes a staged transaction and releases its bodies.
func (s *Store) endStage(st *stage) {
	d := s.stageDelta(st.id, st)
	d.wipe = d.existed
	for i := range st.ops {
		if so := &st.ops[i]; so.hasBody() && !so.bodyMissing {
			s.mu.active.release(so.src, stageRef(st.id, i), uint32(so.size))
		}
	}
	delete(s.mu.stages, st.id)
}

func (s *Store) applyDrop(at wal.Index, o *op) Outcome {
	if o.kind == dropUpload {
		if _, ok := s.mu.uploads[o.id]; !ok {
			return Outcome{Code: NoUpload, Index: at}
		}
		s.endUpload(o.id)
		return Outcome{Index: at}
	}
	st := s.mu.stages[o.id]
	if st == nil || st.prepared {
		return Outcome{Code: NoStage, Index: at}
	}
	s.dropStage(st)
	return Outcome{Index: at}
}

// applyTermRecord drops the unfinished transactions and uploads of earlier masters. The map order
// does not matter, because the drops are independent of each other.
func (s *Store) applyTermRecord(at wal.Index, o *op) Outcome {
	s.mu.previousTerm = s.mu.leaderTerm.index
	s.mu.leaderTerm = termRecord{at, o.size, o.n, o.wall}
	s.inheritMarks()
	for _, st := range s.mu.stages {
		if !st.prepared {
			s.dropStage(st)
		}
	}
	for id := range s.mu.uploads {
		s.endUpload(id)
	}
	return Outcome{Index: at}
}

// append encodes a staged operation for the index: the version, the type, the flags, and then the
// fields of all operation types. Version 2 adds the fields for jobs and pauses, and the message ID
// for duplicate detection. Version 3 has the same fields, and marks opTargets and opNote.
func (so *stagedOp) append(b []byte) []byte {
	b = append(b, so.version(), byte(so.typ), byte(so.kind), bit(so.bodyMissing), bit(so.sub != nil))
	b = binary.AppendUvarint(b, uint64(so.queue))
	b = append(b, byte(so.pos.Lane))
	b = binary.AppendUvarint(b, uint64(so.pos.Seq))
	b = binary.AppendUvarint(b, uint64(so.to.Queue))
	b = append(b, byte(so.to.Lane))
	for _, v := range []uint64{so.n, so.size, so.sequence, uint64(so.src.index), uint64(so.src.offset), uint64(so.ntargets)} {
		b = binary.AppendUvarint(b, v)
	}
	for _, v := range [][]byte{so.targets, so.name, so.header} {
		b = append(binary.AppendUvarint(b, uint64(len(v))), v...)
	}
	if so.sub != nil {
		b = appendSubscription(b, so.sub)
	}
	if so.version() < 2 {
		return b
	}
	for _, v := range []uint64{uint64(so.job), uint64(so.due), uint64(so.next), uint64(bit(so.on)), uint64(len(so.spec))} {
		b = binary.AppendUvarint(b, v)
	}
	b = append(b, so.spec...)
	return append(binary.AppendUvarint(b, uint64(len(so.once))), so.once...)
}

func (so *stagedOp) version() byte {
	if so.typ == opTargets || so.typ == opNote {
		return 3
	}
	if len(so.once) > 0 {
		return 2
	}
	return min(so.typ.since(), 2)
}

func decodeStaged(b []byte) (stagedOp, error) {
	r := newReader(b)
	version := r.versionUpTo(3)
	var so stagedOp
	so.typ, so.kind = opType(r.Byte()), Kind(r.Byte())
	so.bodyMissing = r.bool()
	hasSub := r.bool()
	so.queue, so.pos = QueueID(r.Uvarint()), Pos{r.lane(), Seq(r.Uvarint())}
	so.to = Target{QueueID(r.Uvarint()), r.lane()}
	so.n, so.size, so.sequence = r.Uvarint(), r.Uvarint(), r.Uvarint()
	so.src = bodyID{wal.Index(r.Uvarint()), uint32(r.Uvarint())}
	so.ntargets = int(r.Uvarint())
	so.targets = slices.Clone(r.bytes(maxBatch))
	so.name = slices.Clone(r.bytes(MaxName))
	so.header = slices.Clone(r.bytes(MaxHeader))
	if hasSub {
		so.sub = decodeSubscription(&r)
	}
	if version >= 2 {
		so.job, so.due, so.next = JobID(r.Uvarint()), r.instant(), r.instant()
		so.on = r.bool()
		so.spec = slices.Clone(r.bytes(MaxSpec))
		so.once = slices.Clone(r.bytes(MaxSentID))
	}
	t := newReader(so.targets)
	for i := 0; i < so.ntargets && !t.Bad; i++ {
		t.Uvarint()
		t.lane()
	}
	if t.end() != nil {
		r.fail("targets")
	}
	return so, r.end()
}
