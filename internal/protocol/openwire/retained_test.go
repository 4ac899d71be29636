package openwire

import (
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func TestRetroactiveDurableGetsRetainedMessage(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		m := p.message("t", "1")
		m.Destination.Kind = wire.TypeTopic
		m.Properties, _ = wire.AppendMap(nil, []wire.Property{{Name: "ActiveMQ.Retain", Value: true}})
		p.mustSucceed(m)
		for _, want := range []string{"1", "1+"} {
			p.mustSucceed(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: p.id, SessionID: 1, Value: 1},
				Destination: m.Destination, SubscriptionName: "d", Retroactive: true, PrefetchSize: 1})
			got, err := wire.DecodeMap(p.receive(want)[0].Message.Properties)
			if err != nil || len(got) == 0 || got[0] != (wire.Property{Name: "ActiveMQ.Retained", Value: true}) {
				t.Errorf("got the properties %v and the error %v, want ActiveMQ.Retained", got, err)
			}
			n.Failover()
			p = login(t, address, "c")
		}
	})
}
