package test

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/load"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// currentBinary is the value of proc.Node.Binary for the program under test.
const currentBinary = ""

// releasedBinary returns the program of a release, which the environment variable names.
func releasedBinary(t *testing.T, variable string) string {
	t.Helper()
	binary := os.Getenv(variable)
	if binary == "" {
		t.Skip("make suite NAME=upgrade runs this")
	}
	return binary
}

// lastRelease returns the program from which a cluster can be upgraded node by node.
func lastRelease(t *testing.T) string { return releasedBinary(t, "QUORATE_RELEASED") }

// newClusterOf returns a stopped cluster whose nodes run the binary and must not exit by themselves.
func newClusterOf(t *testing.T, binary string, setup proc.Setup) *proc.Cluster {
	c := proc.New(t, setup)
	for _, n := range c.Nodes {
		n.Binary = binary
		n.Fell = func(err error) { t.Errorf("%s exited unexpectedly: %v", n.Name, err) }
	}
	return c
}

// TestUpgrade upgrades all nodes but one of a cluster of the last release, downgrades them, and then
// upgrades the whole cluster, with a populated store and under load. The downgraded nodes read the index
// files that the current version has written.
func TestUpgrade(t *testing.T) {
	released := lastRelease(t)
	for _, clients := range []string{"master", "all"} {
		t.Run("clients="+clients, func(t *testing.T) {
			forEachDriver(t, func(t *testing.T, setup proc.Setup) {
				setup.OpenWire, setup.AMQP, setup.MQTT = true, true, true
				setup.AllClients = clients == "all"
				// The four runs have a token twice, certificates once, and neither once.
				setup.Secure = !setup.AllClients && setup.Zk == ""
				upgradeAndReturn(t, released, setup)
			})
		})
	}
}

// releasedLevel is the highest format level of the last release.
const releasedLevel = 8

// upgradeAndReturn does the rolling restarts.
func upgradeAndReturn(t *testing.T, released string, setup proc.Setup) {
	ctx := timeout(t, 15*time.Minute)
	c := newClusterOf(t, released, setup)
	startComplete(ctx, t, c)
	stored := fillStore(ctx, t, c)
	if level := loggedLevel(ctx, t, c); level != releasedLevel {
		t.Fatalf("the cluster begins at format level %d, want %d", level, releasedLevel)
	}

	traffic := load.StartAll(ctx, load.Traffic{
		Addrs: c.Addrs(), MQTT: c.MQTT(), Depths: c.Depths, AllClients: setup.AllClients,
		OpenWire: load.OpenWire{Addrs: c.OpenWire(), Share: 0.3},
		AMQP:     load.OpenWire{Addrs: c.AMQP(), Share: 0.3},
	})
	defer traffic.Stop()
	allButOne := c.Nodes[:len(c.Nodes)-1]
	for _, step := range []struct {
		nodes  []*proc.Node
		binary string
	}{{allButOne, currentBinary}, {allButOne, released}, {c.Nodes, currentBinary}} {
		rollOut(ctx, t, c, step.nodes, traffic, step.binary)
		for _, violation := range traffic.Judge(ctx) {
			t.Error(violation)
		}
		stored.check(ctx, t, c)
		writeIndexes(ctx, t, c)
	}
	traffic.Stop()
	wantUpgraded(ctx, t, c)
	for _, n := range c.Nodes {
		if line := n.Log.Find(0, "| ERROR |"); line != "" {
			t.Errorf("%s: %s", n.Name, line)
		}
	}
}

// wantUpgraded checks that a complete cluster has the current format level, and has pinned the keys of its members.
func wantUpgraded(ctx context.Context, t *testing.T, c *proc.Cluster) {
	t.Helper()
	if level := loggedLevel(ctx, t, c); level != store.FormatLevel {
		t.Errorf("the cluster ends at format level %d, want %d", level, store.FormatLevel)
	}
	for _, n := range c.Nodes {
		eventually(ctx, t, n.Name+" has pinned keys and encrypted links", func() error {
			st, err := n.Status(ctx)
			open := func(m console.Member) bool { return m.Key == "" || m.MemberName != st.Node && !m.Encrypted }
			if err == nil && slices.ContainsFunc(st.Members, open) {
				err = fmt.Errorf("the members are %+v", st.Members)
			}
			return err
		})
	}
}

// rollOut restarts each of the nodes with the binary and then makes it the master. The cluster serves the
// traffic in every state on the way.
func rollOut(ctx context.Context, t *testing.T, c *proc.Cluster, nodes []*proc.Node, traffic *load.Streams, binary string) {
	serve := func() {
		t.Helper()
		if err := traffic.Confirmed(ctx, 100); err != nil {
			t.Fatal(err)
		}
	}
	serve()
	for i, n := range nodes {
		replace(ctx, t, c, n, binary)
		serve()
		handOverTo(ctx, t, c, n)
		serve()
		if i == 0 { // another node, which can run the other binary, must continue this master's log
			if err := n.Kill(); err != nil {
				t.Fatal(err)
			}
			serve()
			restart(ctx, c, n)
			waitVoter(ctx, t, c, n)
		}
	}
}

// handOverTo makes a node the master by a planned transfer.
func handOverTo(ctx context.Context, t *testing.T, c *proc.Cluster, to *proc.Node) {
	t.Helper()
	eventually(ctx, t, to.Name+" is the master", func() error {
		if st, err := to.Status(ctx); err != nil || st.Role == console.Master {
			return err
		}
		return succeeds(ctx, "cluster", "transfer", to.Link, "--data", c.Master(ctx).Dir) // refused until the target has caught up
	})
}

// writeIndexes makes each node write its state to index files, and compares these states.
func writeIndexes(ctx context.Context, t *testing.T, c *proc.Cluster) {
	t.Helper()
	if err := succeeds(ctx, "cluster", "verify", "--data", c.Master(ctx).Dir); err != nil {
		t.Fatal(err)
	}
}

// loggedLevel returns the format level in the store of a slave, which it restarts to read it.
func loggedLevel(ctx context.Context, t *testing.T, c *proc.Cluster) int {
	t.Helper()
	writeIndexes(ctx, t, c)
	slave := c.Others(c.Master(ctx))[0]
	if err := slave.Stop(ctx); err != nil {
		t.Fatal(err)
	}
	index, err := quorate(ctx, "store", "dump", "--index", storeOf(slave))
	found := regexp.MustCompile(`(?m)^meta: .* format \w+ (\d+),`).FindStringSubmatch(index)
	if err != nil || found == nil {
		t.Fatalf("the index of %s shows no format level: %v\n%.2000s", slave.Name, err, index)
	}
	restart(ctx, c, slave)
	waitVoter(ctx, t, c, slave)
	level, err := strconv.Atoi(found[1])
	if err != nil {
		t.Fatal(err)
	}
	return level
}
