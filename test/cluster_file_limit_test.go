package test

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// TestMoreClientsThanFiles connects 2,000 clients to nodes that may open 1,024 files. The clients
// that fit are served, and the others are rejected with an explanation. No node may run out of file
// descriptors for its log or its replication connections.
func TestMoreClientsThanFiles(t *testing.T) {
	t.Parallel()
	ctx := timeout(t, 4*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 3, LongTimeouts: true, Extra: `logSize="1mb"`})
	for _, n := range c.Nodes {
		n.Prefix = []string{"sh", "-c", `ulimit -n 1024 && exec "$@"`, "sh"}
	}
	master := startComplete(ctx, t, c)
	sender, err := wire.DialClient(master.Stomp)
	if err != nil {
		t.Fatal(err)
	}
	defer sender.Close()
	var in []*wire.Conn
	refused := 0
	for range 2000 {
		conn, err := wire.DialIdle(master.Stomp, patience)
		switch {
		case err == nil:
			defer conn.Close()
			in = append(in, conn)
		case strings.Contains(err.Error(), "ERROR: Could not accept connection") && strings.Contains(err.Error(), "limited to 1024 open files"):
			refused++
		default:
			t.Fatalf("client %d: %v", len(in)+refused, err)
		}
	}
	t.Logf("%d are served, %d refused", len(in), refused)
	if len(in) < 600 {
		t.Errorf("only %d clients are served", len(in))
	}
	// Force the log to close segment files and create new ones.
	for range 4 {
		if err := sender.Do(ctx, "SEND", make([]byte, 600<<10), "destination", "/queue/q", "persistent", "true"); err != nil {
			t.Fatal(err)
		}
	}
	for i, conn := range in {
		if err := conn.SetReadDeadline(time.Now()); err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Conn.Read(make([]byte, 1)); errors.Is(err, io.EOF) {
			t.Fatalf("client %d was accepted and then disconnected", i)
		}
	}
	if c.Master(ctx) != master {
		t.Error("another node is the master")
	}
	for _, n := range c.Nodes {
		if line := n.Log.Find(0, "too many open files"); line != "" {
			t.Errorf("%s: %s", n.Name, line)
		}
	}
}
