package test

import (
	"cmp"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/hosts"
	"github.com/quorate/quorate/internal/testkit/load"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/zookeeper"
)

// zookeeperOutage returns how long ZooKeeper stays down: longer than any session timeout, and a
// minute in long runs.
func zookeeperOutage() time.Duration {
	if rounds(0) > 10 {
		return time.Minute
	}
	return 12 * time.Second
}

// TestZooKeeperAway stops the whole ensemble under load. Confirmations must continue without
// interruption. The master is then killed while ZooKeeper is still down, and a new master must be
// elected anyway. Finally ZooKeeper is restarted and all nodes rejoin it.
func TestZooKeeperAway(t *testing.T) {
	t.Parallel()
	ctx := timeout(t, 15*time.Minute)
	zk := zookeeper.New(t, zookeeper.Options{Servers: shortOrLong(1, 3)})
	c := proc.New(t, proc.Setup{Nodes: 3, Zk: zk.Connect()})
	startInMemory(ctx, t, c)
	run := startPaced(ctx, c, load.Plan{Queues: []string{"/queue/a", "/queue/b"},
		Producers: 2, Consumers: 2, Rate: 100, Window: 10, Size: 256, Prefetch: 50})
	defer run.Stop()
	waitConfirmed(ctx, t, run, 50)
	master := wantSameMaster(ctx, t, c, run, "without ZooKeeper", func(*proc.Node) {
		zk.StopAll()
		runUntil(ctx, t, run, time.Now().Add(zookeeperOutage()))
	})
	marks := logMarks(c.Others(master))
	from := time.Now()
	kill(t, master)
	waitPromoted(ctx, t, marks)
	waitConfirmed(ctx, t, run, 50)
	t.Logf("the master killed without ZooKeeper: gap %v", run.History.Gap(from, time.Now()))
	at := master.Log.Mark()
	c.Start(master) // the node finds its peers from its cached addresses
	c.Attached(ctx, master, at)
	wantSameMaster(ctx, t, c, run, "the return of ZooKeeper", func(*proc.Node) {
		zk.StartAll()
		runUntil(ctx, t, run, time.Now().Add(6*time.Second))
	})
	drainAndCheck(ctx, t, run)
}

// TestCutFromZooKeeper partitions the master, and separately both slaves, from ZooKeeper for longer
// than their session timeout. The replication connections stay up. Confirmations must continue
// without interruption [M1].
func TestCutFromZooKeeper(t *testing.T) {
	t.Parallel()
	net := hosts.New(t, 6)
	ctx := timeout(t, 15*time.Minute)
	zk := zookeeper.New(t, zookeeper.Options{Hosts: net.Hosts[3:], TickTime: 500 * time.Millisecond})
	c := proc.New(t, proc.Setup{Nodes: 3, Zk: zk.Connect(), Hosts: net.Hosts})
	startInMemory(ctx, t, c)
	run := startPaced(ctx, c, load.Plan{Queues: []string{"/queue/a"},
		Producers: 1, Consumers: 1, Rate: 100, Window: 10, Size: 256, Prefetch: 50})
	defer run.Stop()
	waitConfirmed(ctx, t, run, 50)
	for who, slaves := range map[string]bool{"the master": false, "the slaves": true} {
		wantSameMaster(ctx, t, c, run, who+" without ZooKeeper", func(master *proc.Node) {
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
	wantSameMaster(ctx, t, c, run, "the expiry of the master's session", func(master *proc.Node) {
		eventually(ctx, t, "the master has a session that can be expired", func() error {
			ended, err := zk.Expire(net.Hosts[hostIndexes(c, master)[0]].IP)
			if ended > 0 {
				return nil
			}
			return cmp.Or(err, errors.New("no server lists a session"))
		})
		runUntil(ctx, t, run, time.Now().Add(4*time.Second))
	})
	drainAndCheck(ctx, t, run)
}

// TestReplaceEveryNode deletes the data directory of each node in turn and waits for the node to
// rejoin. In the end no node has the disk that the messages were first written to, but no message
// may be lost.
func TestReplaceEveryNode(t *testing.T) {
	t.Parallel()
	ctx := timeout(t, 4*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 3, LongTimeouts: true})
	startComplete(ctx, t, c)
	run := startPaced(ctx, c, load.Plan{Queues: []string{"/queue/kept"}, Producers: 1, Window: 20, Size: 512})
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
