package store

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/seed"
)

// large returns its first argument, or its second in the long suite. It selects sizes
// and case counts that are too slow for every run.
func large(everyTime, sometimes int) int {
	if seed.Long() {
		return sometimes
	}
	return everyTime
}

// spaceScale divides the amounts of data and the limits in the tests that reclaim disk space.
var spaceScale = large(8, 1)

// spaceOptions returns the default limits, divided by spaceScale.
func spaceOptions() Options {
	o := Options{}.withDefaults()
	for _, limit := range []*int64{&o.GenerationMemory, &o.GenerationLog, &o.GenerationFreed, &o.MemTable, &o.Table, &o.minGarbage} {
		*limit /= int64(spaceScale)
	}
	o.RetainedLog = nil
	return o
}

// until polls cond, and fails the test after two minutes.
func until(t *testing.T, what string, cond func() bool) {
	t.Helper()
	poll := time.NewTicker(10 * time.Millisecond)
	defer poll.Stop()
	for deadline := time.Now().Add(2 * time.Minute); !cond(); <-poll.C {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// untilShrunk waits until the files of the store have at most limit bytes.
func untilShrunk(t *testing.T, s *Store, limit int64) {
	t.Helper()
	until(t, fmt.Sprintf("the files shrink from %d to %d bytes", s.Usage().Disk, limit), func() bool { return s.Usage().Disk <= limit })
}

// memLog is an in-memory log that commits immediately. An entry is a 16-byte header followed by one
// or more length-prefixed batches.
type memLog struct {
	mu         sync.Mutex
	entries    [][]byte
	refuse     func(i wal.Index) bool // reports whether reading entry i must fail
	minApplied wal.Index              // the next store opened must have applied this entry, because the log may have dropped earlier ones

	files map[string]*wal.Log // by the directory of the store; see attach
	links atomic.Int64        // successful calls of LinkSegments

	store *Store
	model *model
	t     *testing.T
}

func (l *memLog) Entry(i wal.Index) ([]byte, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.refuse != nil && l.refuse(i) {
		return nil, wal.ErrCompacted
	}
	if i == 0 || int(i) > len(l.entries) {
		return nil, wal.ErrUnavailable
	}
	return l.entries[i-1], nil
}

// inherit returns a copy of the log for a simulated restart. The writer of a store whose index
// failed may still be reading the original.
func (l *memLog) inherit() *memLog {
	l.mu.Lock()
	defer l.mu.Unlock()
	next := &memLog{entries: slices.Clone(l.entries), t: l.t}
	if l.store != nil {
		next.minApplied = l.store.Low()
	}
	return next
}

func (l *memLog) Propose(batch []byte, _ bool, done Completion) {
	done.Finish(l.commit(batch)[0], nil)
}

// commit puts batches in one entry and applies it.
func (l *memLog) commit(batches ...[]byte) []any {
	data := make([]byte, 16)
	for _, b := range batches {
		data = append(binary.AppendUvarint(data, uint64(len(b))), b...)
	}
	l.mu.Lock()
	l.entries = append(l.entries, data)
	at := wal.Index(len(l.entries))
	l.mu.Unlock()
	return apply(l.store, at, data, func(b []byte, r any) {
		if l.model == nil || r == nil {
			return
		}
		if got, want := r.(*Result).Ops, l.model.apply(l.t, at, b); !slices.EqualFunc(got, want, sameOutcome) {
			l.t.Fatalf("entry %d: outcomes\n%+v\nwant\n%+v", at, got, want)
		}
	})
}

// sameOutcome compares all fields. An empty list of sequence numbers equals nil.
func sameOutcome(a, b Outcome) bool {
	seqs := slices.Equal(a.Seqs, b.Seqs)
	a.Seqs, b.Seqs = nil, nil
	return seqs && reflect.DeepEqual(&a, &b)
}

// each calls f for each batch of an entry, with the batch's offset in the data.
func each(data []byte, f func(off int, batch []byte)) {
	for off := 16; off < len(data); {
		n, k := binary.Uvarint(data[off:])
		off += k
		f(off, data[off:off+int(n)])
		off += int(n)
	}
}

// apply applies an entry as replica does.
func apply(s *Store, at wal.Index, data []byte, then func([]byte, any)) (results []any) {
	each(data, func(off int, b []byte) {
		r := s.Apply(at, 1, off, b)
		results = append(results, r)
		if then != nil {
			then(b, r)
		}
	})
	var membership []byte
	if at%50 == 0 {
		membership = fmt.Appendf(nil, "members at %d", at)
	}
	s.Settle(at, 1, membership)
	return results
}

// replay applies the entries that s has not applied yet.
func (l *memLog) replay(s *Store) {
	from, _, _ := s.Applied()
	for i := from; int(i) < len(l.entries); i++ {
		apply(s, i+1, l.entries[i], nil)
	}
}

// open opens a store in fs and replays the log into it. Reading an entry that a real log could have
// dropped returns an error.
func (l *memLog) open(t *testing.T, fs vfs.FS, dir string, o Options) *Store {
	t.Helper()
	o.FS = fs
	s, err := Open(dir, o)
	if err != nil {
		t.Fatal(err)
	}
	if at, _, _ := s.Applied(); at < l.minApplied {
		t.Fatalf("the store is at %d, it was durable at %d", at, l.minApplied)
	}
	l.minApplied = 0
	l.mu.Lock()
	l.store = s
	l.refuse = func(i wal.Index) bool { return i <= s.Low() }
	l.mu.Unlock()
	if err := l.attach(s, o); err != nil {
		t.Fatal(err)
	}
	l.replay(s)
	return s
}

// smallOptions returns random limits that make the store flush memtable generations frequently.
func smallOptions(r *rand.Rand) Options {
	return Options{
		GenerationMemory:  int64(500 + r.IntN(20_000)),
		GenerationLog:     int64(500 + r.IntN(50_000)),
		GenerationEntries: int64(1 + r.IntN(60)),
		GenerationBodies:  int64(r.IntN(5_000))&^1 - 999, // negative for a fifth of the seeds
		MemTable:          256 << 10,
		Cache:             1 << 20,
		Table:             int64(1 + r.IntN(2_000)),
	}
}

// forReplay enlarges the generations of a store that only replays a log, except in the long suite.
func forReplay(o Options) Options {
	for _, limit := range []*int64{&o.GenerationMemory, &o.GenerationLog, &o.GenerationEntries} {
		*limit *= int64(large(8, 1))
	}
	return o
}

// A generator produces random operations, most of them valid.
type generator struct {
	r *rand.Rand
	m *model
	n int
}

func (g *generator) queue() QueueID {
	if g.r.IntN(20) == 0 || g.m.last == 0 {
		return QueueID(g.r.IntN(5))
	}
	return g.m.last - QueueID(g.r.IntN(min(5, int(g.m.last))))
}

func (g *generator) place(q QueueID) Pos {
	mq := g.m.queues[q]
	if mq == nil || len(mq.msgs) == 0 || g.r.IntN(15) == 0 {
		return Pos{Lane(g.r.IntN(3)), Seq(g.r.IntN(30))}
	}
	order := mq.order()
	if g.r.IntN(3) > 0 {
		return order[g.r.IntN(min(4, len(order)))]
	}
	return order[g.r.IntN(len(order))]
}

func (g *generator) lane() Lane {
	if g.r.IntN(4) > 0 {
		return 0
	}
	return Lane(g.r.IntN(Lanes))
}

func (g *generator) body() []byte {
	n := []int{0, 10, 200, 3000}[g.r.IntN(4)]
	if g.r.IntN(150) == 0 {
		n = PartSize + g.r.IntN(PartSize)
	}
	b := make([]byte, n)
	for i := 0; i < n; i += 97 {
		b[i] = byte(g.r.Uint32())
	}
	return b
}

func (g *generator) enqueue(b *Batch) {
	e := Enqueue{Header: fmt.Appendf(nil, "header %d", g.n), Body: g.body()}
	e.Targets = g.targets()
	e.Producer, e.Sequence = g.producer()
	e.ID = g.id()
	b.Enqueue(e)
}

func (g *generator) producer() (string, uint64) {
	if g.r.IntN(3) > 0 {
		return "", 0
	}
	far := 1 + 30*(g.n%2) // sometimes beyond the duplicate detection window
	return fmt.Sprintf("p%d", g.r.IntN(8)), uint64(1 + far*g.r.IntN(g.n+10))
}

func (g *generator) id() string {
	if g.r.IntN(4) > 0 {
		return ""
	}
	return fmt.Sprintf("id %d", g.r.IntN(g.n+10))
}

func (g *generator) targets() (list []Target) {
	for range 1 + g.r.IntN(3)*g.r.IntN(2) {
		list = append(list, Target{g.queue(), g.lane()})
	}
	return list
}

// job picks a random job, usually one of the earliest.
func (g *generator) job() JobPos {
	order := g.m.jobOrder()
	switch {
	case len(order) == 0 || g.r.IntN(15) == 0:
		return JobPos{1 + int64(g.r.IntN(200)), JobID(g.r.IntN(5))}
	case g.r.IntN(3) > 0:
		return order[g.r.IntN(min(4, len(order)))]
	}
	return order[g.r.IntN(len(order))]
}

// dueJobs fires the earliest jobs and reschedules some of them for shortly afterward.
func (g *generator) dueJobs(b *Batch) {
	for _, p := range g.m.jobOrder()[:min(15, len(g.m.jobs))] {
		b.Fire(Fire{Job: p.ID, Due: p.Due, Header: []byte("h"), Next: int64(g.r.IntN(2)) * (p.Due + int64(g.r.IntN(9)))})
	}
}

func (g *generator) jobOp(b *Batch) {
	if g.r.IntN(15) == 0 {
		g.dueJobs(b)
		return
	}
	switch p := g.job(); g.r.IntN(5) {
	case 0, 1:
		s := Schedule{Due: 1 + int64(g.r.IntN(200)), Spec: fmt.Appendf(nil, "spec %d", g.n), Header: fmt.Appendf(nil, "job %d", g.n), Body: g.body()}
		s.Producer, s.Sequence = g.producer()
		s.ID = g.id()
		b.Schedule(s)
	case 2:
		b.Unschedule(p.ID)
	default:
		f := Fire{Job: p.ID, Due: p.Due, Header: fmt.Appendf(nil, "fired %d", g.n)}
		if g.r.IntN(9) > 0 {
			f.Targets = g.targets()
		}
		if g.r.IntN(2) == 0 {
			f.Next, f.Spec = p.Due+int64(g.r.IntN(100)), fmt.Appendf(nil, "spec %d", g.n)
		}
		b.Fire(f)
		if g.r.IntN(4) == 0 {
			b.Fire(f) // the repetition takes effect only if the due time is unchanged
		}
	}
}

func (g *generator) op(b *Batch) {
	g.n++
	if g.r.IntN(5) == 0 {
		g.jobOp(b)
		return
	}
	switch k := g.r.IntN(100); {
	case k < 45:
		g.enqueue(b)
	case k < 75:
		q := g.queue()
		b.Remove(q, g.place(q))
	case k < 79:
		q := g.queue()
		b.Shift(q, g.place(q), g.queue(), g.lane(), g.r.Uint32N(9), fmt.Appendf(nil, "shifted %d", g.n))
	case k < 82:
		q := g.queue()
		b.Move(q, g.place(q), g.queue(), g.lane(), fmt.Appendf(nil, "moved %d", g.n))
	case k < 88:
		q := g.queue()
		b.SetCount(q, g.place(q), g.r.Uint32N(9))
	case k < 94 || g.m.last == 0:
		kind := Kind(1 + g.r.IntN(2))
		b.CreateQueue(kind, fmt.Sprintf("queue %d", g.r.IntN(6)), &Subscription{Client: "c", Topic: "t", NoLocal: true})
	case k < 96:
		b.PurgeQueue(g.queue())
	case k < 97:
		if g.r.IntN(2) == 0 {
			b.DeleteIdle(g.queue())
		} else {
			b.DeleteQueue(g.queue())
		}
	case k < 98:
		b.Pause(g.queue(), g.r.IntN(2) == 0)
	default:
		for range 5 { // drain a queue
			q := g.queue()
			b.Remove(q, g.place(q))
		}
	}
}

func (g *generator) batch() *Batch {
	b := &Batch{}
	switch g.r.IntN(60) {
	case 2:
		b.LimitIDs(uint64(g.r.IntN(40)))
	case 0:
		b.BeginTerm(uint64(g.n), 1, -5)
	case 1:
		b.Limits(uint64(1 + g.r.IntN(6)))
	default:
		for range 1 + g.r.IntN(4) {
			g.op(b)
		}
		switch g.r.IntN(24) {
		case 0, 1:
			b.Prepare(g.xid(), int64(g.n))
		case 2, 3:
			b.Bin(g.queue(), How(1+g.r.IntN(3)), "u", int64(g.n))
			g.op(b)
		}
	}
	return b
}

// xid picks one of a few XIDs.
func (g *generator) xid() Xid {
	return Xid{Format: -1, Global: fmt.Sprint("g", g.r.IntN(4)), Branch: "b"}
}

// branch returns a random operation on a branch, usually an existing one.
func (g *generator) branch(id opaqueID) []byte {
	b := &Batch{}
	x := g.xid()
	switch g.r.IntN(6) {
	case 0, 1:
		b.CommitBranch(x, g.r.IntN(3) == 0, int64(g.n))
	case 2:
		b.RollbackBranch(x, g.r.IntN(3) == 0, int64(g.n))
	case 3:
		b.ForgetBranch(x)
	default:
		n := uint64(0)
		if st := g.m.stages[id]; st != nil {
			n = st.pieces
		}
		return frame(appendPrepare(make([]byte, batchHeadSize), id, n, &preparation{x, int64(g.n)}), branchVersion, 1)
	}
	return frame(b.buf, b.version, 1)
}

// staged returns a random piece of a transaction or upload, which may never be finished.
func (g *generator) staged(p *proposal) []byte {
	id := opaqueID{7, uint64(g.r.IntN(3))}
	switch g.r.IntN(7) {
	case 5, 6:
		return g.branch(id)
	case 0:
		n := uint64(len(g.m.uploads[id]))
		return frame(append(p.control(opPart, id, n, 300), make([]byte, 300)...), 1, 1)
	case 1:
		n := uint64(0)
		if st := g.m.stages[id]; st != nil {
			n = st.pieces
		}
		return frame(p.control(opCommit, id, n, 0), 1, 1)
	case 2:
		b := &Batch{}
		b.begin(opDrop, 3)
		b.buf = append(b.buf, byte(1+g.r.IntN(2)), byte(id.term), byte(id.counter))
		b.end()
		return frame(b.buf, b.version, 1)
	}
	b := &Batch{}
	for range 1 + g.r.IntN(5) {
		g.op(b)
		for g.r.IntN(3) == 0 {
			b.targetList(g.targets())
		}
	}
	if len(b.uploads) > 0 || len(b.buf) < batchHeadSize { // the batch needs an upload or is empty
		return nil
	}
	n := uint64(0)
	if st := g.m.stages[id]; st != nil {
		n = st.pieces
	}
	ops := b.buf[batchHeadSize:]
	return frame(append(p.control(opStage, id, n, len(ops)), ops...), b.version, 1)
}
