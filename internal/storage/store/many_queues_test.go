package store

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// BenchmarkManyQueues applies one operation to each of many queues in the index, as a script or the
// deletion of inactive queues would. QUORATE_QUEUES sets the number of queues (default 100,000).
// The duration of the slowest proposal, measured during these operations and the traffic that
// follows them, shows how long confirmations would stall.
func BenchmarkManyQueues(b *testing.B) {
	n := 100_000
	if given := os.Getenv("QUORATE_QUEUES"); given != "" {
		var err error
		if n, err = strconv.Atoi(given); err != nil {
			b.Fatal(err)
		}
	}
	all := func(int) bool { return true }
	for _, c := range []struct {
		name string
		of   func(i int) bool
		do   func(*Batch, QueueID)
	}{
		{"delete", all, func(b *Batch, q QueueID) { b.DeleteQueue(q) }},
		{"delete every second", func(i int) bool { return i%2 == 0 }, func(b *Batch, q QueueID) { b.DeleteQueue(q) }},
		{"purge", all, func(b *Batch, q QueueID) { b.PurgeQueue(q) }},
		{"consume", all, func(b *Batch, q QueueID) { b.Remove(q, Pos{0, 1}) }},
	} {
		b.Run(c.name, func(b *testing.B) {
			for b.Loop() {
				s, ids := manyQueues(b, vfs.Default, n)
				var chosen []QueueID
				for i, id := range ids {
					if c.of(i) {
						chosen = append(chosen, id)
					}
				}
				longest := time.Duration(0)
				began, peak := time.Now(), heapPeak()
				apply := func(batch *Batch) {
					at := time.Now()
					s.Propose(batch, func(_ Result, err error) {
						if err != nil {
							b.Fatal(err)
						}
					})
					longest = max(longest, time.Since(at))
				}
				for len(chosen) > 0 {
					batch := &Batch{}
					k := min(1000, len(chosen))
					for _, id := range chosen[:k] {
						c.do(batch, id)
					}
					chosen = chosen[k:]
					apply(batch)
				}
				for range 60 { // traffic from other producers
					batch := &Batch{}
					for range 3 {
						batch.Enqueue(Enqueue{Targets: []Target{{1, 0}}, Header: []byte("header"), Body: make([]byte, 200<<10)})
					}
					apply(batch)
				}
				if _, err := s.atState(func(*index, metaRecord) error { return nil }); err != nil {
					b.Fatal(err)
				}
				b.ReportMetric(time.Since(began).Seconds(), "s")
				b.ReportMetric(longest.Seconds(), "s-longest")
				b.ReportMetric(float64(peak())/1e6, "MB-more")
				began = time.Now()
				if _, err := s.Load(ids[len(ids)-1], Pos{}, 10, 1000); err != nil {
					b.Fatal(err)
				}
				b.ReportMetric(time.Since(began).Seconds()*1000, "ms-load")
			}
		})
	}
}

// manyQueues creates n queues with one message each and flushes them to the index.
func manyQueues(b testing.TB, fs vfs.FS, n int) (*Store, []QueueID) {
	s, _ := benchStore(b, fs, b.TempDir(), Options{})
	var ids []QueueID
	for len(ids) < n {
		create, send := &Batch{}, &Batch{}
		for i := range min(1000, n-len(ids)) {
			create.CreateQueue(KindQueue, fmt.Sprint("reply.", len(ids)+i), nil)
		}
		s.Propose(create, func(r Result, err error) {
			if err != nil {
				b.Fatal(err)
			}
			for _, o := range r.Ops {
				ids = append(ids, o.Queue)
				send.Enqueue(Enqueue{Targets: []Target{{o.Queue, 0}}, Header: []byte("header"), Body: []byte("body")})
			}
		})
		s.Propose(send, func(_ Result, err error) {
			if err != nil {
				b.Fatal(err)
			}
		})
	}
	if _, err := s.atState(func(*index, metaRecord) error { return nil }); err != nil {
		b.Fatal(err)
	}
	return s, ids
}

// heapPeak starts sampling the heap. The returned function stops the sampling and returns the peak
// growth in bytes.
func heapPeak() func() uint64 {
	runtime.GC()
	use := func() uint64 {
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.HeapInuse
	}
	first := use()
	stop, result := make(chan struct{}), make(chan uint64)
	go func() {
		tick := time.NewTicker(20 * time.Millisecond)
		defer tick.Stop()
		peak := first
		for {
			select {
			case <-tick.C:
				peak = max(peak, use())
			case <-stop:
				result <- peak - first
				return
			}
		}
	}()
	return func() uint64 { close(stop); return <-result }
}

// TestEmptyManyQueues deletes, purges and drains queues with adjacent IDs. This must write at most a
// small record for each queue, not a range deletion for each.
func TestEmptyManyQueues(t *testing.T) {
	const n = 1000
	for name, do := range map[string]func(*Batch, QueueID){
		"deleted":  func(b *Batch, q QueueID) { b.DeleteQueue(q) },
		"purged":   func(b *Batch, q QueueID) { b.PurgeQueue(q) },
		"consumed": func(b *Batch, q QueueID) { b.Remove(q, Pos{0, 1}) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, ids := manyQueues(t, vfs.NewMem(), n)
			b := &Batch{}
			for _, id := range ids {
				do(b, id)
			}
			flushed := func(ix *index) uint64 { return ix.db.Metrics().Levels[0].TableBytesFlushed }
			before := flushed(s.mu.ix)
			propose(t, s, b)
			if _, err := s.atState(func(ix *index, _ metaRecord) error {
				if wrote := flushed(ix) - before; wrote > 50*n {
					t.Errorf("%d bytes were written", wrote)
				}
				return ix.verify(t.Context())
			}); err != nil {
				t.Fatal(err)
			}
			if u := s.Usage(); u.Messages != 0 {
				t.Errorf("%+v", u)
			}
		})
	}
}
