package test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/load"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/seed"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// TestAbuse runs misbehaving clients against a master under load. The node must stay up, keep its
// memory bounded, and serve the other clients.
func TestAbuse(t *testing.T) {
	proc.OnlyIfLong(t)
	t.Parallel()
	ctx := timeout(t, 4*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 3, LongTimeouts: true, OpenWire: true})
	master := startComplete(ctx, t, c)
	run := startPaced(ctx, c, load.Plan{Queues: []string{"/queue/a", "/queue/b"},
		Producers: 2, Consumers: 2, Window: 20, Size: 512, Prefetch: 50})
	defer run.Stop()
	waitConfirmed(ctx, t, run, 100)
	pid := master.Pid()
	for _, abuse := range []struct {
		name string
		do   func(context.Context, *testing.T, *proc.Node)
	}{
		{"garbage on the client port", func(ctx context.Context, t *testing.T, n *proc.Node) { sendGarbage(t, n.Stomp) }},
		{"garbage on the link port", func(ctx context.Context, t *testing.T, n *proc.Node) { sendGarbage(t, n.Link) }},
		{"huge lengths", hugeFrames},
		{"idle connections", idleConnections},
		{"a client that never reads", func(_ context.Context, t *testing.T, n *proc.Node) { neverReads(t, n.Stomp, wire.Dial) }},
		{"garbage on the OpenWire port", func(ctx context.Context, t *testing.T, n *proc.Node) { sendGarbage(t, n.OpenWire) }},
		{"huge OpenWire commands", hugeCommands},
		{"silent connections", silentConnections},
		{"slow writers", slowWriters},
		{"an OpenWire client that never reads", func(_ context.Context, t *testing.T, n *proc.Node) { neverReads(t, n.OpenWire, wire.DialOpenWire) }},
	} {
		t.Run(abuse.name, func(t *testing.T) {
			mark := master.Log.Mark()
			abuse.do(ctx, t, master)
			if lines := master.Log.Count(mark, "Connection closed:"); lines > 4 {
				t.Errorf("%d log lines about closed connections, want at most 4", lines)
			}
			waitConfirmed(ctx, t, run, 100)
			rss, err := master.RSS()
			if err != nil {
				t.Fatal(err)
			}
			t.Logf("resident: %d MB", rss>>20)
			if rss > 400<<20 {
				t.Errorf("resident memory is %d MB", rss>>20)
			}
		})
	}
	if master.Pid() != pid {
		t.Errorf("the master process was restarted")
	}
	drainAndCheck(ctx, t, run)
}

// sendGarbage sends random bytes on many connections.
func sendGarbage(t *testing.T, addr string) {
	rnd := rand.New(rand.NewPCG(seed.Of(t), 1))
	for range 100 {
		c, err := net.DialTimeout("tcp", addr, patience)
		if err != nil {
			t.Fatal(err)
		}
		b := make([]byte, rnd.IntN(8<<10))
		for i := range b {
			b[i] = byte(rnd.Uint32())
		}
		if rnd.IntN(2) == 0 {
			b = append([]byte("CONNECT\naccept-version:1.2\n\n\x00"), b...)
		}
		_, _ = c.Write(b) // the other side may close at any byte
		c.Close()
	}
}

// hugeFrames announces 2 GB frames, before and after the login, and then sends an endless header.
func hugeFrames(_ context.Context, t *testing.T, n *proc.Node) {
	announce := []byte("SEND\ndestination:/queue/huge\ncontent-length:2147483647\n\nx")
	for _, first := range []bool{true, false} {
		var conns []net.Conn
		for range 50 {
			c, err := dialMaybeLogin(n.Stomp, !first)
			if err != nil {
				t.Fatal(err)
			}
			conns = append(conns, c)
			_, _ = c.Write(announce)
		}
		for _, c := range conns {
			c.Close()
		}
	}
	c, err := net.DialTimeout("tcp", n.Stomp, patience)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(patience)); err != nil {
		t.Fatal(err)
	}
	line := bytes.Repeat([]byte("h"), 1<<20)
	sent := 0
	for range 64 { // a 64 MiB header line: the broker must disconnect long before its end
		m, err := c.Write(line)
		if sent += m; err != nil {
			return
		}
	}
	t.Errorf("the broker accepted %d bytes of one header line", sent)
}

func dialMaybeLogin(addr string, login bool) (net.Conn, error) {
	if login {
		c, err := wire.Dial(addr, patience)
		if err != nil {
			return nil, err
		}
		return c.Conn, nil
	}
	return net.DialTimeout("tcp", addr, patience)
}

// idleConnections opens thousands of connections that log in and then do nothing.
func idleConnections(ctx context.Context, t *testing.T, n *proc.Node) {
	before, err := n.RSS()
	if err != nil {
		t.Fatal(err)
	}
	count := 2000
	if rounds(0) > 10 {
		count = 10000
	}
	var conns []net.Conn
	defer func() {
		for _, c := range conns {
			c.Close()
		}
	}()
	const batch = 500 // a connector closes the oldest of more than 1,000 pending logins
	for first := 0; first < count; first += batch {
		for i := first; i < first+batch; i++ {
			c, err := net.DialTimeout("tcp", n.Stomp, patience)
			if err != nil {
				t.Fatalf("connection %d: %v", i, err)
			}
			conns = append(conns, c)
			if _, err := c.Write([]byte("CONNECT\naccept-version:1.2\nhost:x\n\n\x00")); err != nil {
				t.Fatalf("connection %d: %v", i, err)
			}
		}
		for i, c := range conns[first:] {
			b := make([]byte, 10)
			if err := c.SetReadDeadline(time.Now().Add(patience)); err != nil {
				t.Fatal(err)
			}
			if _, err := c.Read(b); err != nil || !bytes.HasPrefix(b, []byte("CONNECTED")) {
				t.Fatalf("connection %d: %q, %v", first+i, b, err)
			}
		}
	}
	after, err := n.RSS()
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d idle connections: %.1f kB each", count, float64(after-before)/float64(count)/1024)
}

// neverReads subscribes to a busy topic and queue and never reads a byte.
func neverReads(t *testing.T, addr string, dial func(string, time.Duration, ...string) (*wire.Conn, error)) {
	c, err := dial(addr, patience)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	for i, d := range []string{"/topic/flood", "/queue/flood"} {
		if err := c.Write("SUBSCRIBE", nil, "id", fmt.Sprint(i), "destination", d, "ack", "auto", "activemq.prefetchSize", "1000"); err != nil {
			t.Fatal(err)
		}
	}
	p, err := dial(addr, patience, "heart-beat", wire.NoHeartBeats)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	if err := p.SetDeadline(time.Now().Add(patience)); err != nil {
		t.Fatal(err)
	}
	body := bytes.Repeat([]byte("x"), 16<<10)
	for i := range 1000 {
		if err := p.Write("SEND", body, "destination", []string{"/topic/flood", "/queue/flood"}[i%2], "persistent", "true"); err != nil {
			t.Fatalf("the sender to a client that never reads: %v", err)
		}
	}
	if err := p.Write("SEND", body, "destination", "/queue/flood", "persistent", "true", "receipt", "last"); err != nil {
		t.Fatal(err)
	}
	f, err := p.Read()
	if err != nil || f.Command != "RECEIPT" {
		t.Fatalf("the sender to a client that never reads: %v %v", f, err)
	}
}
