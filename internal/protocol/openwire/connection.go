package openwire

import (
	"crypto/sha256"
	"errors"
	"net"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/protocol/duplex"
)

const (
	maxPendingResponses   = 8192 // number of unwritten responses at which reading pauses
	maxPendingBeforeLogin = 16   // the same limit before the login
)

// A connection is the state of one client connection. It implements broker.Outlet.
//
// Fields that only the reading goroutine uses need no lock. Neither does the state of a
// sessionQueue, because duplex.Turns ensures that only one goroutine at a time handles the commands
// of a session.
type connection struct {
	duplex.Conn[item]
	opt    Options
	conn   net.Conn
	remote string
	broker broker.Broker
	reader *wire.Reader

	// Set by the negotiation and the login, constant until the next login.
	agreed            wire.Options
	bc                brokerConn // nil before the login
	id                wire.ConnectionID
	clientID          string
	user              string // JMSXUserID of the client's messages
	sender            string // see message.Wire.Sender
	bridge            string // name of the remote broker, if the client is a bridge
	sentBrokerID      string // see identify
	identified        sync.Once
	remoteCluster     string // see broker.ConnInfo.Cluster
	pathID            string // the ID of this broker in the paths that the bridge writes
	ignoresSelectors  bool   // the bridge has conduitSubscriptions="true"
	remoteRelays      bool
	remoteTTL         int
	remoteBrokerPath  string // ID of that broker, in the format of message.BrokerPath
	duplex            bool   // the remote broker also wants to receive messages
	duplexName        string // see broker.ConnInfo
	duplexURL         string
	queueFilter       string // see broker.Spec.Queues
	networkProperties string // options of the remote network connector; see sendDurables
	failover          bool   // the client resends unanswered commands after a reconnect
	reconnected       bool   // the client is replaying the state of an earlier connection
	replaysAcks       bool   // see mayBeReplayedAck
	base              int64  // a delivery's broker sequence is base plus its ID

	digest    [sha256.Size]byte // see loginDigest
	loggedOut chan struct{}     // created on the connection's RemoveInfo; closed when the logout is complete

	newest     atomic.Uint64 // highest ID of a delivery sent to the client
	foreignIDs atomic.Int64  // see publicID

	byPriority atomic.Bool // an acknowledgement has shown that the client sorts its prefetched messages by priority
	rolledBack atomic.Bool // the client has rolled back a transaction, see strayAcks

	warnedResumed sync.Once // see noteBranchStep
	warnedRanges  sync.Once // see warnOfRanges
	warnedPart    sync.Once // see warnOfPart

	doneNoResponse func(error) // shared callback for requests that need no response

	queues       sessionQueues
	xaReplay     xaReplay // detects replayed XA branches
	branchEnds   branchEnds
	abandoned    abandonedBranches
	rollbacks    openRollbacks
	seenMessages seenMessages
	aliases      aliases
	leaks        leaks
	wireCache    wireCache

	mu struct {
		sync.Mutex
		consumers bySession[*consumer]
		producers bySession[producer]
		rivals    map[selection]rivals
		emptyTxs  map[int64]bool // the numbers of the local transactions that have a Begin and no work
	}
	out            writer
	unwrittenLists chan struct{} // has a token for each queued list of durable subscriptions
}

// A brokerConn is the part of a connection to the broker that OpenWire needs.
type brokerConn interface {
	broker.Conn
	broker.ConnBridge
	broker.ConnChecks
	broker.ConnDestinations
	broker.ConnJMS
	broker.ConnMigration
	broker.ConnMultiplex
	broker.ConnNotes
	broker.ConnProducers
	broker.ConnTemp
	broker.ConnTx
	broker.ConnXA
}

func newConnection(conn net.Conn, b broker.Broker, o Options) *connection {
	c := &connection{opt: o, conn: conn, broker: b, remote: conn.RemoteAddr().String(), unwrittenLists: make(chan struct{}, maxUnwrittenLists)}
	c.out.c, c.out.encoder = c, wire.NewEncoder()
	c.Init(conn, &c.mu.Mutex, &c.out, c.read, duplex.Options{Leased: o.Leased, WriteTimeout: o.WriteTimeout})
	c.reader = wire.NewReader(&c.Conn)
	c.reader.SetLimits(wire.Login())
	c.doneNoResponse = func(err error) { c.answer(request{}, err) }
	c.queues.init()
	c.mu.consumers = bySession[*consumer]{}
	c.mu.producers = bySession[producer]{}
	c.mu.rivals = map[selection]rivals{}
	c.mu.emptyTxs = make(map[int64]bool)
	return c
}

// read reads and handles commands until the connection closes or another goroutine takes over as
// the reader.
func (c *connection) read() {
	reader := c.Turns.Reader()
	for {
		d, err := c.xaReplay.read(c.reader)
		if err != nil {
			c.readFailed(err)
			return
		}
		var l *sessionQueue
		var handled bool
		c.Handle(0, func() { l, handled = c.route(d) })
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

// waitForWriter blocks while the client has too many unwritten responses. It reports whether
// reading should continue.
func (c *connection) waitForWriter() bool {
	if c.bc == nil {
		return c.WaitForWriter(maxPendingBeforeLogin)
	}
	return c.WaitForWriter(maxPendingResponses)
}

// Close closes the connection on behalf of the broker. It does not block. Normally no error is
// sent, because a client that loses its connection moves on to the next master. An expired token is
// the exception: without the error, a failover client would reconnect with that token forever, and
// the application would never learn the cause.
func (c *connection) Close(err error) {
	if errors.Is(err, broker.ErrTokenExpired) {
		c.answer(request{}, fatal(err))
		return
	}
	c.End(err)
}
