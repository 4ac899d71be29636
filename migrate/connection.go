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
type link struct {
	*peer.Peer
	addresses string // of the URL: all nodes of a cluster are one broker
	producer  *wire.ProducerID
	sent      int64 // messages of producer
	numbers   int64 // of consumers, transactions and temporary queues
	left      bool  // it was closed on purpose

	mu struct {
		sync.Mutex
		readers map[int64]*reader // by the number of the consumer
	}
	wake   chan struct{} // holds a token when something came
	listed atomic.Pointer[wire.BrokerSubscriptionInfo]
}

// leave closes the connection.
func (l *link) leave() {
	l.left = l.Err() == nil
	l.Close()
}

// take is told what comes.
func (l *link) take(d wire.Data) {
	switch d := d.(type) {
	case *wire.MessageDispatch:
		l.mu.Lock()
		if d.ConsumerID != nil {
			if r := l.mu.readers[d.ConsumerID.Value]; r != nil {
				r.inbox = append(r.inbox, d)
			}
		}
		l.mu.Unlock()
	case *wire.BrokerSubscriptionInfo:
		l.listed.Store(d)
	default:
		return
	}
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// number returns one that nothing else of the connection has.
func (l *link) number() int64 {
	l.numbers++
	return l.numbers
}

// transaction names a new one of this connection.
func (l *link) transaction() *wire.LocalTransactionID {
	return &wire.LocalTransactionID{Value: l.number(), ConnectionID: *l.ID()}
}

// own makes a message one of this connection's.
func (l *link) own(m *wire.Message) *wire.Message {
	l.sent++
	m.ProducerID, m.MessageID = l.producer, &wire.MessageID{ProducerID: l.producer, ProducerSequenceID: l.sent}
	return m
}

// temporary creates a temporary queue.
func (l *link) temporary(ctx context.Context) (*wire.Destination, error) {
	d := &wire.Destination{Kind: wire.TypeTempQueue, Name: fmt.Sprintf("%s:%d", l.ID().Value, l.number())}
	if err := l.Ask(ctx, &wire.DestinationInfo{ConnectionID: l.ID(), Destination: d}); err != nil {
		return nil, fmt.Errorf("create a temporary queue at %s: %w", l, err)
	}
	return d, nil
}

// ours reports whether the broker is a Quorate, which puts a message into the place that it is for.
func (l *link) ours() bool { return l.Offered().ProviderName == "Quorate" }

// name is how people know the broker.
func (l *link) name() string { return l.Broker().BrokerName }

func (l *link) String() string { return fmt.Sprintf("%s at %s", l.name(), l.addresses) }
