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
		{connected: []string{x}},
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
