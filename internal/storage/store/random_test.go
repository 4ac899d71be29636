package store

import (
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/storage/marks"
	"github.com/quorate/quorate/internal/testkit/memdisk"
	"github.com/quorate/quorate/internal/testkit/seed"
)

// TestRandom applies random operations to a store and to the model, and stops,
// crashes, restores and compares at random points.
func TestRandom(t *testing.T) {
	t.Parallel()
	seed.Each(t, 1, func(t *testing.T, n uint64) {
		r := rand.New(rand.NewPCG(n, 0))
		run := randomRun{t: t, r: r, fs: memdisk.New(), options: smallOptions, log: &memLog{t: t, model: newModel()}}
		run.log.open(t, run.fs, "store", smallOptions(r))
		run.steps(large(200, 400))
	})
}

// TestRandomRetained is TestRandom with stores that retain log segments. Some options retain
// nothing, so each run starts with a retained generation.
func TestRandomRetained(t *testing.T) {
	t.Parallel()
	seed.Each(t, 1, func(t *testing.T, n uint64) {
		run := randomRun{t: t, r: rand.New(rand.NewPCG(n, 1)), fs: memdisk.New(), options: retainingOptions}
		rig := newRetainRig(t, run.fs)
		rig.send(5, rig.a, rig.b)
		rig.expect(1)
		run.log = rig.log
		run.restart(run.fs)
		run.steps(large(200, 400))
	})
}

type randomRun struct {
	t   *testing.T
	r   *rand.Rand
	fs  *memdisk.FS
	log *memLog
	g   generator

	options func(*rand.Rand) Options
}

func (x *randomRun) steps(n int) {
	x.g = generator{r: x.r, m: x.log.model}
	var raise Batch
	raise.Level(FormatLevel)
	x.log.store.Propose(&raise, func(_ Result, err error) {
		if err != nil {
			x.t.Fatal(err)
		}
	})
	for range n {
		x.step()
		if err := x.log.store.Failed(); err != nil {
			x.t.Fatal(err)
		}
	}
	x.check()
	x.crash() // every run includes the rare steps, whatever its seed
	x.checkpoint()
	x.compare()
	if err := x.log.store.Close(); err != nil {
		x.t.Fatal(err)
	}
	var report strings.Builder
	if err := Verify(x.fs, "store", &report); err != nil {
		x.t.Fatalf("%v\n%s", err, &report)
	}
	if err := Dump(x.fs, "store", io.Discard); err != nil {
		x.t.Fatal(err)
	}
}

func (x *randomRun) step() {
	switch k := x.r.IntN(100); {
	case k < 3:
		var b Batch
		q := x.g.queue()
		p := x.g.place(q)
		b.Mark(q, marks.Set{{Lane: uint8(p.Lane), First: uint64(p.Seq), Last: uint64(p.Seq) + x.r.Uint64N(20)}})
		b.SetRecord(string(rune('a'+x.r.IntN(3))), strings.Repeat("v", x.r.IntN(3)))
		x.log.store.Propose(&b, func(_ Result, err error) {
			if err != nil {
				x.t.Fatal(err)
			}
		})
	case k < 70:
		x.log.store.Propose(x.g.batch(), func(_ Result, err error) {
			if err != nil {
				x.t.Fatal(err)
			}
		})
	case k < 85:
		if b := x.g.staged(&proposal{s: x.log.store}); b != nil {
			x.log.commit(b)
		}
	case k < 93:
		x.check()
	case k < 95:
		x.restart(x.fs)
	case k < 97:
		x.crash()
	case k < 98:
		x.checkpoint()
	case k < 99:
		x.compare()
	default:
		checkRetained(x.t, x.log.store)
	}
}

func (x *randomRun) check() {
	x.t.Helper()
	if err := x.log.model.check(x.log.store); err != nil {
		x.t.Fatal(err)
	}
}

// restart closes the store and reopens it with different limits for memtable generations.
func (x *randomRun) restart(fs *memdisk.FS) {
	x.t.Helper()
	if err := x.log.store.Close(); err != nil {
		x.t.Fatal(err)
	}
	x.fs = fs
	x.log.open(x.t, fs, "store", x.options(x.r))
	x.check()
}

// crash continues from the disk contents after a simulated power failure.
func (x *randomRun) crash() {
	low := x.log.store.Low()
	clone := x.fs.Cut(memdisk.Any(rand.New(rand.NewPCG(x.r.Uint64(), 0))))
	x.log.minApplied = low
	x.restart(clone)
}

// checkpoint restores a second store from a checkpoint and compares it with the original.
func (x *randomRun) checkpoint() {
	x.t.Helper()
	for _, dir := range []string{"checkpoint", "other"} { // a power failure may have left parts of these directories
		if err := x.fs.RemoveAll(dir); err != nil {
			x.t.Fatal(err)
		}
	}
	at, _, _, err := x.log.store.Checkpoint("checkpoint")
	if err != nil {
		x.t.Fatal(err)
	}
	if applied, _, _ := x.log.store.Applied(); at != applied {
		x.t.Fatalf("checkpoint at %d, applied is %d", at, applied)
	}
	want := digest(x.t, x.log.store)
	checkRetained(x.t, x.log.store)
	original, refuse := x.log.store, x.log.refuse
	other := x.log.open(x.t, x.fs, "other", x.options(x.r))
	if err := other.Restore("checkpoint"); err != nil {
		x.t.Fatal(err)
	}
	if got := digest(x.t, other); got != want {
		x.t.Fatal("the restored store has a different digest")
	}
	x.check()
	if err := other.Close(); err != nil {
		x.t.Fatal(err)
	}
	if err := x.fs.RemoveAll("other"); err != nil {
		x.t.Fatal(err)
	}
	x.log.store, x.log.refuse = original, refuse
}

// compare replays the whole log into a store with different limits for memtable generations, and
// compares the digests.
func (x *randomRun) compare() {
	x.t.Helper()
	want := digest(x.t, x.log.store)
	original, refuse := x.log.store, x.log.refuse
	second := x.log.open(x.t, memdisk.New(), "second", forReplay(x.options(x.r)))
	if got := digest(x.t, second); got != want {
		x.t.Fatal("the replayed store has a different digest")
	}
	if err := second.Close(); err != nil {
		x.t.Fatal(err)
	}
	x.log.store, x.log.refuse = original, refuse
}

func digest(t *testing.T, s *Store) [32]byte {
	t.Helper()
	at, sum, err := s.Digest()
	if err != nil {
		t.Fatal(err)
	}
	if applied, _, _ := s.Applied(); at != applied {
		t.Fatalf("digest at %d, applied is %d", at, applied)
	}
	return sum
}
