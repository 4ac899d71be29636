package migrate

import (
	"context"
	"fmt"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
)

// A connection is an OpenWire connection to one of the brokers. It is not safe for concurrent use.
type connection struct {
	*peer.Peer
	addresses  string // all addresses of the URL, because the nodes of a cluster count as one broker
	producer   *wire.ProducerID
	sent       int64         // the sequence number of the producer's last message
	lastNumber int64         // the last number given to a consumer, a transaction or a temporary queue
	closed     bool          // disconnect has closed the connection, so the connection does not count as lost
	patience   time.Duration // the limit for one wait; 0 means none
	restamps   bool          // the broker has changed the timestamp of a probe

	mu struct {
		sync.Mutex
		consumers map[int64]*consumer // by consumer number
	}
	wake          chan struct{} // signals that a message or the list of subscriptions has arrived
	subscriptions atomic.Pointer[wire.BrokerSubscriptionInfo]
}

// disconnect closes the connection.
func (conn *connection) disconnect() {
	conn.closed = conn.closed || conn.Err() == nil
	conn.Close()
}

// handle receives the commands that the broker sends.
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

// nextNumber returns a number that is unique within the connection.
func (conn *connection) nextNumber() int64 {
	conn.lastNumber++
	return conn.lastNumber
}

// newTransaction returns a new id for a local transaction.
func (conn *connection) newTransaction() *wire.LocalTransactionID {
	return &wire.LocalTransactionID{Value: conn.nextNumber(), ConnectionID: *conn.ID()}
}

// assignID gives the message the connection's producer id and the next message id, and returns it.
func (conn *connection) assignID(m *wire.Message) *wire.Message {
	conn.sent++
	m.ProducerID, m.MessageID = conn.producer, &wire.MessageID{ProducerID: conn.producer, ProducerSequenceID: conn.sent}
	return m
}

// createTemp creates a temporary queue or topic.
func (conn *connection) createTemp(ctx context.Context, kind wire.Type) (*wire.Destination, error) {
	return conn.createNumbered(ctx, kind, conn.nextNumber())
}

func (conn *connection) createNumbered(ctx context.Context, kind wire.Type, number int64) (*wire.Destination, error) {
	d := &wire.Destination{Kind: kind, Name: fmt.Sprintf("%s:%d", conn.ID().Value, number)}
	if err := conn.Ask(ctx, &wire.DestinationInfo{ConnectionID: conn.ID(), Destination: d}); err != nil {
		return nil, fmt.Errorf("create a temporary destination at %s: %w", conn, err)
	}
	return d, nil
}

// isQuorate reports whether the broker is Quorate, which can add a message directly to one queue or
// subscription.
func (conn *connection) isQuorate() bool { return conn.Offered().ProviderName == "Quorate" }

// unsupportedVersion matches the versions that Quorate reports before release 0.4: a commit, "dev" or a lower number.
var unsupportedVersion = regexp.MustCompile(`^(dev$|[0-9a-f]{7,40}(-dirty)?$|v?0\.[0-3]\b)`)

// checkRelease refuses a Quorate broker that does not answer the queries on which a move relies.
func (conn *connection) checkRelease() error {
	if version := conn.Offered().ProviderVersion; conn.isQuorate() && unsupportedVersion.MatchString(version) {
		return &peer.Refused{Message: fmt.Sprintf("the broker runs Quorate %q, which is older than 0.4: upgrade all its nodes, and run this again", version)}
	}
	return nil
}

// name returns the brokerName of the broker.
func (conn *connection) name() string { return conn.Broker().BrokerName }

func (conn *connection) String() string { return fmt.Sprintf("%s at %s", conn.name(), conn.addresses) }
