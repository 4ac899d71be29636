package broker

import (
	"math"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/broker/queue"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/selector"
	"github.com/quorate/quorate/store"
)

// A mailbox is what one queue machine serves: a queue, a durable subscription,
// a temporary queue, or what one live subscription to a topic has not got yet.
type mailbox struct {
	id       store.QueueID // 0: nothing of it is in the store
	name     string        // of the queue, or a unique one
	dest     message.Destination
	durable  *store.Subscription // of a durable subscription
	wildcard bool                // of a durable subscription to all topics that match its name
	owner    *Conn               // of a temporary queue
	policy   *Policy
	shard    *shard
	stats    counters
	ledger   ledger
	label    *traceLabel               // nil: its messages are not traced
	removed  atomic.Bool               // it has ended: nothing is sent to it any more
	deleted  atomic.Bool               // its shard knows so
	active   atomic.Bool               // a durable subscription has its consumer
	shared   sharedConsumers           // or several
	selector *selector.Selector        // of a durable subscription
	sources  atomic.Pointer[[]*source] // who consumes
	gate     gate                      // who waits for room
	lastUse  lastUse
	base     atomic.Int32                  // see baseLane
	dlqCache atomic.Pointer[bool]          // see grave
	retained *retainedStore                // what comes here is kept there, and delivered to nobody
	deletion atomic.Pointer[chan struct{}] // of a queue that is being deleted: closed when that has ended

	charge        charge
	sourcesMu     sync.Mutex   // held while links is replaced
	closedSources atomic.Int32 // links that have left and are still in the list

	backfilled chan struct{} // closed when the backfill has ended; nil if there was none

	topicLedger *ledger // of the topic, for a subscription to exactly one topic; otherwise nil

	// What follows is the shard's own.
	machine         *queue.Machine
	tail            uint64 // last Seq that arrived, as events tell it: the store may be ahead
	dirty           bool
	lowMemory       bool
	bytes           int // of the machine, as last counted in the shard's sum
	browsers        []*browser
	spill           spillKey // 0: nothing was spilled
	offloaded       spillKey // the list of delivered non-persistent messages; see shard.offload
	alarm           int64    // when it is to be looked at though nothing happens
	alarmAt         int      // its place among the alarms, from 1; 0: none
	expiry          int64    // when what has expired is looked for
	pulls           []pullWaiter
	held            heldMessages
	remoteOnlySince int64     // since when nobody consumes but other brokers, see replay; 0: somebody does
	pendingMoves    int       // messages that are dead and not yet gone
	deferred        []request // pages to be read when fewer are dying

	noLocalChanged atomic.Bool            // see Subscription.SetNoLocal
	omitsClient    atomic.Pointer[string] // likewise, for a queue
}

func (b *mailbox) limits() queue.Limits {
	p := b.policy
	l := queue.Limits{
		Messages: p.WindowMessages, Bytes: p.WindowBytes, Pending: p.pendingBytes(),
		MaxRedeliveries: p.MaxRedeliveries,
		RedeliveryDelay: p.RedeliveryDelay.Milliseconds(), NextRedeliveryDelay: p.NextRedeliveryDelay.Milliseconds(),
		RedeliveryBackOff:  p.RedeliveryBackOff,
		MaxRedeliveryDelay: p.MaxRedeliveryDelay.Milliseconds(), StrictOrder: p.StrictOrder,
		MaxWaiting: -1,
	}
	if p.ExpirePeriod > 0 {
		l.ExpirePage = p.ExpirePage
	}
	if b.isTopicSubscriber() {
		b.topicLimits(&l)
	} else {
		l.ConsumersBeforeDispatch, l.TimeBeforeDispatch = p.ConsumersBeforeDispatch, p.TimeBeforeDispatch.Milliseconds()
	}
	if b.lowMemory {
		l.Messages, l.Bytes, l.Pending = min(l.Messages, 64), min(l.Bytes, 64<<10), min(l.Pending, 64<<10)
		l.OnDemand = b.shard.r.cfg.Spill != nil
	}
	if b.shard.r.cfg.Spill == nil {
		l.Pending = math.MaxInt
	}
	if b.isDLQ() {
		l.MaxRedeliveries = -1 // a dead letter has nowhere to go
	}
	return l
}

// topicLimits says what a live subscription to a topic may have waiting.
func (b *mailbox) topicLimits(l *queue.Limits) {
	p := b.policy
	l.MaxWaiting = p.PendingLimit
	if sources := b.sources.Load(); sources != nil && len(*sources) > 0 {
		spec := &(*sources)[0].sub.spec
		if p.PendingRate > 0 {
			prefetch := spec.Prefetch
			if prefetch == 0 {
				prefetch = p.TopicPrefetch // it begins later
			}
			l.MaxWaiting = int(p.PendingRate * float64(prefetch))
		}
		if spec.MaxWaiting > 0 && l.MaxWaiting >= 0 {
			l.MaxWaiting = min(l.MaxWaiting, spec.MaxWaiting)
		}
	}
	switch p.Eviction {
	case EvictOldestLowest:
		l.Evict = queue.EvictLowest
		l.Rank = func(v any) int { return int(v.(*message.Message).Priority) }
	case EvictUniqueProperty:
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

// open gives the machine, made from the store if there is none. Called by the shard.
func (b *mailbox) open() *queue.Machine {
	if b.machine == nil {
		var info store.QueueInfo
		if b.id != 0 {
			info, _ = b.shard.r.cfg.Store.Queue(b.id)
		}
		b.lowMemory = b.shard.lowMemory
		b.machine = queue.New(b.limits(), b.tail, info.Depth > 0)
		b.machine.Pause(info.Paused)
		b.shard.boxes[b] = struct{}{}
	}
	return b.machine
}

// end releases a mailbox that has left the directory. Its non-persistent messages leave for the reason.
func (b *mailbox) end(reason Reason) {
	b.removed.Store(true)
	b.shard.inbox.post(event{kind: evFunc, call: func() {
		b.shard.forget(b, reason)
		b.shard.r.retained.selectors.queueDeleted(b.id)
		b.shard.r.retained.state.clear(b.id, "")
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
