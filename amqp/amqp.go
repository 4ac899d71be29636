// Package amqp holds the conversation with a client that speaks AMQP 1.0: it turns
// performatives into calls of the broker, what the broker delivers into transfers, and errors
// into conditions. amqp/wire reads and writes the bytes. Marks such as [AMQP 2.6.7] are part
// and section of the specification.
//
// # What a disposition means
//
// A message is accepted after the broker has said that the majority holds it. When the broker
// does not know what became of it, nothing is answered: the connection ends, and the client's
// own failover resolves it.
//
// # Who is who
//
// A link has a sender and a receiver, and the client may be either. Here its ends are called after
// what the client does: a producer sends to the broker, a consumer gets from it.
//
// # Goroutines
//
// An idle connection has one goroutine, which waits for the client's bytes. A second one exists
// while there is something to write. A third takes the reading over while a message is held back by
// flow control (package duplex).
package amqp

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/quorate/quorate/broker"
)

// Broker is what a conversation needs of the broker: to be let in.
type Broker interface {
	LogIn(broker.ConnInfo) (*broker.Login, error)
	Connect(broker.ConnInfo, broker.Outlet) (*broker.Conn, error)
}

// Options say how to talk. The zero value is usable.
type Options struct {
	// BrokerName is the container id that clients are told; "localhost" if empty.
	BrokerName string
	// Version is the product's.
	Version string
	// UserIDs has consumers told who sent a message, in JMSXUserID.
	UserIDs bool
	// Leased reports whether this node may deliver and confirm just now [M8]; nil is always. It is
	// asked right before anything of that is written; while it says no, that waits.
	Leased func() bool
	// Steal lets a client take its client id from another connection, which is ended,
	// instead of being refused.
	Steal bool
	// WithoutSASL lets clients in that begin without a SASL exchange, as anonymous ones.
	WithoutSASL bool
	// Inactivity is how long a client may be silent; 30 s if zero, for ever if negative.
	Inactivity time.Duration
	// MaxFrame bounds a frame, in bytes; 1 MiB if zero.
	MaxFrame int
	// MaxMessage bounds a message, in bytes; 100 MiB if zero.
	MaxMessage int
	// Credit is how many messages a producer may send ahead of their confirmations; 1000 if zero.
	Credit int
	// Unsettled is how many messages a client may have in a session before it gets no more until it settles
	// some; 250,000 if zero.
	Unsettled int
	// UnsettledBytes is how many bytes of non-persistent messages a connection may have unsettled before
	// delivery pauses; 64 MiB if zero.
	UnsettledBytes int
	// Transformer says how messages are kept: "jms", "native" or "raw"; "jms" if empty.
	Transformer string
	// MaxConsumers and MaxProducers bound what a connection has at the same time; 0 is
	// unlimited.
	MaxConsumers, MaxProducers int
	// WriteTimeout ends a connection whose client takes nothing for so long; zero is
	// never, because a slow reader costs only itself.
	WriteTimeout time.Duration
	// WarnOnClose has the operator told of clients that go without a farewell.
	WarnOnClose bool
	// Logger gets what is for operators and developers; see also Serve.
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
	if o.UnsettledBytes <= 0 {
		o.UnsettledBytes = 64 << 20
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return o
}

// Serve holds the conversation of one connection until it is over, then closes
// the connection. It returns nil when the client or the broker ended it orderly,
// else what was wrong. If conn has a method Established(), it is called once the
// client has logged in; a method Fault(error) is told what the operator should know of
// how the client behaved.
func Serve(ctx context.Context, conn net.Conn, b Broker, o Options) error {
	c := newConversation(conn, b, o.withDefaults())
	stop := context.AfterFunc(ctx, func() { c.End(nil) })
	defer stop()
	if c.greet() {
		c.read()
	}
	<-c.Over
	c.CleanUp()
	err := c.Cause()
	if err != nil {
		c.opt.Logger.Debug("AMQP connection ended", "remote", c.remote, "client", c.clientID, "error", err)
	}
	return err
}
