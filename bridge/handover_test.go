package bridge

import (
	"testing"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/openwire/wire"
)

func TestBacklogSurvivesAMoveOfVirtualDemand(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), startVirtual(t, false)
	near.connect(far, virtualDemand, func(t *Terms) { t.Prefetch = 1 })
	near.await("the bridge", func() bool { return near.network.Bridges()[0].Connected })
	var f *flow
	dedups := near.network.near.dedups
	dedups.mu.Lock()
	for _, c := range dedups.byDirection {
		f, _ = c.first()
	}
	dedups.mu.Unlock()
	// The queue exists without demand, and this consumer represents an earlier, narrower virtual topic.
	const name = "/queue/Consumer.A.VirtualTopic.T"
	there, old := far.client(), &wire.ConsumerID{ConnectionID: "old"}
	far.send(there, name, "0")
	f.applyAdvisory(&wire.ConsumerInfo{ConsumerID: old, Destination: &wire.Destination{Kind: wire.TypeTopic, Name: "VirtualTopic.T"}})
	near.awaitConsumers("topic://VirtualTopic.T", 1)
	subscriptions := func(n int) func() bool {
		return func() bool {
			f.mu.Lock()
			defer f.mu.Unlock()
			return len(f.mu.byNumber) == n
		}
	}

	f.dedup.mu.Lock() // blocks the forwarding
	near.send(near.client(), "/topic/VirtualTopic.T", numbers(1, 20)...)
	sub := far.consume(there, client.Spec{Destination: name})
	near.await("the new subscription", subscriptions(2))
	f.applyAdvisory(&wire.RemoveInfo{ObjectID: old})
	f.dedup.mu.Unlock()

	near.await("the end of the old subscription", subscriptions(1))
	near.send(near.client(), "/topic/VirtualTopic.T", "21")
	if far.receive(sub, numbers(0, 21)...).Redelivered() {
		t.Error("a message after the handover has the redelivered flag")
	}
}

func TestHandoverLastsWhileItsBacklogIsNeeded(t *testing.T) {
	f := fakeActiveMQ(t, func(wire.Data) {})
	f.mu.Lock()
	defer f.mu.Unlock()
	d := f.mu.demands.new(&wire.ConsumerInfo{}, protocolDestination(topics("t")[0]), false)
	d.phase, d.handover = open, &handover{unwanted: true, probed: true}
	if f.mu.demands.virtual[wire.ConsumerID{}] = ">"; !f.stepHandover(d) {
		t.Error("the handover ends before the subscription is empty")
	}
	if clear(f.mu.demands.virtual); f.stepHandover(d) {
		t.Error("the handover outlasts the virtual demand")
	}
}

func TestRelayedVirtualDemandNeedsNoOption(t *testing.T) {
	topic := &wire.Destination{Kind: wire.TypeTopic, Name: "VirtualTopic.T"}
	demands := newTable(&Terms{ConsumerTTL: 3}, "n", "from", nil)
	if demands.noteVirtual(&wire.ConsumerInfo{ConsumerID: new(wire.ConsumerID), Destination: topic, NetworkSubscription: true}); !demands.feedsVirtual(topic) {
		t.Error("the subscription of another bridge does not count")
	}
	demands.remove(wire.ConsumerID{})
	demands.new(&wire.ConsumerInfo{}, *topic, true).durables = map[subscriber]member{{name: durablePrefix}: {}}
	if !demands.feedsVirtual(topic) {
		t.Error("the offline durable subscription of another bridge does not count")
	}
}

func TestHandoverOfAWildcardForwardsNoOtherTopic(t *testing.T) {
	topic := func(name string) *wire.Destination { return &wire.Destination{Kind: wire.TypeTopic, Name: name} }
	for _, option := range []bool{false, true} {
		demands := newTable(&Terms{ConsumerTTL: 3, VirtualDemand: option}, "n", "from", nil)
		demands.virtual[wire.ConsumerID{}] = "t.small"
		if got := demands.feedsVirtual(topic("t.>")); got != option {
			t.Errorf("useVirtualDestSubs is %v, but the wildcard stays open: %v", option, got)
		}
		d := demands.new(&wire.ConsumerInfo{}, *topic("t.>"), false)
		d.handover = &handover{unwanted: true}
		for name, want := range map[string]bool{"t.small": false, "t.big": true, "t.big,t.small": false, "t.*": false} {
			if got := demands.surplus(d, topic(name)); got != want {
				t.Errorf("%s: surplus is %v", name, got)
			}
		}
	}
}
