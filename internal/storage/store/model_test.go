package store

import (
	"bytes"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/storage/marks"
	"github.com/quorate/quorate/internal/storage/wal"
)

// model is a naive reference implementation of the store. It uses maps and copies and ignores the
// cost in memory and disk.
type model struct {
	last           QueueID
	queues         map[QueueID]*modelQueue
	windows        []*modelWindow // by last use, oldest first
	limit          int
	stages         map[opaqueID]*modelStage
	uploads        map[opaqueID][][]byte
	leaderTerm     wal.Index
	lastJob        JobID
	ids            []string // remembered message IDs, oldest first
	idLimit        int
	jobs           map[JobID]*modelJob
	branchOutcomes []Branch // completed branches, in order
	records        map[string]string
}

type modelJob struct {
	due    int64
	index  wal.Index
	spec   []byte
	header []byte
	body   []byte
}

type modelQueue struct {
	kind Kind
	name string
	sub  *Subscription
	next Seq
	msgs map[Pos]modelMessage

	paused bool
	purged Seq // messages up to this number were purged
	binned *Binned

	marks  marks.Set    // of the current term
	marked map[Pos]bool // by earlier terms
}

type modelMessage struct {
	index  wal.Index
	count  uint32
	header []byte
	body   []byte
}

type modelWindow struct {
	name string
	last uint64
	seen map[uint64]bool
}

type modelStage struct {
	pieces uint64
	ops    []modelOp
	branch *Branch // nil unless prepared
}

// A modelOp is an operation together with its body.
type modelOp struct {
	op
	body []byte
	lost bool
}

func newModel() *model {
	return &model{queues: map[QueueID]*modelQueue{}, limit: defaultProducers,
		stages: map[opaqueID]*modelStage{}, uploads: map[opaqueID][][]byte{}, jobs: map[JobID]*modelJob{}, idLimit: defaultSentIDs}
}

func (m *model) apply(t *testing.T, at wal.Index, batch []byte) []Outcome {
	ops, err := decodeBatch(nil, slices.Clone(batch))
	if err != nil {
		t.Fatalf("model: %v", err)
	}
	var outs []Outcome
	for i := range ops {
		switch ops[i].typ {
		case opCommit:
			outs = m.commit(at, &ops[i], outs)
			continue
		case opCommitBranch:
			outs = m.commitBranch(at, &ops[i], outs)
			continue
		}
		outs = append(outs, m.one(at, m.take(&ops[i])))
	}
	return outs
}

// take resolves the body of an operation and consumes its upload, if any.
func (m *model) take(o *op) modelOp {
	mo := modelOp{op: *o, body: o.body}
	if o.typ != opEnqueue && o.typ != opSchedule || !o.upload {
		return mo
	}
	mo.body = bytes.Join(m.uploads[o.id], nil)
	if m.uploads[o.id] == nil || len(mo.body) != int(o.size) {
		mo.lost = true
	} else {
		delete(m.uploads, o.id)
	}
	return mo
}

func (m *model) commit(at wal.Index, o *op, outs []Outcome) []Outcome {
	st := m.stages[o.id]
	if st == nil || st.branch != nil || st.pieces != o.n {
		return append(outs, Outcome{Code: NoStage, Index: at})
	}
	delete(m.stages, o.id)
	for _, so := range st.effective() {
		outs = append(outs, m.one(at, so))
	}
	return append(outs, Outcome{Index: at})
}

func (m *model) one(at wal.Index, o modelOp) Outcome {
	out := Outcome{Index: at}
	q := m.queues[o.queue]
	switch o.typ {
	case opCreateQueue:
		return m.create(at, &o.op)
	case opEnqueue:
		return m.enqueue(at, o)
	case opBin:
		return m.bin(at, &o.op)
	case opDeleteQueue, opDeleteIdle, opPurgeQueue:
		out.Queue = o.queue
		if q == nil || o.typ == opPurgeQueue && q.binned != nil {
			out.Code = NoQueue
		} else if o.typ == opDeleteIdle && (len(q.msgs) > 0 || m.neededByBranch(o.queue)) {
			out.Code = NotEmpty
		} else if o.typ == opDeleteQueue && m.neededByBranch(o.queue) {
			out.Code = Locked
		} else if o.typ != opPurgeQueue {
			out.Messages = uint64(len(q.msgs))
			delete(m.queues, o.queue)
		} else {
			out.Messages = uint64(len(q.msgs))
			clear(q.msgs)
			q.purged = q.next - 1
		}
	case opRemove, opMove, opShift, opSetCount:
		return m.message(at, &o.op)
	case opMark:
		out.Queue = o.queue
		if q = m.open(o.queue); q == nil {
			out.Code = NoQueue
		} else {
			q.marks = o.marks
		}
	case opPause:
		out.Queue = o.queue
		if q = m.open(o.queue); q == nil {
			out.Code = NoQueue
		} else {
			q.paused = o.on
		}
	case opSchedule, opFire, opUnschedule:
		return m.job(at, o)
	case opPart:
		if uint64(len(m.uploads[o.id])) != o.n || len(o.body) == 0 {
			out.Code = OutOfPlace
		} else {
			m.uploads[o.id] = append(m.uploads[o.id], o.body)
		}
	case opStage:
		return m.stage(at, &o.op)
	case opDrop:
		if o.kind == dropUpload {
			if m.uploads[o.id] == nil {
				out.Code = NoUpload
			}
			delete(m.uploads, o.id)
		} else {
			if st := m.stages[o.id]; st == nil || st.branch != nil {
				out.Code = NoStage
				return out
			}
			delete(m.stages, o.id)
		}
	case opPrepare:
		return m.prepare(at, &o.op)
	case opRollbackBranch, opForgetBranch:
		return m.endBranch(at, &o.op)
	case opLevel:
	case opSetRecord:
		if m.records == nil {
			m.records = map[string]string{}
		}
		m.records[string(o.name)] = string(o.body)
	case opTermRecord:
		m.leaderTerm = at
		for _, q := range m.queues {
			marked := map[Pos]bool{}
			for p := range q.msgs {
				marked[p] = q.marked[p] || q.marks.Covers(uint8(p.Lane), uint64(p.Seq))
			}
			q.marks, q.marked = nil, marked
		}
		maps.DeleteFunc(m.stages, func(_ opaqueID, st *modelStage) bool { return st.branch == nil })
		clear(m.uploads)
	case opLimitIDs:
		m.idLimit = int(o.n)
		m.forget()
	case opLimits:
		m.limit = int(o.n)
		m.evict()
	}
	return out
}

func (m *model) create(at wal.Index, o *op) Outcome {
	for id, q := range m.queues {
		if q.binned == nil && q.kind == o.kind && q.name == string(o.name) {
			return Outcome{Queue: id, Index: at}
		}
	}
	m.last++
	m.queues[m.last] = &modelQueue{o.kind, string(o.name), o.sub, 1, map[Pos]modelMessage{}, false, 0, nil, nil, nil}
	return Outcome{Created: true, Queue: m.last, Index: at}
}

func (m *model) stage(at wal.Index, o *op) Outcome {
	st := m.stages[o.id]
	if st == nil {
		st = &modelStage{}
	}
	if o.n != st.pieces || st.branch != nil {
		return Outcome{Code: OutOfPlace, Index: at}
	}
	m.stages[o.id] = st
	st.pieces++
	nested, _ := decodeNested(nil, o.body)
	for i := range nested {
		st.ops = append(st.ops, m.take(&nested[i]))
	}
	return Outcome{Index: at}
}

func (m *model) enqueue(at wal.Index, o modelOp) Outcome {
	out := Outcome{Index: at}
	if o.lost {
		return Outcome{Code: NoUpload, Index: at}
	}
	rest, live := o.targets, 0
	out.Seqs = make([]Seq, o.ntargets)
	var targets []Target
	for range o.ntargets {
		var t Target
		t, rest = nextTarget(rest)
		targets = append(targets, t)
		if m.enqueueTarget(t.Queue) != nil {
			live++
		}
	}
	if len(targets) > 0 {
		out.Queue = targets[0].Queue
	}
	if live == 0 {
		out.Code, out.Seqs = NoQueue, nil
		return out
	}
	if !m.first(&o.op) {
		out.Code, out.Seqs = Duplicate, nil
		return out
	}
	for i, t := range targets {
		if q := m.enqueueTarget(t.Queue); q != nil {
			out.Seqs[i] = q.next
			q.msgs[Pos{t.Lane, q.next}] = modelMessage{at, 0, o.header, o.body}
			q.next++
		}
	}
	return out
}

// first reports whether a message is sent for the first time.
func (m *model) first(o *op) bool {
	if len(o.once) > 0 && slices.Contains(m.ids, string(o.once)) || o.sequence != 0 && !m.admit(string(o.name), o.sequence) {
		return false
	}
	if len(o.once) > 0 {
		m.ids = append(m.ids, string(o.once))
		m.forget()
	}
	return true
}

func (m *model) forget() {
	if n := len(m.ids) - m.idLimit; n > 0 {
		m.ids = slices.Delete(m.ids, 0, n)
	}
}

func (m *model) admit(name string, seq uint64) bool {
	i := slices.IndexFunc(m.windows, func(w *modelWindow) bool { return w.name == name })
	w := &modelWindow{name: name, seen: map[uint64]bool{}}
	if i >= 0 {
		w = m.windows[i]
		if w.seen[seq] && seq+windowSize > w.last {
			return false
		}
		m.windows = slices.Delete(m.windows, i, i+1)
	}
	m.windows = append(m.windows, w)
	w.seen[seq] = true
	w.last = max(w.last, seq)
	m.evict()
	return true
}

func (m *model) evict() {
	if n := len(m.windows) - m.limit; n > 0 {
		m.windows = slices.Delete(m.windows, 0, n)
	}
}

func (m *model) message(at wal.Index, o *op) Outcome {
	out := Outcome{Queue: o.queue, Index: at}
	q, to := m.ends(o)
	if q == nil || o.moves() && to == nil {
		out.Code = NoQueue
		return out
	}
	msg, ok := q.msgs[o.pos]
	if !ok {
		out.Code = NoMessage
		return out
	}
	if m.lockedIn(q, o.pos) {
		out.Code = Locked
		return out
	}
	for id, other := range m.queues {
		if other == q && q.binned != nil && o.typ != opSetCount {
			out.Bin = id
		}
	}
	switch o.typ {
	case opSetCount:
		msg.count = uint32(o.n)
		q.msgs[o.pos] = msg
	case opMove, opShift:
		out.Seqs = []Seq{to.next}
		to.msgs[Pos{o.to.Lane, to.next}] = modelMessage{at, uint32(o.n), o.header, msg.body}
		to.next++
		delete(q.msgs, o.pos)
	case opRemove:
		delete(q.msgs, o.pos)
	}
	return out
}

func (q *modelQueue) order() []Pos {
	ps := make([]Pos, 0, len(q.msgs))
	for p := range q.msgs {
		ps = append(ps, p)
	}
	slices.SortFunc(ps, func(a, b Pos) int {
		if a.Less(b) {
			return -1
		}
		return 1
	})
	return ps
}

// check compares the store's observable state with the model.
func (m *model) check(s *Store) error {
	infos := append(s.Queues(), s.InBin()...)
	if len(infos) != len(m.queues) {
		return fmt.Errorf("%d queues, %d expected", len(infos), len(m.queues))
	}
	if s.TermIndex() != m.leaderTerm {
		return fmt.Errorf("term record at %d, want %d", s.TermIndex(), m.leaderTerm)
	}
	for _, info := range infos {
		q := m.queues[info.ID]
		if q == nil {
			return fmt.Errorf("queue %d should not exist", info.ID)
		}
		if err := q.check(s, info, func(p Pos) bool { return m.lockedIn(q, p) }); err != nil {
			return fmt.Errorf("queue %d: %w", info.ID, err)
		}
	}
	sums := map[bool]total{}
	for _, q := range infos {
		t := sums[q.Binned != nil]
		sums[q.Binned != nil] = total{t.messages + q.Depth, t.bytes + q.Bytes}
	}
	s.mu.RLock()
	pending, inBin := s.mu.pending, s.mu.inBin
	s.mu.RUnlock()
	if pending != sums[false] || inBin != sums[true] {
		return fmt.Errorf("totals of %v and %v in the bin, want %v and %v", pending, inBin, sums[false], sums[true])
	}
	if n := s.Usage().IDs; n != len(m.ids) {
		return fmt.Errorf("%d ids are remembered, %d expected", n, len(m.ids))
	}
	for name, want := range m.records {
		if got := s.Record(name); got != want {
			return fmt.Errorf("cluster record %s is %q, want %q", name, got, want)
		}
	}
	if err := m.checkBranches(s); err != nil {
		return err
	}
	return m.checkJobs(s)
}

func (q *modelQueue) check(s *Store, info QueueInfo, locked func(Pos) bool) error {
	want := QueueInfo{ID: info.ID, Kind: q.kind, Name: q.name, Subscription: q.sub, Depth: uint64(len(q.msgs)), Last: q.next - 1, Paused: q.paused, Binned: q.binned}
	for _, m := range q.msgs {
		want.Bytes += uint64(len(m.header) + len(m.body))
	}
	if !reflect.DeepEqual(info, want) {
		return fmt.Errorf("%+v, %+v expected", info, want)
	}
	order := q.order()
	var after Pos
	for len(order) > 0 {
		got, err := s.Load(info.ID, after, 7, 1<<20)
		if err != nil {
			return err
		}
		if len(got) != min(7, len(order)) {
			return fmt.Errorf("%d messages after %s, want %d", len(got), after, min(7, len(order)))
		}
		for i := range got {
			if err := q.checkMessage(s, info.ID, &got[i], order[i], locked(order[i])); err != nil {
				return fmt.Errorf("message %s: %w", order[i], err)
			}
		}
		after = got[len(got)-1].Pos
		order = order[len(got):]
	}
	if got, err := s.Load(info.ID, after, 7, 1<<20); err != nil || len(got) > 0 {
		return fmt.Errorf("messages after the last message %s: %v, %v", after, got, err)
	}
	return nil
}

func (q *modelQueue) checkMessage(s *Store, id QueueID, got *Stored, p Pos, locked bool) error {
	if got.Pos != p {
		return fmt.Errorf("found %s instead", got.Pos)
	}
	if got.Marked != q.marked[p] {
		return fmt.Errorf("the message is marked: %v, want %v", got.Marked, q.marked[p])
	}
	want := q.msgs[p]
	if got.Index != want.index || got.Count != want.count || !bytes.Equal(got.Header, want.header) || got.BodySize != len(want.body) || got.Locked != locked {
		return fmt.Errorf("%+v, want %+v", got, want)
	}
	body, err := s.Body(id, got)
	if err != nil {
		return err
	}
	if !bytes.Equal(body, want.body) {
		return fmt.Errorf("body %.40q, want %.40q", body, want.body)
	}
	return nil
}

// effective returns the operations of a commit. Each list of targets belongs to the next other operation.
func (st *modelStage) effective() (ops []modelOp) {
	for _, o := range slices.Backward(st.ops) {
		if o.typ != opTargets {
			ops = append(ops, o)
		} else if len(ops) > 0 {
			next := &ops[len(ops)-1]
			next.targets = slices.Concat(o.targets, next.targets)
			next.ntargets += o.ntargets
		}
	}
	slices.Reverse(ops)
	return ops
}
