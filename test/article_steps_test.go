package test

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/load"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/zookeeper"
)

// TestArticle follows the reference article step by step with a real ZooKeeper. It starts
// the cluster, checks the log lines of master and slaves, stops the master, stops a second node,
// and restarts both.
func TestArticle(t *testing.T) {
	t.Parallel()
	ctx := timeout(t, 5*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 3, LongTimeouts: true, Zk: zookeeper.New(t, zookeeper.Options{Servers: shortOrLong(1, 3)}).Connect()})
	c.Start()
	master := c.Master(ctx)
	wait := func(n *proc.Node, mark int, text string) {
		t.Helper()
		if _, err := n.Log.Wait(ctx, mark, text); err != nil {
			t.Fatalf("%s: %v", n.Name, err)
		}
	}
	wait(master, 0, "| INFO  | Promoted to master | org.apache.activemq.leveldb.replicated.MasterElector |")
	wait(master, 0, "| INFO  | Master started: tcp://"+master.Link+" | org.apache.activemq.leveldb.replicated.MasterElector |")
	wait(master, 0, "| INFO  | Slave has connected: ")
	wait(master, 0, "| INFO  | Slave has now caught up: ")
	for _, slave := range c.Others(master) {
		wait(slave, 0, "| INFO  | Slave started | org.apache.activemq.leveldb.replicated.MasterElector |")
		wait(slave, 0, "| INFO  | Attached | org.apache.activemq.leveldb.replicated.SlaveLevelDBStore |")
		wantRefused(t, slave)
	}

	run := startPaced(ctx, c, load.Plan{Queues: []string{"/queue/article"},
		Producers: 1, Window: 10, Size: 100})
	defer run.Stop()
	waitConfirmed(ctx, t, run, 200)

	// Stop the master. Another node is elected.
	marks := logMarks(c.Others(master))
	if err := master.Stop(ctx); err != nil {
		t.Fatalf("stop the master: %v", err)
	}
	next := waitPromoted(ctx, t, marks)
	wait(next, marks[next], "Master started: tcp://"+next.Link)
	waitConfirmed(ctx, t, run, 200)

	// Stop a second node. No node serves clients, and no message is lost.
	last := c.Others(next)
	third := last[0]
	if third == master {
		third = last[1]
	}
	at := next.Log.Mark()
	if err := third.Stop(ctx); err != nil {
		t.Fatalf("stop the slave: %v", err)
	}
	wait(next, at, "Not enough cluster members connected to elect a master.")
	wait(next, at, "Demoted to slave")
	wait(next, at, "Connector stomp stopped")
	wait(next, at, "Master stopped")
	wantRefused(t, next)

	// Start one node, which restores service. The last node then attaches and receives only the
	// entries that it missed.
	c.Start(third)
	c.Master(ctx)
	waitConfirmed(ctx, t, run, 200)
	at = master.Log.Mark()
	c.Start(master)
	wait(master, at, "Slave started")
	wait(master, at, "Slave requested: ")
	wait(master, at, "Attached")
	if line := master.Log.Find(at, "Slave requested: MANIFEST"); line != "" {
		t.Errorf("a whole snapshot was fetched where the log suffices: %s", line)
	}

	run.StopProducers()
	run2 := drainOnly(ctx, t, c, run, "/queue/article")
	if err := run2.Drain(ctx); err != nil {
		t.Error(err)
	}
}

// drainOnly consumes the messages of an earlier run and records them in the history of that run.
func drainOnly(ctx context.Context, t *testing.T, c *proc.Cluster, run *load.Run, queue string) *load.Run {
	t.Helper()
	r := load.Consume(ctx, run.History, load.Plan{Addrs: c.Addrs(), Queues: []string{queue}, Consumers: 1, Prefetch: 100})
	t.Cleanup(r.Stop)
	return r
}

func logMarks(nodes []*proc.Node) map[*proc.Node]int {
	marks := map[*proc.Node]int{}
	for _, n := range nodes {
		marks[n] = n.Log.Mark()
	}
	return marks
}

func wantRefused(t *testing.T, n *proc.Node) {
	t.Helper()
	c, err := net.DialTimeout("tcp", n.Stomp, patience)
	if err == nil {
		c.Close()
		t.Errorf("%s accepts clients", n.Name)
	} else if !strings.Contains(err.Error(), "refused") {
		t.Errorf("%s: %v", n.Name, err)
	}
}

// TestEveryOrder stops and starts the three nodes in every order.
func TestEveryOrder(t *testing.T) {
	t.Parallel()
	forEachDriver(t, func(t *testing.T, setup proc.Setup) {
		ctx := timeout(t, 8*time.Minute)
		c := proc.New(t, setup)
		c.Start()
		c.Master(ctx)
		run := startPaced(ctx, c, load.Plan{Queues: []string{"/queue/order"},
			Producers: 1, Consumers: 1, Window: 10, Size: 100, Prefetch: 10})
		defer run.Stop()
		orders := [][3]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}}
		for i, stop := range orders {
			start := orders[(i*5+1)%len(orders)]
			waitConfirmed(ctx, t, run, 50)
			for _, k := range stop {
				if err := c.Nodes[k].Stop(ctx); err != nil {
					t.Fatalf("order %v: stop %s: %v", stop, c.Nodes[k].Name, err)
				}
			}
			for _, k := range start {
				c.Start(c.Nodes[k])
			}
			t.Logf("stopped %v, started %v", stop, start)
		}
		waitConfirmed(ctx, t, run, 50)
		drainAndCheck(ctx, t, run)
	})
}

// TestAllKilled kills all three nodes at once, under load, and restarts them.
func TestAllKilled(t *testing.T) {
	t.Parallel()
	forEachDriver(t, func(t *testing.T, setup proc.Setup) {
		ctx := timeout(t, 5*time.Minute)
		c := proc.New(t, setup)
		c.Start()
		c.Master(ctx)
		run := load.Start(ctx, load.Plan{Addrs: c.Addrs(), Queues: []string{"/queue/a", "/queue/b"},
			Producers: 2, Consumers: 2, Window: 50, Size: 300, Prefetch: 20})
		defer run.Stop()
		for i := range rounds(shortOrLong(1, 3)) {
			waitConfirmed(ctx, t, run, 300)
			for _, n := range c.Nodes {
				if err := n.Kill(); err != nil {
					t.Fatal(err)
				}
			}
			for k := range c.Nodes {
				c.Start(c.Nodes[(k+i)%3])
			}
		}
		waitConfirmed(ctx, t, run, 300)
		drainAndCheck(ctx, t, run)
	})
}
