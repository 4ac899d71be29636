package broker

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A localConn is a request queue of a connection at the master. Conn documents its exported methods.
type localConn struct {
	*connection
	api  Conn // the handle for callers outside the package
	pipe pipeline
	last message.Destination // destination of the last message sent

	lastPermit permit     // caches the last successful write check; zero before the first
	nextTag    requestTag // set by a relay for the duration of a send

	resumesClosing bool // set by a relay while it restores a consumer that only settles its last deliveries
}

// newLine returns a new request queue.
func (c *connection) newLine() *localConn {
	line := &localConn{connection: c}
	line.api = Conn{&c.connBase, line}
	return line
}

func (c *localConn) Session() *Conn { return c.newLine().public() }

// public returns the handle of c, or nil if c is nil.
func (c *localConn) public() *Conn {
	if c == nil {
		return nil
	}
	return &c.api
}

// local is the inverse of public.
func (c *Conn) local() *localConn {
	if c == nil {
		return nil
	}
	return c.impl.(*localConn)
}

// is reports whether c and o belong to the same connection. o may be nil.
func (c *localConn) is(o *localConn) bool { return o != nil && c.connection == o.connection }

// A connection is the state that the request queues of one client share.
type connection struct {
	connBase
	main      *localConn // the first request queue
	id        uint64
	since     time.Time
	expected  atomic.Bool       // ExpectReconnect was called
	left      atomic.Bool       // Leave was called
	departing atomic.Bool       // an edge is disconnecting the client; see PrepareDisconnect
	worker    atomic.Bool       // see isWorker
	overdue   atomic.Bool       // a result has used up resultTimeout, so the next ones do not get it until a blocked send succeeds
	discarded atomic.Int64      // see countDiscarded
	done      chan struct{}     // closed when all resources of the connection are released
	lastID    atomic.Uint64     // ID of the last delivery
	room      *queue.ByteBudget // byte budget for the deliveries that the Outlet has not written yet; nil if the Outlet writes at once
	opened    atomic.Uint64     // counts how often space became available in the byte budget
	stats     counters
	label     *traceLabel
	refusals  refusals

	formerID, formerClient string // see precede

	bridgeUser  string // see clientKey
	clusterMark string // the part of a subscription's name that identifies the Quorate cluster behind a bridge, or ""
	scheduledBy string // the propOwner of an internal connection without permissions

	unackedBytes atomic.Int64 // see countUnacked
	blockedBytes atomic.Int64 // see overBlockedLimit
	admitting    atomic.Int32 // commits and prepares of its transactions that wait for flow control

	limitRefusal atomic.Pointer[error] // no later message may overtake it; see ConnInfo.StopsAtLimit

	missedEpoch atomic.Pointer[routeEpoch] // see awaitEarlierSends

	charge  charge
	advised atomic.Bool // the connection has already opened the one advisory consumer that is exempt from the limits

	will        connWill
	producerSet producerSet
	order       deliveryOrder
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

func newConn(shared *connection) *localConn {
	shared.main, shared.done = shared.newLine(), make(chan struct{})
	shared.label = connectionLabel(&shared.info)
	return shared.main
}

func (c *localConn) Close() {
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
		c.r.observe(Event{Kind: ConnectionStopped, Conn: c.main.public()})
	}
}

func (c *localConn) Leave() {
	if c.migrates() { // its next connection takes a free client id as proof that no commit is pending
		c.cancel()
		return
	}
	c.left.Store(true)
	c.endSubscriptions()
	c.releaseClientID() // last, so that the next connection with this client id finds the durable subscriptions inactive
}

// interrupted reports whether the broker, and not the client, is ending the connection. The end of each of its consumers
// starts a grace period for the consumer's selector or shared subscription. Other consumers cannot shorten that period.
func (c *localConn) interrupted() bool {
	return c.expected.Load() || c.dropped.Load() || c.edgeLost() || c.r.stopping.Load()
}

// endSubscriptions ends all subscriptions of the connection. Close and Leave may call it
// concurrently. The later call waits for the earlier one, because both then release the client id.
func (c *localConn) endSubscriptions() {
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

func (c *localConn) releaseClientID() {
	r := c.r
	r.conns.Lock()
	defer r.conns.Unlock()
	if r.conns.clients[c.clientKey()] == c.main {
		delete(r.conns.clients, c.clientKey())
	}
}

func (c *localConn) TakenOver() bool {
	r := c.r
	r.conns.Lock()
	defer r.conns.Unlock()
	next := r.conns.clients[c.clientKey()]
	return next != nil && next != c.main
}

// own registers a resource that ends with the connection. It reports false if the connection is
// closed.
func own[K comparable](c *localConn, set *map[K]struct{}, k K) bool {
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

func disown[K comparable](c *localConn, set *map[K]struct{}, k K) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(*set, k)
}

// The following code supports protocols whose clients resume a persistent session.

func (c *localConn) OwnDurables() []store.Subscription {
	return c.r.registry.durablesOfClient(c.info.ClientID)
}

func (d *registry) durablesOfClient(client string) []store.Subscription {
	d.mu.RLock()
	defer d.mu.RUnlock()
	boxes := d.clients[client]
	all := make([]store.Subscription, len(boxes))
	for i, b := range boxes {
		all[i] = *b.durable
	}
	return all
}

func (c *localConn) QueuesWith(prefix string) (all []string) {
	reg := &c.r.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	all = slices.AppendSeq(all, reg.queueNames.withPrefix(prefix))
	return all
}

func (c *localConn) After(done func(error)) {
	c.submit(&op{name: "wait", done: done})
}

// A Drainer is an Outlet whose client may reconnect before the protocol has read the last requests
// of the previous connection.
type Drainer interface {
	// Drain waits a bounded time until the requests that have arrived are handled, or until stop is
	// closed. It does not change the connection. It reports whether the connection has ended.
	Drain(stop <-chan struct{}) (ended bool)
}

// drainPrevious lets an existing connection with c's client id finish its pending requests. It is
// called before c either replaces that connection or is refused.
func (c *localConn) drainPrevious() {
	r := c.r
	if c.info.ClientID == "" || c.info.Gone == nil { // no client waits for an internal connection
		return
	}
	r.conns.Lock()
	old := r.conns.clients[c.clientKey()]
	r.conns.Unlock()
	if old == nil {
		return
	}
	if d, ok := old.out.(Drainer); ok && d.Drain(c.ctx.Done()) {
		if rc, ok := d.(*relayConn); ok && !old.ended.Load() { // Close cancels its blocked sends, which a resume would repeat
			rc.logReplaced()
		}
		old.Close()
		<-old.done // another goroutine may be closing it
	}
}

// A drain disconnects single clients of an edge while the master continues to serve. Such a client
// must not hold a delivery whose acknowledgement would be lost, and its next connection must not
// overtake its last requests, which take another route to the master.

const (
	// departingTimeout limits the wait for the acknowledgements of a client, and departingQuiet ends that
	// wait if none has arrived for this long.
	departingTimeout = 2 * time.Second
	departingQuiet   = 500 * time.Millisecond
	departingPoll    = 2 * time.Millisecond
	// predecessorTimeout limits how long a login waits for the end of the client's previous connection.
	predecessorTimeout = 3 * time.Second
)

func (c *localConn) PrepareDisconnect(ctx context.Context) {
	c.ExpectReconnect()
}

// outlivesDisconnect reports whether the pending messages of the subscription wait for the client's
// next connection. Any other subscription delivers until its connection closes.
func (s *Subscription) outlivesDisconnect() bool {
	hasOwnBacklog := hasKind(s.spec.Destination, message.Topic, message.TempQueue, message.TempTopic)
	return !s.spec.Browser && !s.readsAdvisories() && (s.Conn().info.Resumes || s.spec.durable() || !hasOwnBacklog)
}

// stopDeliveries is the master's part of PrepareDisconnect. It also applies to later subscriptions.
// When it returns, the Outlet has received the last delivery of the stopped subscriptions.
func (c *localConn) stopDeliveries() error {
	c.departing.Store(true)
	for _, s := range c.subscriptions() {
		s.stopIfDeparting()
	}
	for _, s := range c.r.shards {
		if s.runAndWait(c.ctx, func() {}) != nil { // a dispatch may be in progress
			return errConnectionClosed
		}
	}
	return nil
}

func (s *Subscription) stopIfDeparting() {
	if !s.conn.departing.Load() || !s.outlivesDisconnect() {
		return
	}
	s.room.Close()
	if box := s.topicMailbox(); box != nil { // the subscriber is not slow, so its pending message limit must not apply
		box.shard.inbox.post(event{kind: evFunc, box: box, call: func() {
			if slices.ContainsFunc(box.allSources(), func(l *source) bool { return l.sub == s }) {
				box.open().Pause(true)
			}
		}})
	}
}

// awaitLastSends delays the end of a departing connection until its sends have reached their queues.
// A non-persistent message of the client's next connection needs no log entry, and would overtake them.
func (c *localConn) awaitLastSends() {
	if c.departing.Load() {
		_ = c.r.syncLog(c.ctx) // it fails only if the connection or the term has ended
	}
}

// awaitPredecessor waits until a connection with c's ID or client id has ended, if its edge is
// disconnecting it. The edge closes that connection after it has forwarded the client's last requests.
func (c *localConn) awaitPredecessor() error {
	old := c.predecessor()
	if old == nil {
		return nil
	}
	timeout, poll := time.NewTimer(predecessorTimeout), time.NewTicker(departingPoll)
	defer timeout.Stop()
	defer poll.Stop()
	for {
		select {
		case <-old.done:
			return nil
		case <-timeout.C:
			return nil
		case <-c.info.Gone:
			return errConnectionClosed
		case <-c.ctx.Done():
			return notServing()
		case <-poll.C:
			if rc, ok := c.out.(*relayConn); ok && rc.rl.frozen.Load() { // the edge repeats the login at the next master
				return notServing()
			}
		}
	}
}

// precede records the ids that a connection has given up. A salvaged connection, which has given up both, becomes
// the predecessor of the logins with those ids.
func (c *localConn) precede(formerID, formerClient string) {
	conns := &c.r.conns
	conns.Lock()
	defer conns.Unlock()
	c.formerID, c.formerClient = formerID, formerClient
	for _, id := range []string{formerID, formerClient} {
		if _, open := conns.all[c]; open && id != "" && formerID != "" {
			c.departing.Store(true) // only the first master gets the call of stopDeliveries
			put(&conns.salvaged, id, c)
		}
	}
}

// localID and localClient return the ids that noLocal compares.
func (c *localConn) localID() string     { return cmp.Or(c.formerID, c.info.ID) }
func (c *localConn) localClient() string { return cmp.Or(c.formerClient, c.info.ClientID) }

// predecessor returns the departing connection that has c's ID or client id, or nil.
func (c *localConn) predecessor() *localConn {
	if c.info.Gone == nil { // the connection is internal, or is being resumed
		return nil
	}
	r := c.r
	r.conns.Lock()
	defer r.conns.Unlock()
	for _, old := range []*localConn{r.conns.ids[c.info.ID], r.conns.clients[c.clientKey()], r.conns.salvaged[c.info.ID], r.conns.salvaged[c.info.ClientID]} {
		if old != nil && old.departing.Load() {
			return old
		}
	}
	return nil
}
