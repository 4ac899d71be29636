package bridge

import (
	"testing"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

func TestBridgeAdvisories(t *testing.T) {
	t.Parallel()
	for other, byDuplex := range map[string]string{"far": "false", "near": "true"} {
		near, far := start(t, "near"), start(t, "far")
		at := map[string]*testBroker{"far": near, "near": far}[other]
		watch := func() *client.Subscription {
			return at.consume(at.client(), client.Spec{Destination: "/topic/ActiveMQ.Advisory.NetworkBridge"})
		}
		expect := func(sub *client.Subscription, started, byDuplex string) {
			t.Helper()
			if d := at.receive(sub, ""); d.Header("started") != started || d.Header("brokerName") != other || d.Header("createdByDuplex") != byDuplex {
				t.Errorf("got %+v, want started=%s for the broker %s", d, started, other)
			}
		}
		early := watch()
		near.connect(far, duplex)
		expect(early, "true", byDuplex)
		late := watch()
		expect(late, "true", byDuplex)
		near.network.Stop()
		expect(early, "false", "")
		expect(late, "false", "")
	}
}

// The advisory precedes all clients, so only a composite topic can keep it.
func TestMasterAdvisory(t *testing.T) {
	t.Parallel()
	s := startWith(t, master.Config{Name: "near", Virtual: policy.Virtual{Composites: []policy.Composite{
		{Destination: topics("ActiveMQ.Advisory.MasterBroker")[0], Forward: []policy.Forward{{Destination: queue("q")}}},
	}}}, 0)
	if d := s.receive(s.consume(s.client(), client.Spec{Destination: "/queue/q"}), ""); d.Header("originBrokerName") != "near" {
		t.Errorf("got %+v, want an advisory of the broker near", d)
	}
}

func TestForwardCount(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), start(t, "far")
	here := near.client()
	near.send(here, "/queue/out", "1", "2")
	near.send(here, "/queue/kept", "1", "2")
	near.connect(far)
	far.receive(far.consume(far.client(), client.Spec{Destination: "/queue/out"}), "1", "2")
	near.receive(near.consume(here, client.Spec{Destination: "/queue/kept"}), "1", "2")
	for name, want := range map[string]uint64{"out": 2, "kept": 0} {
		near.await("the counters of "+name, func() bool {
			d, _ := near.Broker.Destination(queue(name))
			return d.Dequeued == 2 && d.Forwarded == want
		})
	}
}

// ActiveMQ's abortSlowConsumerStrategy closes only the consumer.
func TestClosedAdvisoryConsumerReconnects(t *testing.T) {
	t.Parallel()
	a, b := start(t, "a"), start(t, "b")
	b.resume("ann", "t")
	a.connect(b)
	a.awaitBridgeTopics("t")
	f := a.network.near.registry.all()[0].lastFlow()
	f.handleTarget(&wire.ConsumerControl{ConsumerID: f.to.Consumer(advisoryConsumer), Close: true})
	if f.to.Err() == nil {
		t.Fatal("the bridge continues without advisories")
	}
	b.resume("bob", "u")
	a.awaitBridgeTopics("t", "u")
}
