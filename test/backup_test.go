package test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/load"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestBackup backs up a cluster under load, destroys the cluster, and bootstraps a new one from the
// backup. Messages that were confirmed before the backup must be present, the other nodes must
// catch up, and a node that still has the old store must be rejected.
func TestBackup(t *testing.T) {
	proc.OnlyIfLong(t)
	ctx := timeout(t, 5*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 3, LongTimeouts: true})
	c.Start()
	master := c.Master(ctx)
	const kept = 500
	if err := send(master.Stomp, "/queue/kept", 0, kept, 1024); err != nil {
		t.Fatal(err)
	}
	run := load.Start(ctx, load.Plan{Addrs: c.Addrs(), Queues: []string{"/queue/a"}, Producers: 2, Consumers: 1, Window: 50, Size: 1024, Prefetch: 20})
	defer run.Stop()
	waitConfirmed(ctx, t, run, 500)

	dir := filepath.Join(t.TempDir(), "backup")
	slave := c.Others(master)[0]
	command := func(args ...string) string {
		t.Helper()
		out, err := quorate(ctx, args...)
		if err != nil {
			t.Fatalf("quorate %s: %v\n%s", strings.Join(args, " "), err, out)
		}
		return out
	}
	command("backup", dir, "--data", master.Dir, "--data", slave.Dir)
	run.Stop()
	if err := send(master.Stomp, "/queue/later", 0, kept, 1024); err != nil {
		t.Fatal(err)
	}
	command("backup", dir, "--data", master.Dir, "--data", slave.Dir, "--log")
	command("backup", "check", dir)
	for _, n := range c.Nodes {
		kill(t, n)
	}
	for _, n := range c.Nodes[:2] {
		if err := os.RemoveAll(filepath.Join(n.Dir, "leveldb")); err != nil {
			t.Fatal(err)
		}
	}
	out, err := quorate(ctx, "restore", dir, "--config", c.Nodes[2].Dir+".xml")
	if err == nil || !strings.Contains(out, "is not empty") {
		t.Errorf("restore over an existing store: %v\n%s", err, out)
	}
	command("restore", dir, "--config", c.Nodes[0].Dir+".xml")
	mark := c.Nodes[0].Log.Mark()
	c.Start()
	if _, err := c.Nodes[0].Log.Wait(ctx, mark, "nodes of the former cluster are still running"); err != nil {
		t.Fatalf("the old member is not refused: %v", err)
	}
	kill(t, c.Nodes[2])
	if err := os.RemoveAll(filepath.Join(c.Nodes[2].Dir, "leveldb")); err != nil {
		t.Fatal(err)
	}
	c.Start(c.Nodes[2])
	checkRestored(ctx, t, c, kept)
}

// checkRestored checks that the restored cluster has the backed-up messages, regains all members,
// and survives a failover.
func checkRestored(ctx context.Context, t *testing.T, c *proc.Cluster, kept int) {
	t.Helper()
	master := c.Master(ctx)
	if err := receive(master.Stomp, "/queue/kept", 0, kept); err != nil {
		t.Fatal(err)
	}
	for _, n := range c.Nodes { // a node that has not seen the last membership change needs the first node for an election
		waitMembers(ctx, t, n, len(c.Nodes))
	}
	kill(t, master)
	if err := receive(c.Master(ctx).Stomp, "/queue/later", 0, kept); err != nil {
		t.Fatal(fmt.Errorf("after a failover: %w", err))
	}
}

// waitMembers waits until n reports the given number of voters, all of them up.
func waitMembers(ctx context.Context, t *testing.T, n *proc.Node, nodes int) {
	t.Helper()
	client := console.NewClient(filepath.Join(n.Dir, "quorate.sock"))
	weak := func(m console.Member) bool { return !m.Up || m.Vacant || m.Learning }
	for {
		st, err := client.Status(ctx)
		if err == nil && st.Replicas == nodes && len(st.Members) == nodes && !slices.ContainsFunc(st.Members, weak) {
			return
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			t.Fatalf("the cluster did not reach its full membership: %+v, %v", st.Members, err)
		}
	}
}
