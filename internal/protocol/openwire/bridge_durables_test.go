package openwire

import (
	"fmt"
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	bridgepeer "github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A remote broker can request the durable subscriptions to specific topics.
func TestBrokerAsksForSubscriptions(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		for i, name := range []string{"news.eu", "other"} {
			p.mustSucceed(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: int64(i)}, SubscriptionName: name, Selector: "a = 1",
				Destination: &wire.Destination{Kind: wire.TypeTopic, Name: name}})
		}
		b := dial(t, address, wire.Options{})
		b.write(&wire.BrokerInfo{BrokerName: "amq", NetworkConnection: true, NetworkProperties: "#comment\nsyncDurableSubs=true\ndynamicallyIncludedDestinations=[queue\\://x, topic\\://news.>]\n"})
		b.write(&wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: "b"}, ClientID: "b"})
		list := b.expect(wire.TypeBrokerSubscriptionInfo).(*wire.BrokerSubscriptionInfo)
		if len(list.SubscriptionInfos) != 1 {
			t.Fatalf("%+v", list)
		}
		if s := list.SubscriptionInfos[0]; s.ClientID != "c" || s.SubscriptionName != "news.eu" || s.Selector != "a = 1" || s.Destination.Name != "news.eu" {
			t.Errorf("%+v", s)
		}
	})
}

// A bridged ActiveMQ broker deletes its own durable subscription, with the backlog, if the
// corresponding subscriber is missing from the list that this broker sends. The list must therefore
// include subscriptions to several topics, subscriptions to topics with options, and plain
// consumers of forceDurable topics.
func TestListOfSubscriptionsIsComplete(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		for i, s := range [][2]string{{"news,other", "two"}, {"forced", "durable"}, {"forced", ""}, {"news", ""}} {
			p.mustSucceed(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: int64(i)}, SubscriptionName: s[1],
				Destination: &wire.Destination{Kind: wire.TypeTopic, Name: s[0]}})
		}
		b := dial(t, address, wire.Options{})
		b.write(&wire.BrokerInfo{BrokerName: "amq", NetworkConnection: true,
			NetworkProperties: "syncDurableSubs=true\ndynamicallyIncludedDestinations=[topic\\://news,topic\\://forced?forceDurable\\=true]\n"})
		b.write(&wire.BrokerSubscriptionInfo{BrokerName: "amq"}) // ActiveMQ sends this before its login
		b.write(&wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: "b"}, ClientID: "b"})
		var got []string
		ids := map[wire.ConsumerID]bool{}
		for _, s := range b.expect(wire.TypeBrokerSubscriptionInfo).(*wire.BrokerSubscriptionInfo).SubscriptionInfos {
			got, ids[*s.ConsumerID] = append(got, s.Destination.Name+"/"+s.SubscriptionName), true
		}
		slices.Sort(got)
		if want := []string{"forced/", "forced/durable", "news/two"}; !slices.Equal(got, want) || len(ids) != len(want) {
			t.Errorf("got %q with %d consumer ids, want %q", got, len(ids), want)
		}
	})
}

// Each topic of a subscription is an entry of the list, and the tight encoding cannot hold 9,000 entries.
func TestLongListComesInPartsOrNotAtAll(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{MaxFrame: 16 << 10})
		p, topics := login(t, address, "c"), "t"
		for i := range 99 {
			topics += fmt.Sprint(",", i)
		}
		for i := range int64(90) {
			p.mustSucceed(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: i}, SubscriptionName: fmt.Sprint(i),
				Destination: &wire.Destination{Kind: wire.TypeTopic, Name: topics}})
		}
		const request = "syncDurableSubs=true\ndynamicallyIncludedDestinations=[topic\\://*]\n"
		for properties, want := range map[string]int{request: 0, request + wire.ListInParts + "=true\n": 9000} {
			got := 0
			b, err := bridgepeer.Open(t.Context(), solo.Dial(t, address), bridgepeer.Options{Broker: &wire.BrokerInfo{BrokerName: "other", NetworkConnection: true, NetworkProperties: properties},
				Handle: func(d wire.Data) {
					if list, ok := d.(*wire.BrokerSubscriptionInfo); ok {
						got = len(list.SubscriptionInfos)
					}
				}})
			if err != nil {
				t.Fatal(err)
			}
			if b.Close(); got != want {
				t.Errorf("%d entries for %q, want %d", got, properties, want)
			}
		}
	})
}

// A message with a target consumer goes only to that consumer's subscription, and keeps its
// redelivery count.
func TestMessageForOneConsumer(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		topic := &wire.Destination{Kind: wire.TypeTopic, Name: "t"}
		subscribe := func(p *peer, prefetch int32) *wire.ConsumerID {
			id := &wire.ConsumerID{ConnectionID: p.id, SessionID: 1, Value: int64(prefetch)}
			p.mustSucceed(&wire.ConsumerInfo{ConsumerID: id, Destination: topic, SubscriptionName: "s", PrefetchSize: prefetch})
			return id
		}
		a, b := login(t, address, "a"), login(t, address, "b")
		target := subscribe(a, 0)
		subscribe(b, 10)
		m := a.message("", "for a")
		m.Destination, m.TargetConsumerID, m.RedeliveryCounter = topic, target, 3
		a.mustSucceed(m)
		m = a.message("", "for both")
		m.Destination = topic
		a.mustSucceed(m)
		b.receive("for both")
		a.mustSucceed(&wire.RemoveInfo{ObjectID: target})
		subscribe(a, 10)
		a.receive("for a+3", "for both")

		m = a.message("q", "for a foreign consumer")
		m.TargetConsumerID = &wire.ConsumerID{ConnectionID: "b", SessionID: 1, Value: 10}
		a.mustFail(m)
	})
}

// A list is sent again if a durable subscription was created or deleted before the list was sent.
func TestOutdatedListIsRepeated(t *testing.T) {
	for name, c := range map[string]struct {
		limit       int
		reads, want []string // each letter is a subscription
	}{
		"unchanged":     {3, []string{"ab", "ba"}, []string{"ab"}},
		"empty":         {3, []string{"", ""}, []string{""}},
		"deleted":       {3, []string{"ab", "a", "a"}, []string{"ab", "a"}},
		"created":       {3, []string{"", "a", "a"}, []string{"", "a"}},
		"always change": {3, []string{"a", "b", "c"}, []string{"a", "b", "c"}},
		"login":         {1, []string{"a"}, []string{"a"}},
	} {
		var sent []string
		sendCurrent(c.limit, func() (durables []store.Subscription, _ []broker.Spec) {
			for _, letter := range c.reads[0] {
				durables = append(durables, store.Subscription{Name: string(letter)})
			}
			c.reads = c.reads[1:]
			return durables, nil
		}, func(durables []store.Subscription, _ []broker.Spec) {
			list := ""
			for _, s := range durables {
				list += s.Name
			}
			sent = append(sent, list)
		})
		if !slices.Equal(sent, c.want) {
			t.Errorf("%s: sent %q, want %q", name, sent, c.want)
		}
	}
}

// ActiveMQ would delete its subscription to a forceDurable topic whose consumer is missing from the list.
func TestListedConsumerOfPrefixedTopics(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		login(t, address, "c").mustSucceed(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: 1},
			Destination: &wire.Destination{Kind: wire.TypeTopic, Name: "a,topic://forced"}})
		b := dial(t, address, wire.Options{})
		b.write(&wire.BrokerInfo{BrokerName: "amq", NetworkConnection: true,
			NetworkProperties: "syncDurableSubs=true\ndynamicallyIncludedDestinations=[topic://forced?forceDurable=true]\n"})
		b.write(&wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: "b"}, ClientID: "b"})
		if all := b.expect(wire.TypeBrokerSubscriptionInfo).(*wire.BrokerSubscriptionInfo).SubscriptionInfos; len(all) != 1 || all[0].Destination.Name != "forced" {
			t.Errorf("the list is %+v, want the consumer of forced", all)
		}
	})
}
