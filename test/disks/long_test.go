package disks

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/seed"
)

// TestLong injects random disk, clock and power faults for the duration in QUORATE_DISKS. Each
// cluster runs for at most five minutes, and then its history is checked. QUORATE_SEED repeats the
// random choices of the first cluster, but not its timing.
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

// randomNodes returns between one and most nodes, chosen at random.
func (b *bench) randomNodes(most int) []*proc.Node {
	nodes := append([]*proc.Node(nil), b.c.Nodes...)
	b.rng.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	return nodes[:1+b.rng.IntN(most)]
}

// injectFault injects one random fault and leaves the cluster able to serve.
func (b *bench) injectFault() {
	switch b.rng.IntN(8) {
	case 0:
		b.powerCut(b.c.Master(b.ctx))
	case 1:
		b.powerCut(b.randomNodes(3)...)
	case 2: // repeated power cuts during startup
		nodes := b.randomNodes(3)
		for range 1 + b.rng.IntN(4) {
			b.powerCut(nodes...)
			b.randomWait(time.Second)
		}
	case 3: // a slow disk has more unflushed data to lose in a power cut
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

// injectDiskFault makes the disk of one node fail for a while, or the disks of all nodes hang
// briefly.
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

// restartFailed restarts the nodes that have failed or could not start, as an operator would.
func (b *bench) restartFailed() {
	for _, n := range b.c.Nodes {
		if !n.Running() {
			b.Logf("%s could not start: %s", n.Name, n.Log.Tail(1))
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
