package broker

import (
	"errors"
	"strings"
	"testing"

	"github.com/quorate/quorate/message"
)

// TestQuota fills a connection with consumers and producers. Listeners to advisories count and
// are let in, and whoever goes makes room.
func TestQuota(t *testing.T) {
	r := newRig(t, nil)
	c := r.connectAs(ConnInfo{MaxConsumers: 2, MaxProducers: 1}).c
	subscribe := func(d message.Destination) (*Subscription, error) { return c.Subscribe(Spec{Destination: d}) }
	if _, err := subscribe(topicNamed("ActiveMQ.Advisory.TempQueue")); err != nil {
		t.Fatal(err)
	}
	first, err := subscribe(queueNamed("a"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := subscribe(queueNamed("b")); !errors.Is(err, &Error{Kind: KindResourceLimit}) || !strings.Contains(err.Error(), "maximumConsumersAllowedPerConnection") {
		t.Errorf("a consumer too many: %v", err)
	}
	first.Close(nil)
	if _, err := subscribe(queueNamed("b")); err != nil {
		t.Errorf("after another one has gone: %v", err)
	}
	if _, err := subscribe(topicNamed("ActiveMQ.Advisory.Queue")); err != nil {
		t.Errorf("a listener to advisories: %v", err)
	}

	if err := c.MayProduce(queueNamed("a")); err != nil {
		t.Fatal(err)
	}
	c.AddProducer("p", queueNamed("a"))
	if err := c.MayProduce(message.Destination{}); !errors.Is(err, &Error{Kind: KindResourceLimit}) || !strings.Contains(err.Error(), "maximumProducersAllowedPerConnection") {
		t.Errorf("a producer too many: %v", err)
	}
	c.RemoveProducer("p")
	if err := c.MayProduce(message.Destination{}); err != nil {
		t.Error(err)
	}
}
