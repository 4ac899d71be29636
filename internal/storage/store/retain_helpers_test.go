package store

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/wal"
)

// A fileLog is a memLog with a real log beside the store's index. The real log recycles its files.
// It receives the entries when the store asks for their segments.
type fileLog struct {
	*memLog
	s   *Store
	wal *wal.Log
}

// attach makes l the log of s. If the options can retain segments, the log is a SegmentLog.
func (l *memLog) attach(s *Store, o Options) error {
	if o.RetainedLog == nil {
		s.SetLog(l)
		return nil
	}
	if old := l.files[s.dir]; old != nil {
		_ = old.Close() // the test may have failed its disk or removed its directory
	}
	w, err := wal.Open(o.FS.PathJoin(s.dir, "log"), wal.Options{FS: o.FS, SegmentSize: 16 << 10, CacheBytes: 8 << 10, FillAhead: -1, Recycle: true})
	if err != nil {
		return err
	}
	if l.files == nil {
		l.files = make(map[string]*wal.Log)
	}
	l.files[s.dir] = w
	s.SetLog(fileLog{l, s, w})
	return nil
}

func (l fileLog) LinkSegments(lo, hi wal.Index, dir string) ([]wal.LinkedSegment, error) {
	var missing []wal.Entry
	l.mu.Lock()
	last := wal.Index(len(l.entries))
	for i := l.wal.LastIndex() + 1; i <= last; i++ {
		missing = append(missing, wal.Entry{Index: i, Term: 1, Data: l.entries[i-1]})
	}
	l.mu.Unlock()
	if err := errors.Join(l.wal.TruncateFront(l.s.Low()+1), l.wal.Append(&wal.State{Term: 1, Commit: last}, missing)); err != nil {
		return nil, err
	}
	links, err := l.wal.Link(lo, hi, dir)
	if err == nil {
		l.links.Add(1)
	}
	return links, err
}

func (l fileLog) LocateEntry(i wal.Index) ([]byte, int64, error) { return l.wal.Locate(i) }

// retainingOptions returns smallOptions with random limits for retained segments.
func retainingOptions(r *rand.Rand) Options {
	o := smallOptions(r)
	if r.IntN(5) > 0 {
		o.GenerationBodies = -1
	}
	o.RetainMin = []int64{-1, -1, 1, 3000}[r.IntN(4)]
	o.RetainTime = []time.Duration{1, 3 * time.Millisecond, time.Hour, time.Hour}[r.IntN(4)]
	limit := []int64{0, 60 << 10, 400 << 10, 1 << 30, 1 << 30, 1 << 30}[r.IntN(6)]
	o.RetainedLog = func() int64 { return limit }
	return o
}

// segmentFiles returns the sorted names of the linked segments in dir.
func segmentFiles(fs vfs.FS, dir string) ([]string, error) {
	names, err := fs.List(dir)
	slices.Sort(names)
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, wal.LinkExt) }), err
}

// checkRetained writes the active generation. It then compares the store's record of the retained
// segments with the files and with the index.
func checkRetained(t *testing.T, s *Store) {
	t.Helper()
	if _, err := s.atState(func(ix *index, _ metaRecord) error { return retainedProblem(ix) }); err != nil {
		t.Fatal(err)
	}
}

func retainedProblem(ix *index) error {
	r := &ix.retained
	sizes, live := map[string]int64{}, int64(0)
	for _, g := range r.generations {
		for _, f := range g.files {
			sizes[f.name] = f.size
		}
		live += g.live
		counted := int64(0)
		if err := ix.eachLive(context.Background(), g, func(_ []byte, l location) error { counted += int64(l.size); return nil }); err != nil {
			return err
		}
		if counted > g.live || counted < g.live && !g.stale {
			return fmt.Errorf("generation %d has %d live bytes, but the store assumes %d", g.index, counted, g.live)
		}
	}
	size := int64(0)
	for _, n := range sizes {
		size += n
	}
	if size != r.size.Load() || live != r.live.Load() {
		return fmt.Errorf("totals of %d bytes and %d live bytes, want %d and %d", r.size.Load(), r.live.Load(), size, live)
	}
	if got, err := segmentFiles(r.fs, r.dir); err != nil || !slices.Equal(got, slices.Sorted(maps.Keys(sizes))) {
		return fmt.Errorf("the index has the links %v, but its generations use %v, %v", got, sizes, err)
	}
	meta, err := ix.get([]byte{keyMeta})
	if err != nil {
		return err
	}
	m, err := decodeMeta(meta)
	if err != nil {
		return err
	}
	if m.retained != (len(r.generations) > 0) {
		return fmt.Errorf("the meta record of version %d has retained=%t with %d retained generations", meta[0], m.retained, len(r.generations))
	}
	for _, kind := range []byte{keyRetained, keyLocations} {
		err = errors.Join(err, scan(ix.db, []byte{kind}, []byte{kind + 1}, func(k, _ []byte) error {
			owns := func(g *retainedGeneration) bool { return slices.Equal(appendRetainedKey(nil, kind, g.index), k[:9]) }
			if !slices.ContainsFunc(r.generations, owns) {
				return fmt.Errorf("key %x belongs to no retained generation", k)
			}
			return nil
		}))
	}
	return err
}

// A retainRig is a store with two queues that retains every generation with pending bodies. Its
// generations end only when the test says so.
type retainRig struct {
	t     *testing.T
	s     *Store
	log   *memLog
	a, b  QueueID
	limit *atomic.Int64
	sent  int
}

const rigBody = 1000 // bytes

func retainAll(limit *atomic.Int64) Options {
	return Options{GenerationBodies: -1, RetainMin: -1, RetainTime: time.Hour, RetainedLog: limit.Load, Table: 1, MemTable: 256 << 10, Cache: 1 << 20}
}

func newRetainRig(t *testing.T, fs vfs.FS, change ...func(*Options)) *retainRig {
	t.Helper()
	x := &retainRig{t: t, log: &memLog{t: t, model: newModel()}, limit: new(atomic.Int64)}
	x.limit.Store(1 << 30)
	o := retainAll(x.limit)
	for _, f := range change {
		f(&o)
	}
	x.s = x.log.open(t, fs, "store", o)
	t.Cleanup(func() { _ = x.s.Close() }) // some tests fail the store
	x.do(func(b *Batch) { b.Level(branchVersion) })
	x.a = x.do(func(b *Batch) { b.CreateQueue(KindQueue, "a", nil) })[0].Queue
	x.b = x.do(func(b *Batch) { b.CreateQueue(KindQueue, "b", nil) })[0].Queue
	return x
}

// do proposes a batch whose operations must all succeed.
func (x *retainRig) do(build func(*Batch)) []Outcome {
	x.t.Helper()
	b := &Batch{}
	build(b)
	outs := propose(x.t, x.s, b)
	for _, out := range outs {
		if out.Code != Done {
			x.t.Fatalf("outcome %+v", out)
		}
	}
	return outs
}

// body returns a new body that differs from all others.
func (x *retainRig) body(size int) []byte {
	x.sent++
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(x.sent), byte(x.sent >> 8)}).Read(b) // never fails
	return b
}

func (x *retainRig) enqueue(b *Batch, size int, to ...QueueID) {
	e := Enqueue{Header: []byte("h"), Body: x.body(size)}
	for _, q := range to {
		e.Targets = append(e.Targets, Target{Queue: q})
	}
	b.Enqueue(e)
}

// send sends n messages, each to all of the given queues.
func (x *retainRig) send(n int, to ...QueueID) {
	x.t.Helper()
	for range n {
		x.do(func(b *Batch) { x.enqueue(b, rigBody, to...) })
	}
}

// consume removes the messages from lo to hi.
func (x *retainRig) consume(q QueueID, lo, hi Seq) {
	x.t.Helper()
	x.do(func(b *Batch) {
		for seq := lo; seq <= hi; seq++ {
			b.Remove(q, Pos{Seq: seq})
		}
	})
}

// part adds the n-th part to an upload.
func (x *retainRig) part(n uint64) {
	p := proposal{s: x.s}
	x.log.commit(frame(append(p.control(opPart, opaqueID{7, 1}, n, rigBody), x.body(rigBody)...), 1, 1))
}

// onWriter writes the active generation and then calls f on the writer's goroutine.
func (x *retainRig) onWriter(f func(*index)) {
	x.t.Helper()
	if _, err := x.s.atState(func(ix *index, _ metaRecord) error { f(ix); return nil }); err != nil {
		x.t.Fatal(err)
	}
}

// releaseAll performs all releases that are due in an idle store. It runs on the writer's goroutine.
func (w *writer) releaseAll() {
	for w.clean(context.Background()) {
	}
	for more := true; more; {
		more, _ = w.releaseStep(context.Background(), true)
	}
}

// expect writes the active generation and performs the releases that are due. It then checks all
// messages and the number of retained generations.
func (x *retainRig) expect(generations int) {
	x.t.Helper()
	var got int
	x.onWriter(func(ix *index) {
		x.s.writer.releaseAll()
		got = len(ix.retained.generations)
	})
	if got != generations {
		x.t.Fatalf("%d generations are retained, want %d", got, generations)
	}
	var err error
	x.onWriter(func(ix *index) { err = errors.Join(retainedProblem(ix), ix.verify(context.Background())) })
	if err := errors.Join(err, x.log.model.check(x.s), x.s.Failed()); err != nil {
		x.t.Fatal(err)
	}
}

// indexedBodies returns the number of bodies and chunks in Pebble.
func (x *retainRig) indexedBodies() (n int) {
	x.t.Helper()
	var err error
	x.onWriter(func(ix *index) { n, err = countBodies(ix) })
	if err != nil {
		x.t.Fatal(err)
	}
	return n
}

func countBodies(ix *index) (n int, err error) {
	for _, kind := range []byte{inBodies, keyChunk} {
		err = errors.Join(err, scan(ix.db, []byte{kind}, []byte{kind + 1}, func(_, _ []byte) error { n++; return nil }))
	}
	return n, err
}
