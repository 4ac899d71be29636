package store

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/internal/testkit/faultfs"
	"github.com/quorate/quorate/internal/testkit/memdisk"
)

// fillRandom enqueues n incompressible messages, each to all of the queues.
func fillRandom(t *testing.T, s *Store, n, size int, queues ...QueueID) {
	t.Helper()
	r := rand.NewChaCha8([32]byte{1})
	var targets []Target
	for _, q := range queues {
		targets = append(targets, Target{q, 0})
	}
	for range n {
		body := make([]byte, size)
		if _, err := r.Read(body); err != nil {
			t.Fatal(err)
		}
		b := &Batch{}
		b.Enqueue(Enqueue{Targets: targets, Header: []byte("header"), Body: body})
		propose(t, s, b)
	}
}

// Consumed messages count as free space immediately, wherever they were in the queue. Their disk
// space is reclaimed even if nothing else is written.
func TestHalfConsumed(t *testing.T) {
	const n = 500
	size := 100 << 10 / spaceScale
	total := int64(n * size)
	for name, removed := range map[string]func(i int) bool{
		"every second": func(i int) bool { return i%2 == 0 },
		"blocks":       func(i int) bool { return i/20%2 == 0 },
		"the first":    func(i int) bool { return i < n/2 },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, q := benchStore(t, memdisk.New(), "store", spaceOptions())
			fillRandom(t, s, n, size, q)
			if u := s.Usage(); u.Used < total || u.Used > total*11/10 {
				t.Fatalf("%d bytes are used for %d bytes of messages", u.Used, n*size)
			}
			for i := 0; i < n; i += 50 {
				b := &Batch{}
				for k := i; k < i+50; k++ {
					if removed(k) {
						b.Remove(q, Pos{0, Seq(k + 1)})
					}
				}
				if b.Len() > 0 {
					propose(t, s, b)
				}
			}
			if u := s.Usage(); u.Used > total*6/10 {
				t.Errorf("%d bytes are used for %d bytes of messages", u.Used, n*size/2)
			}
			untilShrunk(t, s, total/2+s.o.minGarbage*3/2)
		})
	}
}

// A shared body counts once as long as any queue refers to it, even after the store has been
// reopened.
func TestUsedOfSharedBodies(t *testing.T) {
	const n, size = 40, 100 << 10
	fs := memdisk.New()
	s, first := benchStore(t, fs, "store", Options{})
	queues := []QueueID{first}
	for i := range 9 {
		b := &Batch{}
		b.CreateQueue(KindQueue, fmt.Sprint(i), nil)
		queues = append(queues, propose(t, s, b)[0].Queue)
	}
	check := func(when string, want int) {
		t.Helper()
		if used := s.Usage().Used; used < int64(want*9/10) || used > int64(want*12/10) {
			t.Errorf("%s: %d bytes are used, want about %d", when, used, want)
		}
	}
	drop := func(queues []QueueID, from, to int) {
		for _, q := range queues {
			b := &Batch{}
			for i := from; i < to; i++ {
				b.Remove(q, Pos{0, Seq(i + 1)})
			}
			propose(t, s, b)
		}
	}
	fillRandom(t, s, n, size, queues...)
	check("sent", n*size)
	settle(t, s)
	check("in the index", n*size)
	drop(queues[1:], 0, n)
	settle(t, s)
	check("one queue has them", n*size)
	drop(queues[:1], 0, n/2)
	settle(t, s)
	check("one queue has half of them", n*size/2)
	fillRandom(t, s, n/2, size, queues...)
	settle(t, s)
	check("sent again", n*size)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s, _ = benchStore(t, fs, "store", Options{})
	until(t, "Pebble has loaded the table statistics", func() bool {
		s.Usage()
		s.sizes.mu.Lock()
		defer s.sizes.mu.Unlock()
		return s.sizes.tables.known
	})
	if u := s.Usage(); u.Used < n*size || u.Used > u.Disk*11/10 { // after reopening, garbage cannot be distinguished from shared bodies
		t.Errorf("opened again: %d bytes are used of %d", u.Used, u.Disk)
	}
}

// The shared bodies and the compression ratio of a replaced index do not affect the restored store.
func TestUsedAfterRestore(t *testing.T) {
	const n, size = 20, 100 << 10
	fs := vfs.NewMem()
	s, first := benchStore(t, fs, "store", Options{})
	b := &Batch{}
	b.CreateQueue(KindQueue, "second", nil)
	second := propose(t, s, b)[0].Queue
	for range n {
		b := &Batch{}
		b.Enqueue(Enqueue{Targets: []Target{{first, 0}, {second, 0}}, Body: make([]byte, size)})
		propose(t, s, b)
	}
	settle(t, s)
	s.Usage() // caches the table sizes

	other, q := benchStore(t, fs, "other", Options{})
	fillRandom(t, other, n, size, q)
	if _, _, _, err := other.Checkpoint("checkpoint"); err != nil {
		t.Fatal(err)
	}
	if err := s.Restore("checkpoint"); err != nil {
		t.Fatal(err)
	}
	if u := s.Usage(); u.Messages != n || u.Used < n*size*9/10 {
		t.Errorf("%d messages use %d bytes, want %d messages and about %d bytes", u.Messages, u.Used, n, n*size)
	}
}

// Compressible messages count toward the store limit with their compressed size.
func TestUsedIsCompressed(t *testing.T) {
	s, q := benchStore(t, vfs.NewMem(), "store", Options{})
	body := make([]byte, 200<<10)
	for range 30 {
		b := &Batch{}
		b.Enqueue(Enqueue{Targets: []Target{{q, 0}}, Body: body})
		propose(t, s, b)
	}
	settle(t, s)
	s.sizes.mu.Lock()
	s.sizes.ix = nil // discard the cached table sizes
	s.sizes.mu.Unlock()
	if u := s.Usage(); u.Used > 1<<20 {
		t.Errorf("%d bytes are used of %d on the disk", u.Used, u.Disk)
	}
}

// A compaction that runs out of disk space is retried when space is available.
func TestCompactionOnAFullDisk(t *testing.T) {
	t.Parallel()
	const n = 500
	size := 100 << 10 / spaceScale
	total := int64(n * size)
	var full, refused atomic.Bool
	disk := memdisk.New().WithFaults(errorfs.InjectorFunc(func(op errorfs.Op) error {
		// A failed write to the MANIFEST is fatal and is not retried.
		if full.Load() && op.Kind == errorfs.OpFileWrite && !strings.Contains(op.Path, "MANIFEST") {
			refused.Store(true)
			return syscall.ENOSPC
		}
		return nil
	}))
	s, q := benchStore(t, disk, "store", spaceOptions())
	fillRandom(t, s, n, size, q)
	b := &Batch{}
	for i := Seq(1); i <= n; i += 2 {
		b.Remove(q, Pos{0, i})
	}
	propose(t, s, b)
	if _, err := s.atState(func(*index, metaRecord) error { full.Store(true); return nil }); err != nil {
		t.Fatal(err)
	}
	until(t, "a compaction finds the disk full", refused.Load)
	full.Store(false)
	untilShrunk(t, s, total/2+s.o.minGarbage*3/2)
	if err := s.Failed(); err != nil {
		t.Error(err)
	}
}

// On a small disk, both a new and a reopened index use small Pebble table files.
func TestIndexFitsItsDisk(t *testing.T) {
	for total, want := range map[uint64]uint64{200 << 20: 512 << 10, 100 << 30: tableSize} {
		mem := vfs.NewMem()
		mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: total, TotalBytes: total})
		fs := faultfs.Before(mem, errorfs.OpGetDiskUsage, func(path string) error {
			_, err := mem.Stat(path) // statfs needs a path that exists
			return err
		})
		for range 2 {
			s, err := Open("store", Options{FS: fs})
			if err != nil {
				t.Fatal(err)
			}
			if got := s.mu.ix.tableSize; got != want {
				t.Errorf("tables of %d bytes on a disk of %d, want %d", got, total, want)
			}
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// A client gets its confirmation between Apply and Settle, and may then ask for the totals.
func TestUsageIncludesUnsettledBatches(t *testing.T) {
	s, q := benchStore(t, vfs.NewMem(), "store", Options{})
	var b Batch
	b.Enqueue(Enqueue{Targets: []Target{{q, 0}}, Header: []byte("h"), Body: []byte("body")})
	at, _, _ := s.Applied()
	for want := range uint64(3) {
		if got := s.Usage().Messages; got != want {
			t.Errorf("%d messages, want %d", got, want)
		}
		s.Apply(at+1, 1, 16, frame(b.buf, 1, 1))
	}
	s.Settle(at+1, 1, nil)
}
