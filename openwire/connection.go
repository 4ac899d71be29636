package openwire

import (
	"crypto/sha256"
	"errors"
	"net"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/duplex"
	"github.com/quorate/quorate/openwire/wire"
)

const (
	maxPendingResponses   = 8192 // responses owed before no more commands are read
	maxPendingBeforeLogin = 16   // the same before the login
)

// A conversation is one connection. It is the broker's Outlet.
//
// What only the reading goroutine touches needs no lock, nor does what belongs to a line:
// Turns sees to it that one goroutine at a time handles the commands of a session.
type connection struct {
	duplex.Conn[item]
	opt    Options
	conn   net.Conn
	remote string
	broker Broker
	reader *wire.Reader

	// Set by the negotiation and the login, constant until the next login.
	agreed            wire.Options
	bc                *broker.Conn // nil before the login
	id                wire.ConnectionID
	clientID          string
	user              string // JMSXUserID of its messages
	bridge            string // the name of the client, if it is a broker
	remoteBrokerPath  string // its identifier, as message.BrokerPath has it
	duplex            bool   // that broker wants messages, too
	networkProperties string // what that broker wants to know, see tellDurables
	failover          bool   // the client sends again what had no answer
	reconnected       bool   // it repeats the state of an earlier connection
	base              int64  // the broker sequence of a delivery is its ID above this

	digest    [sha256.Size]byte // of the login
	loggedOut chan struct{}     // not nil after the RemoveInfo of the connection; closed when the login has ended

	newest atomic.Uint64 // the highest ID of a delivery that the client was given

	byPriority atomic.Bool // an acknowledgement has shown that the client sorts its prefetched messages by priority
	rolledBack atomic.Bool // the client has rolled back a transaction, see strayAcks

	doneNoResponse func(error) // settles every request that wants no response

	queues       sessionQueues
	xaReplay     xaReplay // branches
	seenMessages seenMessages
	aliases      aliases
	wireCache    wireCache

	mu struct {
		sync.Mutex
		consumers map[wire.ConsumerID]*consumer
		producers map[wire.ProducerID]producer
	}
	out writer
}

func newConnection(conn net.Conn, b Broker, o Options) *connection {
	c := &connection{opt: o, conn: conn, broker: b, remote: conn.RemoteAddr().String()}
	c.out.c, c.out.encoder = c, wire.NewEncoder()
	c.Init(conn, &c.mu.Mutex, &c.out, c.read, duplex.Options{Leased: o.Leased, WriteTimeout: o.WriteTimeout})
	c.reader = wire.NewReader(&c.Conn)
	c.reader.SetLimits(wire.Login())
	c.doneNoResponse = func(err error) { c.answer(request{}, err) }
	c.queues.init()
	c.mu.consumers = make(map[wire.ConsumerID]*consumer)
	c.mu.producers = make(map[wire.ProducerID]producer)
	return c
}

// read reads and handles commands until the connection is over, or until another
// goroutine has taken the reading over.
func (c *connection) read() {
	reader := c.Turns.Reader()
	for {
		d, err := c.reader.Read()
		if err != nil {
			c.readFailed(err)
			return
		}
		l, handled := c.route(d)
		if c.Turns.Reader() != reader {
			c.Turns.Finish(&l.Line)
			return
		}
		if handled {
			c.reader.Reuse(d)
		}
		if !c.waitForWriter() {
			return
		}
	}
}

// waitForRoom holds the reading while the client does not read what it is owed. It
// reports whether to go on.
func (c *connection) waitForWriter() bool {
	if c.bc == nil {
		return c.WaitForRoom(maxPendingBeforeLogin)
	}
	return c.WaitForRoom(maxPendingResponses)
}

// Close ends the connection on the broker's behalf. It does not block. Nothing is
// said: a client that loses its connection goes to the next master. Only an expired token is
// reported, because a failover client would retry with it forever, unseen by the application.
func (c *connection) Close(err error) {
	if errors.Is(err, broker.ErrTokenExpired) {
		c.answer(request{}, fatal(err))
		return
	}
	c.End(err)
}
