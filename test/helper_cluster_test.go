package test

import (
	"cmp"
	"context"
	"path/filepath"
	"testing"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/load"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// startComplete starts all nodes and returns the master. It waits until every node is a voter, so
// that the cluster survives the loss of any node.
func startComplete(ctx context.Context, t *testing.T, c *proc.Cluster) *proc.Node {
	t.Helper()
	c.Start()
	waitAllReady(ctx, t, c)
	return c.Master(ctx)
}

// startInMemory is like startComplete, but keeps the stores in memory if the user may mount a tmpfs.
// A disk that other tests saturate would be a valid reason to change the master.
func startInMemory(ctx context.Context, t *testing.T, c *proc.Cluster) {
	t.Helper()
	for _, n := range c.Nodes {
		if err := mountTmpfs(t, n, 512); err != nil {
			t.Logf("%s uses the disk: %v", n.Name, err)
		}
	}
	startComplete(ctx, t, c)
}

// replace stops a node, waits for a master among the other nodes, and restarts the node with the
// given binary. An empty name selects the current one.
func replace(ctx context.Context, t *testing.T, c *proc.Cluster, n *proc.Node, binary string) {
	t.Helper()
	if err := n.Stop(ctx); err != nil {
		t.Fatalf("%s: %v", n.Name, err)
	}
	c.Master(ctx)
	n.Binary = binary
	restart(ctx, c, n)
	waitVoter(ctx, t, c, n)
}

// startPaced starts a load that leaves processor time for the other tests.
func startPaced(ctx context.Context, c *proc.Cluster, p load.Plan) *load.Run {
	p.Addrs, p.NoHeartBeats = c.Addrs(), c.Nodes[0].LongTimeouts
	p.Rate, p.Burst = cmp.Or(p.Rate, float64(shortOrLong(400, 2000))), true
	return load.Start(ctx, p)
}

// statusOf returns the status of a running node. Unlike Node.Status, it waits as long as ctx allows.
func statusOf(ctx context.Context, t *testing.T, n *proc.Node) console.Status {
	t.Helper()
	st, err := socketOf(n).Status(ctx)
	if err != nil {
		t.Fatalf("the status of %s: %v", n.Name, err)
	}
	return st
}

func socketOf(n *proc.Node) *console.Client {
	return console.NewClient(filepath.Join(n.Dir, "quorate.sock"))
}
