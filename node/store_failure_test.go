package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/replica"
)

// TestBrokenStore transfers leadership to a node whose store has failed. Its log works, so it can
// win the election, but it must step down because it cannot serve clients.
func TestBrokenStore(t *testing.T) {
	nodes, clients := runPeers(t, 3, World{})
	old := awaitRole(t, clients, console.Master)
	broken := awaitRole(t, clients, console.Slave)
	term := nodes[old].Status().Term
	nodes[broken].fail(errors.New("the index is broken"))
	// The master refuses the transfer unless it has heard from the slave recently. Transfer also
	// returns an error if the broken node has passed leadership back already.
	var err error
	if !poll(t, func() bool {
		_, err = clients[old].Transfer(t.Context(), broken)
		st := nodes[old].replica.Status()
		return err == nil || st.Role != replica.Leader || st.Term != term
	}) {
		t.Fatal(err)
	}
	delete(clients, broken)
	awaitRole(t, clients, console.Master)
}

// A node whose store is deleted reports the failure and leaves the cluster. A master transfers
// leadership first.
func TestStoreIsDeleted(t *testing.T) {
	nodes, clients := runPeers(t, 3, World{})
	master := awaitRole(t, clients, console.Master)
	dir := nodes[master].cfg.Store.Dir
	if err := os.Rename(dir, dir+".gone"); err != nil {
		t.Fatal(err)
	}
	old := clients[master]
	delete(clients, master)
	awaitRole(t, clients, console.Master)
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for limit := time.After(3 * time.Minute); ; {
		st, err := old.Status(t.Context())
		// The store's index may be the first to detect a missing file, and then the reason differs.
		if err == nil && st.Role == console.Failed && (strings.Contains(st.Reason, "deleted") || strings.Contains(st.Reason, "no such file")) {
			break
		}
		select {
		case <-tick.C:
		case <-limit:
			t.Fatalf("the node is %s, %q, %v", st.Role, st.Reason, err)
		}
	}
	// A checkpoint for a slave may have recreated the directory. Move the store back, because the
	// node needs it to shut down.
	if err := errors.Join(os.RemoveAll(dir), os.Rename(dir+".gone", dir)); err != nil {
		t.Fatal(err)
	}
}

// runPeers runs a cluster until the test ends. It returns the nodes and their management clients by
// member name.
func runPeers(t *testing.T, replicas int, world World) (map[string]*Node, map[string]*console.Client) {
	t.Helper()
	ports, err := proc.Ports(replicas)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, p := range ports {
		names = append(names, fmt.Sprintf("127.0.0.1:%d", p))
	}
	nodes, clients := map[string]*Node{}, map[string]*console.Client{}
	for _, name := range names {
		nodes[name], clients[name] = runPeer(t, name, names, world)
	}
	return nodes, clients
}

// runPeer runs a node until the end of the test.
func runPeer(t *testing.T, name string, all []string, world World) (*Node, *console.Client) {
	t.Helper()
	return runFlags(t, world, map[string]string{
		"data": t.TempDir(), "stomp": "127.0.0.1:0", "bind": name, "peers": strings.Join(all, ","), "replicas": fmt.Sprint(len(all)),
	})
}

func runFlags(t *testing.T, world World, flags map[string]string) (*Node, *console.Client) {
	t.Helper()
	cfg, report, err := config.Load(config.Sources{Flags: flags})
	if err != nil {
		t.Fatal(err)
	}
	n, err := New(world, cfg, report, slog.New(slog.DiscardHandler), "test")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	t.Cleanup(func() {
		checkBalances(t, cfg)
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("%s: %v", flags["bind"], err)
		}
	})
	return n, console.NewClient(cfg.AdminSocket)
}

// awaitRole waits until a node has the given role and is ready, and returns its name.
func awaitRole(t *testing.T, nodes map[string]*console.Client, role console.Role) string {
	t.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for limit := time.After(3 * time.Minute); ; {
		for name, c := range nodes {
			if st, err := c.Status(t.Context()); err == nil && st.Role == role && st.Ready {
				return name
			}
		}
		select {
		case <-tick.C:
		case <-limit:
			t.Fatalf("no node is %s", role)
		}
	}
}
