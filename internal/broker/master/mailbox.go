package master

import (
	"context"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/ordered"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/trace"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/selector"
	"github.com/quorate/quorate/internal/storage/store"
)

// A mailbox is the in-memory state of a queue, a durable subscription, a temporary queue, or the
// pending messages of a non-durable topic subscription. Each mailbox has at most one queue.Machine.
type mailbox struct {
	id       store.QueueID // 0 if the mailbox is not in the store
	name     string        // the queue name, or a unique name for a subscription
	dest     message.Destination
	durable  *store.Subscription // set for a durable subscription
	aliased  string              // the topics of a durable subscription that has an alias; see withAlias
	owner    *ownership          // set for a temporary queue
	shard    *shard
	stats    counters
	ledger   ledger.Counters
	label    *trace.Label              // see tracePlace
	removed  atomic.Bool               // the mailbox has left the registry and accepts no more sends
	deleted  atomic.Bool               // the shard has processed the removal
	binned   atomic.Bool               // the deletion has moved the messages to the bin
	active   atomic.Bool               // the durable subscription has a consumer
	shared   sharedConsumers           // the consumers of a shared subscription
	selector *selector.Selector        // selector of a durable subscription
	sources  atomic.Pointer[[]*source] // the consumers
	gate     gate                      // wakes the senders that wait for space
	intake   intake
	lastUse  lastUse
	base     atomic.Int32                  // see baseLane
	dlqCache atomic.Uint64                 // cached result of isDLQ in the lowest bit, and ruleSet.serial in the others
	retained *retainedStore                // set for the mailbox of the retained message store, which delivers nothing
	deletion atomic.Pointer[chan struct{}] // set while the queue is being deleted; the channel is closed when the outcome is known

	behind atomic.Pointer[backlogMark] // the messages that a planned disconnect waits for; see markForDisconnect

	discarding atomic.Int32 // number of running calls of discardQueue and runBulkOp that stop the dispatch
	emptying   atomic.Int32 // number of deletions that are moving non-persistent messages to the bin
	selections atomic.Int32 // see keepPlaces
	unlogged   atomic.Int64 // see maxUnlogged
	released   atomic.Int64 // number of idle machines that were released; see place

	policyCache policyCache // see policy
	wildcard    bool        // the durable subscription has a pattern or a list of topics
	prioritized bool        // Policy.Prioritized when the mailbox was created; see PriorityError

	charge         charge
	sourcesMu      sync.Mutex   // held while sources is replaced
	closedSources  atomic.Int32 // number of closed sources that are still in the list
	noLocalChanged atomic.Bool  // see Subscription.SetNoLocal

	backfilled  chan struct{} // closed when the backfill has ended; nil if there was none
	backfillErr error         // why the subscription was refused; valid when backfilled is closed

	topicLedger *ledger.Counters // the topic's ledger, for a subscription to exactly one topic; otherwise nil

	// Only the shard uses the following fields.
	machine      *queue.Machine
	tail         uint64 // highest Seq in an arrival event; the store may be ahead
	dirty        bool
	gated        bool         // the mailbox is in shard.gated
	paysMachine  bool         // see chargeMachine
	backlogged   bool         // as last counted in the pool
	sharersLog   uint8        // base-2 logarithm; see setSharers
	lowWindow    int          // see memoryPool.lowWindow
	bytes        int          // memory of the machine, as last counted in the pool
	largeTurns   []*largeTurn // the turns that no delivery uses yet
	groupBytes   int          // see countGroups
	browsers     []*browser
	spill        spillKey // 0: nothing was spilled
	offloaded    spillKey // the list of delivered non-persistent messages; see shard.offload
	alarm        int64    // time of the next dispatch without an event
	alarmAt      int      // index in the alarm heap plus 1; 0: no alarm
	expiry       int64    // time of the next expiry scan
	pulls        ordered.List[pullWaiter]
	held         heldMessages
	withheld     withheldMessages
	startExcess  volume        // messages beyond the limits when this term began or they changed; see binsOverflow
	dropLimit    volume        // the limits to which startExcess refers
	purgeBin     store.QueueID // bin entry for the non-persistent messages that consumers return after a purge
	replays      *replayState  // nil unless a bridge fetches messages for a consumer
	pendingMoves int           // messages whose move out of the mailbox has not completed
	deferred     []request     // page reads that wait until pendingMoves has dropped

	lastTopic      *topic // caches the lookup of topicCounters
	lastGeneration uint64 // of the registry at that lookup

	waitingOps map[*bulkOp]struct{}    // the operators' requests that wait for the machine
	dying      map[*queue.Entry]func() // the dead letters among the pending moves, with a callback or nil; see submitReturn
	dyingBytes int                     // size of the non-persistent ones, which have their bodies in memory
	reads      moveReads

	afterEmptyPull atomic.Uint64 // the first sequence number after the last empty pull; 0: none
	retryGate      retryGate
	bridgeReach    atomic.Pointer[bridgeReach] // nil unless a bridge to Quorate was the last consumer in this term
	omitsClient    atomic.Pointer[string]      // the counterpart of noLocalChanged for a queue; see Subscription.SetNoLocal

	volatileConsumed timeSpan // when consumers have acknowledged non-persistent messages in this term
}

func (b *mailbox) limits() queue.Limits {
	p := b.policy()
	l := queue.Limits{
		Messages: p.WindowMessages, Bytes: p.WindowBytes, Pending: p.MemoryLimit(),
		MaxRedeliveries: p.MaxRedeliveries,
		RedeliveryDelay: p.RedeliveryDelay.Milliseconds(), NextRedeliveryDelay: p.NextRedeliveryDelay.Milliseconds(),
		RedeliveryBackOff:  p.RedeliveryBackOff,
		MaxRedeliveryDelay: p.MaxRedeliveryDelay.Milliseconds(), StrictOrder: p.StrictOrder,
		MaxWaiting: -1,
		Groups:     math.MaxInt, // see limitGroups
		ReadAhead:  b.shard.pool.readAhead,
	}
	if p.ExpirePeriod > 0 {
		l.ExpirePage = p.ExpirePage
	}
	if b.isTopicSubscriber() {
		b.topicLimits(&l)
	} else if b.dest.Kind == message.Queue {
		l.ConsumersBeforeDispatch, l.TimeBeforeDispatch = p.ConsumersBeforeDispatch, p.TimeBeforeDispatch.Milliseconds()
	}
	if p.Overflow == policy.OverflowDropOldest && p.QueueBytes > 0 && !b.isTopicSubscriber() {
		l.Oversized = func(e *queue.Entry) bool { return oversized(b.policy(), e) } // a reload reaches the senders before the machine
	}
	if b.lowWindow > 0 {
		window := min(b.lowWindow<<b.sharersLog, maxLowWindow)
		l.Messages, l.Bytes, l.Pending = min(l.Messages, 64), min(l.Bytes, window), min(l.Pending, window)
		l.OnDemand = b.shard.master.cfg.Spill != nil
	}
	if b.shard.master.cfg.Spill == nil {
		l.Pending = math.MaxInt
	}
	if b.isDLQ() {
		l.MaxRedeliveries = -1 // a dead letter queue has no further queue to move messages to
	}
	return l
}

// maxWaiting returns the pending message limit of a non-durable topic subscription, or -1.
func (b *mailbox) maxWaiting(p *policy.Policy) (limit int) {
	limit = p.PendingLimit
	if sources := b.sources.Load(); sources != nil && len(*sources) > 0 {
		spec := &(*sources)[0].sub.spec
		if onlyBridgeAdvisories(spec.Destination) {
			return -1 // bridges and Java clients must not miss one; see abortAtOverrun
		}
		if p.PendingRate > 0 {
			prefetch := spec.Prefetch
			if prefetch == 0 {
				prefetch = p.TopicPrefetch // the consumer sets its prefetch later
			}
			limit = int(p.PendingRate * float64(prefetch))
		}
		if spec.MaxWaiting > 0 && limit >= 0 {
			limit = min(limit, spec.MaxWaiting)
		}
	}
	return limit
}

// polled returns the pending messages that stand for the prefetch of a topic's polling subscriber, or 0. ActiveMQ's
// REST interface holds them in a consumer, where no policy for slow subscribers counts them.
func (b *mailbox) polled() int {
	if sources := b.allSources(); b.isTopicSubscriber() && len(sources) > 0 && sources[0].sub.conn.Info().Polls {
		return b.policy().TopicPrefetch
	}
	return 0
}

// maxSpared bounds the backlog of a subscriber that has ample credit and stops reading. The bound is ActiveMQ's default prefetch.
// It is 0 once the backlog is half as large as the spill's free space, so that a pending message limit still protects the producers.
func (b *mailbox) maxSpared() int {
	ms := b.shard.master
	free := min(ms.usage.temp.left.Load(), ms.usage.temp.disk.Load())
	most := free / 2
	if b.polled() == 0 { // nothing reveals that a polling subscriber is gone, so its backlog gets no minimum
		most = max(most, int64(b.policy().MemoryLimit()))
	}
	if ms.cfg.Spill != nil && b.stats.volatileBytes.Load() > most || ms.admission.unspilled.Load() > 0 {
		return 0
	}
	return 32766
}

// creditWait is the time in which a subscriber that has returned or resumed restores its credit.
const creditWait = 5 * time.Second

// expectCredit suspends the pending message limit until the master has served requests for creditWait. The shard calls it.
func (b *mailbox) expectCredit() {
	if b.maxWaiting(b.policy()) < 0 {
		return
	}
	ms, end := b.shard.master, b.open().ExpectCredit()
	ms.wg.Go(func() {
		if ms.edgeGate.await(ms.ctx) && timing.Sleep(ms.ctx, creditWait) == nil {
			b.shard.inbox.post(event{kind: evFunc, box: b, call: end})
		}
	})
}

// topicLimits sets the pending message limit and the eviction strategy of a non-durable topic
// subscription.
func (b *mailbox) topicLimits(l *queue.Limits) {
	p := b.policy()
	l.MaxWaiting, l.MaxSpared, l.Polled = b.maxWaiting(p), b.maxSpared, b.polled()
	switch p.Eviction {
	case policy.EvictOldestLowest:
		l.Evict = queue.EvictLowest
		l.Rank = func(v any) int { return int(v.(*message.Message).Priority) }
	case policy.EvictUniqueProperty:
		l.Evict = queue.EvictUnique
		l.Key = func(v any) any {
			value, _ := v.(*message.Message).Property(p.EvictionProperty)
			switch value.(type) {
			case []byte, []any, []message.Property:
				return nil
			}
			return value
		}
	}
}

// open returns the machine, and creates it from the store's state if necessary. The shard calls it.
func (b *mailbox) open() *queue.Machine {
	if b.machine == nil {
		var info store.QueueInfo
		if b.id != 0 {
			info, _ = b.shard.master.cfg.Store.Queue(b.id)
		}
		b.lowWindow = b.shard.lowWindow
		b.machine = queue.New(b.limits(), b.tail, info.Depth > 0)
		b.machine.RequireMarks()
		b.machine.Pause(info.Paused)
		b.shard.boxes[b] = struct{}{}
	}
	return b.machine
}

// end releases a mailbox that has left the registry. Its non-persistent messages exit with the
// given reason.
func (b *mailbox) end(reason ledger.Reason) {
	b.removed.Store(true)
	b.shard.inbox.post(event{kind: evFunc, call: func() {
		b.shard.forget(b, reason)
		b.shard.master.retained.selectors.queueDeleted(b.id)
		b.shard.master.retained.state.clearIf(b.id, func(key string) bool { return !isSelectorKey(key) })
		if b.dest.Kind == message.Queue {
			for _, l := range b.consumers() {
				l.queueDeleted()
			}
		}
	}})
}

func (b *mailbox) pos(e *queue.Entry) store.Pos {
	return store.Pos{Lane: store.Lane(e.Lane), Seq: store.Seq(e.Seq)}
}

// topPriority is the highest message priority [JMS 1.1 §3.4.10].
const topPriority = 9

// lane returns the lane of a message. With a prioritized policy, each priority has a lane, and the
// highest priority has lane 0. Otherwise all messages share the base lane.
func (b *mailbox) lane(m *message.Message) uint8 {
	if !b.prioritized {
		return b.baseLane()
	}
	return topPriority - min(m.Priority, topPriority)
}

// unknownLane marks a base lane that has not been read from the store yet.
const unknownLane = -1

// baseLane returns the lane for all new messages of a mailbox without priorities. The lane is
// constant during a term as master. It is 0, unless messages are pending from a time when the
// mailbox had priorities. Then it is the last non-empty lane, so that new messages do not overtake
// the pending ones.
//
// The first call may read from the store, and a shard must not wait for the disk. Goroutines that
// may block therefore call baseLane before a shard does.
func (b *mailbox) baseLane() uint8 {
	if n := b.base.Load(); n != unknownLane {
		return uint8(n)
	}
	last := store.Lane(0)
	for head, err := range b.walk().laneHeads(1) {
		if err != nil {
			b.shard.master.logFailure(err, "Cannot read the priority order of pending messages", "destination", b.dest.String())
			last = topPriority // any lane may have messages
			break
		}
		last = head.Lane
	}
	b.base.CompareAndSwap(unknownLane, int32(last))
	return uint8(b.base.Load())
}

// keepLane raises the base lane for a message of an earlier master that is not pending in the store,
// because it was handed over or prepared. It must be called before the mailbox receives a new message.
func (b *mailbox) keepLane(lane uint8) {
	if !b.prioritized {
		b.base.Store(int32(max(b.baseLane(), lane)))
	}
}

// hasPriorityLanes reports whether the queue order can differ from the order of arrival.
func (b *mailbox) hasPriorityLanes() bool { return b.prioritized || b.base.Load() != 0 }

// entryAt creates the entry for a message at a known place.
func (b *mailbox) entryAt(p queue.Place, m *message.Message) *queue.Entry {
	e := new(queue.Entry)
	b.initEntry(e, p, m)
	return e
}

// initEntry overwrites e with the entry for a message at a known place.
func (b *mailbox) initEntry(e *queue.Entry, p queue.Place, m *message.Message) {
	*e = queue.Entry{Place: p, Size: m.Size(), Expires: m.Expiration, Value: m}
	if m.Wire != nil && m.Wire.Resent {
		e.Redelivered, e.Inherited = true, true
	}
	if !b.dest.Kind.IsTopic() {
		e.Group, e.GroupSeq = broker.GroupKey(m.GroupID), m.GroupSeq
	}
}

// A message group has no end unless its producer closes it, so idle groups must eventually lose their
// consumers. When all groups together exceed a share of the memory for objects, a queue keeps only
// usualGroups, which is ActiveMQ's default. Above a larger share, the queues divide that share equally,
// but each keeps fewestGroups.
const (
	usualGroups         = 1024
	usualGroupsDivisor  = 16
	fewestGroups        = 16
	fewestGroupsDivisor = 4
)

// limitGroups evicts the idle groups that exceed the limits. The shard calls it.
func (b *mailbox) limitGroups() {
	m, rs := b.machine, &b.shard.master.registry.resources
	if m.GroupBytes() == 0 {
		return
	}
	b.countGroups(m.GroupBytes())
	m.EvictGroups(int(rs.groupBytes.Load()-rs.objects.capacity()/usualGroupsDivisor), usualGroups)
	b.countGroups(m.GroupBytes())
	m.EvictGroups(b.excessGroupBytes(), fewestGroups)
}

// excessGroupBytes is positive if all groups exceed the larger share, and those of the mailbox exceed
// their equal part of it. The shard calls it.
func (b *mailbox) excessGroupBytes() int {
	rs := &b.shard.master.registry.resources
	share := rs.objects.capacity() / fewestGroupsDivisor
	return int(min(rs.groupBytes.Load()-share, int64(b.groupBytes)-share/max(rs.groupQueues.Load(), 1)))
}

// countGroups sets the mailbox's part of resources.groupBytes. The shard calls it.
func (b *mailbox) countGroups(bytes int) {
	if bytes != b.groupBytes {
		rs := &b.shard.master.registry.resources
		rs.groupBytes.Add(int64(bytes - b.groupBytes))
		rs.objects.add(int64(bytes - b.groupBytes))
		rs.groupQueues.Add(int64(min(bytes, 1) - min(b.groupBytes, 1)))
		b.groupBytes = bytes
	}
}

// GroupStats describes a message group of a queue.
type GroupStats struct {
	Name        string
	Owner       *subscription // nil if the group has no owner
	Outstanding int           // messages that the owner holds, including those whose acknowledgement is not logged yet
	Waiting     int           // messages in memory that wait for the owner's credit or for a new owner
}

// Groups returns the message groups of a queue that have a consumer or wait for one, sorted by
// name.
func (b *Broker) Groups(ctx context.Context, name string) ([]GroupStats, error) {
	return inspect(ctx, b, "list groups", name, func(m *queue.Machine) []GroupStats {
		var out []GroupStats
		for _, g := range m.Groups() {
			s := GroupStats{Name: g.Name, Outstanding: g.Outstanding, Waiting: g.Waiting}
			if l, ok := g.Owner.(*source); ok {
				s.Owner = l.sub
			}
			out = append(out, s)
		}
		return out
	})
}

// DropGroup removes the assignment of a message group to its consumer. After the outstanding
// messages are settled, the group may go to another consumer. An empty group name selects all
// groups. DropGroup returns the number of groups that had a consumer.
func (b *Broker) DropGroup(ctx context.Context, name, group string) (int, error) {
	return inspect(ctx, b, "drop groups", name, func(m *queue.Machine) int {
		if group == "" {
			return m.DropGroups()
		}
		if m.DropGroup(broker.GroupKey(group)) {
			return 1
		}
		return 0
	})
}

// inspect calls fn with the machine of a queue, on the queue's shard, and returns the result. It
// returns the zero value if the queue has no machine.
func inspect[T any](ctx context.Context, b *Broker, op, name string, fn func(*queue.Machine) T) (T, error) {
	var zero T
	ms, box, err := b.lookupQueue(op, name)
	if err != nil {
		return zero, err
	}
	found := make(chan T, 1)
	box.shard.inbox.post(event{kind: evFunc, box: box, call: func() {
		if box.machine == nil {
			found <- zero
			return
		}
		found <- fn(box.machine)
	}})
	select {
	case v := <-found:
		return v, nil
	case <-ctx.Done():
		return zero, &broker.Error{Kind: broker.KindUnknown, Op: op, Err: ctx.Err()}
	case <-ms.ctx.Done():
		return zero, &broker.Error{Kind: broker.KindNotMaster, Op: op, Detail: "the broker is stopping"}
	}
}

// sharedBody reads a stored body. Concurrent readers of a large one share one read and its memory.
func (b *mailbox) sharedBody(ctx context.Context, st *store.Stored) ([]byte, error) {
	const copies = 2 // the store's record and the body
	cfg := b.shard.master.cfg
	if st.BodySize <= budget.Free {
		return cfg.Store.Body(b.id, st)
	}
	memory := cfg.Limits.Budget.Hold(budget.Load, ctx.Done())
	defer memory.Release()
	shared, err := memory.Share(fmt.Sprint(cfg.MasterID, b.id, st.Pos.Lane, st.Pos.Seq), nil, func() (any, error) {
		if err := memory.Resize(copies * st.BodySize); err != nil {
			return nil, err
		}
		body, err := cfg.Store.Body(b.id, st)
		return cfg.Limits.Budget.Intern(body), err
	})
	body, _ := shared.([]byte)
	return body, err
}
