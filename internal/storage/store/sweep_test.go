package store

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/testkit/memdisk"
	"github.com/quorate/quorate/internal/testkit/residue"
)

const marker = "a secret that must not remain"

// sweepTime is more than a sweep of a small store takes.
const sweepTime = 10 * time.Second

func markedMessage(size int, to ...QueueID) Enqueue {
	e := Enqueue{Header: []byte(marker), Body: []byte(strings.Repeat(marker, size/len(marker)))}
	for _, q := range to {
		e.Targets = append(e.Targets, Target{Queue: q})
	}
	return e
}

func sweepAll(s *Store) {
	applied, _, _ := s.Applied()
	s.Sweep(applied)
	synctest.Sleep(sweepTime)
}

// expectMarker checks whether the marker is in a file below a directory.
func expectMarker(t *testing.T, fs vfs.FS, dir string, want bool) {
	t.Helper()
	paths, err := residue.Find(fs, dir, marker)
	if err != nil || (paths != nil) != want {
		t.Fatalf("the marker is in %q, want a file: %v; %v", paths, want, err)
	}
}

func compactAll(t *testing.T, s *Store) {
	t.Helper()
	settle(t, s)
	if err := s.currentIndex().db.Compact(t.Context(), []byte{0}, []byte{0xff}, false); err != nil {
		t.Fatal(err)
	}
}

func TestSweep(t *testing.T) {
	type removal = func(*Batch)
	for name, send := range map[string]func(*retainRig) removal{
		"own body": func(x *retainRig) removal {
			x.do(func(b *Batch) { b.Enqueue(markedMessage(100, x.a)) })
			return func(b *Batch) { b.Remove(x.a, Pos{Seq: 11}) }
		},
		"large body": func(x *retainRig) removal {
			x.do(func(b *Batch) { b.Enqueue(markedMessage(2*PartSize, x.a)) })
			return func(b *Batch) { b.Remove(x.a, Pos{Seq: 11}) }
		},
		"shared body, with a tombstone": func(x *retainRig) removal {
			x.do(func(b *Batch) { b.Enqueue(markedMessage(100, x.a, x.b)) })
			return func(b *Batch) { b.Remove(x.a, Pos{Seq: 11}); b.DeleteQueue(x.b) }
		},
		"job": func(x *retainRig) removal {
			job := x.do(func(b *Batch) { b.Schedule(Schedule{Due: 1, Header: []byte(marker), Body: []byte(marker)}) })[0].Job
			return func(b *Batch) { b.Unschedule(job) }
		},
	} {
		for place, limit := range map[string]int64{"tables": 0, "retained segments": 1 << 30} {
			t.Run(name+" in "+place, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					fs := memdisk.New()
					x := newRetainRig(t, fs)
					x.limit.Store(limit)
					x.send(10, x.a)
					remove := send(x)
					x.send(600, x.a) // most bytes stay, so only a sweep releases the segments
					compactAll(t, x.s)
					x.do(remove)
					synctest.Sleep(sweepTime)
					expectMarker(t, fs, x.s.currentIndex().dir, true)
					sweepAll(x.s)
					expectMarker(t, fs, x.s.currentIndex().dir, false)
					x.expect(0)
				})
			})
		}
	}
}

// storeWithGarbage returns a store whose tables have a marked message that has left.
func storeWithGarbage(t *testing.T, fs vfs.FS, between func(*retainRig)) *retainRig {
	x := newRetainRig(t, fs, func(o *Options) { o.RetainedLog = nil })
	x.send(1, x.a)
	x.do(func(b *Batch) { b.Enqueue(markedMessage(100, x.a)) })
	compactAll(t, x.s)
	between(x)
	x.consume(x.a, 2, 2)
	return x
}

func TestSweepCoversASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := memdisk.New()
		x := storeWithGarbage(t, fs, func(*retainRig) {})
		if _, _, _, err := x.s.Checkpoint("checkpoint"); err != nil {
			t.Fatal(err)
		}
		sweepAll(x.s)
		if err := x.s.Restore("checkpoint"); err != nil {
			t.Fatal(err)
		}
		expectMarker(t, fs, x.s.currentIndex().dir, true)
		synctest.Sleep(sweepTime)
		expectMarker(t, fs, "store", false)
	})
}

// A repair copies a range of keys, and the file of a table that overlaps the range keeps the old values.
func TestSweepCoversARepair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := memdisk.New()
		x := storeWithGarbage(t, fs, func(x *retainRig) {
			x.onWriter(func(ix *index) {
				key := appendPosKey(nil, x.a, inBodies, Pos{Seq: 2})
				r := fileRepair{ctx: context.Background(), s: x.s, ix: ix}
				if err := r.rewrite(pebble.KeyRange{Start: key, End: successor(key)}); err != nil {
					t.Error(err)
				}
			})
		})
		sweepAll(x.s)
		expectMarker(t, fs, "store", false)
		x.expect(0)
	})
}

func TestSweepWaitsForSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := memdisk.New()
		x := storeWithGarbage(t, fs, func(*retainRig) {})
		fs.TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 30, AvailBytes: 4 << 10})
		sweepAll(x.s)
		expectMarker(t, fs, "store", true)
		fs.TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 30, AvailBytes: 4 << 20})
		synctest.Sleep(sweepTime)
		expectMarker(t, fs, "store", false)
	})
}

func TestSweepLeavesABacklogAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const messages, size = 2000, 16 << 10
		fs := memdisk.New()
		fs.TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 128 << 20, AvailBytes: 128 << 20}) // for small tables and several levels
		s, q := benchStore(t, fs, "store", spaceOptions())
		fillRandom(t, s, messages, size, q)
		sweepAll(s)
		written := func() uint64 { return s.currentIndex().db.Metrics().Total().TableBytesCompacted }
		for round := range Seq(3) {
			before := written()
			b := &Batch{}
			b.Remove(q, Pos{Seq: 1 + round})
			b.Remove(q, Pos{Seq: messages/2 + round})
			b.Remove(q, Pos{Seq: messages - round})
			propose(t, s, b)
			sweepAll(s)
			if got := written() - before; got == 0 || got > messages*size/8 {
				t.Errorf("the sweep of three messages has rewritten %d of %d bytes", got, messages*size)
			}
		}
		before, generations := written(), s.Usage().Generations
		if sweepAll(s); written() != before || s.Usage().Generations != generations {
			t.Error("the sweep of an unchanged store has written tables")
		}
	})
}

func TestSweepOfTheSpill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := memdisk.New()
		s := openTestSpill(t, SpillOptions{FS: fs})
		stays, leaves := SpillPlace{Seq: 1}, SpillPlace{Seq: 2}
		err := errors.Join(s.Append(1, stays, nil, []byte("body")), s.Append(1, leaves, []byte(marker), []byte(marker)))
		if err = errors.Join(err, s.mu.ix.flushMemtable(t.Context()), s.Remove(1, leaves)); err != nil {
			t.Fatal(err)
		}
		expectMarker(t, fs, "spill", true)
		for began := time.Now(); time.Since(began) < sweepTime; synctest.Sleep(time.Second) {
			s.Sweep(began)
		}
		expectMarker(t, fs, "spill", false)
		if got, err := s.Load(1, SpillPlace{}, 10, 1<<20); err != nil || len(got) != 1 || got[0].Place != stays {
			t.Errorf("the spill has %+v: %v", got, err)
		}
	})
}
