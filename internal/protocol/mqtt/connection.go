package mqtt

import (
	"context"
	"errors"
	"io"
	"net"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/internal/base/tcp"
	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol/duplex"
)

const maxConnectSize = 160 << 10 // in bytes; MQTT allows four strings of 64 kB, but no real client sends that much

// A connection is the server side of one MQTT connection. It implements broker.Outlet.
//
// Fields that only the reader uses need no lock. Neither do fields that only request handlers use,
// because Turns runs one handler at a time.
type connection struct {
	duplex.Conn[item]
	ctx    context.Context // canceled when the connection or the server ends
	opt    Options
	conn   net.Conn
	remote string
	id     string // connection ID, also the prefix of message IDs
	broker broker.Broker
	reader *wire.Reader
	reads  atomic.Uint64 // odd while the reader waits for the client, see Drain

	confirms    atomic.Bool // the client has published with QoS 1 or 2
	unconfirmed atomic.Bool // the client has published with QoS 0
	exactlyOnce atomic.Bool // the reader has read a PUBLISH with QoS 2
	violated    atomic.Bool // a request has failed, and ends the connection

	// Set during CONNECT and constant afterwards.
	version       wire.Version
	clientID      string
	cleanStart    bool   // any stored session is discarded
	persistent    bool   // the session is stored
	bridge        bool   // the client is another broker
	expiry        uint32 // session expiry interval in seconds; MaxUint32 means never; an MQTT 5 DISCONNECT may change it
	maxPacketSize int    // the client's Maximum Packet Size; 0 means no limit
	strategy      strategy
	bc            brokerConn // nil before the login
	userID        string     // JMSXUserID of the client's messages

	changing     chan struct{} // holds a token while subscriptions change or the session ends
	detached     chan struct{} // closed by detachSession
	sessionEnded atomic.Bool

	sequence        uint64 // sequence number of the last published message
	lastDestination message.Destination
	lastTopic       string            // lastDestination as an MQTT topic name
	received        map[uint16]string // notes of unreleased inbound QoS 2 messages, by packet identifier
	aliases         map[uint16]string // topic names by topic alias
	aliasBytes      int
	requests        duplex.Line // requests that may block on flow control or on the log
	disconnected    bool        // DISCONNECT has been read; used only by the reader
	detachOnce      sync.Once   // see detachSession

	mu struct {
		sync.Mutex
		subs             map[string]*subscription   // by filter
		spellings        map[string][]*subscription // by convertedTopic
		ranged           []*subscription            // subscriptions that own a range of packet identifiers; some may have ended
		window           window
		refused          map[uint16]bool     // QoS 2 identifiers whose latest message was refused
		retainedBytes    int                 // size of the retained messages that are queued but not yet written
		starts           []subscriptionStart // wait for runStarts
		runningStarts    bool                // runStarts is running
		connackQueued    bool                // CONNACK is queued or written
		awaitingReferral bool                // see endOnFailover
		referred         bool                // see revokeWill
	}
	out writer
}

// A brokerConn is the part of a connection to the broker that MQTT needs.
type brokerConn interface {
	broker.Conn
	broker.ConnChecks
	broker.ConnDestinations
	broker.ConnDurables
	broker.ConnNotes
	broker.ConnRefusals
	broker.ConnRetained
	broker.ConnStoredSession
	broker.ConnWill
}

func newConnection(ctx context.Context, conn net.Conn, b broker.Broker, o Options) *connection {
	c := &connection{ctx: ctx, opt: o, conn: conn, broker: b, remote: conn.RemoteAddr().String()}
	c.out.c, c.changing, c.detached = c, make(chan struct{}, 1), make(chan struct{})
	c.Init(conn, &c.mu.Mutex, &c.out, c.read, duplex.Options{Leased: o.Leased, WriteTimeout: o.WriteTimeout, ReadAfterReset: true})
	c.id = o.IDPrefix + "-" + strconv.FormatUint(connectionCount.Add(1), 10)
	c.reader = wire.NewReader(input{c}, maxConnectSize)
	return c
}

// read reads packets until the connection ends or another goroutine takes over as the reader.
func (c *connection) read() {
	reader := c.Turns.Reader()
	for {
		p, err := c.reader.Read()
		if err != nil {
			c.readFailed(err)
			return
		}
		var ok bool
		c.Handle(0, func() { ok = c.route(p) })
		if c.Turns.Reader() != reader {
			return
		}
		if !ok {
			c.closeAfterLastPacket()
			return
		}
	}
}

// route handles a packet, or queues it after a blocked request. It reports whether to continue
// reading. Acknowledgements and pings are never queued, because an acknowledgement may free the
// space that the blocked request needs [S4].
func (c *connection) route(p wire.Packet) bool {
	if c.disconnected {
		return true // ignore packets after DISCONNECT
	}
	if c.bc == nil {
		connect, ok := p.(*wire.Connect)
		if !ok {
			c.Because(protocolErrorf(badSequence, "received %s before CONNECT [MQTT-3.1.0-1]", p.Type()))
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
			c.reject(protocolErrorf(badSequence, "a client must not send %s", p.Type()))
			return false
		}
		c.push(item{packet: &wire.Ping{Kind: wire.TypePingresp}})
	case *wire.Disconnect:
		if p.Kind == wire.TypeAuth { // CONNECT named no authentication method
			c.reject(protocolErrorf(badSequence, "received AUTH, but CONNECT named no authentication method [MQTT5 4.12]"))
			return false
		}
		c.applyDisconnect(p)
		c.request(p)
	case *wire.Publish:
		if p.QoS == 2 {
			c.exactlyOnce.Store(true)
		}
		c.request(p)
	case *wire.Subscribe, *wire.Unsubscribe:
		c.request(p)
	default:
		c.reject(protocolErrorf(badSequence, "unexpected %s after CONNECT", p.Type()))
		return false
	}
	return c.WaitForWriter(maxAnswers) || !c.ended() // keep reading after a failed write, because a DISCONNECT may still be unread
}

// readFailed ends the connection after a read error. If the client has closed the connection, the
// packets that it sent are handled first.
func (c *connection) readFailed(err error) {
	ending := c.IsEnding()
	switch {
	case !ending && errors.Is(err, wire.ErrVersion):
		_ = c.refuse(err)
		c.closeAfterLastPacket()
	case ending || c.bc == nil:
		c.end(err)
	case errors.Is(err, wire.ErrMalformed), errors.Is(err, wire.ErrTooLarge):
		c.reject(err)
		c.closeAfterLastPacket()
	case tcp.IsTimeout(err):
		c.detachSession()
		c.fail(protocolErrorf(keepAliveTimeout, "keep-alive timeout: no packet from the client for %s (1.5 times its keep-alive)", c.Silence))
		if c.version >= wire.V5 { // only MQTT 5 has a DISCONNECT for the timeout
			c.closeAfterLastPacket()
		}
		c.end(err)
	default:
		c.detachSession() // before another connection can take the client identifier
		if err == io.EOF {
			c.answerHalfClosed()
		} else {
			c.Outlive(c.notifyClosed)
		}
		c.end(err)
	}
}

// answerHalfClosed sends the pending acknowledgements for the messages of a client that has
// half-closed the connection, because the client may still be reading.
func (c *connection) answerHalfClosed() {
	c.OutliveHalf(c.notifyClosed)
	if !c.confirms.Load() {
		return
	}
	c.AfterFlush(c.notifyClosed)
	_ = c.awaitResult(c.bc.After) // a failed request gets no answer
	c.Answer(c.notifyClosed)
}

// notifyClosed reports to the broker that the client has closed the connection. For a persistent
// session it does nothing, because the client's next connection takes over and resends the
// unconfirmed messages. Options.Refuse forbids that takeover, so it limits the exception to QoS 2
// messages, which must not be stored after their resend; see Drain.
func (c *connection) notifyClosed() {
	if !c.stored() || c.opt.Refuse && !c.exactlyOnce.Load() {
		c.bc.Leave()
	}
}

// A watcher is the duplex.Client of a connection.
type watcher struct{ c *connection }

func (w watcher) Stalled(requests int) { w.c.bc.Stalled(requests) }

func (w watcher) Leave() {
	w.c.detachSession()
	w.c.notifyClosed()
}

// closeAfterLastPacket ends the connection. If a final packet is pending, it first discards input
// for a short time, so that the client receives the packet instead of a TCP reset.
func (c *connection) closeAfterLastPacket() {
	c.mu.Lock()
	ending := c.Ending || c.mu.awaitingReferral
	c.mu.Unlock()
	if ending {
		c.Discard()
		c.Answer(func() {}) // a large packet can end the discarding before the writer has finished
	}
	c.end(nil)
}

// Close ends the connection at the broker's request. It does not block. If the outcome of requests
// in flight is unknown, the client gets no response.
func (c *connection) Close(err error) {
	if err == nil {
		c.end(nil)
		return
	}
	if isFailover(err) {
		c.endOnFailover(err)
		return
	}
	c.Turns.Close() // handle no more requests, because the client may already have reconnected and reused its packet identifiers
	c.fail(err)
}

// fail ends the connection because of err. An MQTT 5 client receives the reason in a DISCONNECT
// packet [MQTT-4.13].
func (c *connection) fail(err error) {
	c.Because(err)
	var it item
	if c.version >= wire.V5 {
		it.packet = &wire.Disconnect{Kind: wire.TypeDisconnect, Code: codeIn(wire.TypeDisconnect, err), Properties: reasonProperties(err)}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.mu.connackQueued {
		it.packet = nil // DISCONNECT must not precede CONNACK [MQTT-3.14.0-1]
	}
	c.AddLast(it)
}

// reasonProperties returns properties that carry the text of err as the Reason String.
func reasonProperties(err error) *wire.Properties {
	const maxLength = 1000
	text := err.Error()
	text, _ = toText(text[:min(len(text), maxLength)])
	return (&wire.Properties{Reason: text}).Set(wire.ReasonString)
}

// end closes the connection. io.EOF does not count as an error.
func (c *connection) end(cause error) {
	if errors.Is(cause, io.EOF) {
		cause = nil
	}
	c.End(cause)
}

// cleanUp runs after end. It closes the broker connection and waits for all goroutines.
func (c *connection) cleanUp() {
	c.opt.Clients.remove(c)
	c.CleanUp()
	c.reader.Close()
	c.mu.Lock()
	if t := c.mu.window.timer; t != nil {
		t.Stop()
	}
	c.mu.Unlock()
}
