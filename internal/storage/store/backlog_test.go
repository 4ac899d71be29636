package store

import (
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/internal/testkit/memdisk"
)

// TestDrainFreesDiskSpace checks that most of a backlog's disk space is freed after the backlog has
// been consumed.
func TestDrainFreesDiskSpace(t *testing.T) {
	t.Parallel()
	s, q := benchStore(t, memdisk.New(), "store", spaceOptions())
	n, size := large(600, 50_000), large(16<<10, 1024)
	fillRandom(t, s, n, size, q)
	settle(t, s)
	full := s.Usage().Disk
	if got := drain(t, s, q, false); got != n {
		t.Fatalf("%d messages of %d", got, n)
	}
	settle(t, s)
	untilShrunk(t, s, full/4)
}

// TestDrainNeedsNoTraffic checks that the disk space of a drained backlog is freed even if nothing
// else is written.
func TestDrainNeedsNoTraffic(t *testing.T) {
	t.Parallel()
	s, q := benchStore(t, memdisk.New(), "store", spaceOptions())
	n, size := large(300, 80_000), large(16<<10, 1024)
	fillRandom(t, s, n, size, q)
	settle(t, s)
	if got := drain(t, s, q, false); got != n {
		t.Fatalf("%d messages of %d", got, n)
	}
	untilShrunk(t, s, s.o.minGarbage*5/4)
}

// settle flushes the store's in-memory changes (the overlay) to the on-disk index.
func settle(t testing.TB, s *Store) {
	t.Helper()
	if _, err := s.atState(func(*index, metaRecord) error { return nil }); err != nil {
		t.Fatal(err)
	}
}

// TestBacklogCostsDisk checks that a backlog of tiny messages is not kept in memory, and that
// neither Open nor a purge reads it.
func TestBacklogCostsDisk(t *testing.T) {
	t.Parallel()
	n := large(20_000, 300_000)
	reads := &readCounter{}
	fs := errorfs.Wrap(vfs.NewMem(), reads)
	s, q := benchStore(t, fs, "store", Options{GenerationEntries: int64(n) / 2})
	fill(t, s, q, n, 8)
	settle(t, s)
	if u := s.Usage(); u.Overlay != 0 || u.Messages != uint64(n) {
		t.Fatalf("%+v", u)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	before := reads.n.Load()
	s, q = benchStore(t, fs, "store", Options{})
	if got := reads.n.Load() - before; got > 100 {
		t.Errorf("opening read %d times", got)
	}
	if info, _ := s.Queue(q); info.Depth != uint64(n) {
		t.Fatalf("%+v", info)
	}
	b := &Batch{}
	b.PurgeQueue(q)
	before = reads.n.Load()
	propose(t, s, b)
	if got := reads.n.Load() - before; got > 0 {
		t.Errorf("purging read %d times", got)
	}
	if got, err := s.Load(q, Pos{}, 1, 1); err != nil || len(got) != 0 {
		t.Fatal(got, err)
	}
	if info, _ := s.Queue(q); info.Depth != 0 || info.Bytes != 0 {
		t.Fatalf("%+v", info)
	}
}

// Pebble's memtables grow with each flush. They must not displace the block cache.
func TestBlockCacheSurvivesFullMemTables(t *testing.T) {
	t.Parallel()
	s, q := benchStore(t, vfs.NewMem(), "store", Options{Memory: 64 << 20})
	for range 8 {
		fill(t, s, q, 100, 8)
		settle(t, s)
	}
	it, err := s.mu.ix.db.NewIter(nil) // both reads use the same tables, even after a compaction
	if err != nil {
		t.Fatal(err)
	}
	defer it.Close()
	hits := func() int64 {
		for ok := it.First(); ok; {
			ok = it.Next()
		}
		return s.mu.ix.db.Metrics().BlockCache.Hits
	}
	if first, second := hits(), hits(); second == first {
		t.Error("a repeated read found no block in the cache")
	}
}

// A readCounter counts reads of files.
type readCounter struct{ n atomic.Int64 }

func (c *readCounter) String() string { return "reads" }

func (c *readCounter) MaybeError(op errorfs.Op) error {
	if op.Kind == errorfs.OpFileRead || op.Kind == errorfs.OpFileReadAt {
		c.n.Add(1)
	}
	return nil
}

// TestSlowIndex checks that Apply waits while the index is blocked, which keeps memory bounded.
func TestSlowIndex(t *testing.T) {
	s, _, q := newRig(t, vfs.NewMem(), Options{GenerationMemory: 20_000})
	stuck, entered := make(chan struct{}), make(chan struct{})
	s.applying.Lock()
	s.closeGeneration(func(*index, metaRecord) { close(entered); <-stuck })
	s.applying.Unlock()
	<-entered
	done := make(chan struct{})
	go func() {
		defer close(done)
		fill(t, s, q, 500, 300)
	}()
	until(t, "the active generation is full and Apply waits", func() bool { return s.Usage().Stalls > 0 })
	if u := s.Usage(); u.Overlay < 20_000 {
		t.Errorf("%+v", u)
	}
	close(stuck)
	<-done
	if u := s.Usage(); u.Messages != 500 {
		t.Errorf("%+v", u)
	}
}
