package mqtt

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A cluster is a master with two edges. It runs on a simulated clock.
type cluster struct {
	*solo.Node
	t    *testing.T
	a, b *solo.Edge

	virtual  bool       // Options.VirtualTopics of new connections
	stepwise bool       // Options.endInSteps of new connections
	refuse   bool       // Options.Refuse of new connections
	prefetch int        // Options.Prefetch of new connections
	via      *solo.Edge // the edge of recorders, or nil
}

// inCluster runs a subtest with a new cluster.
func inCluster(t *testing.T, name string, cfg master.Config, test func(*cluster)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			cfg.NoAdvisories = true
			n := solo.Start(t, cfg)
			test(&cluster{Node: n, t: t, a: n.AddEdge("a"), b: n.AddEdge("b")})
		})
	})
}

// masterChanges lists the ways in which the master is replaced.
var masterChanges = map[string]func(*cluster){
	"crash":    (*cluster).Crash,
	"transfer": (*cluster).Transfer,
	"two crashes": func(c *cluster) {
		c.EndTerm()
		c.BeginTerm()
		synctest.Wait() // the edges have sent their state
		c.Crash()
	},
}

// acrossChanges runs a test once for each of masterChanges.
func acrossChanges(t *testing.T, test func(c *cluster, change func())) {
	for name, change := range masterChanges {
		inCluster(t, name, master.Config{}, func(c *cluster) {
			test(c, func() {
				synctest.Wait()
				change(c)
				synctest.Wait()
			})
		})
	}
}

// begin sends a CONNECT through an edge, or directly to the master if at is nil.
func (c *cluster) begin(at *solo.Edge, client string, change ...func(*wire.Connect)) *peer {
	c.t.Helper()
	connect := &wire.Connect{Version: wire.V311, ClientID: client, Clean: true}
	for _, f := range change {
		f(connect)
	}
	var b broker.Broker = c.Broker
	if at != nil {
		b = at
	}
	o := Options{Leased: b.Leased, VirtualTopics: c.virtual, Prefetch: c.prefetch, Refuse: c.refuse, endInSteps: c.stepwise}
	near, far := net.Pipe()
	c.t.Cleanup(func() { near.Close() })
	c.Handle(far, func(ctx context.Context, conn net.Conn) {
		_ = Serve(ctx, conn, b, o) // tests check only the client's view
	})
	p := &peer{c.t, near, wire.NewReader(near, 1<<20), connect.Version}
	p.r.SetVersion(connect.Version)
	p.send(connect)
	return p
}

// login is like begin, and waits until the client is accepted.
func (c *cluster) login(at *solo.Edge, client string, change ...func(*wire.Connect)) *peer {
	c.t.Helper()
	return c.begin(at, client, change...).accepted()
}

func (p *peer) accepted() *peer {
	p.t.Helper()
	if ack := want[*wire.Connack](p); ack.Code != wire.Accepted {
		p.t.Fatalf("CONNACK has code %s", ack.Code)
	}
	return p
}

// watcher returns a persistent session on edge b that has subscribed to the topic "status".
func (c *cluster) watcher() *peer {
	c.t.Helper()
	p := c.login(c.b, "watcher", keepSession)
	p.subscribe(1, "status")
	return p
}

// pass advances the simulated clock, and waits until the cluster is idle.
func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// quietFor checks that the client receives nothing for the duration d.
func (p *peer) quietFor(d time.Duration) {
	p.t.Helper()
	pass(d)
	p.sync()
}

// oneAtATime selects a non-persistent MQTT 5 session with a Receive Maximum of 1.
func oneAtATime(c *wire.Connect) {
	c.Version, c.Properties = wire.V5, new(wire.Properties)
	receiveMaximum(1)(c)
}
