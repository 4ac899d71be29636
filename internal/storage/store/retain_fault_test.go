package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/memdisk"
	"github.com/quorate/quorate/internal/testkit/seed"
)

// checkImage checks the disk that a crash has left of a store with the given log. The store must be
// consistent before the log is replayed, and complete afterward.
func checkImage(t *testing.T, of *memLog, disk *memdisk.FS, label string) {
	t.Helper()
	var report strings.Builder
	if err := Verify(disk, "store", &report); err != nil {
		t.Fatalf("%s: %v\n%s", label, err, &report)
	}
	log := of.inherit()
	log.minApplied = 0
	var limit atomic.Int64
	limit.Store(1 << 30)
	x := retainRig{t: t, log: log, s: log.open(t, disk, "store", retainAll(&limit))}
	defer x.s.Close()
	log.model = modelOf(t, log)
	if err := log.model.check(x.s); err != nil {
		t.Fatalf("%s: %v", label, err)
	}
	checkRetained(t, x.s)
	limit.Store(0)
	x.expect(0)
}

// retainAndRelease retains three generations. It releases one without a copy, one with a batch and
// one with tables. It stops when the store fails.
func retainAndRelease(x *retainRig) {
	for _, step := range []func(*Batch){
		func(b *Batch) { x.enqueue(b, 5*rigBody, x.a) },
		func(b *Batch) { x.enqueue(b, 5*rigBody, x.a); x.enqueue(b, rigBody, x.a) },
		func(b *Batch) { x.enqueue(b, 20*rigBody, x.b); x.enqueue(b, 5*rigBody, x.a, x.b) },
		func(b *Batch) { b.Remove(x.a, Pos{Seq: 1}); b.Remove(x.a, Pos{Seq: 2}) },
		func(b *Batch) { b.Pause(x.a, true); x.limit.Store(0) },
	} {
		b := &Batch{}
		step(b)
		x.s.Propose(b, func(Result, error) {})
		if _, err := x.s.atState(func(*index, metaRecord) error { x.s.writer.releaseAll(); return nil }); err != nil {
			return
		}
	}
}

// newFaultRig returns a rig for retainAndRelease. inject sees the write operations that follow the
// creation of the store, until stop is called. The calls of inject do not overlap.
func newFaultRig(t *testing.T, disk *memdisk.FS, inject func(errorfs.Op) error) (x *retainRig, stop func()) {
	var mu sync.Mutex
	armed := false
	arm := func(on bool) {
		mu.Lock()
		defer mu.Unlock()
		armed = on
	}
	x = newRetainRig(t, disk.WithFaults(errorfs.InjectorFunc(func(op errorfs.Op) error {
		mu.Lock()
		defer mu.Unlock()
		if !armed || op.Kind.ReadOrWrite() != errorfs.OpIsWrite || op.Kind == errorfs.OpFileClose {
			return nil
		}
		return inject(op)
	})), func(o *Options) { o.Table = 2 * rigBody })
	arm(true)
	return x, func() { arm(false) }
}

// TestCrashWhileRetaining cuts the power at the write operations of retaining and releasing. It also
// kills the process there, and cuts the power after the next process has opened the store.
func TestCrashWhileRetaining(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(seed.Of(t), 0))
	disk := memdisk.New()
	var images []*memdisk.FS
	x, stop := newFaultRig(t, disk, func(errorfs.Op) error { images = append(images, disk.Kill()); return nil })
	retainAndRelease(x)
	stop()
	x.expect(0)
	if links := x.log.links.Load(); links != 3 {
		t.Fatalf("%d generations were retained, want 3", links)
	}
	stride := large(19, 1)
	t.Logf("%d operations, every %d", len(images), stride)
	for n := r.IntN(stride); n < len(images); n += stride {
		checkImage(t, x.log, images[n].Cut(memdisk.Any(r)), fmt.Sprint("power cut at operation ", n))
		s, err := Open("store", Options{FS: images[n], RetainedLog: func() int64 { return 1 << 30 }})
		if err != nil {
			t.Fatalf("kill at operation %d: %v", n, err)
		}
		cut := images[n].Cut(memdisk.Loss{Journal: true})
		if n%2 == 0 {
			cut = images[n].Cut(memdisk.Any(r))
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		checkImage(t, x.log, cut, fmt.Sprint("power cut after a kill at operation ", n))
	}
}

// TestDiskErrorWhileRetaining fails one write operation of retaining and releasing in each run.
func TestDiskErrorWhileRetaining(t *testing.T) {
	for i, fault := range []error{syscall.EIO, syscall.ENOSPC} {
		t.Run(fault.Error(), func(t *testing.T) {
			t.Parallel()
			r := rand.New(rand.NewPCG(seed.Of(t), uint64(i)))
			stride := large(11, 1)
			for n := r.IntN(stride); failWhileRetaining(t, r, fault, n); n += stride {
			}
		})
	}
}

// failWhileRetaining reports whether the workload has reached operation n.
func failWhileRetaining(t *testing.T, r *rand.Rand, fault error, n int) bool {
	disk, seen := memdisk.New(), 0
	var failed errorfs.Op
	x, stop := newFaultRig(t, disk, func(op errorfs.Op) error {
		if seen++; seen != n+1 {
			return nil
		}
		failed = op
		return fault
	})
	x.log.model = nil // a failed store has no outcomes
	retainAndRelease(x)
	stop()
	label := fmt.Sprintf("%v at operation %d, %+v", fault, n, failed)
	if err := modelOf(t, x.log).check(x.s); err != nil && x.s.Failed() == nil {
		t.Fatalf("%s: %v", label, err)
	}
	if failed.Kind == errorfs.OpLink && strings.HasSuffix(failed.Path, ".wal") && x.s.Failed() != nil {
		t.Fatalf("%s: the store has failed: %v", label, x.s.Failed())
	}
	checkImage(t, x.log, disk.Cut(memdisk.Any(r)), label)
	return seen > n
}

// If a link cannot be created, the store copies the bodies. It tries again only after a full disk.
func TestFailingLink(t *testing.T) {
	for fault, later := range map[error]int{syscall.EXDEV: 0, syscall.ENOSPC: 1} {
		links := 0
		x, stop := newFaultRig(t, memdisk.New(), func(op errorfs.Op) error {
			if op.Kind == errorfs.OpLink && strings.HasSuffix(op.Path, ".wal") {
				if links++; links == 2 {
					return fault
				}
			}
			return nil
		})
		x.send(40, x.a)
		x.expect(0)
		stop()
		if n := x.indexedBodies(); n != 40 || links != 2 {
			t.Errorf("%v: %d bodies were copied after %d links", fault, n, links)
		}
		sendOwn(x)
		x.expect(later)
	}
}

// A release that finds the disk full keeps its segments and is repeated later.
func TestReleaseOnFullDisk(t *testing.T) {
	refused := 0
	x, stop := newFaultRig(t, memdisk.New(), func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileWrite && strings.Contains(op.Path, tablePrefix) {
			refused++
			return syscall.ENOSPC
		}
		return nil
	})
	sendOwn(x)
	x.expect(1)
	x.limit.Store(0)
	x.expect(1)
	stop()
	x.expect(0)
	if refused == 0 {
		t.Error("the release wrote no table")
	}
}

// A generation is written again after the disk was full. If the second attempt does not retain the
// segments, the links of the first attempt must not occupy the disk.
func TestRetryLeavesNoLinks(t *testing.T) {
	var x *retainRig
	x, _ = newFaultRig(t, memdisk.New(), func(op errorfs.Op) error {
		if op.Kind == errorfs.OpCreate && strings.Contains(op.Path, tablePrefix) && x.limit.CompareAndSwap(1<<29, 0) {
			return syscall.ENOSPC
		}
		return nil
	})
	x.limit.Store(0)
	x.do(func(b *Batch) { x.enqueue(b, 5*rigBody, x.a) })
	x.expect(0)
	x.limit.Store(1 << 29)
	x.do(func(b *Batch) { b.Move(x.a, Pos{Seq: 1}, x.b, 0, []byte("needs a table")) })
	sendOwn(x)
	x.expect(0)
	if links := x.log.links.Load(); links != 1 {
		t.Errorf("segments were linked %d times, want 1", links)
	}
}

// A writer that is being stopped may interrupt a release and still begin a generation. The cleanup
// after that generation's failed link must keep the segments whose release is not durable.
func TestInterruptedReleaseKeepsSegments(t *testing.T) {
	disk := memdisk.New()
	var holding atomic.Bool
	resume := make(chan struct{})
	var image *memdisk.FS
	x := newRetainRig(t, disk.WithFaults(errorfs.InjectorFunc(func(op errorfs.Op) error {
		switch {
		case op.Kind != errorfs.OpCreate || !holding.Load():
		case strings.HasSuffix(op.Path, ".sst"): // the flush of the release
			<-resume
		case strings.Contains(op.Path, tablePrefix): // the generation copies its bodies
			image = disk.Kill()
			holding.Store(false)
			close(resume)
		}
		return nil
	})))
	sendOwn(x)
	x.expect(1)
	pins := &x.s.mu.ix.retained.pins
	pins.Add(1)
	x.consume(x.a, 1, 10)
	x.expect(1)
	x.s.writer.stop()
	pins.Add(-1)

	stopped, cancel := context.WithCancel(t.Context())
	cancel()
	holding.Store(true)
	x.s.writer.releaseStep(stopped, true)
	sendOwn(x)
	if err := x.log.files["store"].Close(); err != nil {
		t.Fatal(err)
	}
	x.s.applying.Lock()
	x.s.closeGeneration(nil)
	x.s.applying.Unlock()
	x.s.writer.handle(stopped, <-x.s.writer.jobs)
	if image == nil {
		t.Fatal("the generation wrote no table")
	}
	checkImage(t, x.log, image, "kill during the shutdown")
}

// damages are ways to damage the file at path, whose contents are data and include body.
var damages = map[string]func(fs vfs.FS, path string, data, body []byte) error{
	"missing": func(fs vfs.FS, path string, _, _ []byte) error { return fs.Remove(path) },
	"truncated": func(fs vfs.FS, path string, data, body []byte) error {
		return replaceFile(fs, path, data[:bytes.Index(data, body)+1])
	},
	"changed": func(fs vfs.FS, path string, data, body []byte) error {
		data[bytes.Index(data, body)+1] ^= 1
		return replaceFile(fs, path, data)
	},
}

// replaceFile leaves the other links of the file unchanged.
func replaceFile(fs vfs.FS, path string, data []byte) error {
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Close())
}

// newDamagedRig returns a store with one retained body, and a checkpoint of it. The segment in dir
// is damaged.
func newDamagedRig(t *testing.T, damage, dir string, shared bool) (*retainRig, *memdisk.FS) {
	t.Helper()
	disk := memdisk.New()
	x := newRetainRig(t, disk)
	e := Enqueue{Targets: []Target{{Queue: x.a}}, Header: []byte("h"), Body: x.body(rigBody)}
	if shared {
		e.Targets = append(e.Targets, Target{Queue: x.b})
	}
	x.do(func(b *Batch) { b.Enqueue(e) })
	if _, _, _, err := x.s.Checkpoint("checkpoint"); err != nil {
		t.Fatal(err)
	}
	names, err := segmentFiles(disk, dir)
	if err != nil || len(names) != 1 {
		t.Fatalf("segments %v, %v", names, err)
	}
	path := disk.PathJoin(dir, names[0])
	data, err := readFile(disk, path)
	if err == nil {
		err = damages[damage](disk, path, data, e.Body)
	}
	if err != nil {
		t.Fatal(err)
	}
	return x, disk
}

// A damaged segment is reported as corruption. It never yields a wrong body or a missing message.
func TestDamagedSegment(t *testing.T) {
	t.Parallel()
	for damage := range damages {
		for _, shared := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s,shared=%v", damage, shared), func(t *testing.T) { damagedSegment(t, damage, shared) })
		}
	}
}

func damagedSegment(t *testing.T, damage string, shared bool) {
	corrupt := func(label string, err error) {
		t.Helper()
		if !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v, want ErrCorrupt", label, err)
		}
	}
	dir := Place(memdisk.New(), "store")
	x, disk := newDamagedRig(t, damage, dir, shared)
	image := disk.Kill()
	_, err := x.s.Body(x.a, &Stored{Seq: 1})
	corrupt("Body", err)
	corrupt("the store after Body", x.s.Failed())
	corrupt("Verify", Verify(image, "store", io.Discard))
	if s, err := Open("store", Options{FS: image}); damage != "changed" {
		corrupt("Open", err)
	} else if err != nil {
		t.Errorf("Open reads no bodies, but returned %v", err)
	} else {
		_, _ = s.atState(func(*index, metaRecord) error { s.writer.releaseAll(); return nil }) // fails if the writer was faster
		corrupt("the store after a release", s.Failed())
		_ = s.Close() // the store has failed
		if names, err := segmentFiles(image, dir); len(names) != 1 {
			t.Errorf("the failed release has left the segments %v, %v", names, err)
		}
	}

	x, disk = newDamagedRig(t, damage, "checkpoint", shared)
	_, err = Summarize(t.Context(), disk, "checkpoint", true, io.Discard)
	corrupt("Summarize", err)
	corrupt("Prepare", x.s.Prepare(t.Context(), "checkpoint"))
	x.expect(1)
}

// Open removes a link that no generation uses.
func TestOpenRemovesUnusedLink(t *testing.T) {
	disk := memdisk.New()
	x := newRetainRig(t, disk)
	sendOwn(x)
	x.expect(1)
	stray := disk.PathJoin(Place(disk, "store"), fmt.Sprintf("%016x-%016x%s", 1, 2, wal.LinkExt))
	if err := errors.Join(x.s.Close(), replaceFile(disk, stray, []byte("stray"))); err != nil {
		t.Fatal(err)
	}
	x.s = x.log.open(t, disk, "store", retainAll(x.limit))
	x.expect(1)
}
