package test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/proc"
)

const upgradeStep = "upgrade all nodes to release 0.5 first, or stop all nodes and upgrade them together"

// startOutdated starts three nodes of release 0.4, which cannot share a cluster with the current
// version, and fills their store.
func startOutdated(t *testing.T, setup proc.Setup) (context.Context, *proc.Cluster, storedData) {
	binary := releasedBinary(t, "QUORATE_OUTDATED")
	ctx := timeout(t, 10*time.Minute)
	c := newClusterOf(t, binary, setup)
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

// awaitLogged waits until each of the nodes has logged a text.
func awaitLogged(ctx context.Context, t *testing.T, text string, nodes ...*proc.Node) {
	t.Helper()
	for _, n := range nodes {
		if _, err := n.Log.Wait(ctx, 0, text); err != nil {
			t.Fatalf("%s does not log %q: %v", n.Name, text, err)
		}
	}
}

// TestUpgradeRefusesOutdatedNodes begins a rolling upgrade that skips release 0.5. The upgraded node
// and the other nodes must report what to do, and the other nodes must continue to serve.
func TestUpgradeRefusesOutdatedNodes(t *testing.T) {
	for name, secure := range map[string]bool{"without certificates": false, "with certificates": true} {
		t.Run(name, func(t *testing.T) {
			ctx, c, stored := startOutdated(t, proc.Setup{Nodes: 3, Secure: secure})
			upgraded := c.Others(c.Master(ctx))[0]
			stopAndUpgrade(ctx, t, upgraded)
			c.Start(upgraded)
			awaitLogged(ctx, t, upgradeStep, c.Nodes...)
			awaitLogged(ctx, t, "| ERROR | Refusing a node that runs too old a release: "+upgradeStep, upgraded)
			awaitStatus(ctx, t, upgraded, "the status names the upgrade step", func(st console.Status) bool {
				return !st.Ready && strings.Contains(fmt.Sprint(st.Notes), upgradeStep)
			})
			stored.check(ctx, t, c)
		})
	}
}

// TestUpgradeOutdatedClusterAtOnce stops all nodes of release 0.4 and upgrades them together.
func TestUpgradeOutdatedClusterAtOnce(t *testing.T) {
	ctx, c, stored := startOutdated(t, proc.Setup{Nodes: 3})
	stopAndUpgrade(ctx, t, c.Nodes...)
	startComplete(ctx, t, c)
	for _, n := range c.Nodes {
		handOverTo(ctx, t, c, n)
		stored.check(ctx, t, c)
	}
	wantUpgraded(ctx, t, c)
}

// TestUpgradeWithOutdatedMemberDown upgrades a cluster of the last release that has neither raised its format level nor
// pinned its keys, because a member of release 0.4 is down. That member is refused until it is upgraded too.
func TestUpgradeWithOutdatedMemberDown(t *testing.T) {
	released := lastRelease(t)
	ctx, c, stored := startOutdated(t, proc.Setup{Nodes: 3})
	absent, others := c.Nodes[0], c.Nodes[1:]
	kill(t, absent)
	for _, binary := range []string{released, currentBinary} {
		for _, n := range others {
			stopAndUpgrade(ctx, t, n)
			n.Binary = binary
			c.Start(n)
			handOverTo(ctx, t, c, n)
			stored.check(ctx, t, c)
		}
	}
	c.Start(absent)
	awaitLogged(ctx, t, upgradeStep, c.Nodes...)
	stopAndUpgrade(ctx, t, absent)
	restart(ctx, c, absent)
	handOverTo(ctx, t, c, absent)
	stored.check(ctx, t, c)
	wantUpgraded(ctx, t, c)
}
