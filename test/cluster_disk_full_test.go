package test

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// smallDisk mounts a small tmpfs on a node's data directory. It skips the test if mounting is not
// permitted.
func smallDisk(t *testing.T, n *proc.Node, megabytes int) {
	t.Helper()
	if err := mountTmpfs(t, n, megabytes); err != nil {
		t.Skip(err)
	}
}

// mountTmpfs mounts a tmpfs on a node's data directory until the test ends.
func mountTmpfs(t *testing.T, n *proc.Node, megabytes int) error {
	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", fmt.Sprintf("size=%dm", megabytes), "tmpfs", n.Dir).CombinedOutput(); err != nil {
		return fmt.Errorf("mount a tmpfs: %w: %s", err, out)
	}
	t.Cleanup(func() {
		if err := n.CheckBalances(context.Background()); err != nil { // the unmount removes the node's socket
			t.Error(err)
		}
		if out, err := exec.Command("umount", "--lazy", n.Dir).CombinedOutput(); err != nil {
			t.Errorf("umount: %v: %s", err, out)
		}
	})
	return nil
}

// fillUp sends messages, numbered from n, until the broker reports that the store is full. It
// returns the number of the first rejected message.
func fillUp(t *testing.T, addr, queue string, n int) int {
	t.Helper()
	c, err := wire.Dial(addr, patience, "heart-beat", wire.NoHeartBeats)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for ; ; n++ {
		body := append(strconv.AppendInt(nil, int64(n), 10), ' ')
		body = append(body, make([]byte, 50_000)...)
		_, _ = rand.Read(body[len(body)-50_000:]) // incompressible
		if err := c.Write("SEND", body, "destination", queue, "persistent", "true", "receipt", "r"); err != nil {
			t.Fatal(err)
		}
		switch f, err := c.Read(); {
		case err != nil:
			t.Fatal(err)
		case f.Command == "ERROR" && strings.Contains(string(f.Body)+f.Headers["message"], "Persistent store is Full"):
			return n
		case f.Command != "RECEIPT":
			t.Fatalf("message %d: %s %v %s", n, f.Command, f.Headers, f.Body)
		}
	}
}

// consumeRange consumes the messages numbered from..to-1. The queue may contain more.
func consumeRange(ctx context.Context, t *testing.T, addr, queue string, from, to int) {
	t.Helper()
	c, err := wire.DialClient(addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.Do(ctx, "SUBSCRIBE", nil, "id", "1", "destination", queue, "ack", "client-individual", "activemq.prefetchSize", "50"); err != nil {
		t.Fatal(err)
	}
	for n := from; n < to; n++ {
		m, err := c.Next(ctx, "1")
		if err != nil {
			t.Fatal(err)
		}
		if word, _, _ := strings.Cut(string(m.Body), " "); word != strconv.Itoa(n) {
			t.Fatalf("message %d is %s", n, word)
		}
		if err := c.Do(ctx, "ACK", nil, "id", m.Headers["ack"]); err != nil {
			t.Fatal(err)
		}
	}
}

// TestBacklogFillsAllDisks fills the disks of all nodes with a backlog. Only producers may be
// stopped: consumers free space, and producers can then continue. Consumers must also be served
// after the nodes restart on disks that another program has filled completely.
func TestBacklogFillsAllDisks(t *testing.T) {
	t.Parallel()
	c := proc.New(t, proc.Setup{Nodes: 3, LongTimeouts: true, Elements: `<systemUsage><systemUsage sendFailIfNoSpace="true"/></systemUsage>`})
	for _, n := range c.Nodes {
		smallDisk(t, n, 64)
	}
	ctx := timeout(t, time.Minute)
	startComplete(ctx, t, c)
	const queue = "/queue/a"
	sent := fillUp(t, c.Master(ctx).Stomp, queue, 0)
	consumeRange(ctx, t, c.Master(ctx).Stomp, queue, 0, sent/2)
	more := sent
	accepts := func() bool { more = fillUp(t, c.Master(ctx).Stomp, queue, sent); return more > sent }
	if !pollUntil(ctx, accepts) {
		t.Fatalf("half of %d messages were consumed, but the store is still full", sent)
	}
	for _, n := range c.Nodes {
		if err := n.Kill(); err != nil {
			t.Fatal(err)
		}
		_ = os.WriteFile(filepath.Join(n.Dir, "filler"), make([]byte, 64<<20), 0o644) // fails when the disk is full
	}
	c.Start()
	waitAllReady(ctx, t, c) // leadership may change repeatedly when nodes start at the same time
	if err := receive(c.Master(ctx).Stomp, queue, sent/2, more); err != nil {
		t.Errorf("of %d messages: %v", more, err)
	}
	waitAllReady(ctx, t, c)
}

// waitAllReady waits until every node is ready, as master or as slave.
func waitAllReady(ctx context.Context, t *testing.T, c *proc.Cluster) {
	t.Helper()
	for _, n := range c.Nodes {
		awaitStatus(ctx, t, n, "the node is ready", func(st console.Status) bool { return st.Ready })
	}
	waitComplete(ctx, t, c)
}

// waitComplete waits until every node counts toward the master's quorum.
func waitComplete(ctx context.Context, t *testing.T, c *proc.Cluster) {
	t.Helper()
	args := []string{"cluster", "status", "--complete"}
	for _, n := range c.Nodes {
		args = append(args, "--data", n.Dir)
	}
	eventually(ctx, t, "the cluster is complete", func() error { return succeeds(ctx, args...) })
}

// transferLeadership moves the master role to the node to, and waits until that node accepts clients.
func transferLeadership(ctx context.Context, t *testing.T, from, to *proc.Node) {
	t.Helper()
	wantMasterAfter(ctx, t, to, func() {
		if out, err := quorate(ctx, "cluster", "transfer", to.Link, "--data", from.Dir); err != nil {
			t.Fatalf("cluster transfer: %v\n%s", err, out)
		}
	})
}

// TestDiskFull fills the disk of one node, once as a slave and once as the master. The other nodes
// must continue with all confirmed messages. The node must rejoin after space is freed and it is
// restarted.
func TestDiskFull(t *testing.T) {
	t.Parallel()
	for _, role := range []string{"slave", "master"} {
		t.Run(role, func(t *testing.T) {
			ctx := timeout(t, 2*time.Minute)
			c := proc.New(t, proc.Setup{Nodes: 3, LongTimeouts: true})
			small := c.Nodes[0]
			smallDisk(t, small, 96)
			filler := filepath.Join(small.Dir, "filler")
			c.Start()
			waitAllReady(ctx, t, c)
			if master := c.Master(ctx); role == "master" && master != small {
				transferLeadership(ctx, t, master, small)
			} else if role == "slave" && master == small {
				transferLeadership(ctx, t, master, c.Nodes[1])
			}
			if err := send(c.Master(ctx).Stomp, "/queue/a", 0, 2000, 1024); err != nil {
				t.Fatal(err)
			}
			marks := logMarks(c.Others(small)) // the master can resign before the next send

			_ = os.WriteFile(filler, make([]byte, 96<<20), 0o644) // fails when the disk is full
			err := send(c.Master(ctx).Stomp, "/queue/b", 0, 20_000, 1024)
			if role == "slave" && err != nil {
				t.Fatalf("the master stopped because a slave's disk is full: %v", err)
			}
			if role == "master" {
				t.Logf("the master's disk is full: %v", err)
				waitPromoted(ctx, t, marks)
			}
			if err := os.Remove(filler); err != nil {
				t.Fatal(err)
			}
			if err := small.Kill(); err != nil {
				t.Fatal(err)
			}
			at := small.Log.Mark()
			c.Start(small)
			c.Attached(ctx, small, at)
			if err := receive(c.Master(ctx).Stomp, "/queue/a", 0, 2000); err != nil {
				t.Error(err)
			}
		})
	}
}
