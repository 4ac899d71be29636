package amqp

import (
	"net"
	"sync"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol/duplex"
)

const maxQueuedFrames = 8192 // reading pauses while this many frames wait to be written

// A connection is one AMQP client connection. It implements broker.Outlet.
//
// Fields that only the reading goroutine uses need no lock, because Turns lets only one goroutine
// read at a time.
type connection struct {
	duplex.Conn[item]
	opt    Options
	conn   net.Conn
	remote string
	broker broker.Broker
	reader *wire.Reader

	// Set during login and constant afterwards.
	login    *broker.Login // result of the SASL exchange, or nil without SASL
	user     string        // user name sent by the client
	password string
	bc       brokerConn // nil before the Open
	clientID string
	userID   string // JMSXUserID of the client's messages
	maxFrame uint32 // the client's max-frame-size, in bytes
	qpidJMS  bool   // see consumer.end

	mu struct {
		sync.Mutex
		sessions      map[uint16]*session // by the client's channel
		channels      numberSet           // the broker's channel numbers in use
		txs           map[string]*transaction
		lastTx        uint64
		producers     int  // producers created so far; used for their ids
		partialBytes  int  // total size of partly received messages
		controlBytes  int  // memory of the links to the transaction coordinator
		closeReceived bool // the client has sent Close

		paused        []*consumer            // paused until the client settles deliveries
		receiving     map[*producer]struct{} // the links that have a partly received message
		tempsToDelete []message.Destination  // temporary destinations that await deletion
	}
	closing *barrier // sends the Close
	out     writer
}

// A brokerConn is the part of a connection to the broker that AMQP needs.
type brokerConn interface {
	broker.Conn
	broker.ConnDurables
	broker.ConnMultiplex
	broker.ConnProducers
	broker.ConnTemp
	broker.ConnTx
}

func newConnection(conn net.Conn, b broker.Broker, o Options) *connection {
	c := &connection{opt: o, conn: conn, broker: b, remote: conn.RemoteAddr().String()}
	c.out.c = c
	c.closing = newBarrier(func() { c.PushLast(item{body: &wire.Close{}}) })
	c.Init(conn, &c.mu.Mutex, &c.out, c.read, duplex.Options{Leased: o.Leased, WriteTimeout: o.WriteTimeout})
	c.reader = wire.NewReader(&c.Conn)
	c.mu.sessions, c.mu.channels = make(map[uint16]*session), numberSet{}
	c.mu.txs = make(map[string]*transaction)
	return c
}

// read reads and handles frames until the connection ends or another goroutine takes over reading.
func (c *connection) read() {
	me := c.Turns.Reader()
	for {
		f, err := c.reader.Read()
		if err != nil {
			c.readFailed(err)
			return
		}
		if err := c.handle(&f); err != nil {
			c.fail(err)
		}
		if c.Turns.Reader() != me {
			return
		}
		partial, kept := c.memoryUse()
		c.Handle(partial, func() {}) // only incomplete messages outlast their frames
		if err := c.Keep(kept); err != nil {
			c.fail(newError(wire.ResourceLimitExceeded, "%v", err))
		}
		if !c.WaitForWriter(maxQueuedFrames) {
			return
		}
	}
}

// memoryUse returns the bytes of incomplete messages, and those of the objects that the broker does not count.
func (c *connection) memoryUse() (partial, kept int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.partialBytes, (len(c.mu.channels)+len(c.mu.txs))*limits.StateBytes + c.mu.controlBytes
}

// handle processes one frame. An error closes the connection.
func (c *connection) handle(f *wire.Frame) error {
	c.mu.Lock()
	ending := c.Ending || c.mu.closeReceived
	s := c.mu.sessions[f.Channel]
	if _, end := f.Body.(*wire.End); end {
		delete(c.mu.sessions, f.Channel) // the client may reuse the channel immediately
	}
	c.mu.Unlock()
	switch body := f.Body.(type) {
	case nil:
		return nil // heartbeat
	case *wire.Close:
		c.handleClose()
		return nil
	case *wire.Begin:
		if ending {
			return nil
		}
		return c.begin(f.Channel, body)
	default:
		switch {
		case ending:
			return nil
		case f.SASL || s == nil:
			return newError(wire.NotAllowed, "unexpected %v frame on channel %d: the channel has no session", body.Type(), f.Channel)
		}
		return s.handle(f)
	}
}

// Close closes the connection on behalf of the broker. It does not block. If this node has stopped
// being the master, or an outcome is unknown, the socket is closed without a Close frame, so that
// the client fails over to the next master.
func (c *connection) Close(err error) {
	if err == nil || mustNotReply(err) {
		c.End(err)
		return
	}
	e := conditionOf(err)
	e.Condition = wire.ConnectionForced
	c.PushLast(item{body: &wire.Close{Error: e}})
}

// fail closes the connection because of a client error.
func (c *connection) fail(err error) {
	if mustNotReply(err) {
		c.End(err)
		return
	}
	c.Blame(err)
	c.PushLast(item{body: &wire.Close{Error: conditionOf(err)}})
}

// isClosed reports whether the connection has ended. Requests from the client may still be in
// progress afterwards.
func (c *connection) isClosed() bool {
	select {
	case <-c.Over:
		return true
	default:
		return false
	}
}
