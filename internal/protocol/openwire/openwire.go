// Package openwire serves OpenWire, the protocol of ActiveMQ's own clients. It translates commands
// to broker calls, deliveries to commands, and errors to Java exceptions. Package internal/codec/openwire
// implements the encoding.
//
// # Responses
//
// The response to a persistent message, a commit or an acknowledgement is written only after a
// majority of the nodes has stored the operation. If the outcome of a command is unknown, no
// response is sent. The connection is closed, and the client resends the command to the next
// master.
//
// # Client behaviour
//
// A Java client keeps its own copy of the messages that it has received. After a rollback it
// redelivers them locally and only notifies the broker. An acknowledgement in a transaction is
// therefore held until the commit.
//
// After a failover the client replays its state: the connection, sessions, consumers, producers and
// all unanswered commands. Duplicate messages are detected by their producer and sequence number.
//
// # Goroutines
//
// An idle connection has one goroutine, which reads from the client. A second goroutine runs while
// there is data to write. A third takes over reading while a command is blocked by flow control
// (see package duplex).
package openwire

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// Options configure a connection. The zero value is usable.
type Options struct {
	// BrokerName and BrokerID identify the broker. Networks of brokers store the ID in messages,
	// so it must be the same on all nodes of a cluster. BrokerName defaults to "localhost", and
	// BrokerID to BrokerName.
	BrokerName, BrokerID string
	// ResourceID, if set, replaces BrokerID for applications. Transaction managers treat brokers with
	// equal IDs as one resource, and the .NET client requires the format ID:name-int32-int64-0:1.
	ResourceID string
	// Recovery identifies the last restore or recovery of the cluster, and is empty if there was none.
	Recovery string
	// Lineage, if set, is offered to bridges; see broker.Neighbour. A bridge that states a lineage too exchanges
	// broker IDs with lineages, replayed messages and broker.FedQueues.
	Lineage string
	// URL is the address at which clients reach this node. It defaults to the local address of the
	// connection.
	URL string
	// Cluster, if not nil, sends clients the addresses of the cluster's nodes.
	Cluster *Cluster
	// Version is the product version that is reported to clients.
	Version string
	// Login authenticates a user. Its error is not shown to the client. If Login is nil, every
	// client is accepted under the user name that it supplies.
	Login func(user, password, remote string) (string, error)
	// UserIDs sets JMSXUserID on each message to the user who sent it.
	UserIDs bool
	// Leased reports whether this node currently holds the lease that allows it to deliver and
	// confirm [M8]. It is called immediately before messages and responses are written, and the
	// write waits while it returns false. nil means that the lease is always held.
	Leased func() bool
	// Steal lets a client take over a client ID that is in use. The other connection is closed.
	// Without Steal, the new client is refused.
	Steal bool
	// Inactivity is the inactivity duration for both directions, and a negative value disables the
	// checks. With zero, the client checks the broker every 2 s, and the broker the client every 30 s.
	Inactivity time.Duration
	// Standalone means that no other node can take over. A client gains nothing by leaving early, so it
	// checks the broker every 30 s by default.
	Standalone bool
	// InitialDelay is how long a client may wait before it starts its inactivity checks. Zero means
	// the offered inactivity duration, but at most 10 s.
	InitialDelay time.Duration
	// Loose disables the tight encoding, and NoCache disables the marshalling cache. Newest, if not
	// zero, is the highest protocol version that is offered. Clients whose highest version is below
	// Oldest are refused.
	Loose, NoCache bool
	Newest, Oldest int
	// MaxFrame is the maximum size of a command in bytes. Zero means 100 MiB.
	MaxFrame int
	// MaxConsumers and MaxProducers limit the open consumers and producers of a connection. Zero
	// means no limit.
	MaxConsumers, MaxProducers int
	// WriteTimeout closes the connection if a write blocks for this long. Zero means no timeout,
	// because a slow reader affects only itself.
	WriteTimeout time.Duration
	// WarnOnClose reports clients that disconnect without a ShutdownInfo.
	WarnOnClose bool
	// Inner marks a connection from one of this node's own bridges. The bridge logs such
	// connections itself.
	Inner bool
	// Now is the clock for timestamps and for the base of broker sequences. It defaults to
	// [time.Now].
	Now func() time.Time
	// Logger receives log messages. See also Serve.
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

// Serve serves one connection until it ends, and then closes it. It returns nil after a clean
// disconnect by the client or the broker, and the cause otherwise.
//
// If conn has a method Established(), Serve calls it once the client has logged in. If conn has a
// method Fault(error), Serve calls it with client errors that the operator should see.
func Serve(ctx context.Context, conn net.Conn, b broker.Broker, o Options) error {
	c := newConnection(conn, b, o.withDefaults())
	defer c.EndWith(ctx)()
	if err := c.offer(); err != nil {
		c.End(err)
	}
	c.read()
	<-c.Over
	c.xaReplay.release()
	c.CleanUp()
	c.opt.Cluster.leave(c)
	err := c.Cause()
	if err != nil {
		c.opt.Logger.Debug("OpenWire connection ended", "remote", c.remote, "id", c.id.Value, "error", err)
	}
	return err
}
