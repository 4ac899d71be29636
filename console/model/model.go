// Package model is what a node shows of itself, and what may be done to it. Everything that is
// served on the console's port is a projection of it: Jolokia, the JSON API, the metrics, the feeds.
// So they agree, and none of them can forget a role or the audit log.
//
//	Jolokia   JSON API   metrics   feeds   messages by HTTP
//	    └────────┴──────────┴────────┴─────────┘
//	                     Session                 who asks, and what they may do
//	                     Model                   destinations, clients, messages, health, reasons
//	                       │
//	              broker.Broker, Node            the master's broker; cluster and configuration
//
// The types of destinations, subscriptions, connections and producers are those of package broker.
package model

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/message"
)

// A Node is what the model is made from.
type Node interface {
	console.Node
	console.Witness

	// Serving returns the broker, or console.ErrNotMaster.
	Serving() (*broker.Broker, error)
	Facts() Facts
	Figures() Figures
}

// Facts are what a node was configured with, as far as it is shown.
type Facts struct {
	BrokerID string    // as in the log
	Reign    time.Time // since when this node is the master; zero: it is not
	DataDir  string
	Memory   int64 // bytes that the process should keep below

	Replicated bool // there are several nodes
	ZKAddress  string
	ZKPath     string
	ZKSession  time.Duration
	Bind       string
	Sync       string

	Connectors []Connector
	Networks   []config.Network // connectors to other brokers
}

// A Connector is a port for clients, with the URL that they use.
type Connector struct {
	Name, URL string
	Protocols []string
}

// Model answers for a node. Its methods may be called by several goroutines.
type Model struct {
	Node
	now    func() time.Time
	pauses sync.Map // queue: pause
}

// New returns the model of a node. now is the clock on the wall.
func New(n Node, now func() time.Time) *Model { return &Model{Node: n, now: now} }

// Now returns the time by the clock of the node.
func (m *Model) Now() time.Time { return m.now() }

// Elsewhere returns why the master's affairs are not known here, in words that say who the master is.
func (m *Model) Elsewhere(err error) error {
	if !errors.Is(err, console.ErrNotMaster) {
		return err
	}
	st := m.Status()
	if st.Master == "" {
		return fmt.Errorf("%w, and no master is known: %s", err, st.Reason)
	}
	return fmt.Errorf("%w: %s is", err, st.Master)
}

// Totals are the sums over all destinations and clients of the master.
type Totals struct {
	Queues, Topics, TempQueues, TempTopics int
	Messages                               uint64 // that wait, in queues and durable subscriptions
	InFlight                               int
	Enqueued, Dispatched, Dequeued         uint64
	DequeueCount                           uint64 // see broker.DestinationStats.DequeueCount
	Expired, Dead, Redelivered             uint64
	Consumers, Producers, Connections      int
	Away                                   int // durable subscriptions without a consumer
	Sizes                                  broker.Spread
	Usage                                  broker.UsageStats
}

// Totals returns the sums.
func (m *Model) Totals() (Totals, error) {
	b, err := m.Serving()
	if err != nil {
		return Totals{}, m.Elsewhere(err)
	}
	return Sum(b), nil
}

// Sum returns the sums over all destinations of a broker.
func Sum(b *broker.Broker) Totals {
	t := Totals{Usage: b.Usage(), Connections: b.ConnectionCount()}
	t.Messages = t.Usage.Stored
	b.Walk(func(f *broker.Found) bool {
		d := f.Counted()
		t.add(&d)
		return true
	})
	return t
}

func (t *Totals) add(d *broker.DestinationStats) {
	t.Messages += d.Pending
	t.InFlight += d.InFlight
	t.DequeueCount += d.DequeueCount()
	if d.Durable != nil { // what is sent and received is the topic's, too
		t.Consumers += d.Consumers
		if !d.Active {
			t.Away++
		}
		t.Dequeued += d.Dequeued
		t.Dispatched += d.Dispatched
		t.Expired += d.Expired
		t.Dead += d.Dead
		t.Redelivered += d.Redelivered
		return
	}
	switch d.Destination.Kind {
	case message.Queue:
		t.Queues++
	case message.Topic:
		t.Topics++
	case message.TempQueue:
		t.TempQueues++
	case message.TempTopic:
		t.TempTopics++
	}
	t.Enqueued += d.Enqueued
	t.Dispatched += d.Dispatched
	t.Dequeued += d.Dequeued
	t.Expired += d.Expired
	t.Dead += d.Dead
	t.Redelivered += d.Redelivered
	t.Consumers += d.Consumers
	t.Producers += d.Producers
	t.Sizes = t.Sizes.With(d.Sizes)
}

// Uptime returns how long the master has been one, or how long the node runs.
func (m *Model) Uptime() time.Duration {
	since := m.Facts().Reign
	if since.IsZero() {
		since = m.Status().Started
	}
	return max(m.now().Sub(since), 0)
}
