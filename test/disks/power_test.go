package disks

import (
	"flag"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/seed"
)

var foundings = flag.Uint64("foundings", 1, "number of clusters that lose power during bootstrap")

// powerCut cuts the power of the nodes at the same time and then restarts them.
func (b *bench) powerCut(nodes ...*proc.Node) {
	b.Helper()
	b.Logf("power cut:%s", names(nodes))
	errs := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		seed := b.rng.Uint64()
		wg.Go(func() { errs[i] = n.PowerCut(seed) })
	}
	wg.Wait()
	for _, err := range errs {
		b.check(err)
	}
	b.randomWait(500 * time.Millisecond)
	b.c.Start(nodes...)
}

// TestPowerCut cuts the power of the master, of all nodes, and of nodes that have just begun to
// recover. No confirmed message may be lost.
func TestPowerCut(t *testing.T) {
	t.Parallel()
	b := newBench(t, 15*time.Minute, seed.Of(t))
	b.confirm(50)
	b.powerCut(b.c.Nodes...)
	b.confirm(200)
	b.powerCut(b.c.Master(b.ctx))
	b.confirm(200)
	for range 3 {
		b.powerCut(b.c.Nodes...)
		b.randomWait(600 * time.Millisecond)
	}
	b.confirm(200)
	b.awaitAllReady()
	b.checkHistory()
}

// TestPowerCutAtFounding cuts the power during bootstrap, when only some nodes may have written
// their first records. The nodes must still form one cluster without an operator.
func TestPowerCutAtFounding(t *testing.T) {
	t.Parallel()
	seed.Each(t, *foundings, func(t *testing.T, n uint64) {
		b := newIdle(t, 15*time.Minute, n)
		for range 1 + b.rng.IntN(3) {
			b.randomWait(time.Second)
			b.powerCut(b.randomNodes(3)...)
		}
		b.awaitAllReady()
		b.load()
		b.confirm(20)
		b.powerCut(b.c.Nodes...)
		b.confirm(20)
		b.checkHistory()
	})
}
