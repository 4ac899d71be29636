package test

import (
	"os"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/hosts"
	"github.com/quorate/quorate/internal/testkit/load"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/zookeeper"
)

// away is how long ZooKeeper is gone: longer than every session; a minute where
// somebody wants figures.
func zookeeperOutage() time.Duration {
	if rounds(0) > 10 {
		return time.Minute
	}
	return 12 * time.Second
}

// TestZooKeeperAway stops the whole ensemble under load. Not one confirmation
// may be missed. With ZooKeeper still away the master is killed: there is a new
// one all the same. Back again, all rejoin.
func TestZooKeeperAway(t *testing.T) {
	ctx := timeout(t, 15*time.Minute)
	zk := ensemble(t)
	c := proc.New(t, proc.Setup{Nodes: 3, Zk: zk.Connect()})
	c.Start()
	c.Master(ctx)
	run := load.Start(ctx, load.Plan{Addrs: c.Addrs(), Queues: []string{"/queue/a", "/queue/b"},
		Producers: 2, Consumers: 2, Window: 10, Size: 256, Prefetch: 50})
	defer run.Stop()
	waitConfirmed(ctx, t, run, 300)
	master := undisturbed(ctx, t, c, run, "without ZooKeeper", func(*proc.Node) {
		zk.StartAll() // if this is not the first time
		zk.StopAll()
		runUntil(ctx, t, run, time.Now().Add(zookeeperOutage()))
	})
	marks := logMarks(c.Others(master))
	from := time.Now()
	kill(t, master)
	waitPromoted(ctx, t, marks)
	waitConfirmed(ctx, t, run, 300)
	t.Logf("the master killed without ZooKeeper: gap %v", run.History.Gap(from, time.Now()))
	at := master.Log.Mark()
	c.Start(master) // it knows the others by what it remembers
	c.Attached(ctx, master, at)
	undisturbed(ctx, t, c, run, "the return of ZooKeeper", func(*proc.Node) {
		zk.StopAll() // if this is not the first time
		zk.StartAll()
		runUntil(ctx, t, run, time.Now().Add(6*time.Second))
	})
	drainAndCheck(ctx, t, run)
}

// TestCutFromZooKeeper cuts first the master and then both slaves off from
// ZooKeeper, for longer than their sessions; the links of the nodes stay. Not one
// confirmation may be missed [M1].
func TestCutFromZooKeeper(t *testing.T) {
	net := hosts.New(t, 6)
	ctx := timeout(t, 15*time.Minute)
	zk := zookeeper.New(t, zookeeper.Options{Hosts: net.Hosts[3:], TickTime: 500 * time.Millisecond})
	c := proc.New(t, proc.Setup{Nodes: 3, Zk: zk.Connect(), Hosts: net.Hosts})
	c.Start()
	c.Master(ctx)
	run := load.Start(ctx, load.Plan{Addrs: c.Addrs(), Queues: []string{"/queue/a"},
		Producers: 1, Consumers: 1, Window: 10, Size: 256, Prefetch: 50})
	defer run.Stop()
	waitConfirmed(ctx, t, run, 300)
	for who, slaves := range map[string]bool{"the master": false, "the slaves": true} {
		undisturbed(ctx, t, c, run, who+" without ZooKeeper", func(master *proc.Node) {
			nodes := []*proc.Node{master}
			if slaves {
				nodes = c.Others(master)
			}
			fault := must(net.Partition(hostIndexes(c, nodes...), []int{3, 4, 5}))(t)
			runUntil(ctx, t, run, time.Now().Add(zookeeperOutage()/2))
			heal(t, fault)
			runUntil(ctx, t, run, time.Now().Add(3*time.Second))
		})
	}
	undisturbed(ctx, t, c, run, "the end of the master's session", func(master *proc.Node) {
		for ended := 0; ended == 0; { // it may have none at this moment, or be moving to another server
			var err error
			if ended, err = zk.Expire(net.Hosts[hostIndexes(c, master)[0]].IP); ctx.Err() != nil {
				t.Fatalf("no session of the master ends: %v", err)
			}
		}
		runUntil(ctx, t, run, time.Now().Add(4*time.Second))
	})
	drainAndCheck(ctx, t, run)
}

// TestReplaceEveryNode deletes the directory of every node in turn, each time
// with the cluster whole: in the end nobody has the disk that the messages were
// first written to, and all of them are there.
func TestReplaceEveryNode(t *testing.T) {
	ctx := timeout(t, 4*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 3})
	c.Start()
	c.Master(ctx)
	run := load.Start(ctx, load.Plan{Addrs: c.Addrs(), Queues: []string{"/queue/kept"}, Producers: 1, Window: 20, Size: 512})
	defer run.Stop()
	waitConfirmed(ctx, t, run, 500)
	for _, n := range c.Nodes {
		at := n.Log.Mark()
		kill(t, n)
		if err := os.RemoveAll(n.Dir); err != nil {
			t.Fatal(err)
		}
		c.Start(n)
		c.Attached(ctx, n, at)
		waitVoter(ctx, t, c, n)
		waitConfirmed(ctx, t, run, 100)
	}
	run.StopProducers()
	late := load.Consume(ctx, run.History, load.Plan{Addrs: c.Addrs(), Queues: []string{"/queue/kept"}, Consumers: 1, Prefetch: 100, Name: "late"})
	defer late.Stop()
	drainAndCheck(ctx, t, run)
}
