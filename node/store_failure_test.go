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
)

// TestBrokenStore makes a node master whose store has failed. Its log works, so
// it can win a vote; it must not keep an office in which it cannot serve.
func TestBrokenStore(t *testing.T) {
	nodes, clients := runPeers(t, 3, World{})
	old := awaitRole(t, clients, console.Master)
	broken := awaitRole(t, clients, console.Slave)
	nodes[broken].fail(errors.New("the index is broken"))
	if _, err := clients[old].Transfer(t.Context(), broken); err != nil && nodes[old].Status().Role == console.Master { // else a busy machine has elected
		t.Fatal(err)
	}
	delete(clients, broken)
	awaitRole(t, clients, console.Master)
}

// A node whose store is deleted says so and takes no part any more; as master it hands over first.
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
		// The index may miss one of its files first.
		if err == nil && st.Role == console.Failed && (strings.Contains(st.Reason, "deleted") || strings.Contains(st.Reason, "no such file")) {
			break
		}
		select {
		case <-tick.C:
		case <-limit:
			t.Fatalf("the node is %s, %q, %v", st.Role, st.Reason, err)
		}
	}
	// A checkpoint for a slave may have made the directory anew. The end of the node looks for the store there.
	if err := errors.Join(os.RemoveAll(dir), os.Rename(dir+".gone", dir)); err != nil {
		t.Fatal(err)
	}
}

// runPeers runs a cluster until the end of the test, its nodes by the names of
// their seats.
func runPeers(t *testing.T, replicas int, world World) (map[string]*Node, map[string]*console.Client) {
	t.Helper()
	ports, err := proc.Ports(replicas)
	if err != nil {
		t.Fatal(err)
	}
	var seats []string
	for _, p := range ports {
		seats = append(seats, fmt.Sprintf("127.0.0.1:%d", p))
	}
	nodes, clients := map[string]*Node{}, map[string]*console.Client{}
	for _, seat := range seats {
		nodes[seat], clients[seat] = runPeer(t, seat, seats, world)
	}
	return nodes, clients
}

// runPeer runs a node until the end of the test.
func runPeer(t *testing.T, seat string, all []string, world World) (*Node, *console.Client) {
	t.Helper()
	return runFlags(t, world, map[string]string{
		"data": t.TempDir(), "stomp": "127.0.0.1:0", "bind": seat, "peers": strings.Join(all, ","), "replicas": fmt.Sprint(len(all)),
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

// awaitRole gives a node that has the role, and is ready in it.
func awaitRole(t *testing.T, nodes map[string]*console.Client, role console.Role) string {
	t.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for limit := time.After(3 * time.Minute); ; {
		for seat, c := range nodes {
			if st, err := c.Status(t.Context()); err == nil && st.Role == role && st.Ready {
				return seat
			}
		}
		select {
		case <-tick.C:
		case <-limit:
			t.Fatalf("no node is %s", role)
		}
	}
}
