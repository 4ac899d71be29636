// Package stomp implements the server side of STOMP 1.0, 1.1 and 1.2, including ActiveMQ's
// extension headers. It translates frames into broker calls, deliveries into MESSAGE frames, and
// errors into ERROR frames. Package internal/codec/stomp encodes and decodes the frames.
//
// # Receipts
//
// A RECEIPT for a persistent SEND, a COMMIT or an ACK is written only after a majority of the nodes
// has stored the operation. Receipts keep the order of their frames, except for an ACK or NACK that
// overtook a blocked SEND. If the outcome of a frame is unknown, the server closes the connection
// without a response, and the client has to reconnect.
//
// # Goroutines
//
// An idle connection has one goroutine, which reads from the client. A second goroutine runs while
// there is output: it encodes the queued frames into one pooled buffer and writes the buffer. A
// third goroutine takes over reading while a SEND is blocked by flow control (see package duplex).
package stomp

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
	// Server is the value of the server header, for example "ActiveMQ/5.15.3 (Quorate/1.0)". The
	// default is "Quorate".
	Server string
	// IDPrefix is the prefix of all message and connection IDs, in the form
	// "ID:<host>-<port>-<start>". If it is empty, a prefix is generated for the process.
	IDPrefix string
	// Login authenticates a user. If it is nil, every login name is accepted. Its error is not sent
	// to the client.
	Login func(login, passcode, remote string) (user string, err error)
	// UserIDs sets JMSXUserID on each message to the user who sent it.
	UserIDs bool
	// Steal accepts a client whose client ID is in use, and closes the existing connection. By
	// default the new client is refused.
	Steal bool
	// MaxConsumers limits the subscriptions of a connection. Zero means no limit.
	MaxConsumers int
	// Leased reports whether this node currently holds the lease to deliver and confirm messages
	// [M8]. Nil means always. It is called just before MESSAGE and RECEIPT frames are written, and
	// the frames wait while it returns false.
	Leased func() bool
	// Grace is ActiveMQ's hbGracePeriodMultiplier. A client is disconnected when it has been silent
	// for three heart-beat intervals times this factor. The default is 1.
	Grace float64
	// HeartBeat holds the send and receive intervals that are assumed for a client without a
	// heart-beat header. Zero means no heart-beats.
	HeartBeat [2]time.Duration
	// MaxBody is the maximum size of a frame body in bytes. The default is 100 MiB.
	MaxBody int
	// WriteTimeout closes a connection whose client reads nothing for this long. Zero means no
	// timeout, which is safe because a slow reader delays only itself.
	WriteTimeout time.Duration
	// FrameByFrame writes each frame with a separate call, for transports that turn each write into
	// one message.
	FrameByFrame bool
	// Now is the clock for message timestamps. The default is [time.Now].
	Now func() time.Time
	// Logger receives one line for each connection that ended with an error.
	Logger *slog.Logger
}

func (o Options) withDefaults() Options {
	if o.Server == "" {
		o.Server = "Quorate"
	}
	if o.IDPrefix == "" {
		o.IDPrefix = message.ProcessIDPrefix()
	}
	if o.Leased == nil {
		o.Leased = func() bool { return true }
	}
	if o.Grace <= 0 {
		o.Grace = 1
	}
	if o.MaxBody <= 0 {
		o.MaxBody = 100 << 20
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return o
}

// connectionCount numbers the connections, so that IDs are unique for the lifetime of the process.
var connectionCount atomic.Uint64

// Serve handles one STOMP connection until it ends, and then closes conn. It returns nil if the
// client or the broker ended the connection normally, and the cause otherwise. If conn has a method
// Established(), Serve calls it once the client has logged in.
func Serve(ctx context.Context, conn net.Conn, b broker.Broker, o Options) error {
	s := newSession(conn, b, o.withDefaults())
	defer s.EndWith(ctx)()
	s.read()
	<-s.Over
	s.CleanUp()
	err := s.Cause()
	if err != nil {
		s.opt.Logger.Debug("STOMP connection ended", "remote", s.remote, "id", s.id, "error", err)
	}
	return err
}
