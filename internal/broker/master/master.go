package master

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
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
	host        *broker.Host
	began       time.Time
	ctx         context.Context
	cancel      context.CancelFunc
	wg          sync.WaitGroup
	shards      []*shard
	registry    registry
	durables    durables
	sessions    sessions
	router      router
	admission   admission
	arrivals    arrivals
	usage       usage
	advisor     advisor
	scheduler   scheduler
	ruleSet     atomic.Pointer[ruleSet] // see rules
	reloading   sync.Mutex              // held during Broker.Reload
	uncreated   sync.Map                // the configured destinations whose creation failed, as keys; a reload retries them
	reloaded    chan struct{}           // wakes the slowMonitor after a reload
	openTxs     openTransactions
	unlogged    atomic.Int64 // see maxUnlogged
	branches    branches     // XA branches
	importing   atomic.Bool  // see restoreWithNotes
	retained    retainedStore
	bin         recycleBin
	deadLetters deadLetterRouter
	admin       admin
	orphanAcks  orphanAcks
	totals      ledger.Counters // sum over all destinations
	trace       tracer
	exitLog     *ledger.Log
	handover    handoverProgress
	detached    detached
	wills       wills
	edgeGate    edgeGate
	relays      relays
	ids         atomic.Uint64 // counter for names that are unique within the term
	identities  identities
	duplicates  duplicates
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
	ms := &master{broker: b, cfg: cfg, host: b.host, reloaded: make(chan struct{}, 1), began: time.Now()}
	ms.durables.master, ms.sessions.master = ms, ms
	rules, err := newRuleSet(ms, Rules{cfg.Policies, cfg.Virtual, cfg.Destinations}, 1)
	if err != nil {
		return nil, err
	}
	ms.ruleSet.Store(rules)
	ms.ctx, ms.cancel = context.WithCancel(ctx)
	if err := ms.raiseFormatLevel(); err != nil {
		ms.cancel()
		return nil, err
	}
	if err := ms.durables.dropUnfinished(); err != nil {
		ms.cancel()
		return nil, err
	}
	ms.conns.all, ms.conns.clients, ms.conns.ids = map[*localConn]struct{}{}, map[clientKey]*localConn{}, map[string]*localConn{}
	ms.conns.closedStats = map[string]ProtocolStats{}
	ms.router.master, ms.duplicates.master, ms.identities.master, ms.openTxs.master = ms, ms, ms, ms
	ms.branches.init(ms)
	ms.admission.limit = cfg.Limits.InFlight
	ms.trace.init(ms)
	ms.exitLog = ledger.NewLog(cfg.Logger)
	ms.bin.master, ms.deadLetters.master, ms.admin.master = ms, ms, ms
	ms.advisor.init(ms)
	ms.usage.init(ms)
	ms.scheduler.init(ms)
	for range cfg.Shards {
		s := newShard(ms)
		ms.shards = append(ms.shards, s)
	}
	assignPools(ms.shards)
	ms.retained.init(ms)
	ms.detached.init()
	ms.wills.init(ms)
	ms.edgeGate.init(cfg.Gated)
	ms.registry.load(ms)
	ms.branches.recoverAll()
	for _, s := range ms.shards {
		ms.wg.Go(s.run)
		ms.wg.Go(s.loader.run)
	}
	ms.wg.Go(ms.usage.run(ms.ctx))
	ms.wg.Go(ms.advisor.run)
	ms.wg.Go(ms.retained.load)
	ms.wg.Go(ms.registry.stored.restore)
	if err := ms.importState(); err != nil {
		ms.stop(err)
		return nil, err
	}
	ms.advisor.enqueue(Event{Kind: masterStarted})
	ms.wg.Go(ms.detachedLoop)
	ms.wg.Go(ms.gcLoop)
	ms.wg.Go(ms.durables.sharedCleanupLoop)
	ms.wg.Go(ms.finishJobRestore)
	ms.wg.Go(ms.bin.expiryLoop)
	ms.wg.Go(ms.auditLoop)
	ms.wg.Go(newSlowMonitor(ms).run)
	if len(cfg.Destinations) > 0 {
		ms.wg.Go(ms.createConfigured)
	}
	if !cfg.NoScheduler {
		ms.wg.Go(ms.scheduler.run)
	} else if jobs, _ := cfg.Store.Jobs(store.JobPos{}, 1, 1); len(jobs) > 0 { // an error only omits the warning
		cfg.Logger.Warn("The store has scheduled messages, which are not delivered while schedulerSupport is false")
	}
	return ms, nil
}

// logFailure logs a failed background operation. It logs nothing if the cause is the loss of
// leadership, because the next master performs the operation.
func (ms *master) logFailure(err error, text string, args ...any) {
	if ms.ctx.Err() == nil && !broker.EndsConnection(err) && !broker.EndsConnection(storeError("", err)) {
		ms.cfg.Logger.Error(text, append(args, "err", err)...)
	}
}

// abort closes all connections, and then ends all waits. It may be called repeatedly.
func (ms *master) abort(err error) {
	ms.stopping.Store(true)
	ms.wills.stop()
	ms.relays.close()
	ms.conns.Lock()
	ms.conns.closed = true
	all := make([]*localConn, 0, len(ms.conns.all))
	for c := range ms.conns.all {
		all = append(all, c)
	}
	ms.conns.Unlock()
	for _, c := range all {
		c.Fail(err)
	}
	ms.cancel()
}

func (ms *master) stop(err error) {
	ms.logDiscardedAtStop()
	ms.abort(err)
	ms.relays.served.Wait()
	ms.wg.Wait()
	ms.exitLog.Close()
	if ms.cfg.Spill != nil {
		if err := ms.cfg.Spill.Clear(); err != nil { // the spilled messages are lost with the term
			ms.cfg.Logger.Warn("Cannot delete spilled messages", "err", err)
		}
	}
}

func (ms *master) connect(info broker.ConnInfo, p *broker.Principal, out broker.Outlet) (*localConn, error) {
	if p != nil && p.Guard.Pending() { // a denial would be final, and MQTT 3 confirms a denied message
		return nil, &broker.Error{Kind: broker.KindNotMaster, Op: "connect", Err: errPermissionsPending}
	}
	if info.ID == "" {
		info.ID = ms.name("ID:")
	}
	c := ms.newConn(info, out)
	c.id = ms.ids.Add(1)
	c.Principal.Store(p)
	if info.Via != "" {
		c.bridgeUser = c.UserRecord()
	}
	if info.Via != "" && info.Cluster != "" {
		c.clusterMark = "_@" + message.BrokerMark(info.Cluster, message.LastBroker(info.Via))
	}
	c.room = queue.NewByteBudget(broker.MaxUnwritten, c.reopened)
	c.Ctx, c.Cancel = context.WithCancel(ms.ctx)
	if err := c.mayUseClientID(); err != nil {
		c.Cancel()
		return nil, err
	}
	if err := c.awaitPredecessor(); err != nil {
		c.Cancel()
		return nil, err
	}
	c.drainPrevious()
	for {
		old, err := ms.admit(c)
		if err != nil {
			c.Cancel()
			return nil, err
		}
		if old == nil {
			ms.accepted.Add(1)
			return c, nil
		}
		if old.edgeFrozen() { // the last requests of old, such as RevokeWill, reach only the next master
			c.Cancel()
			return nil, broker.NotServing()
		}
		if rc, ok := old.Outlet.(*relayConn); ok { // a resume of old could undo the changes of c
			if rc.logReplaced(); rc.rl.mayHaveGivenUp() && c.sameClient(old) {
				old.ExpectReconnect()
			}
		}
		old.Fail(broker.Errorf(broker.KindInvalidClientID, "connect", "the client has reconnected from %s", info.Remote))
		old.Close()
		<-old.done // another goroutine may be closing it
	}
}

// admit registers a connection, or returns an existing connection that must be closed first.
func (ms *master) admit(c *localConn) (replaces *localConn, err error) {
	ms.conns.Lock()
	defer ms.conns.Unlock()
	if ms.conns.closed || ms.handover.begun.Load() && !c.relayed() {
		return nil, &broker.Error{Kind: broker.KindNotMaster, Op: "connect", Detail: "the broker is stopping"}
	}
	info := c.Info()
	if o := ms.conns.salvaged[info.ID]; o != nil && c.mayReplace(o) { // its blocked sends have outlasted awaitPredecessor
		return o, nil
	}
	if o := ms.conns.salvaged[info.ClientID]; o != nil && info.Steal && c.mayReplace(o) {
		return o, nil
	}
	if o := ms.conns.ids[info.ID]; o != nil {
		if o.Info().User == info.User && o.localClient() == info.ClientID && c.mayReplace(o) {
			return o, nil
		}
		return nil, broker.Errorf(broker.KindInvalidClientID, "connect", "broker %s: connection id %s is in use by another user or client, from %s", ms.cfg.Name, info.ID, o.Info().Remote)
	}
	if id := info.ClientID; id != "" {
		if o := ms.conns.clients[c.clientKey()]; o != nil {
			if info.Steal && c.mayReplace(o) {
				return o, nil
			}
			return nil, broker.ActiveMQError(broker.KindInvalidClientID, "Broker: %s - Client: %s already connected from %s", ms.cfg.Name, id, o.Info().Remote)
		}
	}
	if err := c.checkNamesakesLocked(); err != nil {
		return nil, err
	}
	if err := c.chargeConnection(); err != nil {
		return nil, err
	}
	if id := info.ClientID; id != "" {
		ms.conns.clients[c.clientKey()] = c
		if ms.conns.connected != nil && !info.Trusted && !info.AsOwner && c.bridgeUser == "" {
			ms.conns.connected[id] = true
		}
	}
	ms.conns.ids[info.ID] = c
	ms.conns.last.add(c)
	ms.conns.all[c] = struct{}{}
	return nil, nil
}

// checkNamesakesLocked refuses a bridge whose broker has the name of another neighbour. A route through this broker would take
// the two for one, and skip the messages between them. Any user can claim a name, so that of another user causes only a warning.
func (c *localConn) checkNamesakesLocked() error {
	if c.Info().Cluster == "" {
		return nil
	}
	for o := range c.master.conns.all {
		if o.Info().Via != c.Info().Via || o.Info().Cluster == "" || o.Info().Cluster == c.Info().Cluster || !o.Info().Relays && !c.Info().Relays {
			continue
		}
		name := message.LastBroker(c.Info().Via)
		if c.mayReplace(o) {
			return broker.Errorf(broker.KindInUse, "connect", "another neighbour of the broker %s has the brokerName %q too, so neither would get the other's messages: give each broker its own name", c.master.cfg.Name, name)
		}
		if c.master.host.ShouldLog("namesakes") {
			c.master.cfg.Logger.Warn("Two bridged brokers have one brokerName, so neither gets the other's messages: give each broker its own name",
				"broker", broker.Clip(name), "remote", c.Info().Remote, "other", o.Info().Remote)
		}
	}
	return nil
}

// HasClient reports whether a client with the given client id is connected.
func (b *Broker) HasClient(id string) bool {
	ms := b.current()
	if ms == nil {
		return false
	}
	ms.conns.Lock()
	defer ms.conns.Unlock()
	return ms.conns.clients[clientKey{id: id}] != nil
}

// RecentClients returns the ids of the clients that have connected since the last call, even if they have
// disconnected again. The first call returns none.
func (b *Broker) RecentClients() map[string]bool {
	ms := b.current()
	if ms == nil {
		return nil
	}
	ms.conns.Lock()
	defer ms.conns.Unlock()
	connected := ms.conns.connected
	ms.conns.connected = map[string]bool{}
	return connected
}

func (ms *master) disconnect(c *localConn) {
	ms.conns.Lock()
	defer ms.conns.Unlock()
	ms.retainStatsLocked(c)
	ms.registry.resources.release(&c.charge)
	delete(ms.conns.all, c)
	if ms.conns.clients[c.clientKey()] == c {
		delete(ms.conns.clients, c.clientKey())
	}
	if ms.conns.ids[c.Info().ID] == c {
		delete(ms.conns.ids, c.Info().ID)
	}
	for _, id := range []string{c.formerID, c.formerClient} {
		if ms.conns.salvaged[id] == c {
			delete(ms.conns.salvaged, id)
		}
	}
}

// name generates a name from the broker's name, the current time and a counter. The time makes it
// unique across masters.
func (ms *master) name(prefix string) string {
	return prefix + ms.cfg.Name + "-" + strconv.FormatInt(ms.cfg.Now().UnixNano(), 36) + "-" + strconv.FormatUint(ms.ids.Add(1), 10)
}

// now returns the wall time in milliseconds since 1970.
func (ms *master) now() int64 { return ms.cfg.Now().UnixMilli() }

// put adds an entry to a map that may be nil.
func put[K comparable, V any](m *map[K]V, k K, v V) {
	if *m == nil {
		*m = map[K]V{}
	}
	(*m)[k] = v
}
