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

	"github.com/quorate/quorate/internal/testkit/proc"
)

// A Fault is one kind of harm.
type Fault struct {
	Name string
	Doc  string            // one line for people
	Can  func(*World) bool // whether this world has what it takes; nil: always
	Do   func(*Act)        // begins it, waits, ends it; at its return nothing is left of it
}

// An Act is one fault under way. Its context ends with the run.
type Act struct {
	context.Context
	*World
	*rand.Rand
	survey time.Duration // how long the fault lasts, and then it is done to the master; 0: at random
	taken  []*proc.Node
}

// A Nemesis chooses what happens.
type Nemesis struct {
	World  *World
	Seed   uint64
	Faults []Fault
	Fury   bool // up to six faults at a time instead of three, and more often several
	round  uint64
}

// Select gives the faults of these names, or all that the world can have when
// there are none.
func Select(w *World, names []string) ([]Fault, error) {
	var some []Fault
	for _, f := range All {
		if (len(names) == 0 || slices.Contains(names, f.Name)) && (f.Can == nil || f.Can(w)) {
			some = append(some, f)
		}
	}
	for _, n := range names {
		if !slices.ContainsFunc(All, func(f Fault) bool { return f.Name == n }) {
			return nil, fmt.Errorf("no fault is called %q, there are %s", n, strings.Join(Names(), ", "))
		}
	}
	if len(some) == 0 {
		return nil, fmt.Errorf("none of these faults is possible here: %s", strings.Join(names, ", "))
	}
	return some, nil
}

// Names gives the names of all faults.
func Names() []string {
	var names []string
	for _, f := range All {
		names = append(names, f.Name)
	}
	return names
}

// Round does some faults, together or overlapping, and returns when the last of
// them is over. It gives their names.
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

// Survey does one fault, to the master where it can be, for the given time.
func (n *Nemesis) Survey(ctx context.Context, f Fault, duration time.Duration) {
	n.round++
	a := &Act{Context: ctx, World: n.World, Rand: rand.New(rand.NewPCG(n.Seed, n.round)), survey: duration}
	var wg sync.WaitGroup
	wg.Go(func() { a.do(f) })
	wg.Wait()
}

// do runs in a goroutine of its own, which a mistake of the laboratory ends.
func (a *Act) do(f Fault) {
	defer func() {
		for _, n := range a.taken {
			a.releaseNode(n)
		}
	}()
	f.Do(a)
}

// lasts waits as long as the fault lasts: any length between shorter and longer
// than every timeout is as likely as its double.
func (a *Act) waitFaultDuration() {
	if a.survey > 0 {
		a.wait(a.survey, a.survey)
		return
	}
	a.wait(50*time.Millisecond, 12*time.Second)
}

// wait waits for a random time, short ones as often as long ones, or until the
// run ends. No state is awaited. A survey waits as short as it can: it measures the
// cluster, not how long somebody takes to start a node.
func (a *Act) wait(from, to time.Duration) {
	if a.survey > 0 {
		to = from
	}
	select {
	case <-time.After(a.between(from, to)):
	case <-a.Done():
	}
}

// between gives a random duration, short ones as likely as long ones.
func (a *Act) between(from, to time.Duration) time.Duration {
	from = max(from, time.Millisecond)
	return time.Duration(float64(from) * math.Pow(float64(to)/float64(from), a.Float64()))
}

func (a *Act) check(err error) {
	if err != nil {
		a.T.Fatalf("laboratory: %v", err)
	}
}

// master gives the master, or any member that no other fault has.
func (a *Act) master() *proc.Node {
	if m := a.Master(); a.claim(m) {
		return m
	}
	return a.any()
}

// one gives the master as often as any other member, if no other fault has it.
func (a *Act) one() *proc.Node {
	if a.survey > 0 || a.IntN(2) == 0 {
		return a.master()
	}
	return a.any()
}

// slave gives a member that is not the master and that no other fault has, nil
// if there is none.
func (a *Act) slave() *proc.Node {
	m := a.Master()
	for _, n := range a.shuffled() {
		if n != m && a.claim(n) {
			return n
		}
	}
	return nil
}

// any gives a member that no other fault has, nil if there is none.
func (a *Act) any() *proc.Node {
	for _, n := range a.shuffled() {
		if a.claim(n) {
			return n
		}
	}
	return nil
}

// shuffled gives the members in any order.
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

// await waits until no other fault has a node, and takes it.
func (a *Act) await(n *proc.Node) bool {
	for !a.claim(n) {
		if a.Err() != nil {
			return false
		}
		a.wait(20*time.Millisecond, 20*time.Millisecond)
	}
	return true
}

// several gives up to count members that no other fault has.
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
