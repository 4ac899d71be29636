package migrate

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/openwire/wire"
)

func TestJobWaitsForTheSelectorsOfItsQueue(t *testing.T) {
	t.Parallel()
	const q, x, y = "Group.A.orders", "c = 'x'", "c IS NULL"
	for _, c := range []struct {
		plain             bool
		cached, connected []string
		reason            string
	}{
		{plain: true, cached: []string{x}},
		{cached: []string{x, y}, connected: []string{y}, reason: x},
		{cached: []string{x, y}, connected: []string{x, y}},
		{cached: []string{x, y}, connected: []string{""}},
		{cached: []string{""}, connected: []string{x}, reason: "TRUE"},
		{reason: "unknown"},
		{connected: []string{y}},
		{connected: []string{x}, reason: "match no consumer"},
		{cached: []string{x}, connected: []string{x}, reason: "match no consumer"},
	} {
		cfg := broker.Config{Name: "old", SelectorCache: broker.SelectorCache{Enabled: true}}
		cfg.Virtual.Topics = []broker.VirtualTopic{{Name: "orders", Prefix: "Group.*.", SelectorAware: !c.plain}}
		from, to := start(t, cfg), start(t, broker.Config{Name: "new"})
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
		from.send(text(queue(q), "creates the queue"), scheduledOrder(topic("orders")), scheduledOrder(topic("other")))
		left, stay := move(t, Options{From: from.Broker, To: to.asActiveMQ("new")}).Left, min(len(c.reason), 1)
		if len(left) != stay || len(from.jobs()) != stay || !strings.Contains(fmt.Sprint(left), c.reason) {
			t.Errorf("%+v: %d jobs stay; left %v", c, len(from.jobs()), left)
		}
	}
}

func TestJobOfRelease03WaitsForConsumers(t *testing.T) {
	t.Parallel()
	from, to, o := startBrokers(t)
	to.Broker = to.asActiveMQ("new")
	from.send(text(topic("orders"), "no type", wire.Property{Name: propDelay, Value: int64(3_600_000)}))
	m := &mover{opt: &o, from: from.client(""), to: to.client(""), plan: &Plan{allQueues: []string{"A.orders", "other"}}}
	var j *job
	if err := m.from.eachJob(testContext(t), func(listed *job) { j = listed }); err != nil {
		t.Fatal(err)
	}
	check := func(name string, want bool) {
		if waits, err := m.awaitsSelectors(testContext(t), j); waits != want || err != nil {
			t.Errorf("%s: waits is %v; %v", name, waits, err)
		}
	}
	check("current release", false)
	j.typeKnown = false
	check("0.3", true)
	m.selecting = map[string][]string{"A.orders": {selectAll}}
	check("0.3 with a consumer", false)
}

func TestConsumerQueueNeedsNoPrefix(t *testing.T) {
	for q, want := range map[string]bool{"orders.eu.A": true, "A.orders.eu": true, "orders.us.A": false} {
		if got := mayConsume(q, "orders.eu"); got != want {
			t.Errorf("%s: got %v", q, got)
		}
	}
}
