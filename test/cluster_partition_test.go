package test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/hosts"
	"github.com/quorate/quorate/internal/testkit/load"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestCutMaster partitions the master from both slaves, but not from its clients. The master must
// stop serving, another node must take over, and no message may be lost.
func TestCutMaster(t *testing.T) {
	t.Parallel()
	net := hosts.New(t, 3)
	ctx := timeout(t, 5*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 3, Hosts: net.Hosts})
	startComplete(ctx, t, c)
	run := startPaced(ctx, c, load.Plan{Queues: []string{"/queue/a", "/queue/b"},
		Producers: 2, Consumers: 2, Window: 20, Size: 256, Prefetch: 50})
	defer run.Stop()
	var gaps []time.Duration
	for range rounds(shortOrLong(1, 3)) {
		waitConfirmed(ctx, t, run, 300)
		master := c.Master(ctx)
		marks := logMarks(c.Others(master))
		at := master.Log.Mark()
		cut := time.Now()
		fault := must(net.Partition(hostIndexes(c, master), hostIndexes(c, c.Others(master)...)))(t)
		waitPromoted(ctx, t, marks)
		waitConfirmed(ctx, t, run, 300)
		gaps = append(gaps, run.History.Gap(cut, time.Now()))
		if _, err := master.Log.Wait(ctx, at, "Master stopped"); err != nil {
			t.Fatalf("the old master: %v", err)
		}
		at = master.Log.Mark()
		heal(t, fault)
		c.Attached(ctx, master, at)
	}
	drainAndCheck(ctx, t, run)
	reportGaps(t, "master cut off", gaps)
}

// TestCutSlave partitions one slave from the other nodes. Confirmations must continue without
// interruption, and the slave must catch up afterwards.
func TestCutSlave(t *testing.T) {
	t.Parallel()
	net := hosts.New(t, 3)
	ctx := timeout(t, 15*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 3, Hosts: net.Hosts})
	startInMemory(ctx, t, c)
	run := startPaced(ctx, c, load.Plan{Queues: []string{"/queue/a"},
		Producers: 1, Consumers: 1, Window: 20, Size: 256, Prefetch: 50})
	defer run.Stop()
	waitConfirmed(ctx, t, run, 300)
	wantSameMaster(ctx, t, c, run, "a temporary partition of a slave", func(master *proc.Node) {
		slave, mark := c.Others(master)[0], master.Log.Mark()
		fault := must(net.Partition(hostIndexes(c, slave), hostIndexes(c, c.Others(slave)...)))(t)
		if _, err := master.Log.Wait(ctx, mark, "Slave has disconnected: "); err != nil {
			t.Fatal(err)
		}
		waitConfirmed(ctx, t, run, 300)
		at := slave.Log.Mark()
		heal(t, fault)
		c.Attached(ctx, slave, at)
		waitConfirmed(ctx, t, run, 300)
	})
	drainAndCheck(ctx, t, run)
}

// TestSilentDeath kills the master while the network drops the packets that would close its
// connections, so slaves and clients are left with half-open connections. Timeouts alone must
// trigger the failover, and the restarted process must not be mistaken for the old one.
func TestSilentDeath(t *testing.T) {
	t.Parallel()
	net := hosts.New(t, 3)
	ctx := timeout(t, 3*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 3, Hosts: net.Hosts})
	master := startComplete(ctx, t, c)
	run := startPaced(ctx, c, load.Plan{Queues: []string{"/queue/a"},
		Producers: 1, Consumers: 1, Window: 20, Size: 256, Prefetch: 50})
	defer run.Stop()
	waitConfirmed(ctx, t, run, 300)
	marks, at := logMarks(c.Others(master)), master.Log.Mark()
	fault := must(net.HalfOpen(hostIndexes(c, master)[0]))(t)
	killed := time.Now()
	kill(t, master)
	waitPromoted(ctx, t, marks)
	c.Start(master)
	c.Attached(ctx, master, at)
	waitConfirmed(ctx, t, run, 300)
	t.Logf("gap %v", run.History.Gap(killed, time.Now()))
	heal(t, fault)
	waitConfirmed(ctx, t, run, 300)
	drainAndCheck(ctx, t, run)
}

// hostIndexes returns the indexes of the hosts on which the nodes run.
func hostIndexes(c *proc.Cluster, nodes ...*proc.Node) []int {
	var list []int
	for _, n := range nodes {
		list = append(list, slices.Index(c.Nodes, n))
	}
	return list
}

// must wraps the result of injecting a network fault. It skips the test if the machine does not
// support the fault, and fails the test on any other error.
func must(f *hosts.Fault, err error) func(*testing.T) *hosts.Fault {
	return func(t *testing.T) *hosts.Fault {
		t.Helper()
		if errors.Is(err, hosts.ErrNoLines) {
			t.Skip(err)
		}
		if err != nil {
			t.Fatal(err)
		}
		return f
	}
}

func heal(t *testing.T, f *hosts.Fault) {
	t.Helper()
	if err := f.Heal(); err != nil {
		t.Fatal(err)
	}
}
