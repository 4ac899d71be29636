// Package amqp serves AMQP 1.0 client connections. It translates performatives into broker calls,
// deliveries into transfers, and errors into error conditions. Package internal/codec/amqp encodes and
// decodes the frames. References such as [AMQP 2.6.7] give the part and section of the
// specification.
//
// # Dispositions
//
// A message is settled as accepted after the broker has confirmed that a majority of the nodes has
// stored it. If the outcome is unknown, no disposition is sent. The connection is closed instead,
// and the client's failover logic resolves the outcome.
//
// # Terminology
//
// A link has a sender and a receiver, and the client may be either. This package names a link after
// the client's role: a producer sends messages to the broker, and a consumer receives messages from
// the broker.
//
// # Goroutines
//
// An idle connection has one goroutine, which reads from the client. A second goroutine runs while
// there is data to write. A third takes over reading while a message is blocked by flow control
// (see package duplex).
package amqp

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/quorate/quorate/internal/broker"
)

// Options configure a connection. The zero value is usable.
type Options struct {
	// BrokerName is the container id sent to clients. The default is "localhost".
	BrokerName string
	// Version is the product version sent to clients.
	Version string
	// UserIDs enables JMSXUserID, which shows consumers the authenticated sender of each message.
	UserIDs bool
	// Leased reports whether this node currently holds the lease to deliver and confirm messages
	// [M8]. It is called just before a delivery or confirmation is written, and the write waits
	// while it returns false. If Leased is nil, the lease is always held.
	Leased func() bool
	// Steal lets a new connection take over a client id that is in use. The old connection is
	// closed. Without Steal, the new connection is refused.
	Steal bool
	// WithoutSASL accepts clients that skip the SASL exchange, and treats them as anonymous.
	WithoutSASL bool
	// Inactivity is the idle timeout; a silent client is disconnected after twice this time. Zero means 30 s, and a negative value disables the timeout.
	Inactivity time.Duration
	// MaxFrame is the maximum frame size in bytes. The default is 1 MiB.
	MaxFrame int
	// MaxMessage is the maximum message size in bytes. The default is 100 MiB.
	MaxMessage int
	// Credit is the maximum number of unconfirmed messages per producer. The default is 1000.
	Credit int
	// Unsettled is the number of unsettled deliveries in a session at which delivery pauses until
	// the client settles some. The default is 250,000.
	Unsettled int
	// Transformer selects how messages are stored: "jms" (the default), "native" or "raw".
	Transformer string
	// MaxConsumers and MaxProducers limit the number of open consumers and producers per
	// connection. Zero means no limit.
	MaxConsumers, MaxProducers int
	// WriteTimeout closes a connection whose client reads nothing for this long. Zero means no
	// timeout, because a slow reader does not affect other clients.
	WriteTimeout time.Duration
	// WarnOnClose logs a warning when a client disconnects without sending a Close.
	WarnOnClose bool
	// Logger receives warnings and debug messages. See also Serve.
	Logger *slog.Logger
}

func (o Options) withDefaults() Options {
	if o.BrokerName == "" {
		o.BrokerName = "localhost"
	}
	if o.Transformer == "" {
		o.Transformer = "jms"
	}
	if o.Leased == nil {
		o.Leased = func() bool { return true }
	}
	if o.Inactivity == 0 {
		o.Inactivity = 30 * time.Second
	}
	if o.MaxFrame <= 0 {
		o.MaxFrame = 1 << 20
	}
	if o.MaxMessage <= 0 {
		o.MaxMessage = 100 << 20
	}
	if o.Credit <= 0 {
		o.Credit = 1000
	}
	if o.Unsettled <= 0 {
		o.Unsettled = 250_000
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return o
}

// Serve handles one connection until it ends, and then closes conn. It returns nil if the client or
// the broker closed the connection cleanly, and the cause otherwise.
//
// If conn has a method Established(), Serve calls it once the client has logged in. If conn has a
// method Fault(error), Serve calls it with client misbehavior that should be reported to the
// operator.
func Serve(ctx context.Context, conn net.Conn, b broker.Broker, o Options) error {
	c := newConnection(conn, b, o.withDefaults())
	defer c.EndWith(ctx)()
	if c.handshake() {
		if c.bc != nil {
			c.OnDismiss(c.dismiss)
		}
		c.read()
	}
	<-c.Over
	c.CleanUp()
	c.login.Decide(nil) // for a client that has left between SASL and its open frame
	err := c.Cause()
	if err != nil {
		c.opt.Logger.Debug("AMQP connection ended", "remote", c.remote, "client", c.clientID, "error", err)
	}
	return err
}
