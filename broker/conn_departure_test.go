package broker_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/testkit/solo"
	"github.com/quorate/quorate/message"
)

var departingQueue = message.Destination{Kind: message.Queue, Name: "orders"}

// A departingClient is a client of an edge.
type departingClient struct {
	*broker.Conn
	t          *testing.T
	deliveries chan *broker.Delivery
}

func (c *departingClient) Deliver(d *broker.Delivery) { c.deliveries <- d }
func (c *departingClient) Close(error)                {}

func connectDeparting(t *testing.T, e *solo.Edge, info broker.ConnInfo) *departingClient {
	c := &departingClient{t: t, deliveries: make(chan *broker.Delivery, 10)}
	var err error
	if c.Conn, err = e.Broker().Connect(info, c); err != nil {
		t.Errorf("connect: %v", err)
	}
	return c
}

func (c *departingClient) subscribe(to message.Destination, priority int) {
	c.t.Helper()
	if _, err := c.Subscribe(broker.Spec{Destination: to, Priority: priority}); err != nil {
		c.t.Fatal(err)
	}
}

func (c *departingClient) do(request func(done func(error))) {
	c.t.Helper()
	outcome := make(chan error, 1)
	request(func(err error) { outcome <- err })
	if err := <-outcome; err != nil {
		c.t.Fatal(err)
	}
}

func (c *departingClient) send(to message.Destination, id string) {
	c.t.Helper()
	c.do(func(done func(error)) {
		if err := c.Send(&message.Message{ID: id, Destination: to, Persistent: true}, nil, done); err != nil {
			done(err)
		}
	})
}

func (c *departingClient) expect(id string) *broker.Delivery {
	c.t.Helper()
	select {
	case d := <-c.deliveries:
		if d.Message.ID != id {
			c.t.Fatalf("received %s, want %s", d.Message.ID, id)
		}
		return d
	case <-time.After(time.Minute):
		c.t.Fatalf("%s was not delivered", id)
		return nil
	}
}

// A departing client gets time to acknowledge, and receives no further queue message, also from a new
// master and on a new subscription. A subscription that ends with the connection still delivers.
func TestPrepareDisconnectStopsDeliveries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := solo.Start(t, broker.Config{})
		departing, staying := connectDeparting(t, n.AddEdge("a"), broker.ConnInfo{}), connectDeparting(t, n.AddEdge("b"), broker.ConnInfo{})
		news := message.Destination{Kind: message.Topic, Name: "news"}
		departing.subscribe(departingQueue, 1)
		departing.subscribe(news, 0)
		staying.subscribe(departingQueue, 0)
		staying.send(departingQueue, "held")
		held := departing.expect("held")

		began := time.Now()
		departing.PrepareDisconnect(t.Context())
		if waited := time.Since(began); waited < 500*time.Millisecond {
			t.Errorf("waited only %v for the acknowledgement", waited)
		}
		departing.subscribe(departingQueue, 1)
		for _, id := range []string{"before the crash", "after the crash"} {
			staying.send(departingQueue, id)
			staying.expect(id)
			staying.send(news, "news "+id)
			departing.expect("news " + id)
			n.Crash()
		}
		departing.do(func(done func(error)) { held.Sub.Ack(held, false, nil, done) })
	})
}

// The next connection of a departing client waits at the master, so that the last requests of the
// previous connection take effect first.
func TestLoginWaitsForDepartingConnection(t *testing.T) {
	for name, info := range map[string]broker.ConnInfo{"connection id": {ID: "c1", Resumes: true}, "client id": {ClientID: "app"}} {
		simulate(t, name, func(t *testing.T) {
			n := solo.Start(t, broker.Config{})
			a, b := n.AddEdge("a"), n.AddEdge("b")
			old, consumer := connectDeparting(t, a, info), connectDeparting(t, b, broker.ConnInfo{})
			consumer.subscribe(departingQueue, 0)
			old.PrepareDisconnect(t.Context())
			next := make(chan *departingClient, 1)
			go func() { next <- connectDeparting(t, b, info) }()
			if synctest.Wait(); len(next) > 0 {
				t.Error("the login has ended before the previous connection")
			}
			old.send(departingQueue, "last")
			old.Conn.Close()
			if c := <-next; c.Conn != nil {
				c.send(departingQueue, "first")
				consumer.expect("last")
				consumer.expect("first")
			}
		})
	}
}

// A non-persistent message of the next connection does not overtake a send that is not yet committed.
func TestLoginWaitsForLastSends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := solo.Start(t, broker.Config{})
		a, b, info := n.AddEdge("a"), n.AddEdge("b"), broker.ConnInfo{ClientID: "app"}
		old, consumer := connectDeparting(t, a, info), connectDeparting(t, b, broker.ConnInfo{})
		consumer.subscribe(departingQueue, 0)
		old.PrepareDisconnect(t.Context())
		n.Hold(true, false)
		check(t, old.Send(&message.Message{ID: "last", Destination: departingQueue, Persistent: true}, nil, nil))
		go old.Conn.Close()
		go func() {
			if err := connectDeparting(t, b, info).Send(&message.Message{ID: "first", Destination: departingQueue}, nil, nil); err != nil {
				t.Error(err)
			}
		}()
		synctest.Wait()
		n.CommitHeld(n.Held())
		n.Hold(false, false)
		consumer.expect("last")
		consumer.expect("first")
	})
}
