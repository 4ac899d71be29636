// Package model provides the management data and operations of a node. Every interface on the
// console port is built on it: Jolokia, the JSON API, the metrics and the XML feeds. The interfaces
// therefore agree with each other, and none can skip the role check or the audit log.
//
//	Jolokia   JSON API   metrics   feeds   messages over HTTP
//	    └────────┴──────────┴────────┴─────────┘
//	                     Session                 the user, role checks, the audit log
//	                     Model                   destinations, clients, messages, health, diagnosis
//	                       │
//	              master.Scope, Node             the broker within the user's permissions; cluster and configuration
//
// Package broker defines the types for destinations, subscriptions, connections and producers.
package model

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/trace"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/charts"
	"github.com/quorate/quorate/internal/console/forward"
	"github.com/quorate/quorate/internal/message"
)

// A Node supplies the model's data.
type Node interface {
	console.Node
	console.Witness

	// Transfer transfers leadership to the named member, or to the best slave if to is empty. It
	// returns when the new node leads.
	Transfer(ctx context.Context, to string) error
	// Explain returns the settings and routes that apply to a destination.
	Explain(message.Destination) console.Explanation
	// Serving returns the whole broker, or console.ErrNotMaster. Requests use Model.Serving instead.
	Serving() (*master.Broker, error)
	Facts() Facts
	Figures() Figures
}

// Facts holds the parts of a node's configuration and identity that the console shows.
type Facts struct {
	BrokerID string    // as printed in the log
	Reign    time.Time // when this node became master; zero if it is not the master
	DataDir  string
	Memory   int64 // soft memory limit of the process, in bytes

	Replicated bool // the cluster has more than one node
	ZKAddress  string
	ZKPath     string
	ZKSession  time.Duration
	Bind       string
	Sync       string

	Connectors []Connector
	Networks   []config.Network // network connectors to other brokers
}

// A Connector is a transport connector, with the URL that clients connect to.
type Connector struct {
	Name, URL string
	Protocols []string
}

// Model provides the management data of one node. It is safe for concurrent use. The Model of a Session has only the
// destinations that the permissions of its user cover.
type Model struct {
	Node
	Dial   forward.Dial   // nil outside a cluster; must be set before the first request
	Budget *budget.Budget // pays for the requests; may be replaced before the first one
	*nodeState

	principal *broker.Principal // see User
}

// nodeState is the part of a Model that all sessions share.
type nodeState struct {
	Traces trace.History // of this node's terms as master

	requests requestIDs
	now      func() time.Time
	pauses   sync.Map // queue name to pauseRecord
	reads    auditedReads

	charts *charts.History
}

// New returns the model of a node. now returns the wall-clock time.
func New(n Node, now func() time.Time) *Model {
	return &Model{Node: n, Budget: budget.New(limits.BaseMemory), nodeState: &nodeState{now: now, charts: charts.New()}}
}

// Now returns the node's current time.
func (m *Model) Now() time.Time { return m.now() }

// Elsewhere adds the master's name to console.ErrNotMaster, or the reason why no master is known.
// It returns other errors unchanged.
func (m *Model) Elsewhere(err error) error {
	if !errors.Is(err, console.ErrNotMaster) {
		return err
	}
	st := m.Status()
	if st.Master == "" {
		return fmt.Errorf("%w, and no master is known: %s", err, st.Reason)
	}
	return fmt.Errorf("%w: the master is %s", err, st.Master)
}

// Totals are the sums over all destinations and clients of the master.
type Totals struct {
	Queues, Topics, TempQueues, TempTopics int
	Messages                               uint64 // pending in queues and durable subscriptions
	InFlight                               int
	Enqueued, Dispatched, Dequeued         uint64
	DequeueCount                           uint64 // see master.DestinationStats.DequeueCount
	Expired, Dead, Redelivered             uint64
	Consumers, Producers, Connections      int
	Away                                   int // durable subscriptions without a consumer
	Sizes                                  master.Spread
	Usage                                  master.UsageStats
}

// Sum returns the sums over all destinations of a broker.
func Sum(b *master.Scope) Totals {
	t := Totals{Usage: b.Usage(), Connections: b.ConnectionCount()}
	t.Messages = t.Usage.Stored
	b.Tally(t.add)
	return t
}

func (t *Totals) add(d *master.DestinationStats) {
	t.Messages += d.Pending
	t.InFlight += d.InFlight
	t.DequeueCount += d.DequeueCount()
	if d.Durable != nil { // the topic already counts the enqueued messages and the producers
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

// Uptime returns the time since this node became master. On other nodes, it returns the time since
// the process started.
func (m *Model) Uptime() time.Duration {
	since := m.Facts().Reign
	if since.IsZero() {
		since = m.Status().Started
	}
	return max(m.now().Sub(since), 0)
}
