// Package world simulates a cluster. It runs the product's nodes and their clients on
// hosts with an in-memory network, in-memory disks and virtual time. A run depends only on its seed
// if the program is built with the runtime patches of internal/testkit/overlay.
//
// The package uses no locks: one goroutine runs at a time and yields only when it blocks. The
// goroutines of a node may also yield when they take a lock.
package world

import (
	"math/rand/v2"
	"runtime"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/memnet"
	"github.com/quorate/quorate/test/sim/internal/workload"
)

// Control holds the functions that the simulation adds to Go's runtime.
type Control struct {
	Wait     func()         // blocks until all other goroutines are idle
	Enter    func(host int) // assigns the calling goroutine to a host
	Stop     func(host int) // pauses the goroutines of a host
	Continue func(host int)
	Heap     func() uint64  // returns the heap size in bytes
	Current  func() int     // returns the host of the calling goroutine, or 0
	Preempt  func(n uint64) // makes the hosts yield before one in n locks
	Install  func(System)
}

// A World is one simulated cluster with its clients and faults.
type World struct {
	Control
	profile
	seed         uint64
	rng          *rand.Rand
	story        *Story
	net          *memnet.Net
	hosts        []*host // the cluster
	remote       *host   // the standalone broker at the other end of the bridge, or nil
	checker      *checker
	load         *workload.Workload
	slowed       bool // a disk has been slow, so its node may not hand over again yet
	recovering   bool // no fault may begin
	processCount int  // number of processes started so far
	wiped        *host
	onElected    func(*process) // if not nil, called when a node is elected

	loads       []*workload.Workload // of all rounds so far
	historyLost bool                 // a fault of a disk, or a snapshot with a new erasure, may have cost a part of the history
	lastErasure wal.Index            // that any node has applied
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
	if w.bridge != noBridge {
		w.remote = newHost(w, 9)
	}
	w.Install(w.system())
	w.Preempt(w.preemption)
	w.resetNetwork()
	go w.collect()
	if !w.hasToken() {
		go w.approveNodes()
	}
	for _, h := range w.allHosts() {
		// With one latency for all clients, the model sees events in the order in which they were sent.
		w.net.Delay(clientHost, h.name, w.latency[0], w.latency[0])
		h.start()
	}
	w.recoverCluster("bootstrap of the cluster")
	for round := range w.rounds {
		w.runRound(round + 1)
	}
}

func (w *World) allHosts() []*host {
	if w.remote == nil {
		return w.hosts
	}
	return append(slices.Clip(w.hosts), w.remote)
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
