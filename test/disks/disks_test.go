// Package disks injects disk, clock and power faults and damaged files into clusters of real
// processes under load, and checks the history that the clients observed.
package disks

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/load"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// waitTimeout limits each wait for an expected event.
const waitTimeout = 4 * time.Minute

// A bench is a cluster of fault-injection builds together with its client load.
type bench struct {
	testing.TB
	ctx   context.Context
	c     *proc.Cluster
	rng   *rand.Rand
	loads []*load.Run

	patience time.Duration // limits each wait
}

// newBench starts a cluster and puts it under load.
func newBench(t testing.TB, limit time.Duration, seed uint64) *bench {
	b := newIdle(t, limit, seed)
	b.awaitAllReady() // a node that is not attached yet has nothing to write, and cannot take over
	b.load()
	return b
}

// newIdle starts a cluster without load and does not wait for a master. With an odd seed, the nodes
// retain so little log that slaves often need snapshots.
func newIdle(t testing.TB, limit time.Duration, seed uint64) *bench {
	setup := proc.Setup{Nodes: 3, Lab: true}
	if seed%2 != 0 {
		setup.Extra = `generationSize="4mb" logSize="4mb" logLimit="16mb"`
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	t.Cleanup(cancel)
	b := &bench{TB: t, ctx: ctx, c: proc.New(t, setup), rng: rand.New(rand.NewPCG(seed, 1)), patience: waitTimeout}
	b.c.Start()
	return b
}

func (b *bench) load() {
	start := func(p load.Plan) {
		p.Addrs, p.Prefetch = b.c.Addrs(), 50
		p.Burst = true
		if os.Getenv("QUORATE_DISKS") != "" { // the long run has the machine to itself
			p.Rate = 0
		}
		r := load.Start(b.ctx, p)
		b.Cleanup(r.Stop)
		b.loads = append(b.loads, r)
	}
	start(load.Plan{Queues: []string{"/queue/a", "/queue/b"}, Producers: 2, Consumers: 2, Window: 20, Size: 300, Rate: 400, Name: "plain"})
	start(load.Plan{Queues: []string{"/queue/tx"}, Producers: 1, Consumers: 1, Window: 4, Size: 2000, Tx: 5, Rate: 100, Name: "tx"})
	start(load.Plan{Queues: []string{"/queue/big"}, Producers: 1, Consumers: 1, Window: 2, Size: 400 << 10, Rate: 6, Name: "big"})
}

func (b *bench) check(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// confirm waits until n more sends are confirmed.
func (b *bench) confirm(n int) {
	b.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, b.patience)
	defer cancel()
	h := b.loads[0].History
	_, before, _ := h.Counts()
	for {
		changed := h.Changed()
		if _, now, _ := h.Counts(); now >= before+n {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			b.Fatalf("sends are no longer confirmed: %v", ctx.Err())
		}
	}
}

// randomWait sleeps for a random time up to d.
func (b *bench) randomWait(d time.Duration) {
	select {
	case <-time.After(time.Duration(b.rng.Int64N(int64(d)))):
	case <-b.ctx.Done():
		b.Fatal(b.ctx.Err())
	}
}

// status queries a node through its admin socket.
func (b *bench) status(n *proc.Node) (console.Status, error) {
	ctx, cancel := context.WithTimeout(b.ctx, 5*time.Second)
	defer cancel()
	return console.NewClient(n.Dir + "/quorate.sock").Status(ctx)
}

// until polls a condition, because a node has no notification for changes of its state.
func (b *bench) until(condition string, done func() bool) {
	b.Helper()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	ctx, cancel := context.WithTimeout(b.ctx, b.patience)
	defer cancel()
	for !done() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			var all []string
			for _, n := range b.c.Nodes {
				st, err := b.status(n)
				all = append(all, fmt.Sprintf("%s: %s %v %s %v %v", n.Name, st.Role, st.Ready, st.Reason, st.Notes, err))
			}
			b.Fatalf("timed out after %v waiting until %s\n%s", b.patience, condition, strings.Join(all, "\n"))
		}
	}
}

// awaitReadyOrFailed waits until a node is a ready master or slave, or reports that it has failed.
func (b *bench) awaitReadyOrFailed(n *proc.Node) (st console.Status) {
	b.Helper()
	b.until(n.Name+" is ready or has failed", func() bool {
		var err error
		st, err = b.status(n)
		return err == nil && (st.Ready || st.Role == console.Failed)
	})
	return st
}

// awaitAllReady waits until every node is ready.
func (b *bench) awaitAllReady() {
	b.Helper()
	for _, n := range b.c.Nodes {
		b.until(n.Name+" is ready", func() bool {
			st, err := b.status(n)
			return err == nil && st.Ready
		})
	}
}

// checkHistory stops the load and checks the history that the clients observed.
func (b *bench) checkHistory() {
	b.Helper()
	for _, r := range b.loads {
		r.StopProducers()
	}
	ctx, cancel := context.WithTimeout(b.ctx, b.patience)
	defer cancel()
	for _, r := range b.loads {
		if err := r.Drain(ctx); err != nil {
			b.Error(err)
		}
	}
	for _, r := range b.loads {
		r.Stop()
		for _, bad := range r.History.Check(true) {
			b.Error(bad)
		}
		sent, confirmed, received := r.History.Counts()
		b.Logf("%d sent, %d confirmed, %d received", sent, confirmed, received)
	}
}

func names(nodes []*proc.Node) string {
	s := ""
	for _, n := range nodes {
		s += fmt.Sprint(" ", n.Name)
	}
	return s
}
