// Package combinations runs generated scenarios against real brokers. See docs/dev/combinations.md.
package combinations

import (
	_ "embed"
	"errors"
	"flag"
	"math"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/seed"
	"github.com/quorate/quorate/test/combinations/internal/combination"
)

var (
	duration = flag.Duration("time", 0, "how long to start scenarios; 0 runs the covering array, or a quarter of it without QUORATE_E2E=long")
	first    = flag.Int("first", 0, "the number of the first scenario")
	scenario = flag.String("scenario", "", "run only these scenarios, separated by |")
	activeMQ = flag.Bool("activemq", false, "run against a real ActiveMQ")
	parallel = flag.Int("scenarios", min(4*runtime.NumCPU(), 16), "how many scenarios run at once")
	patience = flag.Duration("patience", 30*time.Second, "how long to wait for a missing message")
	shrinks  = flag.Int("shrink", 0, "how many failures to shrink")
)

//go:embed testdata/regressions.txt
var regressions string

func startRunner(t *testing.T) *combination.Runner {
	t.Helper()
	r := &combination.Runner{ActiveMQ: *activeMQ, ThroughSlave: proc.ThroughSlave}
	var err error
	if !r.ActiveMQ {
		if r.Binary, err = proc.Binary(); err != nil {
			t.Fatal(err)
		}
	}
	if err := r.Start(t.Context()); errors.Is(err, combination.ErrNoJava) && *duration == 0 {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := r.Close(); err != nil {
			t.Error(err)
		}
	})
	return r
}

func TestCombinations(t *testing.T) {
	if *duration == 0 {
		// Hundreds of short-lived nodes inherit these settings. Idle threads and garbage collection
		// would otherwise take much of their processor time.
		t.Setenv("GOMAXPROCS", "1")
		t.Setenv("GOGC", "400")
	}
	runner := startRunner(t)
	var runs sync.WaitGroup
	defer runs.Wait()
	if *scenario != "" {
		for text := range strings.SplitSeq(*scenario, "|") {
			runs.Go(func() { runScenario(t, runner, text) })
		}
		return
	}
	for line := range strings.Lines(regressions) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			runs.Go(func() { runScenario(t, runner, line) })
		}
	}
	generator := combination.NewGenerator(seed.Of(t))
	search := &combination.Search{
		Runner: runner, Generator: generator, First: *first, Count: generator.Covering(),
		Duration: *duration, Parallel: *parallel, Patience: *patience, Shrinks: *shrinks,
		Report: func(f combination.Failure) { t.Error(f) },
	}
	if *duration > 0 {
		search.Count = math.MaxInt
	} else if !proc.Long {
		search.Count /= 4
	}
	totals := search.Run(t.Context())
	t.Logf("%d scenarios (the first %d cover all pairs), %d confirmed messages, %d failures",
		totals.Scenarios, generator.Covering(), totals.Messages, totals.Failures)
	if totals.Messages < totals.Scenarios {
		t.Error("the brokers confirmed too few messages for the run to prove anything")
	}
}

func runScenario(t *testing.T, runner *combination.Runner, text string) {
	s, err := combination.Parse(text)
	if err != nil {
		t.Error(err)
		return
	}
	f := combination.Failure{Scenario: s, Result: runner.Run(t.Context(), s, *patience), Like: -1}
	if len(f.Result.Findings) == 0 {
		if *scenario != "" {
			t.Logf("no findings in %v\n| %s", s, strings.Join(f.Result.Trace, "\n| "))
		}
		return
	}
	if *shrinks > 0 {
		f.Shrunk = runner.Shrink(t.Context(), f, *patience)
	}
	t.Error(f)
}
