package broker

import (
	"errors"
	"strings"
	"testing"

	"github.com/quorate/quorate/message"
)

// TestQuota reaches the consumer and producer limits of a connection. Advisory consumers count
// toward the limit but are never refused. Closing a consumer or producer frees its slot.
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
		t.Errorf("a consumer beyond the limit: %v", err)
	}
	first.Close(nil)
	if _, err := subscribe(queueNamed("b")); err != nil {
		t.Errorf("after a consumer has closed: %v", err)
	}
	if _, err := subscribe(topicNamed("ActiveMQ.Advisory.Queue")); err != nil {
		t.Errorf("an advisory consumer: %v", err)
	}

	if err := c.MayProduce(queueNamed("a")); err != nil {
		t.Fatal(err)
	}
	c.AddProducer("p", queueNamed("a"))
	if err := c.MayProduce(message.Destination{}); !errors.Is(err, &Error{Kind: KindResourceLimit}) || !strings.Contains(err.Error(), "maximumProducersAllowedPerConnection") {
		t.Errorf("a producer beyond the limit: %v", err)
	}
	c.RemoveProducer("p")
	if err := c.MayProduce(message.Destination{}); err != nil {
		t.Error(err)
	}
}
