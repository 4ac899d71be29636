package broker

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

const (
	expiryPeriod = 30 * time.Second      // time between a shard's checks for idle machines and for mailboxes that have had no expiry scan
	usagePeriod  = time.Second           // time between two measurements of the disk usage
	scarcePeriod = 50 * time.Millisecond // replaces usagePeriod while space is scarce or a sender is blocked
)

// A master is the state of a Broker during one term as master, from Start to Stop.
type master struct {
	broker      *Broker
	cfg         *Config
	began       time.Time
	ctx         context.Context
	cancel      context.CancelFunc
	wg          sync.WaitGroup
	shards      []*shard
	registry    registry
	admission   admission
	arrivals    arrivals
	usage       usage
	advisor     advisor
	scheduler   scheduler
	jobEndings  atomic.Pointer[[]jobEnding]
	endingJobs  sync.Mutex              // held while prepareForMigratedJobs logs its record
	lastJob     store.JobID             // when this term began
	ruleSet     atomic.Pointer[ruleSet] // see rules
	reloading   sync.Mutex              // held during Broker.Reload
	uncreated   sync.Map                // the configured destinations whose creation failed, as keys; a reload retries them
	reloaded    chan struct{}           // wakes the slowMonitor after a reload
	jobReaders  chan struct{}           // see jobPage
	openTxBytes atomic.Int64            // bytes of all open transactions
	unlogged    atomic.Int64            // see maxUnlogged
	branches    branches                // XA branches
	importing   atomic.Bool             // see restoreWithNotes
	retained    retainedStore
	removalBins removalBins // bin entries for removed messages
	orphanAcks  orphanAcks
	totals      ledger // sum over all destinations
	trace       traceLog
	exitLog     exitLog
	handover    handoverProgress
	detached    detached
	wills       wills
	edgeGate    edgeGate
	relays      relays
	ids         atomic.Uint64 // counter for names that are unique within the term
	creating    sync.Mutex    // makes the checks of CreateDurable hold until its subscription exists
	identities  identities
	forwarded   forwardedKeys
	published   publishedKeys
	clientKeys  clientKeys
	commonKeys  commonKeys
	accepted    atomic.Uint64 // number of accepted connections
	stopping    atomic.Bool   // clients are being disconnected so that the next master can serve them
	demoted     atomic.Bool   // PrepareStop was called, so nothing may wait for unreadable notes

	conns struct {
		sync.Mutex
		closed      bool
		all         map[*localConn]struct{}
		clients     map[clientKey]*localConn
		ids         map[string]*localConn // by ConnInfo.ID
		salvaged    map[string]*localConn // see precede
		last        lastLogins
		closedStats map[string]ProtocolStats
		connected   map[string]bool // see RecentClients; nil until its first call
	}
}

func newMaster(ctx context.Context, b *Broker) (*master, error) {
	cfg := &b.cfg
	r := &master{broker: b, cfg: cfg, reloaded: make(chan struct{}, 1), jobReaders: make(chan struct{}, jobReaders), began: time.Now()}
	rules, err := newRuleSet(r, Rules{cfg.Policies, cfg.Virtual, cfg.Destinations}, 1)
	if err != nil {
		return nil, err
	}
	r.ruleSet.Store(rules)
	r.ctx, r.cancel = context.WithCancel(ctx)
	if err := r.raiseFormatLevel(); err != nil {
		r.cancel()
		return nil, err
	}
	if err := r.dropUnfinished(); err != nil {
		r.cancel()
		return nil, err
	}
	r.conns.all, r.conns.clients, r.conns.ids = map[*localConn]struct{}{}, map[clientKey]*localConn{}, map[string]*localConn{}
	r.conns.closedStats = map[string]ProtocolStats{}
	r.branches.all = map[store.Xid]*branch{}
	r.admission.limit = cfg.Limits.InFlight
	r.trace.init(r)
	r.exitLog.logger = cfg.Logger
	r.advisor.init(r)
	r.usage.init(r)
	r.scheduler.init(r)
	r.lastJob = cfg.Store.LastJob()
	for range cfg.Shards {
		s := newShard(r)
		r.shards = append(r.shards, s)
	}
	assignPools(r.shards)
	r.retained.init(r)
	r.detached.init()
	r.wills.init(r)
	r.edgeGate.init(cfg.Gated)
	r.registry.load(r)
	r.recoverBranches()
	for _, s := range r.shards {
		r.wg.Go(s.run)
		r.wg.Go(s.loader.run)
	}
	r.wg.Go(r.usage.run(r.ctx))
	r.wg.Go(r.advisor.run)
	r.wg.Go(r.retained.load)
	r.wg.Go(r.registry.stored.restore)
	if err := r.importState(); err != nil {
		r.stop(err)
		return nil, err
	}
	r.advisor.enqueue(Event{Kind: masterStarted})
	r.wg.Go(r.detachedLoop)
	r.wg.Go(r.gcLoop)
	r.wg.Go(r.sharedCleanupLoop)
	r.wg.Go(r.finishJobRestore)
	r.wg.Go(r.binExpiryLoop)
	r.wg.Go(r.auditLoop)
	r.wg.Go(newSlowMonitor(r).run)
	if len(cfg.Destinations) > 0 {
		r.wg.Go(r.createConfigured)
	}
	if !cfg.NoScheduler {
		r.wg.Go(r.scheduler.run)
	} else if jobs, _ := cfg.Store.Jobs(store.JobPos{}, 1, 1); len(jobs) > 0 { // an error only omits the warning
		cfg.Logger.Warn("The store has scheduled messages, which are not delivered while schedulerSupport is false")
	}
	return r, nil
}

// logFailure logs a failed background operation. It logs nothing if the cause is the loss of
// leadership, because the next master performs the operation.
func (r *master) logFailure(err error, text string, args ...any) {
	if r.ctx.Err() == nil && !endsConnection(err) && !endsConnection(storeError("", err)) {
		r.cfg.Logger.Error(text, append(args, "err", err)...)
	}
}

// abort closes all connections, and then ends all waits. It may be called repeatedly.
func (r *master) abort(err error) {
	r.stopping.Store(true)
	r.wills.stop()
	r.relays.close()
	r.conns.Lock()
	r.conns.closed = true
	all := make([]*localConn, 0, len(r.conns.all))
	for c := range r.conns.all {
		all = append(all, c)
	}
	r.conns.Unlock()
	for _, c := range all {
		c.fail(err)
	}
	r.cancel()
}

func (r *master) stop(err error) {
	r.logDiscardedAtStop()
	r.abort(err)
	r.relays.served.Wait()
	r.wg.Wait()
	r.exitLog.flush()
	if r.cfg.Spill != nil {
		if err := r.cfg.Spill.Clear(); err != nil { // the spilled messages are lost with the term
			r.cfg.Logger.Warn("Cannot delete spilled messages", "err", err)
		}
	}
}

func (r *master) connect(info ConnInfo, p *principal, out Outlet) (*localConn, error) {
	if p != nil && p.guard.Pending() { // a denial would be final, and MQTT 3 confirms a denied message
		return nil, &Error{Kind: KindNotMaster, Op: "connect", Err: errPermissionsPending}
	}
	if info.ID == "" {
		info.ID = r.name("ID:")
	}
	c := newConn(&connection{r: r, info: info, out: out, since: r.cfg.Now(), id: r.ids.Add(1)})
	c.principal.Store(p)
	if info.Via != "" {
		c.bridgeUser = c.userRecord()
	}
	if info.Via != "" && info.Cluster != "" {
		c.clusterMark = "_@" + message.BrokerMark(info.Cluster, message.LastBroker(info.Via))
	}
	c.room = queue.NewByteBudget(maxUnwritten, c.reopened)
	c.ctx, c.cancel = context.WithCancel(r.ctx)
	if err := c.mayUseClientID(); err != nil {
		c.cancel()
		return nil, err
	}
	if err := c.awaitPredecessor(); err != nil {
		c.cancel()
		return nil, err
	}
	c.drainPrevious()
	for {
		old, err := r.admit(c)
		if err != nil {
			c.cancel()
			return nil, err
		}
		if old == nil {
			r.accepted.Add(1)
			return c, nil
		}
		if old.edgeFrozen() { // the last requests of old, such as RevokeWill, reach only the next master
			c.cancel()
			return nil, notServing()
		}
		if rc, ok := old.out.(*relayConn); ok { // a resume of old could undo the changes of c
			if rc.logReplaced(); rc.rl.mayHaveGivenUp() && c.sameClient(old) {
				old.ExpectReconnect()
			}
		}
		old.fail(errorf(KindInvalidClientID, "connect", "the client has reconnected from %s", info.Remote))
		old.Close()
		<-old.done // another goroutine may be closing it
	}
}

// admit registers a connection, or returns an existing connection that must be closed first.
func (r *master) admit(c *localConn) (replaces *localConn, err error) {
	r.conns.Lock()
	defer r.conns.Unlock()
	if r.conns.closed || r.handover.begun.Load() && !c.relayed() {
		return nil, &Error{Kind: KindNotMaster, Op: "connect", Detail: "the broker is stopping"}
	}
	info := &c.info
	if o := r.conns.salvaged[info.ID]; o != nil && c.mayReplace(o) { // its blocked sends have outlasted awaitPredecessor
		return o, nil
	}
	if o := r.conns.salvaged[info.ClientID]; o != nil && info.Steal && c.mayReplace(o) {
		return o, nil
	}
	if o := r.conns.ids[info.ID]; o != nil {
		if o.info.User == info.User && o.localClient() == info.ClientID && c.mayReplace(o) {
			return o, nil
		}
		return nil, errorf(KindInvalidClientID, "connect", "broker %s: connection id %s is in use by another user or client, from %s", r.cfg.Name, info.ID, o.info.Remote)
	}
	if id := info.ClientID; id != "" {
		if o := r.conns.clients[c.clientKey()]; o != nil {
			if info.Steal && c.mayReplace(o) {
				return o, nil
			}
			return nil, activeMQError(KindInvalidClientID, "Broker: %s - Client: %s already connected from %s", r.cfg.Name, id, o.info.Remote)
		}
	}
	if err := c.checkNamesakesLocked(); err != nil {
		return nil, err
	}
	if err := c.chargeConnection(); err != nil {
		return nil, err
	}
	if id := info.ClientID; id != "" {
		r.conns.clients[c.clientKey()] = c
		if r.conns.connected != nil && !info.Trusted && !info.AsOwner && c.bridgeUser == "" {
			r.conns.connected[id] = true
		}
	}
	r.conns.ids[info.ID] = c
	r.conns.last.add(c)
	r.conns.all[c] = struct{}{}
	return nil, nil
}

// checkNamesakesLocked refuses a bridge whose broker has the name of another neighbour. A route through this broker would take
// the two for one, and skip the messages between them. Any user can claim a name, so that of another user causes only a warning.
func (c *localConn) checkNamesakesLocked() error {
	if c.info.Cluster == "" {
		return nil
	}
	for o := range c.r.conns.all {
		if o.info.Via != c.info.Via || o.info.Cluster == "" || o.info.Cluster == c.info.Cluster || !o.info.Relays && !c.info.Relays {
			continue
		}
		name := message.LastBroker(c.info.Via)
		if c.mayReplace(o) {
			return errorf(KindInUse, "connect", "another neighbour of the broker %s has the brokerName %q too, so neither would get the other's messages: give each broker its own name", c.r.cfg.Name, name)
		}
		if c.r.usage.shouldLog("namesakes") {
			c.r.cfg.Logger.Warn("Two bridged brokers have one brokerName, so neither gets the other's messages: give each broker its own name",
				"broker", clip(name), "remote", c.info.Remote, "other", o.info.Remote)
		}
	}
	return nil
}

// HasClient reports whether a client with the given client id is connected.
func (b *Broker) HasClient(id string) bool {
	r := b.current()
	if r == nil {
		return false
	}
	r.conns.Lock()
	defer r.conns.Unlock()
	return r.conns.clients[clientKey{id: id}] != nil
}

// RecentClients returns the ids of the clients that have connected since the last call, even if they have
// disconnected again. The first call returns none.
func (b *Broker) RecentClients() map[string]bool {
	r := b.current()
	if r == nil {
		return nil
	}
	r.conns.Lock()
	defer r.conns.Unlock()
	connected := r.conns.connected
	r.conns.connected = map[string]bool{}
	return connected
}

func (r *master) disconnect(c *localConn) {
	r.conns.Lock()
	defer r.conns.Unlock()
	r.retainStatsLocked(c)
	r.registry.resources.release(&c.charge)
	delete(r.conns.all, c)
	if r.conns.clients[c.clientKey()] == c {
		delete(r.conns.clients, c.clientKey())
	}
	if r.conns.ids[c.info.ID] == c {
		delete(r.conns.ids, c.info.ID)
	}
	for _, id := range []string{c.formerID, c.formerClient} {
		if r.conns.salvaged[id] == c {
			delete(r.conns.salvaged, id)
		}
	}
}

// name generates a name from the broker's name, the current time and a counter. The time makes it
// unique across masters.
func (r *master) name(prefix string) string {
	return prefix + r.cfg.Name + "-" + strconv.FormatInt(r.cfg.Now().UnixNano(), 36) + "-" + strconv.FormatUint(r.ids.Add(1), 10)
}

// now returns the wall time in milliseconds since 1970.
func (r *master) now() int64 { return r.cfg.Now().UnixMilli() }
