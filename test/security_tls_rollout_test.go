package test

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	quorateclient "github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/testkit/ca"
	"github.com/quorate/quorate/internal/testkit/load"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestProtectedWhileItServes enables authentication and TLS on all ports of an unsecured cluster,
// one node at a time, while failover clients keep running. make suite NAME=tls-rollout runs it with many
// kinds of traffic.
func TestProtectedWhileItServes(t *testing.T) {
	t.Parallel()
	if os.Getenv("QUORATE_PROTECTION") == "" {
		proc.OnlyIfLong(t)
		rollOutTLS(t, proc.Setup{Nodes: 3, LongTimeouts: true}, nil)
		return
	}
	forEachDriver(t, func(t *testing.T, setup proc.Setup) { rollOutTLS(t, setup, rolloutKinds) })
}

// rolloutKinds are the kinds of STOMP traffic that run during the long rollout.
var rolloutKinds = []string{"plain", "big", "volatile", "transactions", "cumulative", "backlog", "expiring", "delayed", "groups", "selectors", "repeated", "copies", "durable", "kept"}

// rollOutTLS does two rolling restarts, each with a changed configuration. After the first restart,
// each node accepts clients and peers both with and without TLS. After the second restart, each
// node requires TLS.
func rollOutTLS(t *testing.T, setup proc.Setup, kinds []string) {
	ctx := timeout(t, 15*time.Minute)
	setup.OpenWire = true
	c := proc.New(t, setup)
	root, dir := ca.New(t, "root"), t.TempDir()
	keys, trust := ca.File(t, dir, "node.pem", root.Issue(t, "node").PEM(t)), ca.File(t, dir, "trust.pem", ca.Certificates(root.Cert))
	ports, err := proc.Ports(len(c.Nodes))
	if err != nil {
		t.Fatal(err)
	}
	var plain, secure []string
	for i, n := range c.Nodes {
		plain = append(plain, "tcp://"+n.OpenWire)
		secure = append(secure, fmt.Sprintf("ssl://127.0.0.1:%d", ports[i]))
	}
	c.Start()
	waitAllReady(ctx, t, c) // the master must keep its quorum when the first slave stops
	plainFlow := startFlow(ctx, t, "plain", "failover:("+strings.Join(plain, ",")+")")
	var traffic *load.Streams
	if kinds != nil {
		traffic = load.StartAll(ctx, load.Traffic{Addrs: c.Addrs(), Kinds: kinds, Depths: c.Depths})
		defer traffic.Stop()
	}

	change := func(clients *flow, edit func(i int, n *proc.Node) *strings.Replacer) {
		master := c.Master(ctx)
		for _, n := range append(c.Others(master), master) {
			rewrite(t, n, edit(indexOf(c.Nodes, n), n))
			began := clients.received.Load()
			replace(ctx, t, c, n, "")
			clients.until(ctx, began+100)
		}
	}
	change(plainFlow, func(i int, n *proc.Node) *strings.Replacer {
		return strings.NewReplacer(
			`bind="tcp://`, `plainLinks="true" bind="ssl://`,
			`<persistenceAdapter>`, fmt.Sprintf(`<sslContext><sslContext keyStore="%s" trustStore="%s"/></sslContext>
				<plugins><simpleAuthenticationPlugin anonymousAccessAllowed="%t"><users><authenticationUser username="app" password="secret" groups="apps"/></users></simpleAuthenticationPlugin></plugins>
				<persistenceAdapter>`, keys, trust, kinds != nil),
			`</transportConnectors>`, fmt.Sprintf(`<transportConnector name="secure" uri="%s"/></transportConnectors>`, secure[i]))
	})
	// Every node now accepts both plain and TLS connections, so the clients can switch to TLS.
	tlsFlow := startFlow(ctx, t, "safe", "failover:("+strings.Join(secure, ",")+")?nested.socket.trustStore="+trust)
	plainFlow.finish(ctx)
	change(tlsFlow, func(_ int, n *proc.Node) *strings.Replacer {
		return strings.NewReplacer(`plainLinks="true"`, "", fmt.Sprintf(`<transportConnector name="openwire" uri="tcp://%s"/>`, n.OpenWire), "")
	})
	tlsFlow.finish(ctx)
	if traffic != nil {
		for _, violation := range traffic.Judge(ctx) {
			t.Error(violation)
		}
	}
	for _, n := range c.Nodes {
		linksAreEncrypted(ctx, t, n)
	}
	if _, err := quorateclient.Dial(ctx, secure[indexOf(c.Nodes, c.Master(ctx))]+"?socket.trustStore="+trust, quorateclient.Options{Login: "app", Passcode: "wrong"}); err == nil {
		t.Error("a wrong password was accepted")
	}
}

func indexOf(nodes []*proc.Node, n *proc.Node) int {
	for i := range nodes {
		if nodes[i] == n {
			return i
		}
	}
	return -1
}

// rewrite edits a node's configuration file.
func rewrite(t *testing.T, n *proc.Node, edit *strings.Replacer) {
	t.Helper()
	text, err := os.ReadFile(n.Dir + ".xml")
	if err == nil {
		err = os.WriteFile(n.Dir+".xml", []byte(edit.Replace(string(text))), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// linksAreEncrypted waits until both replication connections of a node are up and use TLS. On a
// busy machine a connection may be reconnecting.
func linksAreEncrypted(ctx context.Context, t *testing.T, n *proc.Node) {
	t.Helper()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		out, err := quorate(ctx, "cluster", "status", "--json", "--data", n.Dir)
		if err == nil && strings.Count(out, `"encrypted": true`) == 2 {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatalf("not all replication connections of %s are encrypted: %v\n%s", n.Name, err, out)
		}
	}
}

// A flow is a producer and a consumer that keep running across restarts of the nodes.
type flow struct {
	t        *testing.T
	received atomic.Int64       // count of consecutive numbers received, from 0
	sent     chan int64         // receives the number of confirmed messages when the producer stops
	end      context.CancelFunc // stops the producer
}

// startFlow connects a producer and a consumer to url. The producer sends consecutive numbers and
// waits for each confirmation.
func startFlow(ctx context.Context, t *testing.T, name, url string) *flow {
	t.Helper()
	queue := "/queue/" + name
	sending, end := context.WithCancel(ctx)
	f := &flow{t: t, sent: make(chan int64, 1), end: end}
	in, out := f.dial(ctx, url), f.dial(ctx, url)
	sub, err := out.Subscribe(ctx, quorateclient.Spec{Destination: queue})
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		n := int64(0)
		for ; sending.Err() == nil; n++ {
			if err := in.Send(ctx, &quorateclient.Message{Destination: queue, Body: []byte(strconv.FormatInt(n, 10)), Persistent: true}); err != nil {
				t.Errorf("message %d: %v", n, err)
				break
			}
		}
		f.sent <- n
	}()
	taken := make(chan struct{})
	go func() {
		defer close(taken)
		for {
			d, err := sub.Receive(ctx)
			if err != nil {
				return
			}
			f.take(d)
		}
	}()
	t.Cleanup(func() {
		end()
		in.Close()
		out.Close()
		<-taken
	})
	return f
}

func (f *flow) dial(ctx context.Context, url string) *quorateclient.Client {
	f.t.Helper()
	c, err := quorateclient.Dial(ctx, url, patientOptions)
	if err != nil {
		f.t.Fatal(err)
	}
	return c
}

// take records and acknowledges a message. A duplicate is allowed if it has the redelivered flag.
func (f *flow) take(d *quorateclient.Delivery) {
	n, err := strconv.ParseInt(string(d.Body), 10, 64)
	switch next := f.received.Load(); {
	case err != nil || n > next || n < next && !d.Redelivered():
		f.t.Errorf("received %q, want %d", d.Body, next)
	case n == next:
		f.received.Add(1)
	}
	_ = d.Ack(context.Background()) // the message is redelivered if this fails
}

// until waits until n messages have been received.
func (f *flow) until(ctx context.Context, n int64) {
	f.t.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for f.received.Load() < n {
		select {
		case <-tick.C:
		case <-ctx.Done():
			f.t.Fatalf("received %d messages, want %d", f.received.Load(), n)
		}
	}
}

// finish stops the producer and waits until all confirmed messages have been received.
func (f *flow) finish(ctx context.Context) {
	f.t.Helper()
	f.end()
	n := <-f.sent
	f.until(ctx, n)
	f.t.Logf("%d messages", n)
}
