package sim

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/overlay"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/seed"
)

// mutant names the planted bug with which the seeds run, if any.
var mutant = os.Getenv(overlay.MutantVariable)

var simulator = sync.OnceValues(func() (string, error) {
	root, err := proc.Root()
	if err != nil {
		return "", err
	}
	if mutant != "" {
		return Build(root, "mutants", overlay.AllMutants()...)
	}
	return Build(root, "product")
})

func build(t *testing.T) string {
	t.Helper()
	bin, err := simulator()
	if err != nil {
		t.Fatal(err)
	}
	return bin
}

// TestReplay checks that a seed produces the same run in another process, down to every byte on
// every connection, wherever the program is and whether or not the trace lines are stored.
func TestReplay(t *testing.T) {
	bin := build(t)
	elsewhere := bin + strings.Repeat("-elsewhere", 20)
	if err := os.Link(bin, elsewhere); err != nil {
		t.Fatal(err)
	}
	defer os.Remove(elsewhere)
	for _, seed := range []uint64{1, 2} {
		var sums []uint64
		for bin, silent := range map[string]bool{bin: false, elsewhere: true} {
			o, err := Run(t.Context(), bin, seed, How{Rounds: 1, Silent: silent})
			if err != nil {
				t.Fatal(err)
			}
			if o.Confirmed == 0 || (o.Lines == "") != silent {
				t.Fatalf("%v: %d bytes of lines\n%s", o, len(o.Lines), o.Last(50))
			}
			sums = append(sums, o.Sum)
		}
		if sums[0] != sums[1] {
			t.Errorf("seed %d: sums %016x and %016x", seed, sums[0], sums[1])
		}
	}
}

// TestSeeds runs at least minSeeds consecutive seeds, and continues for the duration in QUORATE_SIM.
// If the variable is "story", it runs only the first seed and logs the whole trace.
func TestSeeds(t *testing.T) {
	bin, first := build(t), seed.Of(t)
	var length time.Duration
	switch s := os.Getenv("QUORATE_SIM"); s {
	case "":
	case "story":
		o, err := Run(t.Context(), bin, first, How{Mutant: mutant})
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("trace of seed %d:\n%s%s", first, o.Lines, o.Died)
		checkOutcome(t, o)
		return
	default:
		var err error
		if length, err = time.ParseDuration(s); err != nil {
			t.Fatal(err)
		}
	}
	run(t, bin, first, length)
}

// TestMoreSeeds runs seeds that follow those of TestSeeds. It belongs to make check.
func TestMoreSeeds(t *testing.T) {
	bin, first := build(t), seed.Of(t)+coverageSeeds
	for seed := first; seed < first+moreSeeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			o, err := Run(t.Context(), bin, seed, How{Mutant: mutant})
			if err != nil {
				t.Fatal(err)
			}
			checkOutcome(t, o)
		})
	}
}

func checkOutcome(t *testing.T, o *Outcome) {
	t.Helper()
	if !o.OK() {
		t.Errorf("%v\n%s\nrun it again with make suite NAME=sim-trace QUORATE_SEED=%d", o, o.Last(60), o.Seed)
	}
}

const (
	// minSeeds makes the amount of testing independent of the machine's speed.
	minSeeds = 8
	// coverageSeeds is the number of seeds within which one must install a snapshot with retained log
	// segments.
	coverageSeeds = 60
	// moreSeeds is the number of seeds of TestMoreSeeds.
	moreSeeds = 55
)

// run runs consecutive seeds on all processors. After minSeeds and the time limit, a seed starts
// only if no snapshot with retained log segments has been installed yet.
func run(t *testing.T, bin string, first uint64, length time.Duration) {
	began := time.Now()
	var mu sync.Mutex
	var wg sync.WaitGroup
	var started, seeds, confirmed, segments, snapshots uint64
	var simulated, cpu, lastReport time.Duration
	next := func() (seed uint64, ok bool) {
		mu.Lock()
		defer mu.Unlock()
		seed = first + started
		started++
		return seed, started <= minSeeds || time.Since(began) < length || snapshots == 0 && seeds < coverageSeeds && !t.Failed()
	}
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for seed, ok := next(); ok; seed, ok = next() {
				o, err := Run(t.Context(), bin, seed, How{Mutant: mutant})
				if err != nil {
					t.Error(err)
					return
				}
				mu.Lock()
				checkOutcome(t, o)
				seeds, confirmed, simulated, cpu = seeds+1, confirmed+o.Confirmed, simulated+o.Simulated, cpu+o.CPU
				segments, snapshots = segments+o.Segments, snapshots+o.SegmentSnapshots
				if past := time.Since(began); past > lastReport+time.Minute {
					lastReport = past
					t.Logf("%d seeds, %v simulated, %v to go", seeds, simulated.Round(time.Minute), max(0, length-past).Round(time.Second))
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	t.Logf("%d seeds, %v simulated in %v of CPU, %d operations confirmed", seeds, simulated.Round(time.Second), cpu.Round(time.Second), confirmed)
	t.Logf("%d log segments retained, %d snapshots with retained segments installed", segments, snapshots)
	if seeds == 0 {
		t.Error("no seed finished")
	} else if !t.Failed() && (segments == 0 || snapshots == 0) {
		t.Error("the seeds did not cover retained log segments")
	}
}
