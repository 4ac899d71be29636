package bridge

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
)

// A victim is the Outlet of a consumer that dies of a poison message.
type victim chan *broker.Delivery

func (v victim) Deliver(d *broker.Delivery) { d.Written(); v <- d }
func (victim) Close(error)                  {}

// crash acknowledges the messages of a queue until the poison arrives, and then loses its connection. It returns that delivery.
func (s *testBroker) crash(name string) *broker.Delivery {
	s.t.Helper()
	got := make(victim, 1)
	c, err := s.Broker.Connect(broker.ConnInfo{}, got)
	if err != nil {
		s.t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Subscribe(broker.Spec{Destination: queue(name), Prefetch: 1}); err != nil {
		s.t.Fatal(err)
	}
	for {
		select {
		case d := <-got:
			if string(d.Message.Body) == "poison" {
				return d
			}
			d.Sub.Ack(d, false, nil, nil)
		case <-s.ctx().Done():
			s.t.Fatalf("no message has reached %s", s.name)
		}
	}
}

// fetch draws the only message of a queue across the bridge without a delivery.
func (s *testBroker) fetch(name string) {
	s.t.Helper()
	c, err := s.Broker.Connect(broker.ConnInfo{}, make(victim))
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(c.Close)
	if _, err := c.Subscribe(broker.Spec{Destination: queue(name), Pull: true}); err != nil {
		s.t.Fatal(err)
	}
	s.awaitDepth("queue://"+name, 1)
}

func TestPoisonMessageKeepsItsLossesAcrossABridge(t *testing.T) {
	t.Parallel()
	for _, persistent := range []bool{true, false} {
		t.Run(fmt.Sprint("persistent=", persistent), func(t *testing.T) {
			t.Parallel()
			const limit = 3
			p := policy.Default()
			p.MaxRedeliveries = limit
			var sides [2]*testBroker
			for i, name := range []string{"west", "east"} {
				cfg := master.Config{Name: name}
				cfg.Policies.Entries = []policy.Entry{{Pattern: "q", Policy: p}}
				sides[i] = startWith(t, cfg, 0)
			}
			sides[0].connect(sides[1], duplex)
			poison := &client.Message{Destination: "/queue/q", Persistent: persistent, Body: []byte("poison"), Headers: headers("quorate-lost-deliveries", "2")}
			if err := sides[1].client().Send(sides[1].ctx(), poison); err != nil {
				t.Fatal(err)
			}
			for crashes := range uint32(limit + 1) {
				side := sides[crashes%2]
				if crashes == limit { // the message has crossed the bridge, and now blocks another one
					side.awaitDepth("queue://q", 0)
					side.fetch("q")
					if err := side.client().Send(side.ctx(), &client.Message{Destination: "/queue/q", Persistent: persistent}); err != nil {
						t.Fatal(err)
					}
					side.awaitDepth("queue://q", 2)
				}
				d := side.crash("q")
				if crashes > 1 && d.Count != min(crashes, 6) || strings.Contains(fmt.Sprint(d.Message.Properties), "quorate-lost") {
					t.Fatalf("after %d crashes, the count is %d and the properties are %v", crashes, d.Count, d.Message.Properties)
				}
			}
			sides[limit%2].awaitDepth("queue://ActiveMQ.DLQ", 1)
			sides[0].awaitDepth("queue://q", 0)
			sides[1].awaitDepth("queue://q", 0)
		})
	}
}
