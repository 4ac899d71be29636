package nemesis

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// A Fault is one kind of failure that can be injected.
type Fault struct {
	Name string
	Doc  string            // one-line description
	Can  func(*World) bool // reports whether the fault is possible in a world; nil means always
	Do   func(*Act)        // injects the fault, waits, and undoes it before returning
}

// An Act is one injection of a fault. Its context ends with the run.
type Act struct {
	context.Context
	*World
	*rand.Rand
	survey time.Duration // if not 0, the fault lasts this long and targets the master; otherwise both are random
	taken  []*proc.Node
}

// A Nemesis chooses and injects faults.
type Nemesis struct {
	World  *World
	Seed   uint64
	Faults []Fault
	Fury   bool // allow six concurrent faults instead of three, and overlap them more often
	round  uint64
}

// Select returns the named faults that are possible in w. Without names it returns all possible
// faults.
func Select(w *World, names []string) ([]Fault, error) {
	var some []Fault
	for _, f := range All {
		if (len(names) == 0 || slices.Contains(names, f.Name)) && (f.Can == nil || f.Can(w)) {
			some = append(some, f)
		}
	}
	for _, n := range names {
		if !slices.ContainsFunc(All, func(f Fault) bool { return f.Name == n }) {
			return nil, fmt.Errorf("unknown fault %q: the faults are %s", n, strings.Join(Names(), ", "))
		}
	}
	if len(some) == 0 {
		return nil, fmt.Errorf("none of these faults is possible here: %s", strings.Join(names, ", "))
	}
	return some, nil
}

// Names returns the names of all faults.
func Names() []string {
	var names []string
	for _, f := range All {
		names = append(names, f.Name)
	}
	return names
}

// Round injects one or more overlapping faults and returns their names when the last one has ended.
func (n *Nemesis) Round(ctx context.Context) []string {
	n.round++
	rnd := rand.New(rand.NewPCG(n.Seed, n.round))
	count, most, more := 1, 3, 3
	if n.Fury {
		most, more = 6, 7
	}
	for count < most && rnd.IntN(10) < more {
		count++
	}
	var names []string
	var wg sync.WaitGroup
	for i := range count {
		f := n.Faults[rnd.IntN(len(n.Faults))]
		a := &Act{Context: ctx, World: n.World, Rand: rand.New(rand.NewPCG(rnd.Uint64(), uint64(i)))}
		names = append(names, f.Name)
		wg.Go(func() {
			if i > 0 {
				a.wait(0, 3*time.Second)
			}
			a.do(f)
		})
	}
	wg.Wait()
	return names
}

// Survey injects one fault for the given duration. The fault targets the master if possible.
func (n *Nemesis) Survey(ctx context.Context, f Fault, duration time.Duration) {
	n.round++
	a := &Act{Context: ctx, World: n.World, Rand: rand.New(rand.NewPCG(n.Seed, n.round)), survey: duration}
	var wg sync.WaitGroup
	wg.Go(func() { a.do(f) })
	wg.Wait()
}

// do runs a fault. It needs its own goroutine, because a harness error ends the goroutine with
// Fatalf.
func (a *Act) do(f Fault) {
	defer func() {
		for _, n := range a.taken {
			a.releaseNode(n)
		}
	}()
	f.Do(a)
}

// waitFaultDuration waits for the duration of a fault. The duration is random and log-uniform. Its
// range starts below the product's shortest timeout and ends above the longest.
func (a *Act) waitFaultDuration() {
	if a.survey > 0 {
		a.wait(a.survey, a.survey)
		return
	}
	a.wait(50*time.Millisecond, 12*time.Second)
}

// wait sleeps for a log-uniform random time, or until the run ends. A survey always uses the
// minimum, so that it measures the cluster and not the delay before a restart.
func (a *Act) wait(from, to time.Duration) {
	if a.survey > 0 {
		to = from
	}
	_ = timing.Sleep(a, a.between(from, to))
}

// between returns a log-uniform random duration.
func (a *Act) between(from, to time.Duration) time.Duration {
	from = max(from, time.Millisecond)
	return time.Duration(float64(from) * math.Pow(float64(to)/float64(from), a.Float64()))
}

func (a *Act) check(err error) {
	if err != nil {
		a.T.Fatalf("test harness: %v", err)
	}
}

// master claims the master. If the master is unavailable, it claims any free member.
func (a *Act) master() *proc.Node {
	if m := a.Master(); a.claim(m) {
		return m
	}
	return a.any()
}

// one claims the master in half of the cases, and any free member otherwise.
func (a *Act) one() *proc.Node {
	if a.survey > 0 || a.IntN(2) == 0 {
		return a.master()
	}
	return a.any()
}

// slave claims a slave that no other fault is using. It returns nil if there is none.
func (a *Act) slave() *proc.Node {
	m := a.Master()
	for _, n := range a.shuffled() {
		if n != m && a.claim(n) {
			return n
		}
	}
	return nil
}

// any claims a member that no other fault is using. It returns nil if there is none.
func (a *Act) any() *proc.Node {
	for _, n := range a.shuffled() {
		if a.claim(n) {
			return n
		}
	}
	return nil
}

// shuffled returns the members in random order.
func (a *Act) shuffled() []*proc.Node {
	all := a.Members()
	a.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

func (a *Act) claim(n *proc.Node) bool {
	if !a.acquireNode(n) {
		return false
	}
	a.taken = append(a.taken, n)
	return true
}

// await waits until no other fault is using a node, and claims it.
func (a *Act) await(n *proc.Node) bool {
	for !a.claim(n) {
		if a.Err() != nil {
			return false
		}
		a.wait(20*time.Millisecond, 20*time.Millisecond)
	}
	return true
}

// several claims up to count members that no other fault is using.
func (a *Act) several(count int) []*proc.Node {
	var ns []*proc.Node
	for len(ns) < count {
		n := a.any()
		if n == nil {
			break
		}
		ns = append(ns, n)
	}
	return ns
}

func list(ns []*proc.Node) string {
	var names []string
	for _, n := range ns {
		names = append(names, n.Name)
	}
	return strings.Join(names, ", ")
}
