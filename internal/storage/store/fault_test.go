package store

import (
	"errors"
	"flag"
	"io"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/faultfs"
	"github.com/quorate/quorate/internal/testkit/memdisk"
	"github.com/quorate/quorate/internal/testkit/seed"
)

var faults = flag.Int("faults", 5, "number of disk operations to fail")

// noFault is the number of an operation that no workload reaches.
const noFault = 1 << 60

var errInjected = errors.New("injected")

// nthFault fails the n-th write operation. If persistent is set, it also fails all later ones.
type nthFault struct {
	n, seen    int64
	persistent bool
}

func (x *nthFault) MaybeError(op errorfs.Op) error {
	if op.Kind.ReadOrWrite() != errorfs.OpIsWrite {
		return nil
	}
	at := atomic.AddInt64(&x.seen, 1)
	if at == x.n || x.persistent && at > x.n {
		return errInjected
	}
	return nil
}

func (x *nthFault) String() string { return "nth" }

// modelOf replays the log into a new model.
func modelOf(t *testing.T, l *memLog) *model {
	m := newModel()
	for i, data := range l.entries {
		each(data, func(_ int, b []byte) { m.apply(t, wal.Index(i+1), b) })
	}
	return m
}

// TestFailingDisk runs a workload repeatedly, and fails a different disk operation in each run. The
// workload flushes memtable generations, creates a checkpoint and restores it. After the fault and
// a power failure, the store must open, and replaying the log must produce the correct state.
func TestFailingDisk(t *testing.T) {
	t.Parallel()
	failEach(t, smallOptions)
}

// TestFailingDiskRetained is TestFailingDisk with stores that retain log segments.
func TestFailingDiskRetained(t *testing.T) {
	t.Parallel()
	failEach(t, func(r *rand.Rand) Options {
		o := retainingOptions(r)
		o.GenerationBodies, o.RetainMin, o.Table = -1, -1, 1
		o.RetainedLog = func() int64 { return 1 << 30 }
		return o
	})
}

func failEach(t *testing.T, options func(*rand.Rand) Options) {
	from := seed.Of(t)
	total := failAt(t, options, from, noFault)
	stride := max(1, total/int64(*faults))
	t.Logf("%d operations, every %d", total, stride)
	for n := 1 + int64(from%uint64(stride)); n <= total; n += stride {
		failAt(t, options, from, n)
	}
}

// failAt runs the workload with a fault at operation n and returns the number of disk operations.
func failAt(t *testing.T, options func(*rand.Rand) Options, seed uint64, n int64) int64 {
	r := rand.New(rand.NewPCG(seed, uint64(n)))
	mem := memdisk.New()
	inj := &nthFault{n: n, persistent: r.IntN(2) == 0}
	fs := mem.WithFaults(inj)
	dead := &memLog{t: t}
	runUntilFailure(dead, fs, options, rand.New(rand.NewPCG(seed, 0)))
	if n == noFault && len(dead.files) > 0 && dead.links.Load() == 0 {
		t.Error("the workload retained no segment")
	}
	log := dead.inherit()

	clone := mem.Cut(memdisk.Any(rand.New(rand.NewPCG(seed, uint64(n)))))
	m := modelOf(t, log)
	for _, dir := range []string{"store", "other"} {
		s := log.open(t, clone, dir, forReplay(options(r)))
		if err := m.check(s); err != nil {
			t.Fatalf("operation %d, %s: %v", n, dir, err)
		}
		checkRetained(t, s)
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		var report strings.Builder
		if err := Verify(clone, dir, &report); err != nil {
			t.Fatalf("operation %d, %s: %v\n%s", n, dir, err, &report)
		}
	}
	return atomic.LoadInt64(&inj.seen)
}

// runUntilFailure runs a random workload until it completes or the store fails.
func runUntilFailure(log *memLog, fs vfs.FS, options func(*rand.Rand) Options, r *rand.Rand) {
	o := options(r)
	o.FS, o.GenerationEntries = fs, 15
	s, err := Open("store", o)
	if err != nil {
		return
	}
	defer s.Close()
	if log.attach(s, o) != nil {
		return
	}
	log.store = s
	log.refuse = func(i wal.Index) bool { return i <= s.Low() }
	g := generator{r: r, m: &model{last: 3, queues: map[QueueID]*modelQueue{}}}
	for i := range 80 {
		s.Propose(g.batch(), func(Result, error) {})
		if s.Failed() != nil {
			return
		}
		if i == 50 {
			faultyRestore(s, o)
		}
	}
}

func faultyRestore(s *Store, o Options) {
	if _, _, _, err := s.Checkpoint("checkpoint"); err != nil {
		return
	}
	other, err := Open("other", o)
	if err != nil {
		return
	}
	defer other.Close()
	_ = other.Restore("checkpoint") // both the old and the new state are valid
}

// TestVerifySnapshot checks that Verify works on a file system where it cannot take the lock.
func TestVerifySnapshot(t *testing.T) {
	fs := vfs.NewMem()
	log := &memLog{t: t, model: newModel()}
	if err := log.open(t, fs, "store", Options{}).Close(); err != nil {
		t.Fatal(err)
	}
	if err := Verify(faultfs.Failing(fs, errorfs.OpLock, "", syscall.EROFS), "store", io.Discard); err != nil {
		t.Error(err)
	}
}
