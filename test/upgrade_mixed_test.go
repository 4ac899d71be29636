package test

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// The tests in this file need version 0.3 or later. Such a release shares edges, the handover,
// compressed messages, blob messages and retained segments with the current version.

// startMixed starts a cluster whose first node runs the earlier release.
func startMixed(ctx context.Context, t *testing.T, setup proc.Setup) (c *proc.Cluster, old, upgraded *proc.Node) {
	t.Helper()
	earlier := os.Getenv("QUORATE_RELEASED")
	if earlier == "" || releasedBefore03() {
		t.Skip("make suite NAME=upgrade runs this for version 0.3 and later")
	}
	c = proc.New(t, setup)
	c.Nodes[0].Binary = earlier
	c.Start()
	for _, n := range c.Nodes {
		waitVoter(ctx, t, c, n)
	}
	return c, c.Nodes[0], c.Nodes[1]
}

// handOverTo makes a node the master by a planned transfer.
func handOverTo(ctx context.Context, t *testing.T, from, to *proc.Node) {
	t.Helper()
	awaitStatus(ctx, t, to, "it is the master", func(st console.Status) bool {
		if st.Role != console.Master {
			_, _ = quorate(ctx, "cluster", "transfer", to.Link, "--data", from.Dir) // refused until the target has caught up
		}
		return st.Role == console.Master
	})
}

// Each version serves clients under a master of the other version, and then takes over its messages.
func TestUpgradeMixedTransfers(t *testing.T) {
	ctx := timeout(t, 10*time.Minute)
	c, master, slave := startMixed(ctx, t, proc.Setup{Nodes: 3, OpenWire: true, AllClients: true})
	handOverTo(ctx, t, c.Master(ctx), master)
	p := payloads{t: t, ctx: ctx, c: c}
	for range 2 {
		c.Accepting(ctx, c.Nodes...)
		p.must(send(slave.Stomp, "/queue/relayed", 0, 100, 10))
		p.sendCompressed("compressed")
		p.must(p.send(blobMessage("blob")))
		p.must(p.send(&openwire.Message{Kind: openwire.TypeTextMessage, Destination: queueNamed("non-persistent"), Content: openwire.AppendText(nil, []byte(payloadText))}))

		handOverTo(ctx, t, master, slave)
		master, slave = slave, master
		c.Accepting(ctx, c.Nodes...)
		p.must(receive(slave.Stomp, "/queue/relayed", 0, 100))
		p.wantText("compressed", true)
		p.wantBlob("blob")
		p.wantText("non-persistent", false)
	}
}

// Each version opens the segments that the other version has retained.
func TestUpgradeMixedRetainedLog(t *testing.T) {
	ctx := timeout(t, 10*time.Minute)
	c, old, upgraded := startMixed(ctx, t, proc.Setup{Nodes: 3, Extra: burstSizes})
	b := &bursts{t: t, ctx: ctx, c: c}
	earlier, current := old.Binary, upgraded.Binary
	lab, err := proc.LabBinary()
	b.must(err)
	keepRetained(upgraded)
	replace(ctx, t, c, upgraded, lab)
	for _, step := range []struct {
		node   *proc.Node
		send   func(...*proc.Node)
		binary string
	}{{upgraded, b.sendRetained, earlier}, {old, b.sendUntilRetained, current}} {
		b.sent = 0
		step.send(step.node)
		b.must(step.node.Stop(ctx))
		// The check precedes the restart, because a member releases segments until it knows the other members' versions.
		if len(segmentFiles(t, storeOf(step.node))) == 0 {
			t.Fatalf("%s has stopped without retained segments", step.node.Name)
		}
		c.Master(ctx)
		step.node.Binary = step.binary
		restart(ctx, c, step.node)
		handOverTo(ctx, t, c.Master(ctx), step.node)
		b.drain(b.sent)
		b.awaitNoneRetained(c.Nodes...)
	}
}
