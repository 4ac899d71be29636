package migrate

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/openwire/peer"
	"github.com/quorate/quorate/openwire/wire"
)

// A link is a connection to one of the brokers. One goroutine uses it.
type connection struct {
	*peer.Peer
	addresses  string // of the URL: all nodes of a cluster are one broker
	producer   *wire.ProducerID
	sent       int64 // messages of producer
	lastNumber int64 // of consumers, transactions and temporary queues
	closed     bool  // it was closed on purpose

	mu struct {
		sync.Mutex
		consumers map[int64]*consumer // by the number of the consumer
	}
	wake          chan struct{} // holds a token when something came
	subscriptions atomic.Pointer[wire.BrokerSubscriptionInfo]
}

// leave closes the connection.
func (conn *connection) disconnect() {
	conn.closed = conn.Err() == nil
	conn.Close()
}

// take is told what comes.
func (conn *connection) handle(d wire.Data) {
	switch d := d.(type) {
	case *wire.MessageDispatch:
		conn.mu.Lock()
		if d.ConsumerID != nil {
			if r := conn.mu.consumers[d.ConsumerID.Value]; r != nil {
				r.inbox = append(r.inbox, d)
			}
		}
		conn.mu.Unlock()
	case *wire.BrokerSubscriptionInfo:
		conn.subscriptions.Store(d)
	default:
		return
	}
	select {
	case conn.wake <- struct{}{}:
	default:
	}
}

// number returns one that nothing else of the connection has.
func (conn *connection) nextNumber() int64 {
	conn.lastNumber++
	return conn.lastNumber
}

// transaction names a new one of this connection.
func (conn *connection) newTransaction() *wire.LocalTransactionID {
	return &wire.LocalTransactionID{Value: conn.nextNumber(), ConnectionID: *conn.ID()}
}

// own makes a message one of this connection's.
func (conn *connection) assignID(m *wire.Message) *wire.Message {
	conn.sent++
	m.ProducerID, m.MessageID = conn.producer, &wire.MessageID{ProducerID: conn.producer, ProducerSequenceID: conn.sent}
	return m
}

// temporary creates a temporary queue.
func (conn *connection) createTempQueue(ctx context.Context) (*wire.Destination, error) {
	d := &wire.Destination{Kind: wire.TypeTempQueue, Name: fmt.Sprintf("%s:%d", conn.ID().Value, conn.nextNumber())}
	if err := conn.Ask(ctx, &wire.DestinationInfo{ConnectionID: conn.ID(), Destination: d}); err != nil {
		return nil, fmt.Errorf("create a temporary queue at %s: %w", conn, err)
	}
	return d, nil
}

// ours reports whether the broker is a Quorate, which puts a message into the place that it is for.
func (conn *connection) isQuorate() bool { return conn.Offered().ProviderName == "Quorate" }

// name is how people know the broker.
func (conn *connection) name() string { return conn.Broker().BrokerName }

func (conn *connection) String() string { return fmt.Sprintf("%s at %s", conn.name(), conn.addresses) }
