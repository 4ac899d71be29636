package migrate

import (
	"net"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/testkit/solo"
	"github.com/quorate/quorate/openwire/wire"
)

// answerProbes returns an address of an imitated ActiveMQ. A probe reaches its destination there. A probe to a topic
// also reaches the queue q if feeds returns true. The argument of feeds reports whether a consumer selects probes.
func (s *testBroker) answerProbes(q string, feeds func(selected bool) bool) Broker {
	return Broker{URL: proxy(&testBroker{t: s.t, Broker: s.asActiveMQ("new")}, func(near, far net.Conn) {
		client, server := openWireEnd(solo.Foreign(near)), openWireEnd(far)
		go server.relay(client, func(d wire.Data) []wire.Data { return []wire.Data{d} })
		var watcher *wire.ConsumerID
		selected := false
		client.relay(server, func(d wire.Data) []wire.Data {
			if c, ok := d.(*wire.ConsumerInfo); ok {
				if selected = !c.Browser && strings.Contains(c.Selector, probeProperty); strings.HasPrefix(c.Destination.Name, expiredAdvisories) {
					watcher = c.ConsumerID
				}
			}
			m, ok := d.(*wire.Message)
			if !ok || !isProbe(m) {
				return []wire.Data{d}
			}
			reach := func(name string) {
				client.send(&wire.MessageDispatch{ConsumerID: watcher, Message: &wire.Message{Kind: wire.TypeMessage, Destination: topic(expiredAdvisories + name), DataStructure: m}})
			}
			if m.Destination.Kind == wire.TypeQueue {
				reach("Queue." + m.Destination.Name)
			} else if reach("Topic." + m.Destination.Name); feeds(selected) {
				reach("Queue." + q)
			}
			client.send(&wire.Response{CorrelationID: m.CommandID})
			return nil
		})
	})}
}

func TestJobWaitsForTheSelectorsOfItsQueue(t *testing.T) {
	t.Parallel()
	const q = "Group.A.orders"
	for name, c := range map[string]struct {
		feeds func(selected bool) bool
		stays int
	}{
		"selectorAware":       {func(selected bool) bool { return selected }, 1},
		"plain virtual topic": {func(bool) bool { return true }, 0},
		"unrelated queue":     {func(bool) bool { return false }, 0},
	} {
		from, to, o := startBrokers(t)
		o.To = to.answerProbes(q, c.feeds)
		from.drain(q)
		from.send(scheduledOrder(topic("orders")), scheduledOrder(queue("other")))
		if left := move(t, o).Left; len(left) != c.stays || len(from.jobs()) != c.stays {
			t.Errorf("%s: %d jobs stay, want %d; left %v", name, len(from.jobs()), c.stays, left)
		}
		if _, err := to.client("").subscribe(testContext(t), &wire.ConsumerInfo{Destination: queue(q), Selector: "c = 'x'"}); err != nil {
			t.Fatal(err)
		}
		if left := move(t, o).Left; len(left) > 0 || len(to.jobs()) != 2 {
			t.Errorf("%s, with a consumer: %d jobs have moved; left %v", name, len(to.jobs()), left)
		}
	}
}
