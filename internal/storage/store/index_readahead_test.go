package store

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// TestBodyRuns reads bodies from the index forward, in strides, backward and interleaved.
// Read-ahead must return the same bodies as single reads, and its cache must stay bounded.
func TestBodyRuns(t *testing.T) {
	t.Parallel()
	s, _, q := newRig(t, vfs.NewMem(), Options{})
	const n = 1000
	var bodies [n + 1][]byte
	for i := Seq(1); i <= n; i++ {
		bodies[i] = bytes.Repeat(fmt.Appendf(nil, "%d ", i), 1000)
		b := &Batch{}
		lane := Lane(i % 2)
		b.Enqueue(Enqueue{Targets: []Target{{q, lane}}, Header: []byte("h"), Body: bodies[i]})
		propose(t, s, b)
	}
	if _, err := s.atState(func(*index, metaRecord) error { return nil }); err != nil { // flush everything to the index
		t.Fatal(err)
	}
	read := func(seq Seq) {
		t.Helper()
		got, err := s.Body(q, &Stored{Pos: Pos{Lane(seq % 2), seq}})
		if err != nil || !bytes.Equal(got, bodies[seq]) {
			t.Fatalf("message %d: %.20q, %v", seq, got, err)
		}
	}
	for _, step := range []struct{ from, by Seq }{{1, 1}, {1, 2}, {2, 6}, {1, 1}} {
		for seq := step.from; seq <= n; seq += step.by {
			read(seq)
		}
	}
	for seq := Seq(n); seq >= 1; seq-- {
		read(seq)
		read(n + 1 - seq)
	}
	runs := s.mu.ix.bodies.runs
	held := 0
	for _, run := range runs {
		for _, b := range run.values {
			held += len(b)
		}
	}
	if len(runs) > maxRuns || held > maxRuns*runBytes {
		t.Errorf("%d runs with %d bytes are cached", len(runs), held)
	}
}

// TestReadAheadFollowsUse checks that readers in key order seek rarely, also in turns, and that a reader that jumps reads
// few values in vain.
func TestReadAheadFollowsUse(t *testing.T) {
	t.Parallel()
	s, _, q := newRig(t, vfs.NewMem(), Options{})
	const n = 2000
	b := &Batch{}
	for range n {
		b.Enqueue(Enqueue{Targets: []Target{{q, 0}}, Header: []byte("h"), Body: []byte("body")})
	}
	propose(t, s, b)
	cost := func(order func(i int) int) (seeks, values int) {
		var a readAhead
		if _, err := s.atState(func(ix *index, _ metaRecord) error {
			var newest *run
			for i := range n {
				if _, err := a.get(ix, appendPosKey(nil, q, inBodies, Pos{0, Seq(1 + order(i))})); err != nil {
					return err
				}
				if r := a.runs[len(a.runs)-1]; r != newest {
					newest, seeks, values = r, seeks+1, values+1+len(r.values)
				}
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		return seeks, values
	}
	if seeks, _ := cost(func(i int) int { return i }); seeks > n/40 {
		t.Errorf("one reader needs %d seeks for %d bodies", seeks, n)
	}
	if seeks, _ := cost(func(i int) int { return i%4*n/4 + i/4 }); seeks > n/20 {
		t.Errorf("four readers need %d seeks for %d bodies", seeks, n)
	}
	if _, values := cost(func(i int) int { return i * 733 % n }); values > 3*n {
		t.Errorf("a reader that jumps reads %d values for %d bodies", values, n)
	}
}

// TestEntryCache removes distant and adjacent messages of a backlog, each of them twice, while
// memtable generations are flushed to the index.
func TestEntryCache(t *testing.T) {
	t.Parallel()
	s, _, q := newRig(t, vfs.NewMem(), Options{GenerationEntries: int64(large(2100, 700))})
	const n = (maxBlocks + 6) * blockEntries / 100 * 100 // more blocks than the cache holds
	for i := 0; i < n; i += 100 {
		b := &Batch{}
		for range 100 {
			b.Enqueue(Enqueue{Targets: []Target{{q, 0}}, Header: []byte("h"), Body: []byte("body")})
		}
		propose(t, s, b)
	}
	var at []Seq
	for i := Seq(1); i <= n/2; i++ {
		at = append(at, i, n+1-i)
	}
	for i := 0; i < len(at); i += 50 {
		b := &Batch{}
		for _, seq := range at[i : i+50] {
			b.Remove(q, Pos{0, seq})
			b.Remove(q, Pos{0, seq})
		}
		for k, o := range propose(t, s, b) {
			if want := k%2 == 1; (o.Code == NoMessage) != want {
				t.Fatalf("message %d, removal %d: %v", at[i+k/2], k%2, o.Code)
			}
		}
	}
	if d, ok := s.Queue(q); !ok || d.Depth != 0 || d.Bytes != 0 {
		t.Errorf("left over: %+v", d)
	}
}

// TestBodyRunsRestored checks that Restore invalidates the read-ahead cache.
func TestBodyRunsRestored(t *testing.T) {
	fs := vfs.NewMem()
	s, _, q := newRig(t, fs, Options{})
	log := &memLog{t: t, model: newModel()}
	other := log.open(t, fs, "other", Options{})
	defer other.Close()
	b := &Batch{}
	b.CreateQueue(KindQueue, "q", nil)
	propose(t, other, b)
	fill := func(s *Store, text byte) {
		t.Helper()
		b := &Batch{}
		for range 10 {
			b.Enqueue(Enqueue{Targets: []Target{{q, 0}}, Header: []byte("h"), Body: bytes.Repeat([]byte{text}, 100)})
		}
		propose(t, s, b)
		if _, err := s.atState(func(*index, metaRecord) error { return nil }); err != nil {
			t.Fatal(err)
		}
	}
	fill(s, 'a')
	fill(other, 'b')
	read := func(seq Seq, want byte) {
		t.Helper()
		if got, err := s.Body(q, &Stored{Pos: Pos{0, seq}}); err != nil || len(got) != 100 || got[0] != want {
			t.Errorf("message %d: %.10q, %v", seq, got, err)
		}
	}
	read(1, 'a')
	read(2, 'a') // triggers the read-ahead
	if _, _, _, err := other.Checkpoint("checkpoint"); err != nil {
		t.Fatal(err)
	}
	if err := s.Restore("checkpoint"); err != nil {
		t.Fatal(err)
	}
	read(3, 'b')
}

// TestEntryCacheLongHeaders checks that looking up one message does not read megabytes of
// neighboring headers. The cached block of entries is cut short instead, and the entries after the
// cut must still be found.
func TestEntryCacheLongHeaders(t *testing.T) {
	s, _, q := newRig(t, vfs.NewMem(), Options{})
	const n = 150
	for range n {
		b := &Batch{}
		b.Enqueue(Enqueue{Targets: []Target{{q, 0}}, Header: make([]byte, 50<<10), Body: []byte("body")})
		propose(t, s, b)
	}
	if _, err := s.atState(func(ix *index, _ metaRecord) error {
		blk, err := ix.block(blockKey{q, 0, 0}, 0)
		if err == nil && blk.known > 3 {
			t.Errorf("%d entries were read", blk.known)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	for seq := Seq(n); seq >= 1; seq-- {
		b := &Batch{}
		b.Remove(q, Pos{0, seq})
		b.Remove(q, Pos{0, seq + n})
		if out := propose(t, s, b); out[0].Code != Done || out[1].Code != NoMessage {
			t.Fatalf("message %d: %+v", seq, out)
		}
	}
}
