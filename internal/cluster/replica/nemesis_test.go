package replica

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// TestNemesis injects faults while proposers run. It kills and restarts nodes with partial loss of
// unflushed data, stalls and breaks connections, makes disks fail and hang, and wipes nodes. Every
// confirmed batch must be applied once on every node, and no refused batch anywhere. All machines
// must be equal at equal indexes, and two nodes must never hold the lease at the same time.
func TestNemesis(t *testing.T) {
	search(t, 2, 15, 75, nemesis)
}

func nemesis(t *testing.T, seed uint64, steps int) {
	size := 3 + 2*int(seed%2)
	c := newCluster(t, seed, size)
	defer c.closeAll()
	for i, h := range c.hosts { // small limits, so that the log is truncated and snapshots are sent
		h.tweak = func(cfg *Config) {
			cfg.Limits = Limits{SegmentBytes: 16 << 10, LogBytes: 48 << 10, CatchUpBytes: 256 << 10}
			slow := slowMachine{Machine: cfg.Machine, delay: time.Duration(c.rng.Int64N(int64(3 * time.Second))), begun: new(atomic.Int32)}
			if cfg.Machine = slow; i > 0 { // the first host loads snapshots in Restore
				cfg.Machine = preparingMachine{slow}
			}
		}
	}
	c.bootstrap()
	for _, h := range c.hosts {
		h.disk.slow.Store(c.rng.Int64N(int64(3 * time.Millisecond)))
	}
	c.leader()
	ctx, stop := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	for w := range 3 {
		rng := rand.New(rand.NewPCG(seed, uint64(100+w)))
		wg.Go(func() { c.work(ctx, fmt.Sprintf("w%d", w), rng) })
	}
	wg.Go(func() { c.watchLease(ctx) })
	for range steps {
		c.injectFault()
		<-time.After(time.Duration(c.rng.Int64N(int64(1500 * time.Millisecond))))
		if len(c.checker.violations) > 0 {
			break
		}
	}
	c.heal()
	c.leader()
	<-time.After(time.Second)
	stop()
	wg.Wait()
	c.converge()
	c.checker.mu.Lock()
	defer c.checker.mu.Unlock()
	snapshots := 0
	for _, h := range c.hosts {
		snapshots += h.lines.count("Slave requested: STATE")
	}
	t.Logf("%d nodes, %d confirmed, %d refused, %d entries, %d snapshots, %d disks lost", size, len(c.checker.acked), len(c.checker.refused), len(c.checker.sums), snapshots, c.wipes)
	if len(c.checker.acked) == 0 {
		t.Error("nothing was confirmed")
	}
}

// work proposes batches to every node that considers itself leader.
func (c *cluster) work(ctx context.Context, name string, rng *rand.Rand) {
	for i := 0; ctx.Err() == nil; i++ {
		<-time.After(time.Duration(rng.Int64N(int64(80 * time.Millisecond)))) // limit the load: the toy rewrites its state file often
		for _, h := range c.hosts {
			n := h.live.Load()
			if n == nil || !leads(n) {
				continue
			}
			for k := range 1 + rng.IntN(4) {
				b := fmt.Sprintf("%s-%d-%s-%d", name, i, h.name, k)
				n.Propose([]byte(b), func(_ any, err error) { c.checker.outcome(b, err) })
			}
		}
	}
}

// watchLease reports a violation if two nodes hold the lease.
func (c *cluster) watchLease(ctx context.Context) {
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	serving := make([]string, 0, len(c.hosts))
	for ctx.Err() == nil {
		<-tick.C
		serving = serving[:0]
		for _, h := range c.hosts {
			if n := h.live.Load(); n != nil && n.Leased() {
				serving = append(serving, h.name)
			}
		}
		if len(serving) > 1 {
			c.checker.violation("two masters: %v", serving)
			return
		}
	}
}

// injectFault injects or repairs one random fault. At most one disk is lost at a time.
func (c *cluster) injectFault() {
	h := c.hosts[c.rng.IntN(len(c.hosts))]
	o := others(c, h)[c.rng.IntN(len(c.hosts)-1)]
	switch c.rng.IntN(12) {
	case 0, 1:
		h.kill(c.rng.IntN(101))
	case 2:
		h.close()
	case 3, 4, 5:
		if h.node == nil {
			h.start()
		}
	case 6:
		c.net.Cut(h.name, o.name, true)
	case 7:
		c.net.Hold(h.name, o.name, true)
	case 8:
		c.net.Reset(h.name, o.name)
		for _, p := range c.hosts {
			c.net.Cut(p.name, o.name, false)
			c.net.Cut(p.name, h.name, false)
		}
	case 9:
		if h.node != nil {
			h.disk.mode.Store(int32(1 + c.rng.IntN(2)))
			<-time.After(time.Duration(c.rng.Int64N(int64(12 * time.Second))))
			h.kill(c.rng.IntN(101))
		}
	case 10, 11:
		if c.lost != nil && !c.isVoter(c.lost) {
			return
		}
		c.lost = h
		h.kill(c.rng.IntN(101))
		if c.rng.IntN(2) == 0 {
			h.wipe()
		} else {
			_ = h.mem.RemoveAll("/node/log")
		}
		c.wipes++
		h.start()
	}
}

// isVoter reports whether a node that lost its disk is a full voter again. Only then may another node lose
// its disk. A node that has lost only its log keeps its identity, but is damaged until it has caught up.
func (c *cluster) isVoter(lost *host) bool {
	if lost.node == nil || lost.node.Status().Damage != "" {
		return false
	}
	id := uint64(lost.node.Status().ID)
	for _, h := range c.hosts {
		if h.node == nil || !h.node.Leased() {
			continue
		}
		if s := h.node.Table().Member(id); s != nil && s.ID == id {
			return true
		}
	}
	return false
}

// heal repairs the network and restarts stopped and failed nodes.
func (c *cluster) heal() {
	for _, a := range c.hosts {
		for _, b := range c.hosts {
			c.net.Cut(a.name, b.name, false)
		}
	}
	for _, h := range c.hosts {
		if h.node != nil && h.node.Status().Failed != nil {
			h.kill(100)
		}
		if h.node == nil {
			h.start()
		}
	}
}
