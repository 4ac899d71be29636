package test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/load"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestUpgrade does a rolling upgrade from an earlier release to the current version and a rolling
// downgrade, with a populated store and under load. It needs the binary of the earlier release,
// which make suite NAME=upgrade builds.
func TestUpgrade(t *testing.T) {
	earlier := os.Getenv("QUORATE_RELEASED")
	if earlier == "" {
		t.Skip("make suite NAME=upgrade runs this")
	}
	current, err := proc.Binary()
	if err != nil {
		t.Fatal(err)
	}
	// Each order gets its own ZooKeeper ensemble. Empty nodes do not bootstrap a cluster under a path
	// that another cluster has used.
	for _, order := range []string{"slaves first", "master first"} {
		t.Run(order, func(t *testing.T) {
			forEachDriver(t, func(t *testing.T, setup proc.Setup) {
				setup.OpenWire = true // the first release leaves that port closed
				if os.Getenv("QUORATE_RELEASED_COMMIT") != firstRelease {
					setup.AMQP, setup.MQTT = true, true
				}
				upgrade(t, setup, order == "master first", earlier, current, earlier)
			})
		})
	}
	if !releasedBefore03() {
		t.Run("clients on all nodes", func(t *testing.T) {
			upgrade(t, proc.Setup{Nodes: 3, OpenWire: true, AMQP: true, MQTT: true, AllClients: true}, false, earlier, current, earlier)
		})
	}
}

// The commits of the releases that lack features which these tests use.
const (
	firstRelease  = "fa9011f" // version 0.1, which speaks only STOMP
	secondRelease = "5d22405" // version 0.2
)

// releasedBefore03 reports whether the earlier release is version 0.1 or 0.2.
func releasedBefore03() bool {
	commit := os.Getenv("QUORATE_RELEASED_COMMIT")
	return commit == firstRelease || commit == secondRelease
}

// upgradeTraffic returns the traffic for a cluster. Later releases get every kind of traffic over all four protocols.
func upgradeTraffic(c *proc.Cluster, setup proc.Setup) load.Traffic {
	if !setup.AMQP {
		return load.Traffic{Addrs: c.Addrs(), Kinds: firstReleaseKinds, Depths: c.Depths}
	}
	return load.Traffic{Addrs: c.Addrs(), MQTT: c.MQTT(), Depths: c.Depths, AllClients: setup.AllClients,
		OpenWire: load.OpenWire{Addrs: c.OpenWire(), Share: 0.3}, AMQP: load.OpenWire{Addrs: c.AMQP(), Share: 0.3}}
}

// firstReleaseKinds are the kinds of traffic that the first release handles correctly.
var firstReleaseKinds = []string{"plain", "big", "volatile", "transactions", "cumulative", "backlog", "expiring", "delayed", "groups", "selectors", "repeated", "copies", "durable", "kept"}

// upgrade starts a cluster with the first of the binaries in versions and does a rolling restart to
// each of the others.
func upgrade(t *testing.T, setup proc.Setup, masterFirst bool, versions ...string) {
	ctx := timeout(t, 15*time.Minute)
	c := proc.New(t, setup)
	for _, n := range c.Nodes {
		n.Binary = versions[0]
		n.Fell = func(err error) { t.Errorf("%s exited unexpectedly: %v", n.Name, err) }
	}
	c.Start()
	stock := fillStore(ctx, t, c)
	traffic := load.StartAll(ctx, upgradeTraffic(c, setup))
	defer traffic.Stop()
	for _, version := range versions[1:] {
		if err := traffic.Confirmed(ctx, 500); err != nil {
			t.Fatal(err)
		}
		master := c.Master(ctx)
		order := append(c.Others(master), master)
		if masterFirst {
			slices.Reverse(order)
		}
		for _, n := range order {
			began := time.Now()
			replace(ctx, t, c, n, version)
			if err := traffic.Confirmed(ctx, 200); err != nil {
				t.Fatal(err)
			}
			t.Logf("%s is replaced; for %v nothing was confirmed", n.Name, traffic.Gap(began, time.Now()).Round(time.Millisecond))
		}
		for _, violation := range traffic.Judge(ctx) {
			t.Error(violation)
		}
		stock.check(ctx, t, c)
	}
	for _, n := range c.Nodes {
		for _, line := range n.Log.Since(0) {
			if strings.Contains(line, "| ERROR |") {
				t.Errorf("%s: %s", n.Name, line)
			}
		}
	}
}

// replace stops a node, waits for a master among the other nodes, and restarts the node with the
// given binary.
func replace(ctx context.Context, t *testing.T, c *proc.Cluster, n *proc.Node, version string) {
	t.Helper()
	if err := n.Stop(ctx); err != nil {
		t.Fatalf("%s: %v", n.Name, err)
	}
	c.Master(ctx)
	mark := n.Log.Mark()
	n.Binary = version
	c.Start(n)
	c.Attached(ctx, n, mark)
	waitVoter(ctx, t, c, n)
}

// storedData is the data that must survive the upgrades. It is never consumed.
type storedData struct{ backlog, subscribed []string }

const (
	dedupMessages     = 200 // messages with sequence numbers, which the producer resends
	scheduledMessages = 50  // messages that are due tomorrow
)

func (s storedData) fixture(ctx context.Context, t *testing.T, c *proc.Cluster) *fixture {
	return &fixture{T: t, c: c, addr: c.Master(ctx).Stomp, checker: newDeliveryChecker(), connOwner: t}
}

func fillStore(ctx context.Context, t *testing.T, c *proc.Cluster) storedData {
	t.Helper()
	all := storedData{backlog: numbered("waits ", 0, 3000), subscribed: numbered("published ", 0, 300)}
	s := all.fixture(ctx, t, c)
	all.subscribe(s).unsubscribe()
	o := s.connect()
	o.fill("/queue/stock.backlog", all.backlog, nil)
	o.fill("/topic/stock", all.subscribed, nil)
	o.fill("/queue/stock.later", numbered("later ", 0, scheduledMessages), func(int) []string { return delayHeaders(24 * time.Hour) })
	all.sendNumbered(o)
	return all
}

// subscribe resumes the durable subscription on a new connection.
func (s storedData) subscribe(on *fixture) *sub {
	return on.connect("client-id", "stock").durable("/topic/stock", "stock", "activemq.prefetchSize", "1000")
}

// sendNumbered sends the same messages on each call. The cluster must discard the duplicates.
func (s storedData) sendNumbered(o *client) {
	o.fill("/queue/stock.numbered", numbered("number ", 0, dedupMessages), func(i int) []string {
		return []string{"quorate-producer", "stock", "quorate-sequence", fmt.Sprint(i + 1)}
	})
}

// check verifies that all data is present, in order and without duplicates.
func (s storedData) check(ctx context.Context, t *testing.T, c *proc.Cluster) {
	t.Helper()
	on := s.fixture(ctx, t, c)
	o := on.connect()
	s.sendNumbered(o)
	on.equal("numbered messages", o.browse("/queue/stock.numbered"), numbered("number ", 0, dedupMessages))
	on.equal("the backlog", o.browse("/queue/stock.backlog"), s.backlog)
	sub := s.subscribe(on)
	on.equal("the durable subscription", bodies(sub.peek(len(s.subscribed))), s.subscribed)
	sub.unsubscribe()
	master := c.Master(ctx) // an earlier version supports only its own command-line client
	out, err := exec.CommandContext(ctx, master.Binary, "job", "list", "--count", "0", "--data", master.Dir).CombinedOutput()
	if n := strings.Count(string(out), "stock.later"); err != nil || n != scheduledMessages {
		t.Errorf("%d of %d scheduled messages are there: %v", n, scheduledMessages, err)
	}
}
