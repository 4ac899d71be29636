package store

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/testkit/memdisk"
)

// A retainedKind is one way to store bodies and to get rid of them again.
type retainedKind struct {
	name        string
	fill, empty func(x *retainRig)
}

var testXid = Xid{Format: 1, Global: "g", Branch: "b"}

func sendOwn(x *retainRig)    { x.send(10, x.a) }
func sendShared(x *retainRig) { x.send(10, x.a, x.b) }

func prepareBranch(x *retainRig) {
	x.do(func(b *Batch) {
		x.enqueue(b, rigBody, x.a)
		b.Prepare(testXid, 1)
	})
}

func schedule(x *retainRig) {
	x.do(func(b *Batch) {
		b.Schedule(Schedule{Due: 5, Spec: []byte("s"), Header: []byte("h"), Body: x.body(rigBody)})
	})
}

var retainedKinds = []retainedKind{
	{"consumed", sendOwn, func(x *retainRig) { x.consume(x.a, 1, 10) }},
	{"purged", sendOwn, func(x *retainRig) { x.do(func(b *Batch) { b.PurgeQueue(x.a) }) }},
	{"deleted", sendOwn, func(x *retainRig) { x.do(func(b *Batch) { b.DeleteQueue(x.a) }) }},
	{"adjacent queues deleted", func(x *retainRig) { x.send(5, x.a); x.send(5, x.b) }, func(x *retainRig) {
		x.do(func(b *Batch) { b.DeleteQueue(x.a); b.DeleteQueue(x.b) })
	}},
	{"binned", sendOwn, func(x *retainRig) {
		before := x.s.Usage().Retained
		x.do(func(b *Batch) { b.Bin(x.a, HowPurged, "user", 1) })
		x.expect(int(min(before, 1)))
		x.do(func(b *Batch) { b.DeleteQueue(x.s.InBin()[0].ID) })
	}},
	{"shared", sendShared, func(x *retainRig) {
		before := x.s.Usage().Retained
		x.consume(x.a, 1, 10)
		x.expect(int(min(before, 1)))
		x.consume(x.b, 1, 10)
	}},
	{"shared and purged", sendShared, func(x *retainRig) { x.do(func(b *Batch) { b.PurgeQueue(x.a); b.DeleteQueue(x.b) }) }},
	{"uploaded", func(x *retainRig) { x.do(func(b *Batch) { x.enqueue(b, 2*PartSize+1, x.a) }) }, func(x *retainRig) { x.consume(x.a, 1, 1) }},
	{"unfinished upload", func(x *retainRig) { x.part(0); x.part(1) }, func(x *retainRig) { x.do(func(b *Batch) { b.BeginTerm(8, 1, 1) }) }},
	{"unscheduled", schedule, func(x *retainRig) { x.do(func(b *Batch) { b.Unschedule(1) }) }},
	{"fired", schedule, func(x *retainRig) {
		before := x.s.Usage().Retained
		x.do(func(b *Batch) { b.Fire(Fire{Job: 1, Due: 5, Header: []byte("h"), Targets: []Target{{Queue: x.a}}}) })
		x.expect(int(min(before, 1)))
		x.consume(x.a, 1, 1)
	}},
	{"rolled back", prepareBranch, func(x *retainRig) { x.do(func(b *Batch) { b.RollbackBranch(testXid, false, 2) }) }},
	{"committed", prepareBranch, func(x *retainRig) {
		before := x.s.Usage().Retained
		x.do(func(b *Batch) { b.CommitBranch(testXid, false, 2) })
		x.expect(int(min(before, 1)))
		x.consume(x.a, 1, 1)
	}},
}

// Retained bodies that are no longer needed free their segments and never reach Pebble. Those that
// are still needed at the release reach Pebble, and are deleted from there later.
func TestRetainedKinds(t *testing.T) {
	t.Parallel()
	for _, k := range retainedKinds {
		t.Run(k.name, func(t *testing.T) {
			for _, release := range []bool{false, true} {
				x := newRetainRig(t, memdisk.New())
				k.fill(x)
				x.expect(1)
				if n, err := countBodies(x.s.currentIndex()); n != 0 || err != nil {
					t.Fatalf("%d retained bodies were also copied, %v", n, err)
				}
				if release {
					want := digest(t, x.s)
					x.limit.Store(0)
					x.expect(0)
					if digest(t, x.s) != want {
						t.Fatal("the release changed the digest")
					}
				}
				k.empty(x)
				x.expect(0)
				if n, err := countBodies(x.s.currentIndex()); n != 0 || err != nil {
					t.Fatalf("%d bodies remain, %v", n, err)
				}
			}
		})
	}
}

// A moved message has its own copy of the body, so the segment of the original can go. A message
// that moves within one generation stays in the log.
func TestRetainedMove(t *testing.T) {
	x := newRetainRig(t, memdisk.New())
	x.send(2, x.a)
	x.do(func(b *Batch) { b.Move(x.a, Pos{Seq: 1}, x.b, 3, []byte("early")) })
	x.expect(1)
	x.do(func(b *Batch) {
		b.Move(x.a, Pos{Seq: 2}, x.b, 0, []byte("late"))
		b.Move(x.b, Pos{3, 1}, x.b, 1, []byte("again"))
	})
	x.send(1, x.b)
	x.expect(0)
	if n := x.indexedBodies(); n != 3 {
		t.Errorf("%d bodies in Pebble, want 3", n)
	}
}

// The parts of one body may be in several retained generations and in Pebble.
func TestRetainedUploadAcrossGenerations(t *testing.T) {
	x := newRetainRig(t, memdisk.New(), func(o *Options) { o.GenerationLog, o.RetainTime = PartSize, time.Hour })
	x.limit.Store(5 * PartSize)
	x.do(func(b *Batch) { x.enqueue(b, 7*PartSize+1, x.a) })
	var retained int
	x.onWriter(func(ix *index) { retained = len(ix.retained.generations) })
	if copied := x.indexedBodies(); retained < 2 || copied == 0 {
		t.Fatalf("%d generations are retained and %d parts are copied", retained, copied)
	}
	x.expect(retained)
	x.limit.Store(0)
	x.expect(0)
}

// A generation has several location blocks for a lane with many messages.
func TestRetainedBlocks(t *testing.T) {
	x := newRetainRig(t, memdisk.New())
	x.do(func(b *Batch) {
		for i := range 6*blockLocations + 5 {
			b.Enqueue(Enqueue{Targets: []Target{{x.a, Lane(i % 2)}}, Header: []byte("h"), Body: x.body(i % 7)})
		}
	})
	x.expect(1)
	x.limit.Store(0)
	x.expect(0)
}

// A few old messages do not keep segments, however recent the last burst is.
func TestFewMessagesDoNotPinSegments(t *testing.T) {
	x := newRetainRig(t, memdisk.New())
	for generation := range 3 {
		x.send(20, x.a)
		x.expect(generation + 1)
	}
	x.consume(x.a, 2, 20)
	x.consume(x.a, 21, 25)
	x.consume(x.a, 41, 59)
	x.expect(1) // three quarters of the second generation are pending
	if n := x.indexedBodies(); n != 2 {
		t.Errorf("%d bodies were copied, want 2", n)
	}
}

func TestRetainLimits(t *testing.T) {
	for _, c := range []struct {
		name        string
		limit, free int64
		min         int64
		consumed    Seq // of 20 messages, within their generation
		want        int
	}{
		{"burst", 1 << 30, 1 << 30, -1, 0, 1},
		{"limit 0", 0, 1 << 30, -1, 0, 0},
		{"low limit", 30 * rigBody, 1 << 30, -1, 0, 0},
		{"little free space", 1 << 30, freeSpaceShare * 30 * rigBody, -1, 0, 0},
		{"below the minimum", 1 << 30, 1 << 30, 21 * rigBody, 0, 0},
		{"mostly consumed", 1 << 30, 1 << 30, rigBody, 15, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			disk := memdisk.New()
			disk.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: uint64(c.free), TotalBytes: 1 << 31})
			x := newRetainRig(t, disk, func(o *Options) { o.RetainMin = c.min })
			x.limit.Store(c.limit)
			x.send(20, x.a)
			if c.consumed > 0 {
				x.consume(x.a, 1, c.consumed)
			}
			x.expect(c.want)
			if links := x.log.links.Load(); links != int64(c.want) {
				t.Errorf("segments were linked %d times, want %d", links, c.want)
			}
		})
	}
}

// Only a generation that fills quickly is part of a burst.
func TestRetainOnlyBursts(t *testing.T) {
	for age, want := range map[time.Duration]int{-time.Hour: 1, 2 * burstTime: 0} {
		x := newRetainRig(t, memdisk.New(), func(o *Options) { o.RetainMin = 10 * rigBody })
		x.send(20, x.a)
		x.s.mu.Lock()
		if x.s.mu.active.halfFull.IsZero() {
			t.Error("the generation has not recorded when it was half full")
		}
		x.s.mu.active.halfFull = time.Now().Add(-age)
		x.s.mu.Unlock()
		x.expect(want)
	}
}

// The shared bodies that a fast stream has in transit are not copied, unless they outlast the next generation.
func TestBodiesInTransitAreRetainedBriefly(t *testing.T) {
	for consumed, wantCopies := range map[Seq]int{40: 0, 38: 2} {
		x := newRetainRig(t, memdisk.New(), func(o *Options) { o.RetainMin = 10 * rigBody })
		consume := func(lo, hi Seq) {
			x.consume(x.a, lo, hi)
			x.consume(x.b, lo, hi)
		}
		x.send(40, x.a, x.b)
		consume(1, 36)
		x.s.mu.Lock()
		x.s.mu.active.halfFull = time.Now().Add(time.Hour)
		x.s.mu.Unlock()
		x.expect(1)
		consume(37, consumed)
		if x.expect(0); x.indexedBodies() != wantCopies {
			t.Errorf("%d bodies were copied, want %d", x.indexedBodies(), wantCopies)
		}
	}
}

// The writer releases all generations by itself when the burst is over, also after a restart.
func TestReleaseAfterBurst(t *testing.T) {
	t.Parallel()
	disk := memdisk.New()
	x := newRetainRig(t, disk)
	for generation := range 3 {
		x.send(5, x.a)
		x.expect(generation + 1)
	}
	if err := x.s.Close(); err != nil {
		t.Fatal(err)
	}
	o := retainAll(x.limit)
	o.RetainTime = time.Millisecond
	x.s = x.log.open(t, disk, "store", o)
	until(t, "the segments are released", func() bool { return x.s.Usage().Retained == 0 })
	x.expect(0)
}

func TestRetainedUsage(t *testing.T) {
	disk := memdisk.New()
	x := newRetainRig(t, disk)
	const n, bodies = 100, 100 * rigBody
	x.send(n, x.a)
	x.expect(1)
	names, err := segmentFiles(disk, Place(disk, "store"))
	if err != nil {
		t.Fatal(err)
	}
	files := int64(0)
	for _, name := range names {
		info, err := disk.Stat(disk.PathJoin(Place(disk, "store"), name))
		if err != nil {
			t.Fatal(err)
		}
		files += info.Size()
	}
	if u := x.s.Usage(); u.Retained != files || files < bodies || u.Disk < files || u.Used < bodies || u.Used > 2*bodies {
		t.Errorf("%+v with %d bytes of segments", u, files)
	}
	x.consume(x.a, 1, 40)
	x.expect(1)
	if u := x.s.Usage(); u.Retained != files || u.Used < bodies*6/10 || u.Used > bodies*8/10 {
		t.Errorf("%+v after 40 of 100 messages were consumed", u)
	}
	x.limit.Store(0)
	x.expect(0)
	if u := x.s.Usage(); u.Retained != 0 || u.Disk < bodies*6/10 {
		t.Errorf("%+v after the release", u)
	}
}

// A snapshot can reuse the receiver's tables only if both nodes have written the same files.
func TestReleasedTablesEqualCopiedTables(t *testing.T) {
	tablesOf := func(limit int64) (sums []string) {
		disk := memdisk.New()
		x := newRetainRig(t, afterIngestion(disk, func(path string) {
			b, err := readFile(disk, path)
			if err != nil {
				t.Error(err)
			}
			if sum := sha256.Sum256(b); len(b) > 50*rigBody {
				sums = append(sums, string(sum[:]))
			}
		}))
		x.limit.Store(limit)
		x.send(50, x.b)
		x.do(func(b *Batch) {
			b.Enqueue(Enqueue{Targets: []Target{{x.b, 4}}, Header: []byte("h"), Body: x.body(rigBody)})
		})
		x.send(50, x.a)
		x.send(50, x.a, x.b)
		x.expect(int(min(limit, 1)))
		x.limit.Store(0)
		x.expect(0)
		slices.Sort(sums)
		return sums
	}
	if released, copied := tablesOf(1<<30), tablesOf(0); len(copied) != 3 || !slices.Equal(released, copied) {
		t.Errorf("the release wrote the tables %x, and the flush %x", released, copied)
	}
}

// A digest describes the state at its start, whatever the writer retains or could release later.
func TestDigestIgnoresLaterGenerations(t *testing.T) {
	x := newRetainRig(t, memdisk.New())
	x.send(5, x.a)
	x.part(0)
	want := digest(t, x.s)
	d := digester{h: sha256.New()}
	var snap *pebble.Snapshot
	x.onWriter(func(ix *index) { // as in Digest
		ix.retained.pins.Add(1)
		snap = ix.db.NewSnapshot()
		d.ix, d.r = ix, plainReader{snap}
	})
	x.consume(x.a, 1, 5)
	x.part(1)
	x.expect(2)
	x.limit.Store(0)
	x.expect(2)
	if err := errors.Join(d.run(), snap.Close()); err != nil || !bytes.Equal(d.h.Sum(nil), want[:]) {
		t.Errorf("the digest has changed: %v", err)
	}
	d.ix.retained.pins.Add(-1)
	x.expect(0)
}

// Bodies and digests stay the same while the generations are released.
func TestReadDuringReleases(t *testing.T) {
	t.Parallel()
	x := newRetainRig(t, memdisk.New())
	for range 10 {
		x.send(4, x.a)
		x.send(2, x.a, x.b)
		x.onWriter(func(*index) {})
	}
	x.expect(10)
	want := digest(t, x.s)
	stop := make(chan struct{})
	var wg sync.WaitGroup
	defer wg.Wait()
	defer close(stop)
	wg.Go(func() {
		for {
			if err := x.log.model.check(x.s); err != nil {
				t.Error(err)
				return
			}
			select {
			case <-stop:
				return
			default:
			}
		}
	})
	x.limit.Store(0)
	for x.s.Usage().Retained > 0 {
		if digest(t, x.s) != want {
			t.Fatal("a release changed the digest")
		}
		x.onWriter(func(*index) { x.s.writer.releaseStep(t.Context(), true) })
	}
	x.expect(0)
}

// A checkpoint keeps its segments after the release. A store that restores it can release them.
func TestRestoreRetained(t *testing.T) {
	disk := memdisk.New()
	x := newRetainRig(t, disk)
	sendOwn(x)
	sendShared(x)
	want := digest(t, x.s)
	if _, _, _, err := x.s.Checkpoint("checkpoint"); err != nil {
		t.Fatal(err)
	}
	x.limit.Store(0)
	x.expect(0)
	x.limit.Store(1 << 30)
	var report strings.Builder
	if s, err := Summarize(t.Context(), disk.Cut(memdisk.Loss{Kept: 100}), "checkpoint", true, &report); err != nil || s.Messages != 30 {
		t.Fatalf("%+v, %v\n%s", s, err, &report)
	}
	if err := errors.Join(x.s.Restore("checkpoint"), disk.RemoveAll("checkpoint")); err != nil {
		t.Fatal(err)
	}
	checkImage(t, x.log, disk.Cut(memdisk.Loss{}), "after the restore")
	x.expect(1)
	if digest(t, x.s) != want {
		t.Error("the restored store has a different digest")
	}
	sendOwn(x)
	x.expect(2)
	x.limit.Store(0)
	x.expect(0)
}

func TestDumpRetained(t *testing.T) {
	disk := memdisk.New()
	x := newRetainRig(t, disk)
	sendOwn(x)
	x.expect(1)
	var out strings.Builder
	if err := errors.Join(x.s.Close(), Dump(disk, "store", &out)); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"10000 bytes of bodies in", "locations up to body key"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the dump lacks %q:\n%s", want, &out)
		}
	}
}
