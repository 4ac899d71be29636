package master

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/selector"
)

// adjacentBroker returns the ID of the network broker that created the subscription, or "" for a
// local consumer.
func adjacentBroker(s *broker.Spec) string { return message.LastBroker(s.Via) }

// A subscription is a Subscription at the master.
type subscription struct {
	broker.Window
	conn                 *localConn
	number               uint64 // unique within the connection
	serial               uint64 // orders the subscriptions of all connections by age
	spec                 broker.Spec
	charge               charge
	selector             *selector.Selector
	replay               *selector.Selector // compiled Spec.Replay; if nil, selector always applies
	pool                 *queue.Pool        // shared credit, if the subscription may have several sources
	room                 *queue.ByteBudget  // its share of the connection's write budget; nil if the connection has none
	turns                *turnList          // set with Spec.Ordered
	browser              *browser
	dispatched, dequeued atomic.Uint64
	lastAck              atomic.Int64  // milliseconds since 1970; 0 before the first acknowledgement
	opened               atomic.Uint64 // a value of lastSubSerial, once it has joined its topics
	replaysLater         bool          // see advisor.replayAfterResume
	advised              subjects      // subjects of the advisories that it may receive
	replayDone           chan struct{} // closed after the advisories of existing objects are dispatched; nil if Subscribe does not wait
	pulling              atomic.Bool   // a Pull is pending
	box                  *mailbox      // the pending messages of a non-durable topic subscription, or the queue of a browseQuery

	replaces *subscription // the stand-in that it continues, until Subscribe returns

	borrowed []*mailbox // see wildcardQueues; constant once the subscription has a source

	// awaitsTopic means that the topic was removed while the client was away, and that the user may not create it. The
	// subscription watches the name like a pattern, because a client does not subscribe again in a resumed session.
	awaitsTopic bool

	pinned      bool        // see pinNames
	inherited   bool        // it continues a detached subscription; see takeOverDetached
	carriedOver bool        // and that backlog is complete
	deniedQueue atomic.Bool // createWildcardQueue has lacked a permission
	replayed    atomic.Bool // a persistent message was replayed to it

	// Guarded by the registry's lock.
	live     *source  // the source of a non-durable topic subscription
	topics   []*topic // the topics that it has joined
	pattern  []message.Destination
	named    []string                    // the topics that it has joined by name; see recovers
	buffered map[string]*message.Message // by topic; see leaveToBuffer

	replayedBy map[[16]byte]string // the first topic of each contentDigest; see replayBuffered

	opening sync.WaitGroup // pending until the connection has the subscription, or it has ended

	announceMu sync.Mutex // orders the ConsumerAdded and ConsumerRemoved events
	announced  bool       // ConsumerAdded was emitted

	// deliverMu makes deliveries from several shards reach the Outlet in the order of their IDs. A
	// cumulative acknowledgement must cover only deliveries that the client has received.
	deliverMu sync.Mutex

	// Guarded by Window.Mu.
	currentPrefetch int                   // the current prefetch
	pullCount       uint64                // number of calls of Pull and Flow
	pullTimer       *time.Timer           // timeout of the last request to several mailboxes; nil if none is running
	sources         []*source             // only appended to, or replaced
	boxes           map[*mailbox]struct{} // the mailboxes of sources
	unackedBytes    int64                 // see countUnacked
}

var lastSubSerial atomic.Uint64

func (s *subscription) Conn() broker.Conn { return s.conn }
func (s *subscription) Spec() broker.Spec { return s.spec }
func (s *subscription) Value() any        { return s.spec.Value }

func (s *subscription) isClosed() bool {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	return s.Closed()
}

// push records a delivery as outstanding and passes it to the Outlet. It reports false if the
// subscription has ended. The shard calls it.
func (s *subscription) push(d *delivery) bool {
	if s.pool != nil {
		s.deliverMu.Lock()
		defer s.deliverMu.Unlock()
	}
	s.Mu.Lock()
	if s.Closed() {
		s.Mu.Unlock()
		return false
	}
	d.ID = s.conn.lastID.Add(1)
	s.pulling.Store(false)
	if !d.End {
		s.Add(&d.Delivery, d.Message.Priority)
		s.countUnacked(d.cost())
		d.countInFlight(1)
	}
	s.Mu.Unlock()
	s.warnIfPaused()
	s.conn.Outlet.Deliver(&d.Delivery)
	return true
}
