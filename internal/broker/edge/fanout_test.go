package edge_test

import (
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/solo"
)

var (
	wideTopic   = topic("VirtualTopic.wide")
	wideTargets = []broker.Spec{
		{Destination: wideTopic, DurableName: "1"},
		{Destination: wideTopic, DurableName: "2"},
		{Destination: topic("VirtualTopic.*"), DurableName: "3"},
		{Destination: queue("Consumer.a.VirtualTopic.wide")},
		{Destination: queue("Consumer.b.VirtualTopic.wide")},
	}
)

// wideConfig lowers the width to two targets, and forwards dead letters to wideTopic.
func wideConfig(t *testing.T) master.Config {
	t.Cleanup(store.LowerWidth(2))
	return master.Config{Virtual: policy.Virtual{Composites: []policy.Composite{
		{Destination: queue("ActiveMQ.DLQ"), ForwardOnly: true, Forward: []policy.Forward{{Destination: wideTopic}}},
	}}}
}

// pendingIn returns the bodies in the targets, which must all have the same. It creates missing targets.
func pendingIn(t *testing.T, n *solo.Node, targets ...broker.Spec) string {
	t.Helper()
	c, err := dial(t, n.Broker, broker.ConnInfo{ClientID: "reader"})
	check(t, err)
	defer synctest.Wait()
	defer c.Conn.Close()
	all := make([]string, len(targets))
	for i, spec := range targets {
		c.subscribe(spec)
		for synctest.Wait(); len(c.got) > 0; synctest.Wait() {
			d := <-c.got
			all[i] += string(d.Message.Body)
			d.Written()
		}
	}
	if slices.Min(all) != slices.Max(all) {
		t.Fatalf("the targets have different messages: %q", all)
	}
	return all[0]
}

// startWide creates the targets, and returns a client that has sent x to the queue "in".
func startWide(t *testing.T, n *solo.Node) *client {
	pendingIn(t, n, wideTargets...)
	time.Sleep(2 * time.Second) // the master notices their number
	c, err := dial(t, n.Clients(), broker.ConnInfo{ClientID: "id"})
	check(t, err)
	c.send(nil, stored(inQueue, "x"))
	return c
}

func (c *client) takeX() *broker.Delivery {
	c.consume("in")
	return c.expect("x")[0]
}

// Each entrance returns an operation that brings x to wideTopic.
var wideEntrances = map[string]struct {
	moves   bool // x leaves the queue "in" in the same step
	prepare func(*client, *master.Broker) func() error
}{
	"send": {false, func(c *client, _ *master.Broker) func() error {
		return func() error { return <-c.post(stored(queue("out,topic://"+wideTopic.Name), "x"), nil) }
	}},
	"schedule": {false, func(c *client, _ *master.Broker) func() error {
		return func() error { return <-c.post(stored(wideTopic, "x").With("AMQ_SCHEDULED_DELAY", int64(50)), nil) }
	}},
	"transaction": {true, func(c *client, _ *master.Broker) func() error {
		tx := c.begin()
		c.ack(tx, c.takeX())
		c.send(tx, stored(wideTopic, "x"))
		return requests(tx.Commit)
	}},
	"XA": {true, func(c *client, _ *master.Broker) func() error {
		tx := c.branch()
		c.ack(tx, c.takeX())
		c.send(tx, stored(wideTopic, "x"))
		return requests(c.prepare)
	}},
	"dead letter": {true, func(c *client, _ *master.Broker) func() error {
		d := c.takeX()
		return requests(func(done func(error)) { d.Sub.Settle(d.ID, d.ID, broker.Outcome{Result: broker.Poisoned}, nil, done) })
	}},
	"move": {true, func(c *client, operator *master.Broker) func() error {
		return func() error { return complete(operator.Move(c.t.Context(), "in", master.Selection{}, wideTopic)) }
	}},
}

// settleWide closes c, commits the prepared branches, and returns a new client.
func settleWide(t *testing.T, n *solo.Node, c *client) *client {
	c.Conn.Close()
	synctest.Wait()
	c, err := dial(t, n.Broker, broker.ConnInfo{ClientID: "next"})
	check(t, err)
	for _, b := range c.Branches() {
		check(t, finish(t, func(done func(error)) { c.CommitBranch(b.Xid, false, done) }))
	}
	time.Sleep(2 * time.Second)
	return c
}

func TestInterruptedWideFanOut(t *testing.T) {
	cfg := wideConfig(t)
	for name, e := range wideEntrances {
		t.Run(name, func(t *testing.T) {
			confirmed := false
			solo.InterruptEverywhere(t, cfg, func(t *testing.T, n *solo.Interruption) {
				if n.ThroughEdge() && name != "send" && name != "transaction" {
					return // only these two requests of an edge have a wide batch with a tag
				}
				c := startWide(t, n.Node)
				c.send(nil, stored(wideTopic, "<"))
				operation := e.prepare(c, n.Broker)
				var err error
				n.Interrupt(func() { err = operation() })
				confirmed = confirmed || err == nil
				settleWide(t, n.Node, c).send(nil, volatile(wideTopic, ">"))
				got := pendingIn(t, n.Node, wideTargets...)
				if got != "<x>" && (got != "<>" || err == nil || n.ThroughEdge()) {
					t.Errorf("the targets have %q; the operation returned %v", got, err)
				}
				if left := pendingIn(t, n.Node, broker.Spec{Destination: inQueue}); e.moves && strings.Count(got+left, "x") != 1 {
					t.Errorf("the targets have %q, and the source has %q", got, left)
				}
			})
			if !confirmed {
				t.Error("the operation never succeeded")
			}
		})
	}
}

// A new master has no machines for offline targets. Their copies must still keep their order, and expire.
func TestWideFanOutToIdleMailboxes(t *testing.T) {
	t.Cleanup(store.LowerWidth(2))
	synctest.Test(t, func(t *testing.T) {
		n := solo.Start(t, master.Config{})
		c := startWide(t, n)
		n.Failover()
		c = settleWide(t, n, c)
		expiring := func(body string, at int64) *message.Message {
			m := stored(wideTopic, body)
			m.Expiration = at
			return m
		}
		now, before := time.Now().UnixMilli(), n.Broker.Usage().Memory
		c.send(nil, stored(wideTopic, "0"), expiring("1", math.MaxInt64), expiring("e", now+1000), expiring("f", now+70_000))
		if synctest.Wait(); n.Broker.Usage().Memory != before {
			t.Errorf("the copies use %d bytes of memory", n.Broker.Usage().Memory-before)
		}
		time.Sleep(2 * time.Minute)
		if got := pendingIn(t, n, broker.Spec{Destination: queue("ActiveMQ.DLQ")}); got != "eeeeefffff" {
			t.Errorf("the dead letters are %q", got)
		}
		c.send(nil, stored(wideTopic, "2"), volatile(wideTopic, "3"), stored(wideTopic, "4"))
		if got := pendingIn(t, n, wideTargets...); got != "01234" {
			t.Errorf("the targets have %q", got)
		}
	})
}

// The copies of a request are limited by their headers. The body is stored once.
func TestLimitOfCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		small := withObjectMemory(100_000)
		small.Transaction = 100_000
		n := solo.Start(t, master.Config{Limits: small})
		c := startWide(t, n)
		withHeader := func(size int) *message.Message { return stored(wideTopic, "h").With("p", strings.Repeat("v", size)) }
		tx := c.begin()
		c.send(tx, withHeader(15_000), withHeader(15_000))
		for _, err := range []error{finish(t, tx.Commit), <-c.post(withHeader(30_000), nil)} {
			if err == nil || broker.KindOf(err) != broker.KindResourceLimit {
				t.Errorf("got %v, want a refusal", err)
			}
		}
		c.send(nil, withHeader(15_000), padded(stored(wideTopic, "b")))
		if got := strings.TrimSpace(pendingIn(t, n, wideTargets...)); got != "hb" {
			t.Errorf("the targets have %q", got)
		}
	})
}

// The commit of a branch is tiny, so one log entry could otherwise add the copies of all branches.
func TestCopiesOfBranchesAreInFlightAtTheCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := solo.Start(t, master.Config{Limits: master.Limits{InFlight: 1000}})
		c := startWide(t, n)
		branches := []store.Xid{{Global: "a"}, {Global: "b"}, {Global: "c"}}
		for _, x := range branches {
			tx, err := c.Branch(x, false)
			check(t, err)
			c.send(tx, stored(wideTopic, "x"))
			check(t, finish(t, func(done func(error)) { c.Prepare(x, func(_ bool, err error) { done(err) }) }))
		}
		synctest.Wait()
		n.Hold(true, false)
		results := make(chan error, len(branches))
		go func() {
			for _, x := range branches {
				c.CommitBranch(x, false, func(err error) { results <- err })
			}
		}()
		if synctest.Wait(); n.Held() != 1 {
			t.Errorf("%d commits are in flight, want 1", n.Held())
		}
		n.Hold(false, false)
		for range branches {
			check(t, <-results)
		}
		if got := pendingIn(t, n, wideTargets...); got != "xxx" || n.Broker.Usage().InFlight != 0 {
			t.Errorf("the targets have %q, and %d bytes are in flight", got, n.Broker.Usage().InFlight)
		}
	})
}
