package bridge

import (
	"testing"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/openwire/wire"
)

// A topic message reaches c first by the route a-b-c, which uses up its hops before the last broker. The copy
// that takes the route a-c must still reach that broker, and no subscriber may receive the message twice.
func TestShortRouteFollowsLongRoute(t *testing.T) {
	t.Parallel()
	for name, beyond := range map[string][]string{"one more broker": {"d"}, "two more brokers": {"d", "e"}} {
		t.Run(name, func(t *testing.T) {
			terms := func(name string) func(*Terms) {
				return func(t *Terms) {
					t.Name, t.MessageTTL, t.StaticOnly, t.Static, t.ForceDurable = name, 1+len(beyond), true, topics("t"), topics("t")
				}
			}
			a, b, chain := start(t, "a"), start(t, "b"), []*testBroker{start(t, "c")}
			for i, name := range beyond {
				chain = append(chain, start(t, name))
				chain[i].connect(chain[i+1], terms("next"))
				chain[i].connect(chain[i+1], terms("other"), func(t *Terms) { t.Static, t.ForceDurable = []message.Destination{queue("q")}, nil }) // activates the dedup
				chain[i].awaitBridgeTopics("t")
				chain[i].awaitConsumers("queue://q", 1)
			}
			for _, s := range chain {
				s.subscribe("ann", "t", wire.ConsumerInfo{})
			}
			c := chain[0]
			b.connect(c, terms("bc"))
			b.awaitBridgeTopics("t")
			a.connect(c, terms("ac"))
			a.awaitBridgeTopics("t")
			link{source: a}.down()
			a.network.near.registry.configured = []string{"ab", "ac"}
			a.connect(b, terms("ab"))
			a.awaitBridgeTopics("t", "t")

			a.post(topics("t")[0], "", "m")
			chain[len(chain)-2].awaitPending("ann", 1)
			a.connect(c, terms("ac"))
			a.await("the short route", func() bool { return a.network.Bridges()[1].Forwarded == 1 })
			c.post(topics("t")[0], "", "last")
			for _, s := range chain {
				s.receive(s.resume("ann", "t"), "m", "last")
			}
		})
	}
}

// In the line a-b-c-d, the subscriber at d is beyond the reach of a. It must not hide a later subscriber at c from a.
func TestDistantSubscriberHidesNoNearerOne(t *testing.T) {
	t.Parallel()
	a, b, c, d := start(t, "a"), start(t, "b"), start(t, "c"), start(t, "d")
	twoHops := func(t *Terms) { t.MessageTTL, t.ConsumerTTL = 2, 2 }
	a.connect(b, twoHops)
	b.connect(c, twoHops)
	c.connect(d, twoHops)
	d.consume(d.client(), client.Spec{Destination: "/topic/t"})
	b.awaitConsumers("topic://t", 1)
	sub := c.consume(c.client(), client.Spec{Destination: "/topic/t"})
	a.awaitConsumers("topic://t", 1)
	a.send(a.client(), "/topic/t", "1", "2")
	c.receive(sub, "1", "2")
}
