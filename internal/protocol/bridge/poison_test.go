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

// A victim is the Outlet of a consumer that dies of its first message.
type victim chan *broker.Delivery

func (v victim) Deliver(d *broker.Delivery) { d.Written(); v <- d }
func (victim) Close(error)                  {}

// crash loses a connection while it holds the next message of a queue, and returns that delivery.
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
	select {
	case d := <-got:
		return d
	case <-s.ctx().Done():
		s.t.Fatalf("no message has reached %s", s.name)
		return nil
	}
}

func TestPoisonMessageKeepsItsCountAcrossABridge(t *testing.T) {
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
				d := sides[crashes%2].crash("q")
				if d.Count != crashes || strings.Contains(fmt.Sprint(d.Message.Properties), "quorate-lost") {
					t.Fatalf("after %d crashes, the count is %d and the properties are %v", crashes, d.Count, d.Message.Properties)
				}
			}
			sides[limit%2].awaitDepth("queue://ActiveMQ.DLQ", 1)
			sides[0].awaitDepth("queue://q", 0)
			sides[1].awaitDepth("queue://q", 0)
		})
	}
}
