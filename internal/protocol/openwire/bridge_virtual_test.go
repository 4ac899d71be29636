package openwire

import (
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// An ActiveMQ bridge finds the consumer of a virtual topic both in the subscription list and in an
// advisory, under the same ID.
func TestVirtualDestinationConsumerIsListedAndAdvised(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{Virtual: policy.Virtual{ConsumerDemand: true}}, Options{})
		p, consumer := login(t, address, "c"), &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: 1}
		p.mustSucceed(&wire.ConsumerInfo{ConsumerID: consumer, Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "Consumer.A.VirtualTopic.T"}})

		b := dial(t, address, wire.Options{})
		b.write(&wire.BrokerInfo{BrokerName: "amq", NetworkConnection: true,
			NetworkProperties: "syncDurableSubs=true\nuseVirtualDestSubs=true\ndynamicallyIncludedDestinations=[topic\\://VirtualTopic.>?forceDurable\\=true]\n"})
		b.write(&wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: "b"}, ClientID: "b"})
		list := b.expect(wire.TypeBrokerSubscriptionInfo).(*wire.BrokerSubscriptionInfo).SubscriptionInfos
		topic := wire.Destination{Kind: wire.TypeTopic, Name: "VirtualTopic.>"}
		if len(list) != 1 || *list[0].Destination != topic {
			t.Fatalf("the list is %+v, want one consumer of %s", list, topic.Name)
		}

		const advisories = "ActiveMQ.Advisory.VirtualDestination.Consumer.Topic.VirtualTopic.>"
		b.write(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "b", SessionID: 1, Value: 1}, PrefetchSize: 10,
			Destination: &wire.Destination{Kind: wire.TypeTopic, Name: advisories}})
		m := b.expect(wire.TypeMessageDispatch).(*wire.MessageDispatch).Message
		if info, ok := m.DataStructure.(*wire.ConsumerInfo); !ok || m.Destination.Name != advisories || *info.Destination != topic || *info.ConsumerID != *list[0].ConsumerID {
			t.Fatalf("the advisory on %s has %+v, want the listed consumer", m.Destination.Name, m.DataStructure)
		}
		p.mustSucceed(&wire.RemoveInfo{ObjectID: consumer})
		for { // the consumer may be advised twice
			if removed, ok := b.expect(wire.TypeMessageDispatch).(*wire.MessageDispatch).Message.DataStructure.(*wire.RemoveInfo); ok {
				if id, ok := removed.ObjectID.(*wire.ConsumerID); !ok || *id != *list[0].ConsumerID {
					t.Errorf("the advisory removes %+v, want the listed consumer", removed.ObjectID)
				}
				return
			}
		}
	})
}
