package test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	quorateclient "github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/proxy"
	"github.com/quorate/quorate/internal/testkit/seed"
)

// A network is a cluster with a network connector to an ActiveMQ broker. The bridge runs through a
// proxy that can break the connection.
type network struct {
	*testing.T
	ctx       context.Context
	cluster   *proc.Cluster
	neighbour *proc.Node
	proxy     *proxy.Proxy
	urls      [2]string // client URLs of the cluster and of ActiveMQ
}

func startNetwork(ctx context.Context, t *testing.T, nodes int) *network {
	t.Helper()
	classes := activemq(t)
	ports, err := proc.Ports(1)
	if err != nil {
		t.Fatal(err)
	}
	port := strconv.Itoa(ports[0])
	n := &network{T: t, ctx: ctx, proxy: proxy.New(t, "127.0.0.1:"+port)}
	n.neighbour = &proc.Node{Name: "neighbour", Dir: t.TempDir(), Binary: "java"}
	n.neighbour.Args = []string{"-Xmx256m", "-XX:TieredStopAtLevel=1", "-cp", classes, "Neighbour", port, filepath.Join(n.neighbour.Dir, "kahadb")}
	proc.Cleanup(t, []*proc.Node{n.neighbour})
	n.cluster = proc.New(t, proc.Setup{Nodes: nodes, OpenWire: true, Elements: `<destinationPolicy><policyMap><policyEntries><policyEntry queue=">">
		<networkBridgeFilterFactory><conditionalNetworkBridgeFilterFactory replayWhenNoConsumers="true" replayDelay="0"/></networkBridgeFilterFactory>
	</policyEntry></policyEntries></policyMap></destinationPolicy><networkConnectors>
		<networkConnector name="both" duplex="true" uri="static:(tcp://` + n.proxy.Address + `)?initialReconnectDelay=50&amp;maxReconnectDelay=500"/>
	</networkConnectors>`})
	n.urls = [2]string{"failover:(tcp://" + strings.Join(n.cluster.OpenWire(), ",tcp://") + ")", "failover:(tcp://127.0.0.1:" + port + "?wireFormat.maxInactivityDuration=30000)"}
	n.startNeighbour()
	n.cluster.Start()
	n.cluster.Master(ctx)
	return n
}

func (n *network) startNeighbour() {
	n.Helper()
	mark := 0
	if n.neighbour.Log != nil {
		mark = n.neighbour.Log.Mark()
	}
	if err := n.neighbour.Start(); err != nil {
		n.Fatal(err)
	}
	if _, err := n.neighbour.Log.Wait(n.ctx, mark, "started"); err != nil {
		n.Fatalf("the neighbour: %v", err)
	}
}

// TestNetwork sends in both directions over a bridge while the master, ActiveMQ and the connection
// between them each fail.
func TestNetwork(t *testing.T) {
	if os.Getenv("QUORATE_NETWORK") == "" {
		t.Skip("make suite NAME=network runs this: the result also depends on how ActiveMQ recovers from a kill")
	}
	n := startNetwork(timeout(t, 10*time.Minute), t, 1)
	streams := n.streams(1, 500)
	for _, f := range networkFaults {
		before := streams.received.Load()
		f.do(n)
		streams.waitMore(before, 50)
	}
	streams.finish()
}

// TestNetworkReplay moves a consumer from the cluster to the ActiveMQ broker that its messages came
// from. The messages must be forwarded back to ActiveMQ.
func TestNetworkReplay(t *testing.T) {
	if os.Getenv("QUORATE_NETWORK") == "" {
		t.Skip("make suite NAME=network runs this")
	}
	n := startNetwork(timeout(t, 5*time.Minute), t, 1)
	clients := [2]*quorateclient.Client{n.dial(0), n.dial(1)}
	const all, queue = 100, "/queue/moves"
	for i := range all {
		if err := clients[1].Send(n.ctx, &quorateclient.Message{Destination: queue, Persistent: true, Text: true, Body: []byte(strconv.Itoa(i))}); err != nil {
			t.Fatal(err)
		}
	}
	got := map[string]bool{} // messages that were in flight when the consumer left may arrive out of order
	for i, until := range []int{all / 2, all} {
		sub, err := clients[i].Subscribe(n.ctx, quorateclient.Spec{Destination: queue, Prefetch: 1})
		if err != nil {
			t.Fatal(err)
		}
		for len(got) < until {
			d, err := sub.Receive(n.ctx)
			if err != nil || got[string(d.Body)] {
				t.Fatalf("received %+v, %v after %d messages", d, err, len(got))
			}
			got[string(d.Body)] = true
			if err := d.Ack(n.ctx); err != nil {
				t.Fatal(err)
			}
		}
		if err := sub.Unsubscribe(n.ctx); err != nil {
			t.Fatal(err)
		}
	}
}

// TestLongNetwork is like TestNetwork, but injects the faults in random order for the duration
// QUORATE_NETWORK, at QUORATE_NETWORK_RATE messages per second.
func TestLongNetwork(t *testing.T) {
	d, err := time.ParseDuration(os.Getenv("QUORATE_NETWORK"))
	if err != nil {
		t.Skip("set QUORATE_NETWORK to a duration (make suite NAME=network)")
	}
	random := rand.New(rand.NewPCG(seed.Of(t), 0))
	nodes, err := strconv.Atoi(os.Getenv("QUORATE_NETWORK_NODES"))
	if err != nil {
		nodes = 3
	}
	rate, err := strconv.Atoi(os.Getenv("QUORATE_NETWORK_RATE"))
	if err != nil {
		rate = 4000
	}
	n := startNetwork(timeout(t, d+10*time.Minute), t, nodes)
	const each = 4 // streams per direction
	streams := n.streams(each, max(rate/(2*each), 1))
	done := map[string]int{}
	for end := time.Now().Add(d); time.Now().Before(end) && !t.Failed(); {
		f := networkFaults[random.IntN(len(networkFaults))]
		before := streams.received.Load()
		f.do(n)
		done[f.name]++
		streams.waitMore(before, int64(random.IntN(1000)))
	}
	streams.finish()
	t.Logf("%v", done)
}

// networkFaults are the faults that the bridge tests inject.
var networkFaults = []struct {
	name string
	do   func(*network)
}{
	{"the master is killed", func(n *network) { n.restart(n.cluster.Master(n.ctx), (*proc.Node).Kill) }},
	{"the master is stopped", func(n *network) {
		n.restart(n.cluster.Master(n.ctx), func(m *proc.Node) error { return m.Stop(n.ctx) })
	}},
	{"the neighbour is killed", func(n *network) {
		if err := n.neighbour.Kill(); err != nil {
			n.Fatal(err)
		}
		n.startNeighbour()
	}},
	{"the connection is cut", func(n *network) { n.proxy.Cut() }},
}

func (n *network) restart(m *proc.Node, end func(*proc.Node) error) {
	n.Helper()
	if err := end(m); err != nil {
		n.Fatal(err)
	}
	n.cluster.Start(m)
	n.cluster.Master(n.ctx)
}

// streams are sequences of numbered messages, each sent to one broker and consumed from the other.
type streams struct {
	*network
	pace       time.Duration // between two messages of a stream
	received   atomic.Int64
	duplicates atomic.Int64 // caused by ActiveMQ, which may miss a duplicate that arrives while it is storing the original
	stop       chan struct{}
	work       sync.WaitGroup
}

// streams starts count streams in each direction, each with rate messages per second.
func (n *network) streams(count, rate int) *streams {
	s := &streams{network: n, pace: time.Second / time.Duration(rate), stop: make(chan struct{})}
	for i := range 2 * count {
		queue := fmt.Sprintf("/queue/stream.%d", i)
		from, to := n.dial(i%2), n.dial(1-i%2)
		sub, err := to.Subscribe(n.ctx, quorateclient.Spec{Destination: queue, Prefetch: 200})
		if err != nil {
			n.Fatal(err)
		}
		got := new(atomic.Int64)
		s.work.Go(func() { s.send(from, queue, got) })
		s.work.Go(func() { s.check(sub, queue, got, i%2 == 1) })
	}
	return s
}

func (n *network) dial(broker int) *quorateclient.Client {
	n.Helper()
	c, err := quorateclient.Dial(n.ctx, n.urls[broker], patientOptions)
	if err != nil {
		n.Fatal(err)
	}
	n.Cleanup(func() { c.Close() })
	return c
}

// maxPending limits the pending messages of a stream, because test machines have slow disks.
const maxPending = 500

// send sends numbered messages until the streams are stopped. The last message contains the total
// count.
func (s *streams) send(c *quorateclient.Client, queue string, got *atomic.Int64) {
	pace := time.NewTicker(s.pace)
	defer pace.Stop()
	for i := 1; ; i++ {
		text := strconv.Itoa(i)
		select {
		case <-pace.C:
			if int64(i)-got.Load() > maxPending {
				i--
				continue
			}
		case <-s.stop:
			text = "end " + strconv.Itoa(i-1)
		}
		err := c.SendAsync(s.ctx, &quorateclient.Message{Destination: queue, Persistent: true, Text: true, Body: []byte(text)}, func(err error) {
			if err != nil {
				s.Errorf("%s: message %s was refused: %v", queue, text, err)
			}
		})
		if err != nil {
			s.Errorf("%s: message %s: %v", queue, text, err)
		}
		if err != nil || strings.HasPrefix(text, "end") {
			return
		}
	}
}

// check receives up to the last message. All messages must arrive in order. If strict is set, a
// duplicate must have the redelivered flag.
func (s *streams) check(sub *quorateclient.Subscription, queue string, count *atomic.Int64, strict bool) {
	for next := 1; ; {
		d, err := sub.Receive(s.ctx)
		if err != nil {
			s.Errorf("%s: waiting for message %d: %v", queue, next, err)
			return
		}
		_ = d.AckAsync(nil) // the message is redelivered if the acknowledgement is lost
		if text, end := strings.CutPrefix(string(d.Body), "end "); end {
			if text != strconv.Itoa(next-1) {
				s.Errorf("%s: %s messages were sent, but %d were received", queue, text, next-1)
			}
			return
		}
		switch got, _ := strconv.Atoi(string(d.Body)); {
		case got >= next:
			if got > next {
				s.Errorf("%s: received message %d, want %d", queue, got, next)
			}
			next = got + 1
			count.Store(int64(got))
			s.received.Add(1)
		case !d.Redelivered() && strict:
			s.Errorf("%s: message %d was duplicated", queue, got)
		case !d.Redelivered():
			s.duplicates.Add(1)
		}
	}
}

// waitMore waits until before+n messages have been received.
func (s *streams) waitMore(before, n int64) {
	t := time.NewTicker(10 * time.Millisecond)
	defer t.Stop()
	for s.received.Load() < before+n && !s.Failed() {
		select {
		case <-t.C:
		case <-s.ctx.Done():
			s.Fatalf("no progress after %d messages", s.received.Load())
		}
	}
}

// finish stops the streams and waits until all sent messages have been received.
func (s *streams) finish() {
	close(s.stop)
	s.work.Wait()
	s.Logf("%d messages, of which ActiveMQ duplicated %d", s.received.Load(), s.duplicates.Load())
}
