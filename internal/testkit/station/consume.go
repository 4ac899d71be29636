package station

import (
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
)

// Consume acknowledges the first n messages of a queue, as the client "worker".
func (s *Station) Consume(t testing.TB, queue string, n int) {
	t.Helper()
	deliveries, acked := make(inbox, n), make(chan error, 1)
	c, err := s.Broker.Connect(broker.ConnInfo{Protocol: "test", ClientID: "worker"}, deliveries)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Subscribe(broker.Spec{Destination: message.Destination{Kind: message.Queue, Name: queue}}); err != nil {
		t.Fatal(err)
	}
	for range n {
		d := <-deliveries
		d.Sub.Ack(d, false, nil, func(err error) { acked <- err })
		if err := <-acked; err != nil {
			t.Fatal(err)
		}
	}
}

// An inbox is a broker.Outlet that ignores the deliveries for which it has no space.
type inbox chan *broker.Delivery

func (in inbox) Deliver(d *broker.Delivery) {
	d.Written()
	select {
	case in <- d:
	default:
	}
}

func (inbox) Close(error) {}
