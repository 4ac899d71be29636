package store

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/testkit/seed"
)

// windowRecord encodes a producer's duplicate detection window in the format of the first release,
// from a plain set of accepted sequence numbers.
func windowRecord(last, use uint64, seen map[uint64]bool) []byte {
	var words [32]uint64
	n := 0
	for seq := range seen {
		if back := last - seq; back < 2048 {
			words[back/64] |= 1 << (back % 64)
			n = max(n, int(back/64)+1)
		}
	}
	b := binary.AppendUvarint(binary.AppendUvarint([]byte{1}, last), use)
	b = append(b, byte(n))
	for _, w := range words[:n] {
		b = binary.LittleEndian.AppendUint64(b, w)
	}
	return b
}

// TestWindow feeds a producer's duplicate detection window with sequence numbers that increase,
// repeat, arrive late and jump. The window must cover exactly the last 2,048 numbers, its encoding
// must match the first release, and a sealed copy must not change.
func TestWindow(t *testing.T) {
	t.Parallel()
	seed.Each(t, 5, func(t *testing.T, n uint64) {
		r := rand.New(rand.NewPCG(n, 0))
		w, seen := &window{name: "w", use: 7}, map[uint64]bool{}
		sealed, record := w.sealed(), w.append(nil)
		jump := uint64(1) << r.IntN(14)
		for range 600 {
			seq := w.last + 1
			switch r.IntN(8) {
			case 0:
				seq += r.Uint64N(jump)
			case 1, 2:
				seq = 1 + r.Uint64N(seq)
			}
			if want := seen[seq] && seq+2048 > w.last; w.seen(seq) != want {
				t.Fatalf("number %d, the last is %d: seen is %v", seq, w.last, !want)
			}
			w.mark(seq)
			seen[seq] = true
			got, want := w.append(nil), windowRecord(w.last, 7, seen)
			if !bytes.Equal(got, want) {
				t.Fatalf("after number %d the record is\n%x, want\n%x", seq, got, want)
			}
			if !bytes.Equal(sealed.append(nil), record) {
				t.Fatalf("number %d has changed a sealed copy", seq)
			}
			if r.IntN(10) == 0 {
				sealed, record = w.sealed(), got
			}
			if r.IntN(50) == 0 { // simulate a restart
				var err error
				if w, err = decodeWindow("w", got); err != nil {
					t.Fatal(err)
				}
			}
		}
	})
}

// sendNumbered enqueues one message for each producer and returns the number rejected as
// duplicates.
func sendNumbered(t testing.TB, s *Store, q QueueID, sequence uint64, producers ...string) (repeated int) {
	t.Helper()
	var b Batch
	for _, p := range producers {
		b.Enqueue(Enqueue{Targets: []Target{{q, 0}}, Producer: p, Sequence: sequence})
	}
	s.Propose(&b, func(r Result, err error) {
		if err != nil {
			t.Fatal(err)
		}
		for _, out := range r.Ops {
			if out.Code == Duplicate {
				repeated++
			}
		}
	})
	return repeated
}

func others(from, to int) (names []string) {
	for i := from; i < to; i++ {
		names = append(names, fmt.Sprintf("ID:host.example.com-40123-1766500000000-1:%d:1:1", i))
	}
	return names
}

// sendOthers sends a new message from each producer whose number is in the range [from, to).
func sendOthers(t testing.TB, s *Store, q QueueID, from, to int) {
	t.Helper()
	for ; from < to; from += 1000 {
		if repeated := sendNumbered(t, s, q, 1, others(from, min(from+1000, to))...); repeated > 0 {
			t.Fatalf("%d new messages were dropped", repeated)
		}
	}
}

// TestManyProducers resends a message after a restart. The duplicate must be detected while the
// number of producers is at the limit, and not after more producers have evicted the sender.
func TestManyProducers(t *testing.T) {
	t.Parallel()
	const limit = defaultProducers + 100
	fs := vfs.NewMem()
	s, q := benchStore(t, fs, "store", Options{GenerationEntries: limit / 3})
	var b Batch
	b.Limits(limit)
	s.Propose(&b, func(Result, error) {})
	sendNumbered(t, s, q, 7, "a")
	sendOthers(t, s, q, 1, limit)
	if _, err := s.atState(func(*index, metaRecord) error { return nil }); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s, q = benchStore(t, fs, "store", Options{})
	if got, _ := s.Limits(); got != limit {
		t.Fatalf("%d producers are remembered", got)
	}
	if sendNumbered(t, s, q, 8, "a") > 0 {
		t.Error("a new message was dropped")
	}
	if sendNumbered(t, s, q, 7, "a") == 0 {
		t.Error("a duplicate was accepted")
	}
	sendOthers(t, s, q, limit, 2*limit)
	if sendNumbered(t, s, q, 7, "a") > 0 {
		t.Error("a message was rejected although its producer had been evicted")
	}
}

// BenchmarkProducers measures the memory used per producer that has sent one message.
func BenchmarkProducers(b *testing.B) {
	const n = 100_000
	for b.Loop() {
		p := newProducers()
		p.limit = n
		before := heap()
		for _, name := range others(0, n) {
			p.touch(nil, []byte(name)).mark(1)
		}
		b.ReportMetric(float64(heap()-before)/n, "B/producer")
		runtime.KeepAlive(&p)
	}
}

func heap() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}
