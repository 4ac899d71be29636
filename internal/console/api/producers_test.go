package api_test

import (
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/message"
)

// TestProducers lists two connections of one user that send through anonymous producers, as pools do.
func TestProducers(t *testing.T) {
	u := newUser(t)
	for address, messages := range map[string]int{"10.0.0.1:1": 1, "10.0.0.1:2": 3} {
		c, err := u.Broker.Connect(broker.ConnInfo{Protocol: "openwire", User: "shop", Remote: address}, broker.DiscardOutlet{})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		c.AddProducer("anonymous", message.Destination{})
		for range messages {
			done := make(chan error, 1)
			m := &message.Message{Destination: message.Destination{Kind: message.Queue, Name: "orders"}, Body: []byte("12345"), Persistent: true}
			if err := c.Send(broker.Producer{}, m, nil, func(err error) { done <- err }); err != nil {
				t.Fatal(err)
			}
			if err := <-done; err != nil {
				t.Fatal(err)
			}
		}
	}
	var l api.List[api.Producer]
	if u.call("GET", "/queues/orders/producers?search=10.0.0.1:2", "", &l); l.Total != 1 {
		t.Fatalf("got %+v", l)
	}
	if p := l.Items[0]; p.User != "shop" || p.Sent != 3 || p.Bytes != 15 || p.Connection == "" || p.Destination != "queue://orders" {
		t.Errorf("got %+v", p)
	}
	var queues api.List[api.Destination]
	if u.call("GET", "/queues", "", &queues); queues.Items[0].Producers != 2 {
		t.Errorf("got %+v, want 2 producers", queues)
	}
	u.want(404, "GET", "/queues/missing/producers", "")
}
