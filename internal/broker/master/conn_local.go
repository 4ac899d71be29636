package master

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/trace"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A localConn is a request queue of a connection at the master. broker.FullConn documents its exported methods.
type localConn struct {
	*connection
	pipe pipeline
	last message.Destination // destination of the last message sent

	lastMeter atomic.Pointer[sendMeter] // see countSend

	lastPermit permit     // caches the last successful write check; zero before the first
	nextTag    requestTag // set by a relay for the duration of a send

	resumesClosing bool // set by a relay while it restores a consumer that only settles its last deliveries
}

// newLine returns a new request queue.
func (c *connection) newLine() *localConn { return &localConn{connection: c} }

func (c *localConn) Session() broker.FullConn { return c.newLine() }

// is reports whether c and o belong to the same connection. o may be nil.
func (c *localConn) is(o *localConn) bool { return o != nil && c.connection == o.connection }

// A connection is the state that the request queues of one client share.
type connection struct {
	broker.Client
	master     *master
	authorizer authorizer // see localConn.auth
	main       *localConn // the first request queue
	id         uint64
	since      time.Time
	standsFor  *detachedClient   // nil unless the connection holds detached objects
	expected   atomic.Bool       // expectReconnect was called
	aborted    atomic.Bool       // abort was called
	left       atomic.Bool       // Leave was called
	departing  atomic.Bool       // an edge is disconnecting the client; see PrepareDisconnect
	marked     atomic.Bool       // stopDeliveries has marked the endingMailboxes
	discarded  atomic.Int64      // see countDiscarded
	done       chan struct{}     // closed when all resources of the connection are released
	lastID     atomic.Uint64     // ID of the last delivery
	room       *queue.ByteBudget // byte budget for the deliveries that the Outlet has not written yet; nil if the Outlet writes at once
	opened     atomic.Uint64     // counts how often space became available in the byte budget
	stats      counters
	label      *trace.Label
	refusals   refusals

	formerID, formerClient string // see precede

	bridgeUser  string // see clientKey
	neighbour   string // the ID of the broker behind a bridge, or ""
	negotiated  bool   // that ID has a lineage, so the broker takes replays and broker.FedQueues
	clusterMark string // the part of a subscription's name that identifies the Quorate cluster behind a bridge, or ""
	scheduledBy string // the propOwner of an internal connection without permissions

	txMemory  *budget.Account // the open transactions that the connection has begun
	rechecks  atomic.Bool     // a call of resumeConsumers is scheduled
	stall     stall
	admitting atomic.Int32 // commits and prepares of its transactions that wait for flow control

	limitRefusal atomic.Pointer[error] // no later message may overtake it; see ConnInfo.StopsAtLimit

	rated atomic.Pointer[string] // see ratedUser

	missedEpoch atomic.Pointer[routeEpoch] // see awaitEarlierSends

	charge  charge
	advised atomic.Bool // the connection has already opened the one advisory consumer that is exempt from the limits

	will        connWill
	producerSet producerSet
	order       deliveryOrder
	search      connSearch
	lastSub     atomic.Uint64 // number of the last subscription

	ending sync.Mutex // held by endSubscriptions; locked before mu

	mu struct {
		sync.Mutex
		closed bool
		subs   map[*subscription]struct{}
		txs    map[*transaction]struct{}
		temps  map[message.Destination]struct{}
	}
}

func (ms *master) newConn(info broker.ConnInfo, out broker.Outlet) *localConn {
	shared := &connection{master: ms, since: ms.cfg.Now(), txMemory: ms.cfg.Limits.Budget.Account(budget.Transactions)}
	shared.Init(ms.host, info, out)
	shared.authorizer = authorizer{&shared.Caller, ms}
	shared.main, shared.done = shared.newLine(), make(chan struct{})
	shared.label = ms.trace.connectionLabel(shared.Info())
	return shared.main
}

func (c *localConn) Close() {
	c.Ended.Store(true)
	c.Cancel()
	c.mu.Lock()
	if c.mu.closed {
		c.mu.Unlock()
		return
	}
	c.mu.closed = true
	txs, temps := c.mu.txs, c.mu.temps
	c.mu.txs, c.mu.temps = nil, nil
	c.mu.Unlock()
	c.reportLoss()
	for tx := range txs {
		tx.abandon()
	}
	c.endSubscriptions()
	c.master.trials.forget(c.connection)
	if c.SignedOff.Load() && (c.Info().Resumes || c.Info().Via != "") {
		c.master.detached.signOff(c)
	}
	for d := range temps {
		c.endTempWithConn(d)
	}
	c.endProducers()
	c.master.wills.connClosed(c.main) // before the client id is free
	defer close(c.done)
	if c.master.conns.disconnect(c.main); c.master.ctx.Err() == nil {
		c.master.observe(Event{Kind: ConnectionStopped, Conn: c.main})
	}
}

// abort disconnects a slow client in order to free its backlog, so none of its objects is detached.
func (c *localConn) abort(reason error) {
	c.aborted.Store(true)
	c.Fail(reason)
}

func (c *localConn) Leave() {
	if c.Migrates() { // its next connection takes a free client id as proof that no commit is pending
		c.Cancel()
		return
	}
	c.left.Store(true)
	c.reportLoss()
	c.endSubscriptions()
	c.master.conns.releaseClientID(c) // last, so that the next connection with this client id finds the durable subscriptions inactive
}

// interrupted reports whether the broker, and not the client, is ending the connection. The end of each of its consumers
// starts a grace period for the consumer's selector or shared subscription. Other consumers cannot shorten that period.
func (c *localConn) interrupted() bool {
	byBroker := c.expected.Load() || c.Dropped.Load()
	return byBroker || c.edgeLost() || c.master.stopping.Load()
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
		c.master.conns.unlist(s)
		s.endWithConn()
	}
}

func (c *localConn) TakenOver() bool {
	next := c.master.conns.byClient(c.clientKey())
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

func (c *localConn) OwnDurables() []store.Subscription {
	return c.master.registry.durablesOfClient(c.Info().ClientID)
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

func (c *localConn) QueuesWith(prefix string) []string { return c.master.registry.queuesWith(prefix) }

func (d *registry) queuesWith(prefix string) (all []string) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	for name := range d.queueNames.WithPrefix(prefix) {
		all = append(all, name)
	}
	return all
}

func (c *localConn) After(done func(error)) {
	c.submit(&op{name: "wait", done: done})
}

// localID and localClient return the ids that noLocal compares.
func (c *localConn) localID() string     { return cmp.Or(c.formerID, c.Info().ID) }
func (c *localConn) localClient() string { return cmp.Or(c.formerClient, c.Info().ClientID) }

// usable returns an error if the connection has ended, or if a handover has sealed the master.
func (c *connection) usable(op string) error {
	if err := c.Usable(op); err != nil {
		return err
	}
	if c.master.handover.sealed.Load() {
		return transferError(op)
	}
	return nil
}
