package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/balances"
	"github.com/quorate/quorate/internal/testkit/proc"
)

func TestMain(m *testing.M) {
	timing.Extend()
	m.Run()
}

// timeoutLine returns a line of log about a silent node or disk, or "". No test expects one.
func timeoutLine(log string) string {
	for _, text := range []string{"quorum is not active", "no heartbeat for", "Disk is slow", "did not resume them in time"} {
		if at := strings.Index(log, text); at >= 0 {
			line, _, _ := strings.Cut(log[strings.LastIndexByte(log[:at], '\n')+1:], "\n")
			return line
		}
	}
	return ""
}

// A testNode is a node that runs in the process of the test.
type testNode struct {
	*Node
	wantErr error // the result of Run
	killed  bool  // the disk was taken away, so Run may return any error
	t       *testing.T
	name    string // as a member of a cluster
	world   World
	sources config.Sources
	adjust  func(*config.Config) // if not nil, changes the loaded configuration at each start
	admin   *console.Client
	crash   func() // ends the node without a graceful stop

	outputMu sync.Mutex
	output   strings.Builder
}

// runNode runs a node until the end of the test. Only the management client may be used before
// await has returned.
func runNode(t *testing.T, world World, sources config.Sources) *testNode {
	t.Helper()
	n := newNode(t, world, sources)
	n.start()
	return n
}

// newNode returns a node that has not started.
func newNode(t *testing.T, world World, sources config.Sources) *testNode {
	n := &testNode{t: t, name: sources.Flags["bind"], world: world, sources: sources}
	n.world.LogLevel = new(slog.LevelVar)
	n.world.ScrubPause = 24 * time.Hour // in a slow run, the scrubber would find the damage that a test has prepared
	n.world.Reload = func() (*config.Config, error) {
		cfg, _, err := config.Load(sources)
		return cfg, err
	}
	t.Cleanup(func() {
		if line := timeoutLine(n.logged()); line != "" {
			t.Errorf("a timeout has expired: %s", line)
		}
		if t.Failed() {
			t.Logf("the log of node %s:\n%s", n.name, n.logged())
		}
	})
	return n
}

// start starts the node, or restarts it after it has ended.
func (n *testNode) start() {
	t := n.t
	t.Helper()
	cfg, report, err := config.Load(n.sources)
	if err != nil {
		t.Fatal(err)
	}
	if n.adjust != nil {
		n.adjust(cfg)
	}
	node, err := New(n.world, cfg, report, slog.New(slog.NewTextHandler(n, &slog.HandlerOptions{Level: slog.LevelDebug})), "test")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- node.Run(ctx) }()
	crash := sync.OnceFunc(func() {
		cancel()
		if err := <-ended; !n.killed && !errors.Is(err, n.wantErr) {
			t.Errorf("node %s: %v", n.name, err)
		}
	})
	n.Node, n.admin, n.crash = node, console.NewClient(cfg.AdminSocket), crash
	t.Cleanup(func() {
		if err := balances.Check(context.Background(), cfg.AdminSocket); err != nil {
			t.Error(err)
		}
		if cfg.Store.Election == config.Alone {
			node.Stop()
			<-node.Done()
		}
		crash()
	})
}

// Write receives the node's log.
func (n *testNode) Write(line []byte) (int, error) {
	n.outputMu.Lock()
	defer n.outputMu.Unlock()
	return n.output.Write(line)
}

func (n *testNode) logged() string {
	n.outputMu.Lock()
	defer n.outputMu.Unlock()
	return n.output.String()
}

// await polls the node's status until ok accepts it.
func (n *testNode) await(what string, ok func(console.Status) bool) console.Status {
	n.t.Helper()
	var st console.Status
	var err error
	if !poll(n.t, func() bool {
		st, err = n.admin.Status(n.t.Context())
		return err == nil && ok(st)
	}) {
		n.t.Fatalf("%s: timed out waiting until %s: %+v, %v", n.name, what, st, err)
	}
	return st
}

func (n *testNode) awaitReady() {
	n.t.Helper()
	n.await("it is ready", func(st console.Status) bool { return st.Ready })
}

// expectElections fails the test unless exactly this many terms begin before the test ends. The node
// must keep running.
func (n *testNode) expectElections(want uint64) {
	first := n.replica.Status().Term
	n.t.Cleanup(func() {
		if got := n.replica.Status().Term - first; got != want {
			n.t.Errorf("the cluster has held %d elections, want %d", got, want)
		}
	})
}

// A member is a testNode, or a type that embeds one.
type member interface{ base() *testNode }

func (n *testNode) base() *testNode { return n }

// byRole waits until one of the nodes is the master and can transfer leadership to each of the
// others. It returns the master, followed by the slaves.
func byRole[M member](all []M) []M {
	t := all[0].base().t
	t.Helper()
	for _, m := range all {
		m.base().awaitReady()
	}
	var master int
	var leader replica.Status
	eventually(t, "all nodes follow one master", func() bool {
		if master = slices.IndexFunc(all, func(m M) bool { return m.base().Status().Role == console.Master }); master < 0 {
			return false
		}
		r := all[master].base().replica
		leader = r.Status()
		reported := !slices.ContainsFunc(leader.Peers, func(p replica.PeerStatus) bool { return p.Up && p.Reads == 0 })
		return reported && !slices.ContainsFunc(all, func(m M) bool {
			st := m.base().replica.Status()
			return st.Leader != leader.ID || st.Term != leader.Term || r.CanTransfer(st.ID) != nil
		})
	})
	for _, m := range all { // raft does not campaign before it has applied all membership changes
		eventually(t, "the log is applied", func() bool { return m.base().replica.Status().Applied >= leader.LastIndex })
	}
	return slices.Concat(all[master:], all[:master])
}

// promote transfers leadership to a slave, and checks that this takes one election.
func promote[M member](slave M, all []M) {
	from, to := byRole(all)[0].base(), slave.base()
	t, term := to.t, from.Status().Term
	t.Helper()
	if err := from.Transfer(t.Context(), to.name); err != nil {
		t.Fatal(err)
	}
	if st := byRole(all)[0].base().Status(); st.Node != to.name || st.Term != term+1 {
		t.Fatalf("the master is %s in term %d, want %s in term %d", st.Node, st.Term, to.name, term+1)
	}
}

// freeAddresses returns loopback addresses that no other test uses.
func freeAddresses(t *testing.T, count int) (addresses []string) {
	t.Helper()
	ports, err := proc.Ports(count)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range ports {
		addresses = append(addresses, fmt.Sprint("127.0.0.1:", p))
	}
	return addresses
}

// runPeer runs one member of a cluster, with a STOMP and an MQTT port.
func runPeer(t *testing.T, world World, name string, names []string, more map[string]string, environ ...string) *testNode {
	t.Helper()
	return runNode(t, world, config.Sources{Flags: peerFlags(t, name, names, more), Environ: environ})
}

func peerFlags(t *testing.T, name string, names []string, more map[string]string) map[string]string {
	t.Helper()
	ports := freeAddresses(t, 2)
	flags := map[string]string{
		"data": t.TempDir(), "stomp": ports[0], "mqtt": ports[1], "console": "off", "stop-timeout": "10m",
		"bind": name, "peers": strings.Join(names, ","), "replicas": fmt.Sprint(len(names)),
	}
	maps.Copy(flags, more)
	return flags
}

// runPeers runs a cluster. It returns the master, followed by the slaves.
func runPeers(t *testing.T, replicas int, world World, flags map[string]string) (all []*testNode) {
	t.Helper()
	names := freeAddresses(t, replicas)
	for _, name := range names {
		all = append(all, runPeer(t, world, name, names, flags))
	}
	return byRole(all)
}

// runStandalone runs a node from a configuration file, and returns when it accepts clients.
func runStandalone(t *testing.T, file string, environ ...string) *testNode {
	t.Helper()
	n := runNode(t, World{}, config.Sources{File: file, Environ: environ})
	n.await("it is in service", func(st console.Status) bool { return st.Role == console.Master && st.Ready && st.InService() })
	return n
}

// directAndThroughEdge runs a test once for each value of the key clients. The test passes the
// environment variable clients to its node.
func directAndThroughEdge(t *testing.T, test func(t *testing.T, clients string)) {
	t.Parallel()
	for _, value := range []string{"master", "all"} {
		t.Run(value, func(t *testing.T) {
			t.Parallel()
			test(t, "QUORATE_CLIENTS="+value)
		})
	}
}
