package disks

import (
	"flag"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/seed"
)

var foundings = flag.Uint64("foundings", 1, "how many clusters lose their power while they are founded")

// cut takes the power of nodes away at the same time, and gives it back.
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

// TestPowerCut loses the power of the master, of all nodes, and of those that
// have hardly begun to recover: all that was confirmed is there.
func TestPowerCut(t *testing.T) {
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

// TestPowerCutAtFounding loses the power of nodes that are just becoming a
// cluster, whose first records may be there on some and not on others: they become
// one all the same, without a person.
func TestPowerCutAtFounding(t *testing.T) {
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
