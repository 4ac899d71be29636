package combination

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// A Search runs the scenarios of a generator in order, several at once.
type Search struct {
	Runner    *Runner
	Generator *Generator
	First     int           // the number of the first scenario
	Count     int           // how many scenarios to run at most
	Duration  time.Duration // no scenario starts after this time; 0 is no limit
	Parallel  int
	Patience  time.Duration // see [Runner.Run]
	Shrinks   int           // how many failures to shrink at most
	Report    func(Failure) // called by several goroutines

	mu      sync.Mutex
	totals  Totals
	shrinks int
	shrunk  []Failure
}

// Totals summarise a search.
type Totals struct{ Scenarios, Failures, Messages int }

// A Failure is a scenario with findings.
type Failure struct {
	Number   int
	Scenario Scenario
	Result   Result
	// Shrunk is a smaller scenario with the same kind of finding. It is nil if the failure was not shrunk.
	Shrunk *Failure
	// Like is the number of an earlier failure whose shrunk scenario is a part of this one, or -1.
	Like int
}

const (
	// shrinkDrainTimeout is short, because shrinking spends most of its time waiting for missing
	// messages.
	shrinkDrainTimeout = 4 * time.Second
	shrinkLimit        = 5 * time.Minute
)

// Run returns when all started scenarios have ended.
func (s *Search) Run(ctx context.Context) Totals {
	began := time.Now()
	numbers := make(chan int)
	var workers sync.WaitGroup
	for range s.Parallel {
		workers.Go(func() {
			for n := range numbers {
				s.runOne(ctx, n)
			}
		})
	}
	for i := 0; i < s.Count && ctx.Err() == nil && (s.Duration == 0 || time.Since(began) < s.Duration); i++ {
		numbers <- s.First + i
	}
	close(numbers)
	workers.Wait()
	return s.totals
}

func (s *Search) runOne(ctx context.Context, n int) {
	f := Failure{Number: n, Scenario: s.Generator.Scenario(n), Like: -1}
	f.Result = s.Runner.Run(ctx, f.Scenario, s.Patience)
	if s.count(&f) {
		if f.Shrunk = s.Runner.Shrink(ctx, f, s.Patience); f.Shrunk != nil {
			s.mu.Lock()
			s.shrunk = append(s.shrunk, *f.Shrunk)
			s.mu.Unlock()
		}
	}
	if len(f.Result.Findings) > 0 {
		s.Report(f)
	}
}

// count adds a run to the totals, and reports whether it is a failure that should be shrunk.
func (s *Search) count(f *Failure) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.totals.Scenarios++
	s.totals.Messages += f.Result.Confirmed
	if len(f.Result.Findings) == 0 {
		return false
	}
	s.totals.Failures++
	for _, earlier := range s.shrunk {
		if earlier.Result.has(f.Result.Findings[0].Kind) && f.Scenario.contains(earlier.Scenario) {
			f.Like = earlier.Number
			return false
		}
	}
	s.shrinks++
	return s.shrinks <= s.Shrinks
}

func (r Result) has(kind string) bool {
	return slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.Kind == kind })
}

// Shrink reduces a failure to a smaller scenario. It then runs that scenario with patience as the
// drain timeout, and returns nil unless the scenario fails again.
func (r *Runner) Shrink(ctx context.Context, f Failure, patience time.Duration) *Failure {
	kind, began := f.Result.Findings[0].Kind, time.Now()
	small := Shrink(f.Scenario, func(s Scenario) bool {
		return time.Since(began) < shrinkLimit && r.Run(ctx, s, min(patience, shrinkDrainTimeout)).has(kind)
	})
	for range 3 {
		if result := r.Run(ctx, small, patience); result.has(kind) {
			return &Failure{Number: f.Number, Scenario: small, Result: result, Like: -1}
		}
	}
	return nil
}

// String describes the failure, with the command that runs it again.
func (f Failure) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "scenario %d: %s\n", f.Number, f.Result.Findings[0].Kind)
	if f.Like >= 0 {
		fmt.Fprintf(&b, "  probably the same fault as scenario %d\n", f.Like)
	}
	if f.Shrunk != nil {
		fmt.Fprintf(&b, "  shrunk from '%v'\n", f.Scenario)
		f = *f.Shrunk
	}
	options := ""
	if proc.ThroughSlave {
		options = "QUORATE_EDGE=1 "
	}
	fmt.Fprintf(&b, "  make suite NAME=combinations %sARGS=\"-scenario '%v'\"\n", options, f.Scenario)
	for _, finding := range f.Result.Findings {
		fmt.Fprintf(&b, "  %v\n", finding)
	}
	for _, line := range f.Result.Trace {
		fmt.Fprintf(&b, "    | %s\n", line)
	}
	return b.String()
}
