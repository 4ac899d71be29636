// Package world simulates a cluster. It runs the product's replicated log, store and election on
// hosts with an in-memory network, in-memory disks and virtual time. A run depends only on its seed
// if the program is built with the runtime patches of internal/testkit/overlay.
//
// The package uses no locks: one goroutine runs at a time and yields only when it blocks.
package world

import (
	"context"
	"math/rand/v2"
	"runtime"
	"time"

	"github.com/quorate/quorate/internal/testkit/memnet"
)

// Control holds the functions that the simulation adds to Go's runtime.
type Control struct {
	Wait     func()         // blocks until all other goroutines are idle
	Enter    func(host int) // assigns the calling goroutine to a host
	Stop     func(host int) // pauses the goroutines of a host
	Continue func(host int)
	Heap     func() uint64 // returns the heap size in bytes
}

// A World is one simulated cluster with its clients and faults.
type World struct {
	Control
	profile
	seed         uint64
	rng          *rand.Rand
	story        *Story
	net          *memnet.Net
	hosts        []*host
	checker      *checker
	clients      []*client
	processCount int // number of processes started so far
	wiped        *host
	onElected    func(*process) // if not nil, called when a node is elected
}

// Run simulates the seed of the trace until the last round ends or an invariant is violated.
func Run(c Control, story *Story) {
	seed := story.Seed
	rng := rand.New(rand.NewPCG(seed, 1))
	w := &World{Control: c, seed: seed, rng: rng, story: story, profile: randomProfile(rng), net: memnet.New(seed)}
	w.checker = &checker{w: w, digests: make(map[uint64]string)}
	story.logf("world", "seed %d: %s", seed, w.profile)
	if story.rounds > 0 {
		w.rounds = story.rounds
	}
	for i := range w.nodes {
		w.hosts = append(w.hosts, newHost(w, i))
	}
	w.resetNetwork()
	go w.collect()
	for _, h := range w.hosts {
		h.start()
	}
	w.recoverCluster("bootstrap of the cluster")
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	for i := range w.workers {
		c := newClient(w, i)
		w.clients = append(w.clients, c)
		go c.run(ctx)
	}
	s := newStream(w, w.workers)
	w.clients = append(w.clients, s.client)
	go s.run(ctx)
	for round := range w.rounds {
		w.injectFaults(w.length)
		w.recoverCluster("recovery after a fault round")
		w.compareNodes()
		story.logf("world", "round %d of %d is over: %d operations confirmed, entry %d", round+1, w.rounds, w.checker.confirmed, len(w.checker.chain))
	}
}

// collect runs the garbage collector only while all goroutines are idle, so that its timing also
// depends only on the seed.
func (w *World) collect() {
	const enough = 192 << 20
	limit := uint64(enough)
	for {
		time.Sleep(20 * time.Millisecond)
		if w.Heap() < limit {
			continue
		}
		w.Wait()
		runtime.GC()
		limit = w.Heap() + enough
	}
}

// sleep sleeps for a random time between least and most.
func sleep(r *rand.Rand, least, most time.Duration) {
	time.Sleep(least + time.Duration(r.Int64N(int64(most-least)+1)))
}
