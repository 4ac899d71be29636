package edge_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/solo"
)

const patience = 2 * time.Minute

// simulate runs a subtest on a simulated clock. All tests of edges use that clock, because a stalled
// process would otherwise exceed the time limits of the gate, the lease and the relay stream.
func simulate(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

// A cluster is a master with two edges.
type cluster struct {
	*solo.Node
	t    *testing.T
	a, b *solo.Edge
}

func newCluster(t *testing.T, cfg master.Config) *cluster {
	n := solo.Start(t, cfg)
	return &cluster{Node: n, t: t, a: n.AddEdge("a"), b: n.AddEdge("b")}
}

func withPolicy(change func(*policy.Policy)) master.Config {
	p := policy.Default()
	change(&p)
	return master.Config{Policies: policy.Set{Default: &policy.Entry{Policy: p}}}
}

// Conn gives the field that a client embeds its name.
type Conn = broker.FullConn

// A client is a connection with its Outlet.
type client struct {
	Conn
	t      *testing.T
	got    chan *broker.Delivery
	closed chan error
}

func (c *client) Deliver(d *broker.Delivery) { c.got <- d }
func (c *client) Close(err error)            { c.closed <- err }

func dial(t *testing.T, b broker.Broker, info broker.ConnInfo) (*client, error) {
	c := &client{t: t, got: make(chan *broker.Delivery, 1000), closed: make(chan error, 1)}
	var err error
	c.Conn, err = b.Connect(info, c)
	return c, err
}

func (k *cluster) connect(e *solo.Edge, clientID string) *client {
	k.t.Helper()
	c, err := dial(k.t, e, broker.ConnInfo{ClientID: clientID})
	check(k.t, err)
	return c
}

// pending returns the number of messages in a queue.
func (k *cluster) pending(name string) (n uint64) {
	k.Broker.Each(func(d *master.DestinationStats) {
		if d.Destination == queue(name) {
			n = d.Pending
		}
	})
	return n
}

func (k *cluster) has(name string, n uint64) func() bool {
	return func() bool { return k.pending(name) == n }
}

func (k *cluster) holds(n int) func() bool { return func() bool { return k.Held() >= n } }

func queue(name string) message.Destination {
	return message.Destination{Kind: message.Queue, Name: name}
}

func topic(name string) message.Destination {
	return message.Destination{Kind: message.Topic, Name: name}
}

func stored(to message.Destination, id string) *message.Message {
	return &message.Message{ID: id, Destination: to, Persistent: true, Body: []byte(id)}
}

func volatile(to message.Destination, id string) *message.Message {
	return &message.Message{ID: id, Destination: to, Body: []byte(id)}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantKind(t *testing.T, err error, kind broker.Kind) {
	t.Helper()
	if err == nil || broker.KindOf(err) != kind {
		t.Fatalf("got %v, want an error of kind %q", err, kind)
	}
}

func await[T any](t *testing.T, ch <-chan T) T {
	t.Helper()
	select {
	case v := <-ch:
		return v
	case <-time.After(patience):
		t.Fatal("timeout")
		panic("unreachable")
	}
}

// eventually polls f until it returns nil.
func eventually(t *testing.T, f func() error) {
	t.Helper()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(patience); ; <-tick.C {
		err := f()
		if err == nil {
			return
		}
		if t.Failed() || time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

func until(t *testing.T, what string, cond func() bool) {
	t.Helper()
	eventually(t, func() error {
		if cond() {
			return nil
		}
		return errors.New("timeout before " + what)
	})
}

// An outcome receives the results of requests.
type outcome chan error

func newOutcome() outcome        { return make(outcome, 1000) }
func (o outcome) done(err error) { o <- err }

// start submits a request.
func start(request func(done func(error))) outcome {
	o := newOutcome()
	request(o.done)
	return o
}

// finish submits a request and returns its result.
func finish(t *testing.T, request func(done func(error))) error {
	t.Helper()
	return await(t, start(request))
}

// post submits a send. A refusal is passed to the outcome.
func (c *client) post(m *message.Message, tx broker.Tx) outcome {
	o := newOutcome()
	if err := c.Send(broker.Producer{}, m, tx, o.done); err != nil {
		o <- err
	}
	return o
}

func (c *client) send(tx broker.Tx, all ...*message.Message) {
	c.t.Helper()
	for _, m := range all {
		check(c.t, await(c.t, c.post(m, tx)))
	}
}

func (c *client) subscribe(spec broker.Spec) broker.Subscription {
	c.t.Helper()
	s, err := c.Subscribe(spec)
	check(c.t, err)
	return s
}

func (c *client) consume(name string) broker.Subscription {
	c.t.Helper()
	return c.subscribe(broker.Spec{Destination: queue(name)})
}

func (c *client) begin() broker.Tx {
	c.t.Helper()
	tx, err := c.Begin()
	check(c.t, err)
	return tx
}

// expect returns the next deliveries, which must have the given message IDs.
func (c *client) expect(ids ...string) (all []*broker.Delivery) {
	c.t.Helper()
	for _, id := range ids {
		d := await(c.t, c.got)
		if d.Message.ID != id {
			c.t.Fatalf("received %s, want %s", d.Message.ID, id)
		}
		d.Written()
		all = append(all, d)
	}
	return all
}

// expectOnly is like expect, but also checks that no other message precedes a new one to the same
// destination.
func (c *client) expectOnly(to message.Destination, ids ...string) []*broker.Delivery {
	c.t.Helper()
	c.send(nil, stored(to, "end"))
	all := c.expect(append(ids, "end")...)
	c.ack(nil, all[len(ids)])
	return all[:len(ids)]
}

func (c *client) ack(tx broker.Tx, all ...*broker.Delivery) {
	c.t.Helper()
	for _, d := range all {
		check(c.t, await(c.t, startAck(d, tx)))
	}
}

func startAck(d *broker.Delivery, tx broker.Tx) outcome {
	return start(func(done func(error)) { d.Sub.Ack(d, false, tx, done) })
}

// alive checks that the master serves the connection.
func (c *client) alive() {
	c.t.Helper()
	check(c.t, finish(c.t, c.After))
	if len(c.closed) > 0 { // the master also answers After for a connection that it has closed
		c.t.Fatalf("the connection was closed: %v", <-c.closed)
	}
}

// closedBecause checks that the connection is closed without a response, for the given reason.
func (c *client) closedBecause(reason string) {
	c.t.Helper()
	if err := await(c.t, c.closed); !errors.Is(err, broker.ErrUnknown) || !strings.Contains(err.Error(), reason) {
		c.t.Fatalf("the connection was closed with %q, want an unknown outcome with %q", err, reason)
	}
	c.Conn.Close()
}

func numbered(n int) string { return fmt.Sprint("m", n) }
