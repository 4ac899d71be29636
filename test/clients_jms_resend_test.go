package test

import (
	"context"
	"io"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// A mutingProxy is a TCP proxy between clients and a node. It can discard the node's responses and
// close the connections.
type mutingProxy struct {
	net.Listener
	mu    sync.Mutex
	node  string // target address; if empty, new connections are closed
	muted bool
	conns []net.Conn
}

func newMutingProxy(t *testing.T, node string) *mutingProxy {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	m := &mutingProxy{Listener: l, node: node}
	t.Cleanup(func() {
		l.Close()
		m.connect("")
	})
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go m.forward(client)
		}
	}()
	return m
}

func (m *mutingProxy) forward(client net.Conn) {
	defer client.Close()
	m.mu.Lock()
	address := m.node
	m.mu.Unlock()
	node, err := net.Dial("tcp", address)
	if address == "" || err != nil {
		return
	}
	defer node.Close()
	m.mu.Lock()
	m.conns = append(m.conns, client, node)
	m.mu.Unlock()
	go func() {
		_, _ = io.Copy(node, client)
		node.Close()
	}()
	_, _ = io.Copy(responseWriter{client, m}, node)
}

type responseWriter struct {
	io.Writer
	m *mutingProxy
}

func (a responseWriter) Write(b []byte) (int, error) {
	a.m.mu.Lock()
	defer a.m.mu.Unlock()
	if a.m.muted {
		return len(b), nil
	}
	return a.Writer.Write(b)
}

func (m *mutingProxy) mute() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.muted = true
}

// connect closes all connections and forwards new connections to node.
func (m *mutingProxy) connect(node string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range m.conns {
		c.Close()
	}
	m.conns, m.node, m.muted = nil, node, false
}

// TestJMSResendAfterDisconnect uses a client that creates a producer for each message. The
// responses to its last sends are dropped, and the client is disconnected. The master is killed,
// and other clients send in the same way. The client then reconnects and resends its unconfirmed
// messages. Each message must be stored exactly once.
//
// QUORATE_OTHERS is the number of messages that the other clients send.
func TestJMSResendAfterDisconnect(t *testing.T) {
	t.Parallel()
	classes := activemq(t)
	ctx := timeout(t, 10*time.Minute)
	c, url := jms(t, 3)
	master := c.Master(ctx)
	address := func() string { m := c.Master(ctx); return m.Args[len(m.Args)-1] }
	m := newMutingProxy(t, address())
	client := jmsProgram(ctx, classes, "Template", "failover:(tcp://"+m.Addr().String()+")?maxReconnectDelay=200", "away", "20", "0")
	in, err := client.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	client.Stdout = &out
	if err := client.Start(); err != nil {
		t.Fatal(err)
	}
	depth := func() uint64 {
		depths, err := c.Depths(ctx)
		if err != nil {
			t.Fatal(err)
		}
		return depths["queue://away"]
	}
	const some = 100
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	grow := func(n uint64) {
		for depth() < n && ctx.Err() == nil {
			<-tick.C
		}
	}
	grow(some)
	m.mute()
	before := uint64(0)
	for now := depth(); now != before && ctx.Err() == nil; now = depth() {
		before = now
		<-tick.C
	}
	m.connect("")
	kill(t, master)
	others := "500"
	if s := os.Getenv("QUORATE_OTHERS"); s != "" {
		others = s
	}
	began := time.Now()
	if out, err := jmsProgram(ctx, classes, "Template", url, "others", "20", others).Output(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Logf("the other clients sent %s messages in %v", others, time.Since(began))
	m.connect(address())
	grow(before + some)
	if _, err := io.WriteString(in, "\n"); err != nil {
		t.Fatal(err)
	}
	if err := client.Wait(); err != nil {
		t.Fatal(err)
	}
	if sent := strings.TrimSpace(out.String()); strconv.FormatUint(depth(), 10) != sent {
		t.Errorf("the queue has %d messages, but %s were sent", depth(), sent)
	}
	wantEachOnce(ctx, t, address(), "away", strings.TrimSpace(out.String()))
}

// wantEachOnce consumes the messages that were sent and checks that each number from 1 to sent
// occurs once.
func wantEachOnce(ctx context.Context, t *testing.T, address, queue, sent string) {
	t.Helper()
	n, err := strconv.Atoi(sent)
	if err != nil {
		t.Fatal(err)
	}
	bin, err := proc.Binary()
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(ctx, bin, "consumer", "--broker-url", "tcp://"+address, "--destination", "/queue/"+queue, "--count", sent, "--print").Output()
	if err != nil {
		t.Fatal(err)
	}
	seen := map[string]int{}
	for _, number := range strings.Fields(string(out)) {
		seen[number]++
	}
	for i := 1; i <= n; i++ {
		if times := seen[strconv.Itoa(i)]; times != 1 {
			t.Errorf("message %d was received %d times", i, times)
		}
	}
}
