package disks

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/seed"
)

// TestLong does harm to disks, clocks and power at random for as long as
// QUORATE_DISKS says, and judges all of it at the end of each cluster, after five
// minutes at most. QUORATE_SEED repeats the choices of the first one, not its
// timing.
func TestLong(t *testing.T) {
	total, err := time.ParseDuration(os.Getenv("QUORATE_DISKS"))
	if err != nil {
		t.Skip("QUORATE_DISKS is not a duration")
	}
	for n, end := seed.Of(t), time.Now().Add(total); time.Now().Before(end) && !t.Failed(); n++ {
		part := min(time.Until(end), 5*time.Minute)
		t.Run(fmt.Sprintf("QUORATE_SEED=%d", n), func(t *testing.T) {
			t.Logf("%v left", time.Until(end).Round(time.Second))
			b := newBench(t, part+5*time.Minute, n)
			for stop := time.Now().Add(part); time.Now().Before(stop); {
				b.confirm(20 + b.rng.IntN(300))
				b.injectFault()
			}
			b.confirm(100)
			b.restartFailed()
			b.checkHistory()
		})
	}
}

// some gives one to three nodes, the master among them as often as not.
func (b *bench) randomNodes(most int) []*proc.Node {
	nodes := append([]*proc.Node(nil), b.c.Nodes...)
	b.rng.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	return nodes[:1+b.rng.IntN(most)]
}

// harm does one thing to the cluster, and leaves it such that it can serve.
func (b *bench) injectFault() {
	switch b.rng.IntN(8) {
	case 0:
		b.powerCut(b.c.Master(b.ctx))
	case 1:
		b.powerCut(b.randomNodes(3)...)
	case 2: // again before the node has got far
		nodes := b.randomNodes(3)
		for range 1 + b.rng.IntN(4) {
			b.powerCut(nodes...)
			b.randomWait(time.Second)
		}
	case 3: // while the disk is slow a power cut finds more that is not flushed
		n := b.randomNodes(1)[0]
		b.check(n.Disk("slow:50ms"))
		b.randomWait(3 * time.Second)
		b.powerCut(n)
	case 4:
		n := b.randomNodes(1)[0]
		offset := time.Duration(b.rng.Int64N(int64(4*time.Hour))) - 2*time.Hour
		b.Logf("clock of %s: %v", n.Name, offset)
		b.check(n.Clock(offset))
	default:
		b.injectDiskFault()
	}
}

// disk has the disks of one node fail for a while, or of all for a short one.
func (b *bench) injectDiskFault() {
	modes := []string{"eio", "eio-sync", "full", "hang", "slow:200ms"}
	mode := modes[b.rng.IntN(len(modes))]
	nodes := b.randomNodes(1)
	if mode == "hang" && b.rng.IntN(3) == 0 {
		nodes = b.c.Nodes
	}
	b.Logf("disk of%s: %s", names(nodes), mode)
	for _, n := range nodes {
		b.check(n.Disk(mode))
	}
	if len(nodes) == 1 {
		b.randomWait(15 * time.Second)
	} else {
		b.randomWait(5 * time.Second)
	}
	for _, n := range nodes {
		if err := n.Disk("ok"); err != nil && n.Running() {
			b.Fatal(err)
		}
	}
	b.restartFailed()
}

// heal starts again what has failed, as a person would, or could not start.
func (b *bench) restartFailed() {
	for _, n := range b.c.Nodes {
		if !n.Running() {
			b.Logf("%s did not start on its disk: %s", n.Name, n.Log.Tail(1))
			b.c.Start(n)
		}
		if st := b.awaitReadyOrFailed(n); st.Role == console.Failed {
			b.Logf("%s has failed: %s", n.Name, st.Reason)
			if b.rng.IntN(2) == 0 {
				b.check(n.Kill())
				b.c.Start(n)
			} else {
				b.powerCut(n)
			}
		}
	}
}
