package master

import (
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/storage/store"
)

// A registry indexes the destinations by name.
type registry struct {
	master   *master
	declared chan struct{} // closed when the configured destinations exist; nil if none are configured

	uncreated sync.Map // the configured destinations whose creation failed, as keys; a reload retries them

	stored    storedTopics
	resources resources
	creators  sync.Once // see countCreators

	seed maphash.Seed

	// generation counts the changes of the queues, durable subscriptions, topics and rules; see invalidateRoutes.
	generation atomic.Uint64
	epoch      atomic.Pointer[routeEpoch]

	mu              sync.RWMutex
	queues          map[string]*mailbox
	topics          map[string]*topic
	temps           map[message.Destination]any // *mailbox or *topic
	subs            map[subscriber]*mailbox
	clients         map[string][]*mailbox    // the mailboxes of subs, by client id
	durables        wildcard.Index[*mailbox] // the mailboxes of subs, by their matchedTopics
	namedByDurables map[string]int           // for each topic, the durable subscriptions to only that name
	countsDurables  atomic.Bool              // topic.durableCount has been called
	backfilling     []*mailbox               // the mailboxes of subs with a running backfill
	quotas          map[*policy.Entry]*quota
	watchers        watchers
	pinned          map[*subscription]struct{} // see pinNames
	queueNames      wildcard.Index[*mailbox]
	unconverted     wildcard.Index[*mailbox] // the queues with a path separator in their names
	topicNames      wildcard.Index[*topic]
	eviction        topicEviction
	creating        map[string]chan struct{}      // queues that are being created; the channel is closed when the attempt ends
	collecting      map[string]*mailbox           // queues that collectQueue has taken out of queues, and may restore
	resent          map[string][]*message.Message // non-persistent messages that wait for such a queue; see resend
	routes          routeCache

	listed        listed
	topicsCreated atomic.Uint64 // numbers the topics
}

// A subscriber identifies a durable subscription.
type subscriber struct{ client, name string }

// load creates a mailbox for each queue and durable subscription in the store.
func (reg *registry) load() {
	ms := reg.master
	reg.seed = maphash.MakeSeed()
	reg.stored = storedTopics{master: ms, restored: make(chan struct{})}
	reg.epoch.Store(new(routeEpoch))
	if len(ms.cfg.Destinations) > 0 {
		reg.declared = make(chan struct{})
	}
	reg.queues, reg.topics = map[string]*mailbox{}, map[string]*topic{}
	stored := ms.cfg.Store.Queues()
	durables := 0
	for i := range stored {
		if stored[i].Subscription != nil {
			durables++
		}
	}
	reg.temps, reg.subs, reg.clients = map[message.Destination]any{}, make(map[subscriber]*mailbox, durables), make(map[string][]*mailbox, durables)
	reg.namedByDurables = map[string]int{}
	reg.pinned = map[*subscription]struct{}{}
	reg.resources.init(ms.cfg.Limits.Quotas, &ms.memory)
	reg.quotas = quotasOf(&ms.rules().Policies)
	reg.creating = map[string]chan struct{}{}
	reg.mu.Lock()
	defer reg.mu.Unlock()
	defer reg.durables.Load()() // no client is served until load returns, so its time adds to each failover
	defer reg.queueNames.Load()()
	defer reg.topicNames.Load()()
	defer reg.listed.durables.load(&ms.wg)()
	defer reg.listed.queues.load(&ms.wg)()
	defer reg.listed.topics.load(&ms.wg)()
	ms.retained.readStored()
	for _, q := range stored {
		switch q.Kind {
		case store.KindQueue:
			if _, retained := binnedTopic(&q); retained || q.Name == removedJobs { // left by a failover; see findForJobs
				continue
			}
			b := reg.newMailbox(message.Destination{Kind: message.Queue, Name: q.Name}, q.ID, nil)
			b.recoverFrom(q)
			b.charge = reg.resources.force(destinationCharge("", b.dest))
			reg.indexQueue(b)
		case store.KindSubscription:
			if !isRetainedQueue(&q) && !isHandoverQueue(&q) {
				b := reg.addDurable(q.ID, q.Name, q.Subscription, charge{})
				b.recoverFrom(q)
				reg.listed.durables.add(Found{q: b})
			}
		}
	}
	for _, b := range reg.queues {
		b.inheritStall(reg.queues)
	}
	for _, b := range reg.subs {
		b.inheritStall(reg.queues)
	}
}

// internalQueue returns the queue of one of the master's own subscriptions, if the store has it.
func (ms *master) internalQueue(sub store.Subscription) (store.QueueInfo, bool) {
	q, _ := ms.cfg.Store.Lookup(store.KindSubscription, subscriptionName(subscriber{sub.Client, sub.Name}))
	return q, q.Subscription != nil && *q.Subscription == sub
}

func (reg *registry) shardOf(name string) *shard {
	return reg.master.shards[maphash.String(reg.seed, name)%uint64(len(reg.master.shards))]
}

func (reg *registry) newMailbox(d message.Destination, id store.QueueID, sub *store.Subscription) *mailbox {
	ms := reg.master
	b := &mailbox{id: id, name: d.Name, dest: d, durable: sub, shard: reg.shardOf(d.Name)}
	b.withPolicy(ms, d).label = ms.trace.place(d, sub)
	b.lastUse.begin(ms.now())
	return b
}

// recoverFrom initializes the mailbox from the state that earlier masters left in the store.
func (b *mailbox) recoverFrom(q store.QueueInfo) {
	b.tail = uint64(q.Last)
	b.countRecovered(q.Depth)
	b.startExcess = volume{int64(q.Depth), int64(q.Bytes)}.over(b.policy())
	if q.Depth > 0 && !b.prioritized {
		b.base.Store(unknownLane)
	}
}

// addDurable creates the mailbox of a durable subscription. The lock is held. taken is zero if the
// subscription has not been counted yet. The caller completes the mailbox, and then adds it to listed.
func (reg *registry) addDurable(id store.QueueID, name string, sub *store.Subscription, taken charge) *mailbox {
	ms := reg.master
	b := reg.newMailbox(message.Topics(sub.Topic), id, sub)
	b.name, b.shard = name, reg.shardOf(name)
	if b.ofBridge() { // on another shard, the replacement of a subscription could overtake its last messages
		b.shard = reg.shardOf(sub.Client)
	}
	sel, err := parseSelector("load subscription", sub.Selector)
	if err != nil { // the selector was validated when the subscription was created
		ms.cfg.Logger.Error("A durable subscription receives no messages: its selector cannot be parsed", "client", sub.Client, "subscription", sub.Name, "err", err)
		sel = matchNone
	}
	b.selector = sel
	if b.charge = taken; taken.weight == 0 {
		b.charge = reg.resources.force(durableCharge("", sub, sel))
	}
	reg.subs[subscriber{sub.Client, sub.Name}] = b
	if !b.ofBridge() { // a bridge's consumer announces the demand, with its path
		ms.advisor.enqueueVirtual(&Event{Kind: DestinationAdded, Destination: b.dest, Durable: sub})
	}
	reg.clients[sub.Client] = append(reg.clients[sub.Client], b)
	b.wildcard = wildcard.IsPattern(sub.Topic) || b.dest.Composite()
	if topics := ms.separators.withAlias(sub.Topic); topics != sub.Topic {
		b.aliased = topics
	}
	reg.countDurable(b, 1)
	reg.durables.AddList(b.matchedTopics(), uint64(id), b)
	if !b.wildcard {
		reg.namedByDurables[sub.Topic]++
		reg.warnIfUnconverted(b)
		t := reg.topics[b.dest.Name]
		if t == nil {
			if taken.weight > 0 { // a client has just subscribed
				reg.limitUnusedTopics(b.dest)
			}
			t = reg.addTopic(b.dest, reg.resources.force(destinationCharge("", b.dest)))
		}
		b.topicLedger = &t.ledger
	}
	reg.invalidateRoutesTo(b)
	return b
}

// removeDurable removes the mailbox of a durable subscription from the registry. The lock is held.
func (reg *registry) removeDurable(b *mailbox) {
	key := subscriber{b.durable.Client, b.durable.Name}
	if reg.subs[key] == b {
		delete(reg.subs, key)
	}
	reg.listed.durables.remove(Found{q: b})
	own := reg.clients[key.client]
	if i := slices.Index(own, b); i >= 0 {
		own = slices.Delete(own, i, i+1)
	}
	if reg.clients[key.client] = own; len(own) == 0 {
		delete(reg.clients, key.client)
	}
	b.removed.Store(true)
	reg.resources.release(&b.charge)
	reg.countDurable(b, -1)
	reg.durables.DeleteList(b.matchedTopics(), uint64(b.id))
	if topic := b.durable.Topic; !b.wildcard {
		if reg.namedByDurables[topic]--; reg.namedByDurables[topic] == 0 {
			delete(reg.namedByDurables, topic)
		}
	}
	reg.invalidateRoutesTo(b)
}

// durablesOf returns the durable subscriptions that match a topic, by name or by wildcard, the oldest first.
func (reg *registry) durablesOf(topic string) []*mailbox {
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	return reg.withoutBackfilling(reg.durablesLocked(topic))
}

// durablesLocked is like durablesOf, but includes those with a running backfill. The lock is held.
func (reg *registry) durablesLocked(topic string) []*mailbox {
	return slices.DeleteFunc(reg.durables.Overlapping(topic), func(b *mailbox) bool { return !b.subscribesTo(topic) })
}

// subscribesTo reports whether a durable subscription matches a topic. The subscription may have a
// name, a pattern, or a comma-separated list of these.
func (b *mailbox) subscribesTo(topic string) bool {
	return reaches(b.matchedTopics(), topic)
}

// subscribedNames returns the names and patterns of a durable subscription.
func (b *mailbox) subscribedNames() []message.Destination {
	all, _ := b.dest.Split() // Subscribe has checked the list
	return all
}

// subscribesToAny is subscribesTo for a list of topics. A wildcard must not match across a comma.
func (b *mailbox) subscribesToAny(topics message.Destination) bool {
	all, _ := topics.Split() // a malformed list has no parts
	return slices.ContainsFunc(all, func(one message.Destination) bool { return b.subscribesTo(one.Name) })
}

// has reports whether a queue or topic exists.
func (reg *registry) has(to message.Destination) bool {
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	if to.Kind == message.Topic {
		return reg.topics[to.Name] != nil
	}
	return reg.queues[to.Name] != nil
}

// addQueue registers a queue and attaches the wildcard subscriptions that match it. The lock is
// held.
func (reg *registry) addQueue(b *mailbox) {
	reg.postResent(b)
	reg.indexQueue(b)
	reg.invalidateRoutesTo(b)
	for _, s := range reg.watchers.Overlapping(b.dest.Name) { // by age, because the oldest exclusive consumer is served
		s.queueCreated(b)
	}
}

func (reg *registry) indexQueue(b *mailbox) {
	name := b.dest.Name
	reg.queues[name] = b
	reg.listed.queues.add(Found{q: b})
	reg.queueNames.Add(name, 0, b)
	if reg.master.separators.unconverted(name) {
		reg.unconverted.Add(name, 0, b)
	}
	reg.count(b.dest, 1)
}

// attachedAtOnce limits the queues that a subscription attaches to while it holds the registry's
// lock. A wildcard may match 100,000 queues.
const attachedAtOnce = 500

// attach attaches a subscription to those of the queues that still exist.
func (reg *registry) attach(s *subscription, boxes []*mailbox) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	for _, box := range boxes {
		if reg.queues[box.dest.Name] == box {
			s.attach(s.newSource(box))
		}
	}
}

// dropQueue removes a queue from the registry. The lock is held.
func (reg *registry) dropQueue(b *mailbox) {
	delete(reg.queues, b.dest.Name)
	reg.listed.queues.remove(Found{q: b})
	reg.queueNames.Delete(b.dest.Name, 0)
	reg.unconverted.Delete(b.dest.Name, 0)
	reg.count(b.dest, -1)
	reg.invalidateRoutesTo(b)
}
