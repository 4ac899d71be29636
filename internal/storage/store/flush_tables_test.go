package store

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/internal/testkit/faultfs"
	"github.com/quorate/quorate/internal/testkit/memdisk"
)

// afterIngestion calls f when Pebble is about to remove the original name of an ingested table.
func afterIngestion(fs vfs.FS, f func(path string)) vfs.FS {
	return faultfs.Before(fs, errorfs.OpRemove, func(path string) error {
		if strings.HasPrefix(fs.PathBase(path), tablePrefix) {
			f(path)
		}
		return nil
	})
}

// TestCrashAfterTables simulates a power failure in the middle of flushing a memtable generation:
// the tables with its message bodies have been ingested, but its other records are not written yet.
// Open must delete these bodies. Otherwise some would leak, because the replay enqueues and removes
// their messages within one generation.
func TestCrashAfterTables(t *testing.T) {
	for _, kept := range []int{0, 100} {
		t.Run(fmt.Sprintf("unsynced=%d", kept), func(t *testing.T) { crashAfterTables(t, kept) })
	}
}

func crashAfterTables(t *testing.T, kept int) {
	mem := vfs.NewCrashableMem()
	var clone *vfs.MemFS
	fs := afterIngestion(mem, func(string) {
		if clone == nil {
			clone = mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: kept, RNG: rand.New(rand.NewPCG(1, 1))})
		}
	})
	o := Options{Table: 1}
	s, log, q := newRig(t, fs, o)
	const n = 20
	for i := range n {
		b := &Batch{}
		b.Enqueue(Enqueue{Targets: []Target{{q, Lane(i % 3)}}, Header: []byte("h"), Body: bytes.Repeat([]byte{byte(i)}, 1000)})
		propose(t, s, b)
	}
	if _, err := s.atState(func(*index, metaRecord) error { return nil }); err != nil {
		t.Fatal(err)
	}
	if clone == nil {
		t.Fatal("no table was ingested")
	}
	for i := range n / 2 { // extend the log beyond the crash point
		b := &Batch{}
		b.Remove(q, Pos{Lane(i % 3), Seq(i + 1)})
		if out := propose(t, s, b); out[0].Code != Done {
			t.Fatal(out)
		}
	}

	before := log.store
	defer func() { log.store = before }()
	o.FS = clone
	crashed, err := Open("store", o)
	if err != nil {
		t.Fatal(err)
	}
	if at, _, _ := crashed.Applied(); at != 0 {
		t.Fatalf("the index is at %d, want 0", at)
	}
	names, err := clone.List("store/" + firstIndex)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if strings.HasPrefix(name, tablePrefix) {
			t.Errorf("%s is left over", name)
		}
	}
	if err := crashed.Close(); err != nil {
		t.Fatal(err)
	}
	crashed = log.open(t, clone, "store", o)
	defer crashed.Close()
	if err := log.model.check(crashed); err != nil {
		t.Fatal(err)
	}
	bodies, mark := 0, 0
	if _, err := crashed.atState(func(ix *index, _ metaRecord) error {
		if err := scan(ix.db, []byte{keyAhead}, []byte{keyAhead + 1}, func(_, _ []byte) error { mark++; return nil }); err != nil {
			return err
		}
		return scan(ix.db, []byte{inBodies}, []byte{inBodies + 1}, func(_, _ []byte) error { bodies++; return nil })
	}); err != nil {
		t.Fatal(err)
	}
	if bodies != n/2 || mark != 0 {
		t.Errorf("%d bodies of %d messages, %d marks", bodies, n/2, mark)
	}
}

// Bodies that exceed the size of a table continue in the next table.
func TestBodiesSpanTables(t *testing.T) {
	s, log, q := newRig(t, vfs.NewMem(), Options{Table: 1})
	if _, err := s.atState(func(ix *index, _ metaRecord) error { ix.tableSize = 1; return nil }); err != nil {
		t.Fatal(err)
	}
	fillQueues(log, []QueueID{q}, 3, []byte("body"))
	settle(t, s)
	if err := log.model.check(s); err != nil {
		t.Error(err)
	}
}

// A crash after the ingestion of an upload's new part must keep the earlier parts.
func TestCrashAfterTablesOfUpload(t *testing.T) {
	disk := memdisk.New()
	var image *memdisk.FS
	x := newRetainRig(t, afterIngestion(disk, func(string) { image = disk.Kill() }))
	x.limit.Store(0)
	for n := range uint64(2) {
		x.part(n)
		x.expect(0)
	}
	if err := x.s.Close(); err != nil {
		t.Fatal(err)
	}
	if image == nil {
		t.Fatal("no table was ingested")
	}
	log := x.log.inherit()
	log.minApplied = 0
	x.s = log.open(t, image, "store", retainAll(x.limit))
	if n := x.indexedBodies(); n != 2 {
		t.Errorf("the index has %d parts, want 2", n)
	}
}
