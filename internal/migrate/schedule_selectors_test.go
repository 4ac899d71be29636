package migrate

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

func TestJobWaitsForTheSelectorsOfItsQueue(t *testing.T) {
	t.Parallel()
	const q, x, y = "Group.A.orders", "c = 'x'", "c IS NULL"
	for _, c := range []struct {
		plain, imported, noCache bool
		cached, connected        []string
		reason                   string
	}{
		{plain: true, cached: []string{x}},
		{cached: []string{x, y}, connected: []string{y}},
		{cached: []string{x, y}, connected: []string{x}, reason: y},
		{cached: []string{x, y}, connected: []string{x, y}},
		{cached: []string{x, y}, connected: []string{""}},
		{cached: []string{""}, connected: []string{x}, reason: "TRUE"},
		{reason: "TRUE"},
		{connected: []string{y}},
		{connected: []string{x}, reason: "match no consumer"},
		{cached: []string{x}, connected: []string{x}},
		{imported: true, cached: []string{x}, connected: []string{x}, reason: "match no consumer"},
		{noCache: true},
		{noCache: true, imported: true, reason: "unknown"},
	} {
		cfg := master.Config{Name: "old", SelectorCache: master.SelectorCache{Enabled: !c.noCache}}
		cfg.Virtual.Topics = []policy.VirtualTopic{{Name: "orders", Prefix: "Group.*.", SelectorAware: !c.plain}}
		from, to := start(t, cfg), start(t, master.Config{Name: "new"})
		subscribe := func(at *testBroker, selectors []string) *connection {
			conn := at.client("")
			for _, s := range selectors {
				if _, err := conn.subscribe(testContext(t), &wire.ConsumerInfo{Destination: queue(q), Selector: s}); err != nil {
					t.Fatal(err)
				}
			}
			return conn
		}
		subscribe(from, c.cached).disconnect()
		subscribe(to, c.connected)
		sender := from.client("")
		if c.imported {
			sender = from.clientWithPrefix(connectionIDPrefix, "")
		}
		from.sendOn(sender, text(queue(q), "creates the queue"), scheduledOrder(topic("orders")), scheduledOrder(topic("other")))
		left, stay := move(t, Options{From: from.Broker, To: to.withProbes(to.asActiveMQ("new"))}).Left, min(len(c.reason), 1)
		if len(left) != stay || len(from.jobs()) != stay || !strings.Contains(fmt.Sprint(left), c.reason) {
			t.Errorf("%+v: %d jobs stay; left %v", c, len(from.jobs()), left)
		}
	}
}

func TestConsumerQueueNeedsNoPrefix(t *testing.T) {
	for q, want := range map[string]bool{"orders.eu.A": true, "A.orders.eu": true, "orders.us.A": false} {
		if got := mayConsume(q, "orders.eu"); got != want {
			t.Errorf("%s: got %v", q, got)
		}
	}
}

// consume connects a consumer until the end of the test.
func (s *testBroker) consume(q, selector string) {
	s.t.Helper()
	if _, err := s.client("").subscribe(testContext(s.t), &wire.ConsumerInfo{Destination: queue(q), Selector: selector}); err != nil {
		s.t.Fatal(err)
	}
}

func TestEachSelectorAwareQueueNeedsItsOwnConsumer(t *testing.T) {
	t.Parallel()
	cfg := master.Config{Name: "old", SelectorCache: master.SelectorCache{Enabled: true}}
	cfg.Virtual.Topics = []policy.VirtualTopic{{Name: "orders", Prefix: "Group.*.", SelectorAware: true}}
	from, to := start(t, cfg), start(t, master.Config{Name: "new"})
	from.send(text(queue("Group.A.orders"), "a"), text(queue("Group.B.orders"), "b"), scheduledOrder(topic("orders")))
	to.consume("Group.A.orders", "")
	for moved, selector := range []string{"c = 'x'", "c IS NULL"} {
		to.consume("Group.B.orders", selector)
		if left := move(t, Options{From: from.Broker, To: to.withProbes(to.asActiveMQ("new"))}).Left; len(to.jobs()) != moved || len(left) != 1-moved {
			t.Errorf("%s: want %d moved jobs; left %v", selector, moved, left)
		}
	}
}

func TestJobWaitsForAConsumerQueueWithACustomPrefix(t *testing.T) {
	t.Parallel()
	for name, moved := range map[string]int{"unknown routes": 0, "probed routes": 1, "reported routes": 1} {
		from, to, o := startBrokers(t)
		if o.To = to.asActiveMQ("new"); name == "probed routes" {
			o.To = to.withProbes(o.To)
		}
		if name != "reported routes" {
			o.From = from.withoutAnswers()
		}
		from.send(text(queue("Group.A.orders"), "a"), scheduledOrder(topic("orders")), scheduledOrder(queue("q")))
		o.Takes = func(d string) bool { return d != "queue://Group.A.orders" }
		if left := move(t, o).Left; len(to.jobs()) != moved || !strings.Contains(fmt.Sprint(left), "Group.A.orders") {
			t.Errorf("%s: want %d moved jobs; left %v", name, moved, left)
		}
		to.drain("Group.A.orders")
		if left := move(t, o).Left; len(to.jobs()) != 2 {
			t.Errorf("%s: left %v", name, left)
		}
	}
}

func TestJobMovesAfterAQueueThatAppearsDuringTheRun(t *testing.T) {
	t.Parallel()
	from, to, o := startBrokers(t)
	from.send(text(queue("q"), "a"), scheduledOrder(queue("q")))
	o.Moved = func(string, int, int) { from.drain("late") }
	if left := move(t, o).Left; len(left) > 0 || len(to.jobs()) != 1 {
		t.Errorf("left %v", left)
	}
}

// withoutAnswers imitates a broker that ignores the queries of askScheduler.
func (s *testBroker) withoutAnswers() Broker {
	return Broker{URL: proxy(s, func(near, far net.Conn) {
		client, server := openWireEnd(near), openWireEnd(far)
		go client.relay(server, func(d wire.Data) []wire.Data { return []wire.Data{d} })
		server.relay(client, func(d wire.Data) []wire.Data {
			if r, ok := d.(*wire.ExceptionResponse); ok {
				r.Exception.Message, _, _ = strings.Cut(r.Exception.Message, "; the ")
			}
			return []wire.Data{d}
		})
	})}
}
