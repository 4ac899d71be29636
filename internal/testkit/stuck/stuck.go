// Package stuck creates stalled queues for the tests of the code that diagnoses them.
package stuck

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/station"
)

// A Queue is a queue that a test stalls.
type Queue struct {
	testing.TB
	*station.Station
	Name string
}

// A Way is one method of stalling a queue that holds two messages.
type Way struct {
	Code  string // reason code that the console is expected to report
	Group string // message group of the two messages
	Stop  func(*Queue)
}

// Ways lists all methods by which clients and operators can stall a queue.
var Ways = []Way{
	{Code: "paused", Stop: func(q *Queue) {
		q.must(q.Broker.Pause(q.Context(), q.Name))
		q.Subscribe(q.Connect("waiting"), broker.Spec{Prefetch: 10})
	}},
	{Code: "selector", Stop: func(q *Queue) {
		q.Subscribe(q.Connect("picky"), broker.Spec{Prefetch: 10, Selector: "colour = 'red'"})
	}},
	{Code: "held", Stop: func(q *Queue) {
		c := q.Connect("silent")
		q.Subscribe(c, broker.Spec{Prefetch: 1})
		<-c.Got
	}},
	{Code: "openTransaction", Stop: func(q *Queue) {
		c := q.Connect("undecided")
		sub := q.Subscribe(c, broker.Spec{Prefetch: 1})
		tx, err := c.Conn.Begin()
		q.must(err)
		for range 2 {
			sub.Ack(<-c.Got, false, tx, nil)
		}
	}},
	{Code: "group", Group: "g", Stop: func(q *Queue) {
		c := q.Connect("owner")
		q.Subscribe(c, broker.Spec{Prefetch: 1})
		<-c.Got
		q.Subscribe(q.Connect("idle"), broker.Spec{Prefetch: 10})
	}},
	{Code: "transaction", Stop: func(q *Queue) {
		q.Subscribe(q.Connect("idle"), broker.Spec{Prefetch: 10, Selector: "JMSType = 'none'"})
		info, _ := q.Store.Lookup(store.KindQueue, q.Name)
		q.log(func(b *store.Batch) { b.Level(store.FormatLevel) })
		q.log(func(b *store.Batch) {
			for i := range 2 {
				b.Remove(info.ID, store.Pos{Seq: store.Seq(i + 1)})
			}
			b.Prepare(store.Xid{Format: 1, Global: q.Name}, time.Now().UnixMilli())
		})
	}},
}

// Stop sends two messages to the queue and stalls it with w.
func (q *Queue) Stop(w *Way) {
	q.Helper()
	for i := range 2 {
		m := message.Message{Destination: q.destination(), Persistent: true, Priority: 4, GroupID: w.Group, Timestamp: time.Now().UnixMilli(), Body: fmt.Append(nil, i)}
		_, err := q.Broker.Post(q.Context(), &m)
		q.must(err)
	}
	w.Stop(q)
}

func (q *Queue) destination() message.Destination {
	return message.Destination{Kind: message.Queue, Name: q.Name}
}

func (q *Queue) must(err error) {
	q.Helper()
	if err != nil {
		q.Fatal(err)
	}
}

func (q *Queue) log(fill func(*store.Batch)) {
	q.Helper()
	var b store.Batch
	fill(&b)
	done := make(chan error, 1)
	q.Store.Propose(&b, func(_ store.Result, err error) { done <- err })
	q.must(<-done)
}

// A Client collects its deliveries in Got. It closes its connection when the broker asks it to.
type Client struct {
	Conn broker.FullConn
	Got  chan *broker.Delivery
}

// Deliver implements broker.Outlet.
func (c *Client) Deliver(d *broker.Delivery) {
	d.Written()
	c.Got <- d
}

// Close implements broker.Outlet.
func (c *Client) Close(error) { go c.Conn.Close() }

// Connect returns a client of the queue's broker.
func (q *Queue) Connect(id string) *Client {
	q.Helper()
	c := &Client{Got: make(chan *broker.Delivery, 100)}
	var err error
	c.Conn, err = q.Broker.Connect(broker.ConnInfo{Protocol: "test", ClientID: id + " of " + q.Name, Remote: "10.0.0.1"}, c)
	q.must(err)
	return c
}

// Subscribe subscribes a client to the queue.
func (q *Queue) Subscribe(c *Client, spec broker.Spec) broker.Subscription {
	q.Helper()
	spec.Destination = q.destination()
	sub, err := c.Conn.Subscribe(spec)
	q.must(err)
	return sub
}
