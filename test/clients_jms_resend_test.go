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

// A muffler stands between clients and a node. It can keep the node's answers to itself, and
// hang up.
type mutingProxy struct {
	net.Listener
	mu    sync.Mutex
	node  string // where it connects to; empty: it hangs up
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

// connect hangs up, and connects to another node from then on.
func (m *mutingProxy) connect(node string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range m.conns {
		c.Close()
	}
	m.conns, m.node, m.muted = nil, node, false
}

// TestJMSAway cuts a client off that has a producer for each message, after the answers to its
// last ones were lost. The master dies, and others send in the same way. When the client is back
// it sends again what had no answer: each message is there once. QUORATE_OTHERS says how many
// messages the others send.
func TestJMSResendAfterDisconnect(t *testing.T) {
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
	t.Logf("%s others in %v", others, time.Since(began))
	m.connect(address())
	grow(before + some)
	if _, err := io.WriteString(in, "\n"); err != nil {
		t.Fatal(err)
	}
	if err := client.Wait(); err != nil {
		t.Fatal(err)
	}
	if sent := strings.TrimSpace(out.String()); strconv.FormatUint(depth(), 10) != sent {
		t.Errorf("%d messages are there, %s were sent", depth(), sent)
	}
	wantEachOnce(ctx, t, address(), "away", strings.TrimSpace(out.String()))
}

// eachOnce consumes as many messages as were sent, which have to be the numbers from 1 on.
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
			t.Errorf("message %d is there %d times", i, times)
		}
	}
}
