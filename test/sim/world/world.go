// Package world simulates clusters: the product's own replicated log, store and
// election on hosts whose network, disks and time are in memory. A run follows
// from its seed alone when the program was built with the runtime of
// internal/testkit/overlay.
//
// Nothing here is locked: one goroutine runs at a time, and gives way only where it
// waits.
package world

import (
	"context"
	"math/rand/v2"
	"runtime"
	"time"

	"github.com/quorate/quorate/internal/testkit/memnet"
)

// Control is what the runtime of a simulation can do beyond Go's own.
type Control struct {
	Wait     func()         // until everybody else is idle
	Enter    func(host int) // makes the calling goroutine a member of a host
	Stop     func(host int) // stops the goroutines of a host
	Continue func(host int)
	Heap     func() uint64 // bytes taken
}

// A World is one cluster and its troubles.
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
	processCount int // processes so far
	wiped        *host
	onElected    func(*process) // told who was elected; nil: nobody asked
}

// Run runs the world of a story's seed to its end, or until something is wrong.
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
	w.recoverCluster("the first master")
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
		w.recoverCluster("calm after a storm")
		w.compareNodes()
		story.logf("world", "round %d of %d is over: %d operations confirmed, entry %d", round+1, w.rounds, w.checker.confirmed, len(w.checker.chain))
	}
}

// collect collects garbage while everybody is idle, so that when it happens follows
// from the seed too.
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

// sleep waits for a time between two.
func sleep(r *rand.Rand, least, most time.Duration) {
	time.Sleep(least + time.Duration(r.Int64N(int64(most-least)+1)))
}
