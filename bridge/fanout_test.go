package bridge

import (
	"slices"
	"testing"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/openwire/wire"
)

// A bridge's wildcard subscription forwards each copy of a message to the topic that the copy was
// routed to, not to the destination that the producer named.
func TestFanOutToWildcardSubscription(t *testing.T) {
	t.Parallel()
	to := func(name, selector string) broker.Forward {
		return broker.Forward{Destination: topics(name)[0], Selector: selector}
	}
	near, far := startWith(t, broker.Config{Name: "near", Virtual: broker.Virtual{
		Mirror: &broker.Mirror{Prefix: "w.mirror."},
		Composites: []broker.Composite{
			{Destination: queue("in"), ForwardOnly: true, Forward: []broker.Forward{to("w.a", ""), to("w.b", "x = 1")}},
			{Destination: topics("w.all")[0], Forward: []broker.Forward{to("w.b", "")}},
		},
	}}, 0), start(t, "far")
	near.subscribe("local", "w.>", wire.ConsumerInfo{})
	far.subscribe("all", "w.>", wire.ConsumerInfo{})
	near.connect(far)
	near.awaitBridgeTopics("w.>")
	far.subscribe("b", "w.b", wire.ConsumerInfo{})

	c, local, all := near.client(), near.resume("local", "w.>"), far.resume("all", "w.>")
	for _, m := range [][2]string{
		{"/queue/in", "w.a"}, {"/queue/q", "w.mirror.q"}, {"/topic/w.all", "w.all"}, {"/topic/w.a,/topic/w.b,/queue/side", "w.a"},
	} {
		near.send(c, m[0], m[0])
		far.receive(all, m[0])
		if got := near.receive(local, m[0]).Header("destination"); got != "/topic/"+m[1] {
			t.Errorf("a message to %s was delivered from %s, want the topic %s", m[0], got, m[1])
		}
	}
	far.receive(far.resume("b", "w.b"), "/topic/w.all", "/topic/w.a,/topic/w.b,/queue/side")
	if slices.ContainsFunc(far.Broker.Destinations(), func(d broker.DestinationStats) bool { return d.Destination.Kind == message.Queue }) {
		t.Error("a message reached a queue of the other broker")
	}
}
