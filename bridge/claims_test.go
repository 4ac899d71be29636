package bridge

import (
	"testing"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/openwire/wire"
)

// A subscriber that is deleted before the bridge has subscribed to the advisories is only missing
// from the next list. Its claim must be released too.
func TestClaimOfUnlistedSubscriberIsReleased(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), start(t, "far")
	near.connect(far)
	far.consume(far.client(), client.Spec{Destination: "/topic/other"})
	claimants := func() (all []claimant) {
		c := near.network.near.claims
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, held := range c.held {
			all = append(all, held...)
		}
		return all
	}
	near.await("the claim for the consumer", func() bool { return len(claimants()) == 1 })
	f := claimants()[0].f
	near.await("the claim for the subscriber", func() bool { // the real list may replace this one
		f.onDurableList(&wire.BrokerSubscriptionInfo{SubscriptionInfos: []*wire.ConsumerInfo{
			{ClientID: "ann", SubscriptionName: "daily", Destination: &wire.Destination{Kind: wire.TypeTopic, Name: "news"}},
		}})
		return len(claimants()) == 2
	})
	f.onDurableList(&wire.BrokerSubscriptionInfo{})
	if left := claimants(); len(left) != 1 || isDurable(left[0].info) {
		t.Errorf("%d claims are left, want only the consumer's", len(left))
	}
}
