package master

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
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
	temps       tempDestinations
	collector   collector
	durables    durables
	sessions    sessions
	router      router
	admission   admission
	work        workBacklog
	memory      termMemory
	deliveries  *queue.Deliveries
	arrivals    arrivals
	usage       usage
	advisor     advisor
	scheduler   scheduler
	ruleSet     atomic.Pointer[ruleSet] // see rules
	reloader    reloader
	separators  pathSeparators
	upgrade     formatUpgrade
	marks       deliveryMarks
	unlogged    atomic.Int64 // see maxUnlogged
	unacked     atomic.Int64 // the unacknowledged deliveries of all consumers, in units of fewUnacked
	branches    branches     // XA branches
	importing   atomic.Bool  // see restoreWithNotes
	retained    retainedStore
	bin         recycleBin
	rates       userRates
	deadLetters deadLetterRouter
	admin       admin
	replayTurns replayTurns
	orphanAcks  orphanAcks
	trials      trials
	accounts    accounts
	noted       historyTime
	trace       tracer
	taps        taps
	senders     sendMeters
	conns       connTable
	deferred    deferredWork
	exposure    exposureCache
	handover    handoverProgress
	detached    detached
	wills       wills
	edgeGate    edgeGate
	relays      relays
	ids         atomic.Uint64 // counter for names that are unique within the term
	identities  identities
	duplicates  duplicates
	stopping    atomic.Bool // clients are being disconnected so that the next master can serve them
	demoted     atomic.Bool // PrepareStop was called, so nothing may wait for unreadable notes
}

func newMaster(ctx context.Context, b *Broker) (*master, error) {
	cfg := &b.cfg
	ms := &master{broker: b, cfg: cfg, host: b.host, separators: pathSeparators(cfg.Virtual.PathSeparators), began: time.Now()}
	ms.memory.budget, ms.deliveries = cfg.Limits.Budget, queue.NewDeliveries(cfg.Limits.Budget)
	ms.noted.last.Store(cfg.History.Noted())
	ms.durables.master, ms.sessions.master = ms, ms
	ms.registry.master, ms.upgrade.master, ms.temps.master, ms.collector.master = ms, ms, ms, ms
	rules, err := newRuleSet(ms, Rules{cfg.Policies, cfg.Virtual, cfg.Destinations, cfg.Rates}, 1)
	if err != nil {
		return nil, err
	}
	ms.ruleSet.Store(rules)
	ms.ctx, ms.cancel = context.WithCancel(ctx)
	if err := ms.upgrade.raiseLevel(); err != nil {
		ms.cancel()
		return nil, err
	}
	if err := ms.marks.init(ms); err != nil {
		ms.cancel()
		return nil, err
	}
	if err := ms.durables.dropUnfinished(); err != nil {
		ms.cancel()
		return nil, err
	}
	ms.conns.init(ms)
	ms.deferred.master, ms.handover.master, ms.relays.master = ms, ms, ms
	ms.router.master, ms.duplicates.master, ms.identities.master = ms, ms, ms
	ms.branches.init(ms)
	ms.admission.limit, ms.work.limit = cfg.Limits.InFlight, cfg.Limits.Budget.Of(limits.InFlightMemory)
	ms.trace.init(ms)
	ms.accounts.init(ms)
	ms.reloader.init(ms)
	ms.bin.master, ms.deadLetters.master, ms.admin.master = ms, ms, ms
	ms.advisor.init(ms)
	ms.usage.init(ms)
	ms.scheduler.init(ms)
	for range cfg.Shards {
		s := newShard(ms)
		ms.shards = append(ms.shards, s)
	}
	assignPools(ms.shards, cfg.Limits.Memory)
	ms.retained.init(ms)
	ms.detached.init(ms)
	ms.wills.init(ms)
	ms.edgeGate.init(ms)
	ms.registry.load()
	ms.branches.recoverAll()
	for _, s := range ms.shards {
		ms.wg.Go(s.run)
		ms.wg.Go(s.loader.run)
	}
	ms.wg.Go(ms.usage.run(ms.ctx))
	ms.wg.Go(ms.advisor.run)
	ms.wg.Go(ms.retained.load)
	ms.wg.Go(ms.registry.stored.restore)
	if err := ms.handover.importState(); err != nil {
		ms.stop(err)
		return nil, err
	}
	ms.advisor.enqueue(Event{Kind: masterStarted})
	ms.wg.Go(ms.detached.run)
	ms.wg.Go(ms.collector.run)
	ms.wg.Go(ms.durables.sharedCleanupLoop)
	ms.wg.Go(ms.conns.recheckLDAPLoop)
	ms.wg.Go(ms.upgrade.raiseLater)
	ms.wg.Go(ms.upgrade.finishJobRestore)
	ms.wg.Go(ms.bin.expiryLoop)
	ms.wg.Go(ms.forgetReplays)
	ms.wg.Go(ms.expirePollers)
	ms.wg.Go(ms.accounts.auditLoop)
	ms.wg.Go(newSlowMonitor(ms).run)
	if len(cfg.Destinations) > 0 {
		ms.wg.Go(ms.registry.createConfigured)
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
	for _, c := range ms.conns.close() {
		c.Fail(err)
	}
	ms.cancel()
}

func (ms *master) stop(err error) {
	ms.accounts.logDiscardedAtStop()
	ms.abort(err)
	ms.relays.served.Wait()
	ms.wg.Wait()
	for _, c := range ms.conns.list() {
		c.returnMemory()
	}
	ms.memory.close()
	ms.accounts.log.Close()
	if ms.cfg.Spill != nil {
		if err := ms.cfg.Spill.Clear(); err != nil { // the spilled messages are lost with the term
			ms.cfg.Logger.Warn("Cannot delete spilled messages", "err", err)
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

// proposeAndWait proposes a batch of one operation and waits for its outcome. If the argument then
// is not nil, it is called with the outcome in log order, before later entries take effect. It is
// called even if ctx has ended.
func (ms *master) proposeAndWait(ctx context.Context, op string, b *store.Batch, then func(store.Outcome, error)) (store.Outcome, error) {
	var out store.Outcome
	if err := ms.proposeThen(ctx, op, b, func(res store.Result, err error) {
		if err == nil {
			out = res.Ops[0]
		}
		if then != nil {
			then(out, err)
		}
	}); err != nil {
		return store.Outcome{}, err
	}
	return out, nil
}

// proposeThen is proposeAndWait for a caller that needs the outcomes of all operations.
func (ms *master) proposeThen(ctx context.Context, op string, b *store.Batch, then func(store.Result, error)) error {
	done := make(chan error, 1)
	ms.propose(b, func(res store.Result, err error) {
		err = storeError(op, err)
		then(res, err)
		done <- err
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return &broker.Error{Kind: broker.KindUnknown, Op: op, Err: ctx.Err()}
	}
}
