// Package mqtt holds the conversation with a client of MQTT 3.1, 3.1.1 or 5: it turns packets into calls of the
// broker and what the broker delivers into PUBLISH packets. mqtt/wire reads and writes the bytes.
//
// # What an answer means
//
// A PUBACK or PUBREC is written after the broker has said that the majority holds the message. When the broker does
// not know what became of it, nothing is answered: the connection ends, and the client sends the message again to the
// next master.
//
// # Goroutines
//
// An idle connection has one goroutine, which waits for the client's bytes. A second one exists while there is
// something to write, and a third while a request is held back (package duplex).
package mqtt

import (
	"context"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/processid"
	"github.com/quorate/quorate/message"
)

// Broker is what a conversation needs of the broker.
type Broker interface {
	Connect(broker.ConnInfo, broker.Outlet) (*broker.Conn, error)
	// Post is not called. A will is published with the permissions of its user, by broker.Conn.SendDeferred.
	Post(context.Context, *message.Message) (string, error)
}

// Options say how to talk. The zero value is usable.
type Options struct {
	// IDPrefix begins every message and connection identifier; made up for the process if empty.
	IDPrefix string
	// UserIDs has consumers told who sent a message, in JMSXUserID.
	UserIDs bool
	// Refuse has a client refused whose client id is in use. Else the other connection ends, as with ActiveMQ.
	Refuse bool
	// MaxConsumers bounds the subscriptions of a connection; 0 is unlimited.
	MaxConsumers int
	// Clients are told where to go when this node ends being the master; nil: nobody is.
	Clients *Clients
	// Leased reports whether this node may deliver and confirm just now [M8]; nil is always.
	Leased func() bool
	// KeepAlive holds for clients that want none; 0 is none.
	KeepAlive time.Duration
	// Abandoned ends sessions whose clients are away for so long; 0 is never.
	Abandoned time.Duration
	// SweepPeriod is how often ExpireSessions looks for expired sessions; one minute if zero.
	SweepPeriod time.Duration
	// MaxPacket bounds a packet, in bytes; 256 MiB if zero, which is the longest that MQTT can tell.
	MaxPacket int
	// WriteTimeout ends a connection whose client takes nothing for so long; zero is never.
	WriteTimeout time.Duration
	// Prefetch is how many messages of a subscription a client may have without an acknowledgement; 0 is the policy's.
	Prefetch int
	// VirtualTopics maps topics to virtual topics, and lasting subscriptions to queues: ActiveMQ's
	// mqtt-virtual-topic-subscriptions.
	VirtualTopics bool
	// DollarTopics lets clients publish to topics that begin with $.
	DollarTopics bool
	// Now is the clock that stamps messages; [time.Now] if nil.
	Now func() time.Time
	// Logger gets what is for operators and developers.
	Logger *slog.Logger
}

func (o Options) withDefaults() Options {
	if o.IDPrefix == "" {
		o.IDPrefix = processid.Prefix() + "-mqtt"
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

// connections numbers the connections of the process.
var connectionCount atomic.Uint64

// Serve holds the conversation of one connection until it is over, then closes the connection. It returns nil when
// the client or the broker ended it orderly, else what was wrong. If conn has a method Established(), it is called
// once the client has logged in.
func Serve(ctx context.Context, conn net.Conn, b Broker, o Options) error {
	c := newConnection(ctx, conn, b, o.withDefaults())
	stop := context.AfterFunc(ctx, func() { c.end(nil) })
	defer stop()
	c.read()
	<-c.Over
	c.cleanUp()
	err := c.Cause()
	if err != nil {
		c.opt.Logger.Debug("MQTT connection ended", "remote", c.remote, "id", c.id, "client", c.clientID, "error", err)
	}
	return err
}
