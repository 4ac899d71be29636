package test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/hosts"
	"github.com/quorate/quorate/internal/testkit/load"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// A badNetwork is a network fault among three nodes: m is the master, and a and b are the slaves.
type badNetwork struct {
	name string
	do   func(net *hosts.Net, m, a, b int) (*hosts.Fault, error)
	// keepsQuorum means that the master can still reach a slave and must stay master. Otherwise
	// another node may take over.
	keepsQuorum bool
}

// TestBadNetworks injects many network faults, one after another, under load. No message may be
// lost. A master that has a quorum must stay master and confirm without a pause, and leadership
// must not flap.
func TestBadNetworks(t *testing.T) {
	t.Parallel()
	net := hosts.New(t, 3)
	ctx := timeout(t, 30*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 3, Hosts: net.Hosts})
	startInMemory(ctx, t, c)
	run := startPaced(ctx, c, load.Plan{Queues: []string{"/queue/a", "/queue/b"},
		Producers: 2, Consumers: 2, Window: 20, Size: 256, Prefetch: 50})
	defer run.Stop()
	for _, failure := range []badNetwork{
		{"only the master reaches both other nodes", func(n *hosts.Net, m, a, b int) (*hosts.Fault, error) {
			return n.Middle(m, a, b)
		}, true},
		{"only a slave reaches both other nodes", func(n *hosts.Net, m, a, b int) (*hosts.Fault, error) {
			return n.Middle(a, m, b)
		}, true},
		{"a slave receives nothing from the master", func(n *hosts.Net, m, a, _ int) (*hosts.Fault, error) {
			return n.OneWay([]int{m}, []int{a})
		}, true},
		{"the master receives nothing from a slave", func(n *hosts.Net, m, a, _ int) (*hosts.Fault, error) {
			return n.OneWay([]int{a}, []int{m})
		}, true},
		{"a slave receives nothing", func(n *hosts.Net, m, a, b int) (*hosts.Fault, error) {
			return n.OneWay([]int{m, b}, []int{a})
		}, true},
		{"no node receives from the master", func(n *hosts.Net, m, a, b int) (*hosts.Fault, error) {
			return n.OneWay([]int{m}, []int{a, b})
		}, false},
		{"the master receives nothing", func(n *hosts.Net, m, a, b int) (*hosts.Fault, error) {
			return n.OneWay([]int{a, b}, []int{m})
		}, false},
		{"the master loses packets", func(n *hosts.Net, m, _, _ int) (*hosts.Fault, error) {
			return n.Degrade(m, hosts.Line{Loss: 0.1})
		}, false},
		{"the master has high latency", func(n *hosts.Net, m, _, _ int) (*hosts.Fault, error) {
			return n.Degrade(m, hosts.Line{Delay: 40 * time.Millisecond, Jitter: 20 * time.Millisecond})
		}, false},
		{"the master has low bandwidth", func(n *hosts.Net, m, _, _ int) (*hosts.Fault, error) {
			return n.Degrade(m, hosts.Line{Rate: 200_000})
		}, false},
	} {
		t.Run(strings.ReplaceAll(failure.name, " ", "-"), func(t *testing.T) { failure.test(ctx, t, net, c, run) })
	}
	drainAndCheck(ctx, t, run)
}

func (failure badNetwork) test(ctx context.Context, t *testing.T, net *hosts.Net, c *proc.Cluster, run *load.Run) {
	waitConfirmed(ctx, t, run, 50)
	fail := func(master *proc.Node) {
		slaves := hostIndexes(c, c.Others(master)...)
		fault := must(failure.do(net, hostIndexes(c, master)[0], slaves[0], slaves[1]))(t)
		runUntil(ctx, t, run, time.Now().Add(3*time.Second)) // longer than any timeout in a node
		heal(t, fault)
		waitVoter(ctx, t, c, c.Master(ctx))
		waitConfirmed(ctx, t, run, 50)
	}
	if failure.keepsQuorum {
		wantSameMaster(ctx, t, c, run, failure.name, fail)
		return
	}
	marks := logMarks(c.Nodes)
	fail(c.Master(ctx))
	if n := promotions(marks); n > 4 {
		t.Fatalf("leadership flaps: %d promotions", n)
	}
}
