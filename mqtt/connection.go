package mqtt

import (
	"context"
	"errors"
	"io"
	"net"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/duplex"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/mqtt/wire"
)

const maxConnectSize = 160 << 10 // bytes of a CONNECT: four strings of 64 kB are allowed, nobody has them all

// A conversation is one connection. It is the broker's Outlet.
//
// What only the reading goroutine touches needs no lock, nor does what only requests touch: Turns sees to it that one
// goroutine at a time handles them.
type connection struct {
	duplex.Conn[item]
	ctx    context.Context // ends with the connection, or the server
	opt    Options
	conn   net.Conn
	remote string
	id     string // of the connection; message identifiers begin with it
	broker Broker
	reader *wire.Reader
	reads  atomic.Uint64 // odd while the reader waits for the client, see Drain

	confirms atomic.Bool // the client has published with QoS 1 or 2

	// Set by the login, constant afterwards.
	version       wire.Version
	clientID      string
	cleanStart    bool   // nothing of an earlier session goes on
	persistent    bool   // the session outlives the connection
	expiry        uint32 // for how many seconds, the highest number is for ever; in MQTT 5 a DISCONNECT may change it
	maxPacketSize int    // packet that the client takes; 0: any
	strategy      strategy
	bc            *broker.Conn // nil before the login
	userID        string       // JMSXUserID of its messages

	will            *will  // nil: the client has none
	sequence        uint64 // of the last message sent
	hasProducer     bool   // the broker knows of its producer
	lastDestination message.Destination
	lastTopic       string            // in MQTT's form
	received        map[uint16]string // notes of messages with QoS 2 that are not released, by identifier
	aliases         map[uint16]string // topics by the client's numbers
	requests        duplex.Line       // that may have to wait: for room, or for the log
	disconnected    bool              // the client has said DISCONNECT; of the reading goroutine
	detachOnce      sync.Once         // see leave
	retainedMu      sync.Mutex        // held while retained messages are sent

	mu struct {
		sync.Mutex
		subs             map[string]*subscription // by filter
		ranged           []*subscription          // those with a range of packet identifiers; some may have ended
		window           window
		refused          map[uint16]bool // identifiers of QoS 2 whose latest message was refused
		retainedBytes    int             // bytes of retained messages that are not written
		connackQueued    bool            // the client has its CONNACK, or is about to
		awaitingReferral bool            // see lose
		referred         bool            // the client is to use another server; its session goes on there
	}
	out writer
}

func newConnection(ctx context.Context, conn net.Conn, b Broker, o Options) *connection {
	c := &connection{ctx: ctx, opt: o, conn: conn, broker: b, remote: conn.RemoteAddr().String()}
	c.out.c = c
	c.Init(conn, &c.mu.Mutex, &c.out, c.read, duplex.Options{Leased: o.Leased, WriteTimeout: o.WriteTimeout, ReadAfterReset: true})
	c.id = o.IDPrefix + "-" + strconv.FormatUint(connectionCount.Add(1), 10)
	c.reader = wire.NewReader(input{c}, maxConnectSize)
	return c
}

// read reads packets until the connection is over, or until another goroutine has taken the reading over.
func (c *connection) read() {
	reader := c.Turns.Reader()
	for {
		p, err := c.reader.Read()
		if err != nil {
			c.readFailed(err)
			return
		}
		ok := c.route(p)
		if c.Turns.Reader() != reader {
			return
		}
		if !ok {
			c.closeAfterLastPacket()
			return
		}
	}
}

// route handles a packet, or leaves it behind a request that is held back. It reports whether to go on. Acknowledgements and
// pings wait for nobody: the former may be what makes room [S4].
func (c *connection) route(p wire.Packet) bool {
	if c.disconnected {
		return true // nothing follows a DISCONNECT
	}
	if c.bc == nil {
		connect, ok := p.(*wire.Connect)
		if !ok {
			c.Because(protocolErrorf(badSequence, "%s before CONNECT [MQTT-3.1.0-1]", p.Type()))
			return false
		}
		if err := c.connect(connect); isFailover(err) {
			c.endOnFailover(err)
			return false
		} else if err != nil {
			c.Because(err)
			return false
		}
		return true
	}
	switch p := p.(type) {
	case *wire.Ack:
		if p.Kind == wire.TypePubrel {
			c.request(p)
			break
		}
		c.handleAck(p)
	case *wire.Ping:
		if p.Kind != wire.TypePingreq {
			c.fail(protocolErrorf(badSequence, "%s from a client", p.Type()))
			return false
		}
		c.push(item{packet: &wire.Ping{Kind: wire.TypePingresp}})
	case *wire.Disconnect:
		if p.Kind == wire.TypeAuth { // the client has named no method when it connected
			c.fail(protocolErrorf(badSequence, "AUTH from a client without an authentication method [MQTT5 4.12]"))
			return false
		}
		c.applyDisconnect(p)
		c.request(p)
	case *wire.Publish, *wire.Subscribe, *wire.Unsubscribe:
		c.request(p)
	default:
		c.fail(protocolErrorf(badSequence, "%s from a client that has logged in", p.Type()))
		return false
	}
	return c.WaitForRoom(maxAnswers) || !c.ended() // after a failed write, a DISCONNECT may still be unread
}

// readFailed ends the conversation: after what the client had sent is handled, if it has gone.
func (c *connection) readFailed(err error) {
	ending := c.IsEnding()
	var ne net.Error
	switch {
	case !ending && errors.Is(err, wire.ErrVersion):
		_ = c.refuse(err)
		c.closeAfterLastPacket()
	case ending || c.bc == nil:
		c.end(err)
	case errors.Is(err, wire.ErrMalformed), errors.Is(err, wire.ErrTooLarge):
		c.detachSession()
		c.fail(err)
		c.closeAfterLastPacket()
	case errors.As(err, &ne) && ne.Timeout():
		c.detachSession()
		c.fail(protocolErrorf(keepAliveTimeout, "the client was silent for %s, one and a half times its keep-alive", c.Silence))
		if c.version >= wire.V5 { // which has a word for it
			c.closeAfterLastPacket()
		}
		c.end(err)
	default:
		c.detachSession() // before somebody else may have the client's identifier
		if err == io.EOF {
			c.answerHalfClosed()
		} else {
			c.Outlive(c.notifyClosed)
		}
		c.end(err)
	}
}

// answerHalfClosed acknowledges the messages of a client that has closed its half of the connection,
// because it may still read.
func (c *connection) answerHalfClosed() {
	c.OutliveHalf(c.notifyClosed)
	if !c.confirms.Load() {
		return
	}
	c.notifyClosed()
	c.wait(func(done func(error)) error { c.bc.After(done); return nil })
	c.Answer(c.notifyClosed)
}

// gone tells the broker that the client has gone. The exception is a persistent session: its next
// connection ends this one, and repeats the rest itself.
func (c *connection) notifyClosed() {
	if !c.persistent || c.opt.Refuse {
		c.bc.Leave()
	}
}

// drain ends the connection. If there is a last packet, it reads on for a moment, so that the client gets to see that instead
// of a reset.
func (c *connection) closeAfterLastPacket() {
	c.mu.Lock()
	ending := c.Ending || c.mu.awaitingReferral
	c.mu.Unlock()
	if ending {
		c.Discard()
	}
	c.end(nil)
}

// Close ends the connection on the broker's behalf. It does not block. When the outcome of what is in flight is
// unknown nothing is said.
func (c *connection) Close(err error) {
	if err == nil {
		c.end(nil)
		return
	}
	if isFailover(err) {
		c.endOnFailover(err)
		return
	}
	c.Turns.Close() // the client may be back, and use its packet identifiers anew
	c.fail(err)
}

// fail ends the connection with a reason, which a client of MQTT 5 is told [MQTT-4.13].
func (c *connection) fail(err error) {
	c.Because(err)
	var it item
	if c.version >= wire.V5 {
		it.packet = &wire.Disconnect{Kind: wire.TypeDisconnect, Code: codeIn(wire.TypeDisconnect, err), Properties: reasonProperties(err)}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.mu.connackQueued {
		it.packet = nil // no DISCONNECT comes before the CONNACK [MQTT-3.14.0-1]
	}
	c.AddLast(it)
}

// reason returns the properties with the text of an error.
func reasonProperties(err error) *wire.Properties {
	const maxLength = 1000
	text := err.Error()
	text, _ = toText(text[:min(len(text), maxLength)])
	return (&wire.Properties{Reason: text}).Set(wire.ReasonString)
}

// end closes the connection. That the client has gone is no fault.
func (c *connection) end(cause error) {
	if errors.Is(cause, io.EOF) {
		cause = nil
	}
	c.End(cause)
}

// cleanUp runs after end: it tells the broker, waits for every goroutine, and sees to the will.
func (c *connection) cleanUp() {
	c.opt.Clients.remove(c)
	c.CleanUp()
	c.reader.Close()
	c.mu.Lock()
	if t := c.mu.window.timer; t != nil {
		t.Stop()
	}
	c.mu.Unlock()
	c.scheduleWill()
}
