// Package openwire holds the conversation with a client of ActiveMQ: it turns
// commands into calls of the broker, what the broker delivers into commands, and
// errors into exceptions of Java. openwire/wire reads and writes the bytes.
//
// # What a response means
//
// The response to a persistent message, to a commit or to an acknowledgement is
// written after the broker has said that the majority holds it. When the broker
// does not know what became of a command, nothing is answered: the connection ends,
// and the client sends the command again to the next master.
//
// # What the client does by itself
//
// A Java client has its own copy of the messages that it was given. After a rollback
// it delivers them again without the broker, and only says so; an acknowledgement
// within a transaction is therefore kept here until the commit. After a failover it
// replays its state: connection, sessions, consumers, producers, and every command
// that had no answer. Messages that come twice are recognised by their producer and
// number.
//
// # Goroutines
//
// An idle connection has one goroutine, which waits for the client's bytes. A second
// one exists while there is something to write. A third takes the reading over while
// a command is blocked by flow control (package duplex).
package openwire

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/openwire/wire"
)

// Broker is what a conversation needs of the broker: to be let in.
type Broker interface {
	Connect(broker.ConnInfo, broker.Outlet) (*broker.Conn, error)
}

// Options say how to talk. The zero value is usable.
type Options struct {
	// BrokerName and BrokerID are what clients are told. Transaction managers
	// compare the id, so all nodes of a cluster have the same. "localhost" if empty.
	BrokerName, BrokerID string
	// URL is where clients reach this node; the address that they have connected to if
	// empty.
	URL string
	// Cluster tells clients of the other nodes; nil does not.
	Cluster *Cluster
	// Version is the product's.
	Version string
	// Login checks a user; nil lets everybody in under the name they give.
	// Its error is not shown to the client.
	Login func(user, password, remote string) (string, error)
	// UserIDs has consumers told who sent a message, in JMSXUserID.
	UserIDs bool
	// Leased reports whether this node may deliver and confirm just now [M8];
	// nil is always. It is asked right before messages and responses are written;
	// while it says no, they wait.
	Leased func() bool
	// Steal lets a client take its client id from another connection, which is ended,
	// instead of being refused.
	Steal bool
	// Inactivity is how long a connection may be silent, if the client agrees; 30 s
	// if zero, never if negative.
	Inactivity time.Duration
	// InitialDelay is how long a client may wait before it looks for silence; 10 s if
	// zero, as ActiveMQ allows for the negotiation.
	InitialDelay time.Duration
	// Loose and NoCache keep clients from using the shorter encodings, and Newest from
	// higher versions of the protocol, if it is not zero. Those that know no version from
	// Oldest on are refused.
	Loose, NoCache bool
	Newest, Oldest int
	// MaxFrame bounds a command, in bytes; 100 MiB if zero.
	MaxFrame int
	// MaxConsumers and MaxProducers bound what a connection has at the same time; 0 is
	// unlimited.
	MaxConsumers, MaxProducers int
	// WriteTimeout ends a connection whose client takes nothing for so long; zero is
	// never, because a slow reader costs only itself.
	WriteTimeout time.Duration
	// WarnOnClose has the operator told of clients that go without a farewell.
	WarnOnClose bool
	// Inner is for the connections of this node's own bridges, which the log tells of elsewhere.
	Inner bool
	// Now is the clock that identifiers of deliveries begin at; [time.Now] if nil.
	Now func() time.Time
	// Logger gets what is for operators and developers; see also Serve.
	Logger *slog.Logger
}

func (o Options) withDefaults() Options {
	if o.BrokerName == "" {
		o.BrokerName = "localhost"
	}
	if o.BrokerID == "" {
		o.BrokerID = o.BrokerName
	}
	if o.Leased == nil {
		o.Leased = func() bool { return true }
	}
	if o.Inactivity == 0 {
		o.Inactivity = 30 * time.Second
	}
	if o.InitialDelay <= 0 {
		o.InitialDelay = 10 * time.Second
	}
	if o.Newest <= 0 || o.Newest > wire.Newest {
		o.Newest = wire.Newest
	}
	if o.MaxFrame <= 0 {
		o.MaxFrame = wire.Default().Frame
	}
	if o.Now == nil {
		o.Now = time.Now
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
	c := newConnection(conn, b, o.withDefaults())
	stop := context.AfterFunc(ctx, func() { c.End(nil) })
	defer stop()
	if err := c.offer(); err != nil {
		c.End(err)
	}
	c.read()
	<-c.Over
	c.CleanUp()
	c.opt.Cluster.leave(c)
	err := c.Cause()
	if err != nil {
		c.opt.Logger.Debug("OpenWire connection ended", "remote", c.remote, "id", c.id.Value, "error", err)
	}
	return err
}
