package replica

import (
	"context"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// One or more slaves stay down under load until the other nodes have truncated the log entries that
// these slaves need. Faults then interrupt their catch-up: connections, slaves and masters fail at
// random, and disks are slow or nearly full. Soon after the faults end, all nodes must be up to
// date.
func TestRandomCatchUp(t *testing.T) {
	search(t, 1, 1, 3, randomCatchUp)
}

func randomCatchUp(t *testing.T, seed uint64, absences int) {
	c := newCluster(t, seed, 3+2*int(seed%2))
	defer c.closeAll()
	defer c.checkRestores()
	released := c.rng.IntN(2 * len(c.hosts)) // index of the host that loads snapshots in Restore; out of range if there is none
	delay := time.Duration(c.rng.Int64N(int64(20 * time.Second)))
	begun := new(atomic.Int32)
	for i, h := range c.hosts {
		h.tweak = func(cfg *Config) {
			cfg.Limits = Limits{SegmentBytes: 4 << 10, LogBytes: 12 << 10, CatchUpBytes: 256 << 10}
			cfg.FS = slowReads(cfg.FS, delay)
			slow := slowMachine{Machine: cfg.Machine, delay: delay, begun: begun}
			if cfg.Machine = slow; i != released {
				cfg.Machine = preparingMachine{slow}
			}
		}
	}
	c.bootstrap()
	c.leader()
	for _, a := range c.hosts {
		for _, b := range c.hosts {
			if a != b {
				c.net.Rate(a.name, b.name, 1<<20+c.rng.IntN(4<<20))
			}
		}
	}
	ctx, stop := context.WithCancel(t.Context())
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	load.Go(func() { c.trickle(ctx, rand.New(rand.NewPCG(seed, 7))) })
	for range absences {
		c.outage()
	}
	c.heal()
	began := time.Now()
	for _, h := range c.hosts {
		h.disk.slow.Store(0)
		h.mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 1 << 40})
		c.within(time.Minute+6*delay, h.name+" has caught up", func() bool { return h.node.Leased() || h.caughtUp() })
	}
	t.Logf("%d nodes, %d snapshots, converged %v after the faults ended", len(c.hosts), begun.Load(), time.Since(began).Round(time.Second))
	stop()
	load.Wait()
	c.converge()
}

// checkRestores fails the test if a node has restored a state other than the one that the master
// announced. A restart would hide that failure, or turn it into the loss of a voter.
func (c *cluster) checkRestores() {
	for _, h := range c.hosts {
		if h.lines.has(": state is at index") {
			c.t.Errorf("%s restored the files of another snapshot", h.name)
		}
	}
}

// trickle proposes 1 KB to the current leader at random intervals.
func (c *cluster) trickle(ctx context.Context, rng *rand.Rand) {
	for ctx.Err() == nil {
		<-time.After(time.Duration(rng.Int64N(int64(400 * time.Millisecond))))
		for _, h := range c.hosts {
			if n := h.live.Load(); n != nil && leads(n) {
				b := c.batch() + strings.Repeat(".", 1<<10)
				n.Propose([]byte(b), func(_ any, err error) { c.checker.outcome(b, err) })
				break
			}
		}
	}
}

// outage makes a minority fall behind, and injects faults while it catches up.
func (c *cluster) outage() {
	all := c.rng.Perm(len(c.hosts))
	for _, i := range all[:1+c.rng.IntN(len(all)/2)] {
		h := c.hosts[i]
		h.kill(c.rng.IntN(101))
		if c.rng.IntN(4) == 0 && (c.lost == nil || c.lost == h || c.isVoter(c.lost)) {
			c.lost = h
			h.wipe()
			c.wipes++
		}
	}
	<-time.After(checkpointIdle)
	c.sleepUpTo(30 * time.Second)
	for _, h := range c.hosts {
		if h.node == nil {
			h.mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: uint64(c.rng.Int64N(2 << 20))})
			h.start()
			h.disk.slow.Store(c.rng.Int64N(int64(50 * time.Millisecond)))
		}
	}
	for range 3 {
		h := c.hosts[c.rng.IntN(len(c.hosts))]
		if c.rng.IntN(2) == 0 {
			c.sleepUpTo(15 * time.Second)
		} else if f := c.fetching(); f != nil {
			h = f
			c.sleepUpTo(400 * time.Millisecond)
		}
		o := others(c, h)[c.rng.IntN(len(c.hosts)-1)]
		switch c.rng.IntN(6) {
		case 0, 1:
			c.net.Reset(h.name, o.name)
		case 2, 3:
			h.kill(c.rng.IntN(101))
			c.sleepUpTo(time.Second)
			h.start()
		case 4:
			go func() { _ = o.node.Resign(c.t.Context()) }()
		case 5:
			c.net.Cut(h.name, o.name, true)
			c.sleepUpTo(20 * time.Second)
			c.net.Cut(h.name, o.name, false)
		}
		h.mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 1 << 40})
	}
}

// fetching waits for a host that is receiving a snapshot. It returns nil after a timeout.
func (c *cluster) fetching() *host {
	for range 2000 {
		for _, h := range c.hosts {
			h.node.mu.Lock()
			is := h.node.mu.incoming.fetching
			h.node.mu.Unlock()
			if is {
				return h
			}
		}
		<-time.After(10 * time.Millisecond)
	}
	return nil
}

// sleepUpTo sleeps for a random time up to limit.
func (c *cluster) sleepUpTo(limit time.Duration) {
	<-time.After(time.Duration(c.rng.Int64N(int64(limit))))
}
