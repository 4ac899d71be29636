package test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// startOutdated starts three nodes of release 0.3, which cannot share a cluster with the current
// version, and fills their store.
func startOutdated(t *testing.T) (context.Context, *proc.Cluster, storedData) {
	binary := releasedBinary(t, "QUORATE_OUTDATED")
	ctx := timeout(t, 10*time.Minute)
	c := newClusterOf(t, binary, proc.Setup{Nodes: 3})
	c.Start()
	for _, n := range c.Nodes {
		waitVoter(ctx, t, c, n)
	}
	return ctx, c, fillStore(ctx, t, c)
}

// stopAndUpgrade stops the nodes, and gives them the current binary for their next start.
func stopAndUpgrade(ctx context.Context, t *testing.T, nodes ...*proc.Node) {
	t.Helper()
	for _, n := range nodes {
		if err := n.Stop(ctx); err != nil {
			t.Fatalf("%s: %v", n.Name, err)
		}
		n.Binary = currentBinary
	}
}

// TestUpgradeRefusesOutdatedNodes begins a rolling upgrade that skips release 0.4. The upgraded node
// and the other nodes must log what to do, and the other nodes must continue to serve.
func TestUpgradeRefusesOutdatedNodes(t *testing.T) {
	const step = "upgrade all nodes to release 0.4 first, or stop all nodes and upgrade them together"
	ctx, c, stored := startOutdated(t)
	master := c.Master(ctx)
	upgraded := c.Others(master)[0]
	stopAndUpgrade(ctx, t, upgraded)
	mark := upgraded.Log.Mark()
	c.Start(upgraded)
	for _, n := range c.Nodes {
		if _, err := n.Log.Wait(ctx, 0, step); err != nil {
			t.Fatalf("%s does not log the upgrade step: %v", n.Name, err)
		}
	}
	if line := upgraded.Log.Find(mark, step); !strings.Contains(line, "| ERROR |") {
		t.Errorf("the upgraded node logs no error, but: %s", line)
	}
	stored.check(ctx, t, c)
	if st := statusOf(ctx, t, upgraded); st.Ready {
		t.Errorf("the upgraded node is ready in a cluster of release 0.3: %+v", st)
	}
}

// TestUpgradeOutdatedClusterAtOnce stops all nodes of release 0.3 and upgrades them together.
func TestUpgradeOutdatedClusterAtOnce(t *testing.T) {
	ctx, c, stored := startOutdated(t)
	stopAndUpgrade(ctx, t, c.Nodes...)
	startComplete(ctx, t, c)
	for _, n := range c.Nodes {
		handOverTo(ctx, t, c, n)
		stored.check(ctx, t, c)
	}
	if level := loggedLevel(ctx, t, c); level < releasedLevel {
		t.Errorf("the upgraded cluster has format level %d, want at least %d", level, releasedLevel)
	}
}
