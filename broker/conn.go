package broker

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/broker/queue"
	"github.com/quorate/quorate/message"
)

// A Conn is a client connection with one request queue. Sends, acknowledgements and commits
// complete in the order in which they were submitted. Session returns further request queues.
//
// Only one goroutine at a time may submit requests. As an exception, another goroutine may
// acknowledge and close while the first is blocked in Send or Commit.
type Conn struct {
	*connection
	pipe pipeline
	last message.Destination // destination of the last message sent

	lastPermit permit // caches the last successful write check; zero before the first

	edgeLine *edgeLine  // set on an edge
	nextTag  requestTag // set by a relay for the duration of a send
}

// Session returns another request queue of the same connection. It is for protocols with
// independent sessions: a session that blocks or waits for the log does not delay the others.
//
// Subscriptions and transactions complete their requests on the request queue that created them.
// All other state belongs to the connection. Close on any request queue ends the connection, and so
// does the first request with an unknown outcome.
func (c *Conn) Session() *Conn {
	if c.edgeLine != nil {
		return c.edge.newLine()
	}
	return &Conn{connection: c.connection}
}

// is reports whether c and o belong to the same connection. o may be nil.
func (c *Conn) is(o *Conn) bool { return o != nil && c.connection == o.connection }

// A connection is the state that the request queues of one client share.
type connection struct {
	main      *Conn // the first request queue
	r         *master
	edge      *edgeConn // set on an edge, which forwards the requests to the master
	id        uint64
	info      ConnInfo
	principal atomic.Pointer[principal] // nil for an internal connection, or if access control is off
	operator  string                    // see WithOperator
	out       Outlet
	since     time.Time
	ctx       context.Context
	cancel    context.CancelFunc
	ended     atomic.Bool   // Outlet.Close or Conn.Close was called
	expected  atomic.Bool   // ExpectReconnect was called
	departing atomic.Bool   // an edge is disconnecting the client; see PrepareDisconnect
	done      chan struct{} // closed when all resources of the connection are released
	lastID    atomic.Uint64 // ID of the last delivery
	room      *queue.Room   // byte budget for the deliveries that the Outlet has not written yet; nil if the Outlet writes at once
	opened    atomic.Uint64 // counts how often space became available in the byte budget
	stats     counters
	label     *traceLabel

	unackedBytes atomic.Int64 // see countUnacked

	charge  charge
	advised atomic.Bool // the connection has already opened the one advisory consumer that is exempt from the limits

	will        connWill
	producerSet producerSet
	lastSub     atomic.Uint64 // number of the last subscription

	ending sync.Mutex // held by endSubscriptions; locked before mu

	mu struct {
		sync.Mutex
		closed bool
		subs   map[*Subscription]struct{}
		txs    map[*Tx]struct{}
		temps  map[message.Destination]struct{}
	}
}

func newConn(shared *connection) *Conn {
	shared.main, shared.done = &Conn{connection: shared}, make(chan struct{})
	shared.label = connectionLabel(&shared.info)
	return shared.main
}

// UserID returns the JMSXUserID for the connection's messages. With access control, it is the
// authenticated name, which a guest cannot choose. Otherwise it is the name that the client
// supplied.
func (c *Conn) UserID() string {
	if p := c.principal.Load(); p != nil {
		return p.user.Principal
	}
	return c.info.User
}

// Info returns the description of the client.
func (c *Conn) Info() ConnInfo { return c.info }

// fail ends the connection from the broker's side. Only the first call has an effect.
func (c *Conn) fail(err error) {
	if c.ended.CompareAndSwap(false, true) {
		c.cancel()
		c.out.Close(err)
	}
}

// closedError is the error of a request on a connection that has ended, or whose context is done.
// When the master stops, the context is done before usable reports an error.
func closedError(op string) error {
	return &Error{Kind: KindNotMaster, Op: op, Detail: "the connection is closed"}
}

// usable returns an error if the connection has ended.
func (c *Conn) usable(op string) error {
	if c.ended.Load() {
		return closedError(op)
	}
	if c.r.handover.sealed.Load() {
		return transferError(op)
	}
	return nil
}

// Close ends the connection from the protocol's side. It rolls back open transactions, returns
// unacknowledged messages to their queues, and deletes temporary destinations. The delivery count
// of a returned message is raised to at least 1, but repeated connection losses do not raise it
// further. Close also publishes the connection's Will, or starts its delay.
//
// Close does not wait for the log and may be called more than once. Requests in flight still
// complete.
func (c *Conn) Close() {
	if c.edge != nil {
		c.edge.close()
		return
	}
	c.ended.Store(true)
	c.cancel()
	c.mu.Lock()
	if c.mu.closed {
		c.mu.Unlock()
		return
	}
	c.mu.closed = true
	txs, temps := c.mu.txs, c.mu.temps
	c.mu.txs, c.mu.temps = nil, nil
	c.mu.Unlock()
	for tx := range txs {
		tx.abandon()
	}
	c.endSubscriptions()
	for d := range temps {
		c.endTempWithConn(d)
	}
	c.endProducers()
	c.r.wills.connClosed(c.main) // before the client id is free
	defer close(c.done)
	if c.r.disconnect(c.main); c.r.ctx.Err() == nil {
		c.r.observe(Event{Kind: ConnectionStopped, Conn: c.main})
	}
}

// Leave reports that the client has disconnected while the protocol is still processing its last
// requests. Leave closes the consumers and releases the client id. The protocol calls Close
// afterwards.
func (c *Conn) Leave() {
	if c.edge != nil {
		c.edge.leave()
		return
	}
	c.endSubscriptions()
	c.ReleaseClientID() // last, so that the next connection with this client id finds the durable subscriptions inactive
}

// endSubscriptions ends all subscriptions of the connection. Close and Leave may call it
// concurrently. The later call waits for the earlier one, because both then release the client id.
func (c *Conn) endSubscriptions() {
	c.ending.Lock()
	defer c.ending.Unlock()
	c.mu.Lock()
	subs := c.mu.subs
	c.mu.subs = nil
	c.mu.Unlock()
	for s := range subs {
		s.endWithConn()
	}
}

// ReleaseClientID lets another connection use the client id. The caller has closed its subscriptions.
func (c *Conn) ReleaseClientID() {
	if c.edge != nil {
		c.edgeReleaseClientID()
		return
	}
	r := c.r
	r.conns.Lock()
	defer r.conns.Unlock()
	if r.conns.clients[c.info.ClientID] == c.main {
		delete(r.conns.clients, c.info.ClientID)
	}
}

// Followed reports whether another connection has taken over the client id.
func (c *Conn) Followed() bool {
	if c.edge != nil {
		return query[bool](c, "Followed", none{})
	}
	r := c.r
	r.conns.Lock()
	defer r.conns.Unlock()
	next := r.conns.clients[c.info.ClientID]
	return next != nil && next != c.main
}

// own registers a resource that ends with the connection. It reports false if the connection is
// closed.
func own[K comparable](c *Conn, set *map[K]struct{}, k K) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.closed {
		return false
	}
	if *set == nil {
		*set = map[K]struct{}{}
	}
	(*set)[k] = struct{}{}
	return true
}

func disown[K comparable](c *Conn, set *map[K]struct{}, k K) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(*set, k)
}
