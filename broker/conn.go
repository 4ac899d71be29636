package broker

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/broker/queue"
	"github.com/quorate/quorate/message"
)

// A Conn is one connection. Its requests complete in the order in which they
// were made: sends, acknowledgements and commits in one line. One goroutine at
// a time makes requests, with one exception: while it is blocked in Send or
// Commit, another one may acknowledge and close. Session gives further lines.
type Conn struct {
	*connection
	pipe pipeline
	last message.Destination // of a message sent

	lastPermit permit // the last one; zero before the first
}

// Session returns another line of requests of the same connection, for a protocol whose
// sessions do not wait for each other: what blocks one of them, or waits for the log,
// does not hold up the others. What is begun on a line (subscriptions, transactions)
// completes its requests there. All else belongs to the connection: Close ends it, on
// whichever line, and so does the first request whose outcome is unknown.
func (c *Conn) Session() *Conn { return &Conn{connection: c.connection} }

// is reports whether two lines are of the same connection; o may be nil.
func (c *Conn) is(o *Conn) bool { return o != nil && c.connection == o.connection }

// A connection is what the lines of requests share.
type connection struct {
	main      *Conn // the first line
	r         *master
	id        uint64
	info      ConnInfo
	principal atomic.Pointer[principal] // nil: the broker itself, or nobody asks
	out       Outlet
	since     time.Time
	ctx       context.Context
	cancel    context.CancelFunc
	ended     atomic.Bool   // Outlet.Close was called, or Close
	done      chan struct{} // closed when all that it had has ended
	lastID    atomic.Uint64 // of a delivery
	room      *queue.Room   // for what the Outlet has and has not written; nil: it writes at once
	opened    atomic.Uint64 // how often the room had space again
	stats     counters
	label     *traceLabel

	unackedBytes atomic.Int64 // see countUnacked

	charge  charge
	advised atomic.Bool // it has had its one free consumer of advisories

	producerSet producerSet
	lastSub     atomic.Uint64 // number of a subscription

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

// UserID returns whom messages of the connection are from, for JMSXUserID: the user as the login knows
// him, and where nobody has to log in the name that the client gives. A guest cannot choose it.
func (c *Conn) UserID() string {
	if p := c.principal.Load(); p != nil {
		return p.user.Principal
	}
	return c.info.User
}

// Info says who is connected.
func (c *Conn) Info() ConnInfo { return c.info }

// fail ends the connection from the broker's side, once.
func (c *Conn) fail(err error) {
	if c.ended.CompareAndSwap(false, true) {
		c.cancel()
		c.out.Close(err)
	}
}

// usable gives the error of a request on a connection that has ended.
func (c *Conn) usable(op string) error {
	if c.ended.Load() {
		return &Error{Kind: KindNotMaster, Op: op, Detail: "the connection has ended"}
	}
	return nil
}

// Close ends the connection from the protocol's side: open transactions are
// rolled back, what is delivered and not acknowledged goes back, temporary
// destinations are deleted. A message counts as failed once at most because of
// lost connections, however many there are. Close does not block and may be called
// twice. Requests in flight still complete.
func (c *Conn) Close() {
	c.ended.Store(true)
	c.cancel()
	c.mu.Lock()
	if c.mu.closed {
		c.mu.Unlock()
		return
	}
	c.mu.closed = true
	subs, txs, temps := c.mu.subs, c.mu.txs, c.mu.temps
	c.mu.subs, c.mu.txs, c.mu.temps = nil, nil, nil
	c.mu.Unlock()
	for tx := range txs {
		tx.abandon()
	}
	for s := range subs {
		s.end(queue.Lost)
	}
	for d := range temps {
		c.r.deleteTemp(d)
	}
	c.endProducers()
	defer close(c.done)
	if c.r.disconnect(c.main); c.r.ctx.Err() == nil {
		c.r.observe(Event{Kind: ConnectionStopped, Conn: c.main})
	}
}

// Leave tells that the client has gone, while the protocol still handles what it had sent. Its
// consumers end, and somebody else may have its client id. Close follows.
func (c *Conn) Leave() {
	for _, s := range c.subscriptions() {
		disown(c, &c.mu.subs, s)
		s.end(queue.Lost)
	}
	c.ReleaseClientID() // now that its durable subscriptions are free
}

// ReleaseClientID lets another connection use the client id. The caller has closed its subscriptions.
func (c *Conn) ReleaseClientID() {
	r := c.r
	r.conns.Lock()
	defer r.conns.Unlock()
	if r.conns.clients[c.info.ClientID] == c.main {
		delete(r.conns.clients, c.info.ClientID)
	}
}

// Followed reports whether another connection has the client id by now.
func (c *Conn) Followed() bool {
	r := c.r
	r.conns.Lock()
	defer r.conns.Unlock()
	next := r.conns.clients[c.info.ClientID]
	return next != nil && next != c.main
}

// own notes something that ends with the connection. It reports false if the
// connection has ended.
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
