package test

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	quorateclient "github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// failoverRounds returns the number in an environment variable that make suite NAME=failover sets.
func failoverRounds(t *testing.T, variable string) int {
	value := os.Getenv(variable)
	if value == "" {
		t.Skip("make suite NAME=failover runs this")
	}
	n, err := strconv.Atoi(value)
	if err != nil || n < 1 {
		t.Fatalf("%s is %q, want a positive number", variable, value)
	}
	return n
}

// A killCluster has five nodes. Two of them hold the clients and are never killed, so the same
// connections see every failover.
type killCluster struct {
	*proc.Cluster
	t                    *testing.T
	producers, consumers *proc.Node
}

func startKillCluster(ctx context.Context, t *testing.T) *killCluster {
	c := proc.New(t, proc.Setup{Nodes: 5, OpenWire: true, AMQP: true, MQTT: true, AllClients: true})
	for _, n := range c.Nodes[2:] {
		n.Args = append(n.Args, "--weight", "2")
	}
	c.Start()
	c.Accepting(ctx)
	return &killCluster{Cluster: c, t: t, producers: c.Nodes[0], consumers: c.Nodes[1]}
}

// victim returns the master, after it has moved the leadership off the nodes with clients.
func (c *killCluster) victim(ctx context.Context) *proc.Node {
	for {
		master := c.Master(ctx)
		if master != c.producers && master != c.consumers {
			return master
		}
		if out, err := quorate(ctx, "cluster", "transfer", c.Nodes[2].Link, "--data", master.Dir); err != nil {
			c.t.Logf("transfer: %v: %s", err, out)
		}
	}
}

// killMasters kills and restarts the master, and prints how long the streams paused.
func (c *killCluster) killMasters(ctx context.Context, ss *streamSet, kills int) {
	const steady = 10 // messages; more than a stream has in flight
	pauses := map[string][]time.Duration{}
	for range kills {
		master := c.victim(ctx)
		ss.advance(ctx, steady)
		ss.takeGaps()
		kill(c.t, master)
		ss.advance(ctx, steady)
		for name, gap := range ss.takeGaps() {
			pauses[name] = append(pauses[name], gap)
		}
		c.Start(master)
		c.Accepting(ctx)
	}
	for _, name := range slices.Sorted(maps.Keys(pauses)) {
		all := slices.Sorted(slices.Values(pauses[name]))
		c.t.Logf("%s: pause in %d kills: median %v, longest %v", name, kills, all[kills/2].Round(time.Millisecond), all[kills-1].Round(time.Millisecond))
	}
}

// awaitNoMessages waits until all queues and durable subscriptions are empty. A dead letter or a
// lost acknowledgement fails the test.
func awaitNoMessages(ctx context.Context, t *testing.T, c *proc.Cluster, except ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var left map[string]uint64
	for tick := time.Tick(200 * time.Millisecond); ; <-tick {
		depths, err := c.Depths(ctx)
		if len(depths) > 0 {
			left = depths
			maps.DeleteFunc(left, func(name string, n uint64) bool { return n == 0 || slices.Contains(except, name) })
			if len(left) == 0 {
				return
			}
		}
		if ctx.Err() != nil || left["queue://ActiveMQ.DLQ"] > 0 {
			t.Fatalf("messages are left: %v (%v)", left, err)
		}
	}
}

// Third-party clients keep their connections to slaves while the master is
// killed. They receive every confirmed message once and in order.
func TestAnyNodeKills(t *testing.T) {
	kills := failoverRounds(t, "QUORATE_FAILOVER_KILLS")
	ctx := timeout(t, time.Duration(5+kills)*time.Minute)
	c, ss := startKillCluster(ctx, t), newStreamSet(t)
	from, to := c.producers, c.consumers
	ss.startJMS(ctx, "tcp://"+from.OpenWire, "tcp://"+to.OpenWire, "auto", "client", "transacted")
	ss.startJMS(ctx, "failover:tcp://"+from.OpenWire, "failover:tcp://"+to.OpenWire, "request") // the owner of a temporary queue is disconnected
	for _, args := range [][]string{{"stomppy-queue", from.Stomp, to.Stomp}, {"paho-qos1", from.MQTT, to.MQTT}, {"paho-qos2", from.MQTT, to.MQTT}, {"proton-queue", from.AMQP, to.AMQP}} {
		cmd := exec.CommandContext(ctx, "/usr/bin/python3", "clients/streams/streams.py", args[1], args[2], args[0])
		cmd.Stderr, cmd.Env = os.Stderr, append(os.Environ(), "PACE_MS=10")
		ss.start(cmd, args[0])
	}
	c.killMasters(ctx, ss, kills)
	// A temporary queue exists only in the master's memory, so a kill can lose the reply that it holds.
	if lost := ss.finish(ctx); lost > kills {
		t.Errorf("%d replies were lost in %d kills", lost, kills)
	}
	awaitNoMessages(ctx, t, c.Cluster)
}

// A thousand connections hold 100,000 unacknowledged messages while the master is killed. No message
// is delivered again, and the consumers can acknowledge all of them afterwards.
func TestAnyNodeKillsWithUnacknowledged(t *testing.T) {
	const queues, consumersPerQueue, held = 100, 10, 100
	kills := failoverRounds(t, "QUORATE_FAILOVER_KILLS")
	ctx := timeout(t, time.Duration(5+kills)*time.Minute)
	c, ss := startKillCluster(ctx, t), newStreamSet(t)
	type holder struct {
		sub  *quorateclient.Subscription
		last *quorateclient.Delivery
	}
	var holders []holder
	var clients []*quorateclient.Client
	for q := range queues {
		queue := fmt.Sprint("/queue/held", q)
		if err := send(c.producers.Stomp, queue, 0, consumersPerQueue*held, 100); err != nil {
			t.Fatal(err)
		}
		for i := range consumersPerQueue {
			client := dialOnce(ctx, t, c.Nodes[i%2])
			sub, err := client.Subscribe(ctx, quorateclient.Spec{Destination: queue, Prefetch: held, Cumulative: true})
			h := holder{sub: sub}
			for n := 0; n < held && err == nil; n++ {
				h.last, err = sub.Receive(ctx)
			}
			if err != nil {
				t.Fatal(err)
			}
			holders, clients = append(holders, h), append(clients, client)
		}
	}
	stop := c.probe(ctx, ss)
	c.killMasters(ctx, ss, kills)
	stop()
	ss.finish(ctx)
	var acking sync.WaitGroup
	for _, h := range holders {
		acking.Go(func() {
			if err := h.last.Ack(ctx); err != nil {
				t.Errorf("acknowledge after the kills: %v", err)
			}
		})
	}
	acking.Wait()
	awaitNoMessages(ctx, t, c.Cluster)
	for i, client := range clients {
		if st := client.Stats(); st.Received != held || st.Address == "" {
			t.Fatalf("consumer %d: %+v, want %d messages and an open connection", i, st, held)
		}
	}
}

// dialOnce connects a client that does not reconnect.
func dialOnce(ctx context.Context, t *testing.T, n *proc.Node) *quorateclient.Client {
	t.Helper()
	client, err := quorateclient.Dial(ctx, "tcp://"+n.OpenWire, patientOptions)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}

// probe adds a stream that passes one message at a time, until stop is called.
func (c *killCluster) probe(ctx context.Context, ss *streamSet) (stop func()) {
	const name = "probe"
	producer := dialOnce(ctx, c.t, c.producers)
	sub, err := dialOnce(ctx, c.t, c.consumers).Subscribe(ctx, quorateclient.Spec{Destination: "/queue/" + name})
	if err != nil {
		c.t.Fatal(err)
	}
	pass := func(n int) error {
		if err := producer.Send(ctx, &quorateclient.Message{Destination: "/queue/" + name, Persistent: true, Body: fmt.Append(nil, n)}); err != nil {
			return err
		}
		d, err := sub.Receive(ctx)
		if err != nil {
			return err
		}
		ss.record(name, "got", string(d.Body))
		return d.Ack(ctx)
	}
	ss.add(name)
	stopped := make(chan struct{})
	var passing sync.WaitGroup
	passing.Go(func() {
		for n, tick := 1, time.Tick(10*time.Millisecond); ; n++ {
			if err := pass(n); err != nil {
				ss.record(name, "failed", err.Error())
				return
			}
			select {
			case <-tick:
			case <-stopped:
				ss.record(name, "ended", strconv.Itoa(n))
				return
			}
		}
	})
	stop = sync.OnceFunc(func() {
		close(stopped)
		passing.Wait()
	})
	c.t.Cleanup(stop)
	return stop
}
