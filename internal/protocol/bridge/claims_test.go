package bridge

import (
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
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

	// ActiveMQ's advisory has no client ID, so only the next list shows the deletion.
	info := &wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "stomp"}, SubscriptionName: "weekly", Destination: &wire.Destination{Kind: wire.TypeTopic, Name: "news"}}
	f.applyAdvisory(info)
	before := len(claimants())
	f.prune(map[*wire.ConsumerInfo]bool{info: true})
	if after := len(claimants()); before != 2 || after != 1 {
		t.Errorf("%d claims before prune and %d after it, want 2 and 1", before, after)
	}
}

func TestUnderscoresInBrokerNames(t *testing.T) {
	table := newTable(&Terms{Name: "to_all"}, "hub", "east", nil)
	for names, want := range map[[2]string]bool{
		{"NC_east_inbound_hub", "NC-DS_hub_t"}:     true,
		{"to_all_east_inbound_hub", "NC-DS_hub_t"}: true,
		{"NC_dc_east_inbound_hub", "NC-DS_hub_t"}:  false,
		{"NC_dc_east_inbound", "NC-DS_east_t"}:     true,
		{"NC_dc_east_inbound", "NC-DS_dc_east_t"}:  false,
	} {
		s := &wire.ConsumerInfo{ClientID: names[0], SubscriptionName: names[1], Destination: &wire.Destination{Kind: wire.TypeTopic, Name: "t"}}
		if got := table.forwardsTo(s, "east"); got != want {
			t.Errorf("%q forwards to east: %v, want %v", names, got, want)
		}
	}
}

// Both flows learn that a consumer has closed. The first has already chosen the second as its successor.
func TestClosedConsumerIsNotInherited(t *testing.T) {
	near, terms := &Near{claims: newClaims()}, &Terms{ConsumerTTL: 1, OnceTopics: true}
	info := &wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "c"}, Destination: &wire.Destination{Kind: wire.TypeTopic, Name: "t"}}
	flows := []*flow{newFlow(near, terms, false), newFlow(near, terms, false)}
	for _, f := range flows {
		f.fromID, f.toID = &wire.BrokerID{Value: "a"}, &wire.BrokerID{Value: "b"}
		f.mu.demands = newTable(terms, "a", "a", f.serves)
		f.mu.demands.add(info)
	}
	all := func(*wire.ConsumerInfo) bool { return true }
	next := near.claims.release(flows[0], all)
	near.claims.release(flows[1], all)
	notifyClaimants(next)
	if len(next) != 1 || len(near.claims.held)+len(flows[1].mu.demands.byName) > 0 {
		t.Errorf("%d successors, claims %v, demands %v", len(next), near.claims.held, flows[1].mu.demands.byName)
	}
}

// A connector that takes a consumer over must not apply the permissions that its user had earlier.
func TestClaimsFollowThePermissions(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), new(guardedBroker)
	far.guard.Store(guardFor([]string{"a.>", "secret.>"}))
	far.testBroker = startWith(t, master.Config{Name: "far", Access: far.guard.Load}, 0)
	far.consume(far.client(func(o *client.Options) { o.Login, o.Passcode = "net", "net" }), client.Spec{Destination: "/queue/*.orders"})
	for _, name := range []string{"one", "two"} {
		near.connect(far.testBroker, func(t *Terms) { t.Name, t.OnceQueues, t.RemoteUser, t.RemotePassword = name, true, "app", "app" })
	}
	awaitClaim := func(secret bool) {
		near.await("one claim of both connectors", func() bool {
			c := near.network.near.claims
			c.mu.Lock()
			defer c.mu.Unlock()
			for _, all := range c.held {
				return len(c.held) == 1 && len(all) == 2 && wildcard.Permits(all[1].info.QueueFilter(), "secret.orders") == secret
			}
			return false
		})
	}
	awaitClaim(true)
	far.grant("a.>")
	awaitClaim(false)
}

// The connector that learns of a consumer first would not collect all the messages that the second one promises.
func TestWeakerConnectorHidesNoSubscriber(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		durable string
		better  func(*Terms)
	}{
		"messageTTL":   {"ann", func(t *Terms) { t.MessageTTL = 2 }},
		"consumerTTL":  {"ann", func(t *Terms) { t.ConsumerTTL = 2 }},
		"forceDurable": {"", func(t *Terms) { t.Included, t.ForceDurable = topics("t"), topics("t") }},
	} {
		t.Run(name, func(t *testing.T) {
			forEachDirection(t, func(t *testing.T, l link) {
				ann := l.target.client(func(o *client.Options) { o.ClientID = "ann" })
				sub := l.target.consume(ann, client.Spec{Destination: "/topic/t", Durable: c.durable})
				l.up()
				l.owner().await("the first connector", func() bool { return l.owner().network.Bridges()[0].Connected && l.owner().anyDemand((*demand).wanted) })
				l.up(c.better, func(t *Terms) { t.Name = "better" })
				l.source.await("the subscription of the second connector", func() bool {
					return slices.ContainsFunc(l.source.durables(), func(d Durable) bool { return strings.HasPrefix(d.Client, "better_") })
				})
				l.source.send(l.source.client(), "/topic/t", numbers(1, 5)...)
				l.target.receive(sub, numbers(1, 5)...)
			})
		})
	}
}

// ActiveMQ announces no deletion when a durable subscriber changes its topic.
func TestFormerTopicIsNotInherited(t *testing.T) {
	near, terms := &Near{claims: newClaims()}, &Terms{ConsumerTTL: 1, OnceTopics: true}
	flows := []*flow{newFlow(near, terms, false), newFlow(near, terms, false)}
	for _, f := range flows {
		f.fromID, f.toID = &wire.BrokerID{Value: "a"}, &wire.BrokerID{Value: "b"}
		f.mu.demands = newTable(terms, "a", "a", func(info *wire.ConsumerInfo, d message.Destination) bool {
			f.serves(info, d)
			return false // the flow has no connection for a subscription
		})
		for _, topic := range topics("old", "new") {
			f.applyAdvisory(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: topic.Name}, ClientID: "ann", SubscriptionName: "daily", Destination: new(protocolDestination(topic))})
		}
	}
	flows[0].releaseClaims(func(info *wire.ConsumerInfo) bool { return info.Destination.Name == "old" })
	if got := flows[1].mu.demands.subscribers[subscriber{"ann", "daily"}].Destination.Name; got != "new" {
		t.Errorf("the subscriber has the topic %q again", got)
	}
}
