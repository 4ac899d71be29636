// Package mqtt implements the server side of MQTT 3.1, 3.1.1 and 5. It translates packets into
// broker calls and deliveries into PUBLISH packets. Package internal/codec/mqtt encodes and decodes the
// packets.
//
// # Confirmations
//
// A PUBACK or PUBREC is written only after a majority of the nodes has stored the message. If the
// outcome is unknown, the server closes the connection without a response, and the client resends
// the message to the next master.
//
// # Session notes
//
// Session state other than durable subscriptions is stored in notes: short strings that the broker
// keeps in the replicated log under the client ID (see package internal/broker/session).
//
// # Goroutines
//
// An idle connection has one goroutine, which reads from the client. A second goroutine runs while
// there is output to write, and a third while a request is blocked (see package duplex).
package mqtt

import (
	"context"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
)

// Options configure a connection. The zero value is usable.
type Options struct {
	// IDPrefix is the prefix of all message and connection IDs. If it is empty, a prefix is
	// generated for the process.
	IDPrefix string
	// UserIDs sets JMSXUserID on each message to the user who published it.
	UserIDs bool
	// Refuse rejects a client whose client ID is in use. By default the existing connection is
	// closed instead, as in ActiveMQ.
	Refuse bool
	// MaxConsumers limits the subscriptions of a connection. Zero means no limit.
	MaxConsumers int
	// Clients, if not nil, tracks the connections so that they can be redirected when this node
	// stops being the master. It must be nil for the broker of an edge: no redirection follows when
	// an edge closes a connection.
	Clients *Clients
	// Leased reports whether this node currently holds the lease to deliver and confirm messages
	// [M8]. Nil means always.
	Leased func() bool
	// KeepAlive is the keep-alive interval for clients that request none. Zero means no timeout.
	KeepAlive time.Duration
	// Abandoned is how long a client may be offline before its session is deleted. Zero means no
	// limit.
	Abandoned time.Duration
	// SweepPeriod is how often ExpireSessions looks for expired sessions; at most a minute if zero.
	SweepPeriod time.Duration
	// MaxPacket is the maximum packet size in bytes. The default is 256 MiB, the largest size that
	// MQTT can encode.
	MaxPacket int
	// WriteTimeout closes a connection whose client reads nothing for this long. Zero means no
	// timeout.
	WriteTimeout time.Duration
	// Prefetch is the maximum number of unacknowledged messages per subscription. Zero selects the
	// value of the destination policy.
	Prefetch int
	// VirtualTopics maps topics to virtual topics and persistent subscriptions to queues, like
	// ActiveMQ's mqtt-virtual-topic-subscriptions.
	VirtualTopics bool
	// DollarTopics lets clients publish to topics that begin with $.
	DollarTopics bool
	// Now is the clock for message timestamps and expiry. The default is [time.Now].
	Now func() time.Time
	// Logger receives warnings and debug messages.
	Logger *slog.Logger

	endInSteps bool // end each session as if it were too large for one log entry; for tests
}

func (o Options) withDefaults() Options {
	if o.IDPrefix == "" {
		o.IDPrefix = message.ProcessIDPrefix() + "-mqtt"
	}
	if o.Leased == nil {
		o.Leased = func() bool { return true }
	}
	if o.MaxPacket <= 0 {
		o.MaxPacket = 256 << 20
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return o
}

// connectionCount numbers the connections of the process.
var connectionCount atomic.Uint64

// Serve handles one MQTT connection until it ends, and then closes conn. It returns nil if the
// client or the broker ended the connection normally, and the cause otherwise. If conn has a method
// Established(), Serve calls it once the client has logged in.
func Serve(ctx context.Context, conn net.Conn, b broker.Broker, o Options) error {
	c := newConnection(ctx, conn, b, o.withDefaults())
	defer c.EndWith(ctx)()
	c.read()
	<-c.Over
	c.cleanUp()
	err := c.Cause()
	if err != nil {
		c.opt.Logger.Debug("MQTT connection ended", "remote", c.remote, "id", c.id, "client", c.clientID, "error", err)
	}
	return err
}
