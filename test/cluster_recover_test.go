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

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// TestRecoverAfterLostMajority loses two of three disks while the third node is behind. After
// cluster recover, the remaining messages must match the command's report. One of the lost disks
// then reappears. Its node must be rejected until the old store is moved away.
func TestRecoverAfterLostMajority(t *testing.T) {
	t.Parallel()
	ctx := timeout(t, 5*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 3, LongTimeouts: true, Extra: `generationSize="1 gb"`}) // keeps all data in the log only
	kept, found, lost := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	startComplete(ctx, t, c)
	stop(ctx, t, found) // the quorum now needs both other nodes, so the surviving disk gets every message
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
	s.equal("remaining messages", receiveAll(ctx, t, kept, int(report.Messages)-large), sent)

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

// TestReplaceOneOfTwo loses one disk of a two-node cluster. The other node has all data and resumes
// service after an operator runs cluster replace. The lost node then rejoins with an empty store.
func TestReplaceOneOfTwo(t *testing.T) {
	t.Parallel()
	ctx := timeout(t, 5*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 2, LongTimeouts: true})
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
		awaitStatus(ctx, t, kept, "the node has detected the loss", func(st console.Status) bool { return st.Role == console.Electing })
		if err := succeeds(ctx, "cluster", "replace", lost.Link, "--data", kept.Dir, "--yes"); err != nil {
			t.Fatal(err)
		}
	})
	s := &fixture{T: t, addr: kept.Stomp}
	s.equal("remaining messages", receiveAll(ctx, t, kept, len(sent)), sent)
	at := lost.Log.Mark()
	c.Start(lost)
	c.Attached(ctx, lost, at)
}

// wantMasterAfter calls after and then waits until n accepts clients as the master.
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

// A recoveryReport is the JSON output of cluster recover.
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

// sendLarge sends more data than a store with default settings keeps outside its index. It returns
// the number of messages.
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

// sendConfirmed sends messages, waits for the confirmation of each, and returns their bodies.
func sendConfirmed(ctx context.Context, t *testing.T, c *proc.Cluster, from, until int) []string {
	t.Helper()
	bodies := numbered("m", from, until)
	s := &fixture{T: t, addr: c.Master(ctx).Stomp, checker: newDeliveryChecker(), connOwner: t}
	producer := s.connect()
	for _, body := range bodies {
		producer.send("/queue/recover", body)
	}
	return bodies
}

// receiveAll sends a marker and checks that exactly n messages precede it. It returns their bodies
// without consecutive duplicates.
func receiveAll(ctx context.Context, t *testing.T, from *proc.Node, n int) []string {
	t.Helper()
	client, err := wire.DialClient(from.Stomp)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Leave(ctx) // a close without DISCONNECT can overtake the automatic acknowledgement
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
		t.Errorf("the reported messages are followed by %q, want the marker", got[n])
	}
	return slices.Compact(got[:n])
}
