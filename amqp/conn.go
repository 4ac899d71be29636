package amqp

import (
	"net"
	"sync"

	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/duplex"
	"github.com/quorate/quorate/message"
)

const maxOwed = 8192 // frames that wait to be written before no more are read

// A conversation is one connection. It is the broker's Outlet.
//
// What only the reading goroutine touches needs no lock: Turns sees to it that one goroutine
// at a time reads.
type conversation struct {
	duplex.Conn[item]
	opt    Options
	conn   net.Conn
	remote string
	broker Broker
	reader *wire.Reader

	// Set by the login, constant afterwards.
	login    *broker.Login // of the SASL exchange; nil: there was none
	user     string        // as the client calls itself
	password string
	bc       *broker.Conn // nil before the Open
	clientID string
	userID   string // JMSXUserID of its messages
	frame    uint32 // the largest that the client reads, in bytes

	mu struct {
		sync.Mutex
		sessions  map[uint16]*session // by the client's channel
		channels  numbers             // ours
		txs       map[string]*transaction
		lastTx    uint64
		producers int  // that there were, for their names
		parts     int  // bytes of messages whose end has not come
		parted    bool // the client has said Close

		retained int                   // bytes of unsettled deliveries, see Options.UnsettledBytes
		waiting  []*consumer           // paused until the client settles deliveries
		dropped  []message.Destination // temporary destinations that are still to be deleted
	}
	closing *barrier // sends the Close
	out     writer
}

func newConversation(conn net.Conn, b Broker, o Options) *conversation {
	c := &conversation{opt: o, conn: conn, broker: b, remote: conn.RemoteAddr().String()}
	c.out.c = c
	c.closing = newBarrier(func() { c.PushLast(item{body: &wire.Close{}}) })
	c.Init(conn, &c.mu.Mutex, &c.out, c.read, duplex.Options{Leased: o.Leased, WriteTimeout: o.WriteTimeout})
	c.reader = wire.NewReader(&c.Conn)
	c.mu.sessions, c.mu.channels = make(map[uint16]*session), numbers{}
	c.mu.txs = make(map[string]*transaction)
	return c
}

// read reads and handles frames until the connection is over, or until another goroutine has
// taken the reading over.
func (c *conversation) read() {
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
		if c.Turns.Reader() != me || !c.WaitForRoom(maxOwed) {
			return
		}
	}
}

// handle does what a frame says. An error ends the connection.
func (c *conversation) handle(f *wire.Frame) error {
	c.mu.Lock()
	ending := c.Ending || c.mu.parted
	s := c.mu.sessions[f.Channel]
	if _, end := f.Body.(*wire.End); end {
		delete(c.mu.sessions, f.Channel) // the next one may begin there at once
	}
	c.mu.Unlock()
	switch body := f.Body.(type) {
	case nil:
		return nil // only a sign of life
	case *wire.Close:
		c.farewell()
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
			return problem(wire.NotAllowed, "a frame of type %v on channel %d, which has no session", body.Type(), f.Channel)
		}
		return s.handle(f)
	}
}

// Close ends the connection on the broker's behalf. It does not block. When this node does not serve
// any more, or does not know what became of something, nothing is said: a client that loses its
// connection goes to the next master.
func (c *conversation) Close(err error) {
	if err == nil || silent(err) {
		c.End(err)
		return
	}
	e := conditionOf(err)
	e.Condition = wire.ConnectionForced
	c.PushLast(item{body: &wire.Close{Error: e}})
}

// fail ends the connection because of what the client did.
func (c *conversation) fail(err error) {
	if silent(err) {
		c.End(err)
		return
	}
	c.Blame(err)
	c.PushLast(item{body: &wire.Close{Error: conditionOf(err)}})
}

// isOver reports whether the connection has ended. Who has gone may be outlived by what he had sent.
func (c *conversation) isOver() bool {
	select {
	case <-c.Over:
		return true
	default:
		return false
	}
}
