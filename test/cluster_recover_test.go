package test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// TestRecoverAfterLostMajority takes two of three disks away while the third node is behind.
// After the recovery exactly what it announced is missing. One of the two disks turns up
// again: its node stays out, and joins without it.
func TestRecoverAfterLostMajority(t *testing.T) {
	ctx := timeout(t, 5*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 3, Extra: `generationSize="1 gb"`}) // all is in the log only
	kept, found, lost := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	c.Start()
	c.Master(ctx)
	stop(ctx, t, found) // both others are needed now, so the disk that will be left has everything
	large := sendLarge(ctx, t, c)
	sent := sendConfirmed(ctx, t, c, 0, 100)
	at := found.Log.Mark()
	c.Start(found)
	c.Attached(ctx, found, at)
	stop(ctx, t, kept)
	sendConfirmed(ctx, t, c, 100, 150)
	for _, n := range []*proc.Node{found, lost} {
		if err := n.Kill(); err != nil {
			t.Fatal(err)
		}
	}

	report := recoverStore(ctx, t, kept.Dir)
	if report.Complete || len(report.Missing) != 2 {
		t.Errorf("announced: %+v", report)
	}
	wantMasterAfter(ctx, t, kept, func() { c.Start(kept) })
	s := &fixture{T: t, addr: kept.Stomp}
	s.equal("what is left", receiveAll(ctx, t, kept, int(report.Messages)-large), sent)

	at = found.Log.Mark()
	c.Start(found)
	if _, err := found.Log.Wait(ctx, at, "move the store directory of "+found.Link+" away"); err != nil {
		t.Fatal(err)
	}
	stop(ctx, t, found)
	s.must(os.Rename(filepath.Join(found.Dir, "leveldb"), filepath.Join(found.Dir, "leveldb.away")))
	at = found.Log.Mark()
	c.Start(found)
	c.Attached(ctx, found, at)
}

// TestReplaceOneOfTwo loses one of two disks. The other one has everything, and goes on when
// a person says so; then the lost node is fed.
func TestReplaceOneOfTwo(t *testing.T) {
	ctx := timeout(t, 5*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 2})
	kept, lost := c.Nodes[0], c.Nodes[1]
	c.Start()
	sent := sendConfirmed(ctx, t, c, 0, 100)
	if err := lost.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(lost.Dir); err != nil {
		t.Fatal(err)
	}
	wantMasterAfter(ctx, t, kept, func() {
		for { // until the node has noticed
			out, err := quorate(ctx, "cluster", "replace", lost.Link, "--data", kept.Dir, "--yes")
			if err == nil {
				return
			}
			if ctx.Err() != nil {
				t.Fatalf("cluster replace: %v\n%s", err, out)
			}
		}
	})
	s := &fixture{T: t, addr: kept.Stomp}
	s.equal("what is left", receiveAll(ctx, t, kept, len(sent)), sent)
	at := lost.Log.Mark()
	c.Start(lost)
	c.Attached(ctx, lost, at)
}

// serves does something, and waits until a node is the master after it.
func wantMasterAfter(ctx context.Context, t *testing.T, n *proc.Node, after func()) {
	t.Helper()
	at := n.Log.Mark()
	after()
	if _, err := n.Log.Wait(ctx, at, "Clients are accepted"); err != nil {
		t.Fatal(err)
	}
}

func stop(ctx context.Context, t *testing.T, n *proc.Node) {
	t.Helper()
	if err := n.Stop(ctx); err != nil {
		t.Fatal(err)
	}
}

// An announcement is what cluster recover tells as JSON.
type recoveryReport struct {
	Best     string
	Messages uint64
	Complete bool
	Missing  []string
}

func recoverStore(ctx context.Context, t *testing.T, dir string) (a recoveryReport) {
	t.Helper()
	bin, err := proc.Binary()
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(ctx, bin, "cluster", "recover", dir, "--yes", "--json").Output()
	if err != nil {
		t.Fatalf("cluster recover: %v\n%s", err, out)
	}
	if err := json.Unmarshal(out, &a); err != nil {
		t.Fatal(err)
	}
	return a
}

// sendLarge sends more than a store of the usual settings keeps out of its index, and returns
// in how many messages.
func sendLarge(ctx context.Context, t *testing.T, c *proc.Cluster) int {
	t.Helper()
	client, err := wire.DialClient(c.Master(ctx).Stomp)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for range 5 {
		if err := client.Do(ctx, "SEND", make([]byte, 10<<20), "destination", "/queue/large", "persistent", "true"); err != nil {
			t.Fatal(err)
		}
	}
	return 5
}

// confirm sends messages, each until it is confirmed, and returns their bodies. A machine can be
// so busy that the master changes: then one may be there twice.
func sendConfirmed(ctx context.Context, t *testing.T, c *proc.Cluster, from, until int) []string {
	t.Helper()
	bodies := numbered("m", from, until)
	for left := bodies; len(left) > 0; {
		client, err := wire.DialClient(c.Master(ctx).Stomp)
		if err != nil {
			continue // Master ends it when the time is over
		}
		for len(left) > 0 && err == nil {
			err = client.Do(ctx, "SEND", []byte(left[0]), "destination", "/queue/recover", "persistent", "true")
			if err == nil {
				left = left[1:]
			}
		}
		client.Close()
	}
	return bodies
}

// receiveAll takes n messages, and one more that is sent behind them: nothing is in between.
// One that is there twice counts once.
func receiveAll(ctx context.Context, t *testing.T, from *proc.Node, n int) []string {
	t.Helper()
	client, err := wire.DialClient(from.Stomp)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.Do(ctx, "SEND", []byte("the last"), "destination", "/queue/recover", "persistent", "true"); err != nil {
		t.Fatal(err)
	}
	if err := client.Do(ctx, "SUBSCRIBE", nil, "id", "s", "destination", "/queue/recover", "ack", "auto"); err != nil {
		t.Fatal(err)
	}
	var got []string
	for range n + 1 {
		f, err := client.Next(ctx, "s")
		if err != nil {
			t.Fatal(fmt.Errorf("after %d messages: %w", len(got), err))
		}
		got = append(got, string(f.Body))
	}
	if got[n] != "the last" {
		t.Errorf("behind the announced messages is %q", got[n])
	}
	return slices.Compact(got[:n])
}
