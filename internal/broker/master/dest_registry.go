package master

import (
	"cmp"
	"context"
	"hash/maphash"
	"iter"
	"slices"
	"sort"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/storage/store"
)

// A registry indexes the destinations by name.
type registry struct {
	master   *master
	declared chan struct{} // closed when the configured destinations exist; nil if none are configured

	stored    storedTopics
	resources resources
	creators  sync.Once // see countCreators

	seed maphash.Seed

	// generation is incremented when a change of the queues, durable subscriptions or topics
	// invalidates the cached routes.
	generation atomic.Uint64
	epoch      atomic.Pointer[routeEpoch]

	mu               sync.RWMutex
	queues           map[string]*mailbox
	topics           map[string]*topic
	temps            map[message.Destination]any // *mailbox or *topic
	subs             map[subscriber]*mailbox
	clients          map[string][]*mailbox   // the mailboxes of subs, by client id
	durables         map[string]*durableList // by topic
	countsDurables   atomic.Bool             // topic.durableCount has been called
	patterns         map[string]*durableList // durable subscriptions with wildcards, by the literal prefix of the pattern; see wildcard.Prefix
	backfilling      []*mailbox              // the mailboxes of subs with a running backfill
	quotas           []quota
	watchers         watchers
	pinned           map[*subscription]struct{} // see pinNames
	queueNames       nameIndex
	topicNames       nameIndex
	eviction         topicEviction
	creating         map[string]chan struct{}      // queues that are being created; the channel is closed when the attempt ends
	collecting       map[string]*mailbox           // queues that collectQueue has taken out of queues, and may restore
	resent           map[string][]*message.Message // non-persistent messages that wait for such a queue; see resend
	routes           map[message.Destination]*route
	routesGeneration uint64 // generation of the cached routes
	routesWeight     int    // total weight of the cached routes

	listing       atomic.Pointer[listing] // cached result of the last listing
	topicsCreated atomic.Uint64           // counts the topics created, because creating a topic does not increment generation
}

// A subscriber identifies a durable subscription.
type subscriber struct{ client, name string }

// load creates a mailbox for each queue and durable subscription in the store.
func (d *registry) load(ms *master) {
	d.master = ms
	d.seed = maphash.MakeSeed()
	d.stored = storedTopics{master: ms, restored: make(chan struct{})}
	d.epoch.Store(new(routeEpoch))
	if len(ms.cfg.Destinations) > 0 {
		d.declared = make(chan struct{})
	}
	d.queues, d.topics = map[string]*mailbox{}, map[string]*topic{}
	d.temps, d.subs, d.clients = map[message.Destination]any{}, map[subscriber]*mailbox{}, map[string][]*mailbox{}
	d.durables, d.patterns, d.watchers = map[string]*durableList{}, map[string]*durableList{}, watchers{}
	d.pinned = map[*subscription]struct{}{}
	d.resources.init(ms.cfg.Limits.Quotas)
	d.quotas = quotasOf(&ms.rules().Policies)
	d.creating, d.routes = map[string]chan struct{}{}, map[message.Destination]*route{}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, q := range ms.cfg.Store.Queues() {
		switch q.Kind {
		case store.KindQueue:
			if q.Name == removedJobs { // left by a failover; see findForJobs
				continue
			}
			b := ms.mailbox(message.Destination{Kind: message.Queue, Name: q.Name}, q.ID, nil)
			b.recoverFrom(q)
			b.charge = d.resources.force(destinationCharge("", b.dest))
			d.queues[q.Name] = b
			d.queueNames.add(q.Name)
			d.count(b.dest, 1)
		case store.KindSubscription:
			if q.Subscription != nil && *q.Subscription == retainedSubscription {
				ms.retained.attach(q.ID)
				continue
			}
			if !isHandoverQueue(&q) {
				ms.addDurable(q.ID, q.Name, q.Subscription, charge{}).recoverFrom(q)
			}
		}
	}
	for _, b := range d.queues {
		b.inheritStall(d.queues)
	}
	for _, b := range d.subs {
		b.inheritStall(d.queues)
	}
}

func (ms *master) shardOf(name string) *shard {
	return ms.shards[maphash.String(ms.registry.seed, name)%uint64(len(ms.shards))]
}

func (ms *master) mailbox(d message.Destination, id store.QueueID, sub *store.Subscription) *mailbox {
	b := &mailbox{id: id, name: d.Name, dest: d, durable: sub, shard: ms.shardOf(d.Name)}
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
// subscription has not been counted yet.
func (ms *master) addDurable(id store.QueueID, name string, sub *store.Subscription, taken charge) *mailbox {
	b := ms.mailbox(message.Topics(sub.Topic), id, sub)
	b.name, b.shard = name, ms.shardOf(name)
	sel, err := parseSelector("load subscription", sub.Selector)
	if err != nil { // the selector was validated when the subscription was created
		ms.cfg.Logger.Error("A durable subscription receives no messages: its selector cannot be parsed", "client", sub.Client, "subscription", sub.Name, "err", err)
		sel = matchNone
	}
	b.selector = sel
	reg := &ms.registry
	if b.charge = taken; taken.weight == 0 {
		b.charge = reg.resources.force(durableCharge("", sub, sel))
	}
	reg.subs[subscriber{sub.Client, sub.Name}] = b
	if !b.ofBridge() { // a bridge's consumer announces the demand, with its path
		ms.advisor.enqueueVirtual(&Event{Kind: DestinationAdded, Destination: b.dest, Durable: sub})
	}
	reg.clients[sub.Client] = append(reg.clients[sub.Client], b)
	b.wildcard = wildcard.IsPattern(sub.Topic) || b.dest.Composite()
	if topics := ms.withAlias(sub.Topic); topics != sub.Topic {
		b.aliased = topics
	}
	reg.countDurable(b, 1)
	all, key := reg.durableListOf(b)
	if all[key] == nil {
		all[key] = &durableList{}
	}
	if all[key].add(b); !b.wildcard {
		ms.warnIfUnconverted(b)
		t := reg.topics[b.dest.Name]
		if t == nil {
			if taken.weight > 0 { // a client has just subscribed
				ms.registry.limitUnusedTopics(b.dest)
			}
			t = ms.registry.addTopic(b.dest, reg.resources.force(destinationCharge("", b.dest)))
		}
		b.topicLedger = &t.ledger
	}
	reg.generation.Add(1)
	return b
}

// removeDurable removes the mailbox of a durable subscription from the registry. The lock is held.
func (ms *master) removeDurable(b *mailbox) {
	reg := &ms.registry
	key := subscriber{b.durable.Client, b.durable.Name}
	if reg.subs[key] == b {
		delete(reg.subs, key)
	}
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
	all, at := reg.durableListOf(b)
	if list := all[at]; list != nil {
		if list.remove(); list.empty() {
			delete(all, at)
		}
	}
	reg.generation.Add(1)
}

// durableListOf returns the map and the key under which a durable subscription is listed. The lock
// is held.
func (d *registry) durableListOf(b *mailbox) (all map[string]*durableList, key string) {
	switch {
	case !b.wildcard:
		return d.durables, b.durable.Topic
	case b.dest.Composite(), b.aliased != "":
		return d.patterns, ""
	}
	return d.patterns, wildcard.Prefix(b.durable.Topic)
}

// durablesOf returns the durable subscriptions that match a topic, by name or by wildcard.
func (d *registry) durablesOf(topic string) []*mailbox {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.withoutBackfilling(d.durablesLocked(topic))
}

// durablesLocked is like durablesOf, but includes those with a running backfill. The lock is held.
func (d *registry) durablesLocked(topic string) []*mailbox {
	if hasWildcard(topic) {
		return d.overlappingDurables(topic)
	}
	var all []*mailbox
	if l := d.durables[topic]; l != nil && l.removed == 0 {
		all = slices.Clip(l.boxes)
	} else if l != nil {
		all = l.present(nil, nil)
	}
	follows := func(b *mailbox) bool { return b.subscribesTo(topic) }
	for i := 0; i <= len(topic); i++ { // try each literal prefix that a matching pattern can have
		if i > 0 && i < len(topic) && topic[i] != '.' {
			continue
		}
		if l := d.patterns[topic[:i]]; l != nil {
			all = l.present(all, follows)
		}
	}
	return all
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
func (d *registry) has(to message.Destination) bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if to.Kind == message.Topic {
		return d.topics[to.Name] != nil
	}
	return d.queues[to.Name] != nil
}

// queue returns the mailbox of a queue, and creates the queue on first use. It may block until the
// creation is logged.
func (ms *master) queue(ctx context.Context, op string, d message.Destination) (*mailbox, error) {
	return ms.queueFor(ctx, op, d, creator{})
}

// queueFor is like queue. If the queue must be created, the limits of its creator apply.
func (ms *master) queueFor(ctx context.Context, op string, d message.Destination, by creator) (*mailbox, error) {
	reg := &ms.registry
	for {
		reg.mu.RLock()
		b := reg.queues[d.Name]
		if d.Kind == message.TempQueue {
			b, _ = reg.temps[d].(*mailbox)
		}
		reg.mu.RUnlock()
		if b != nil {
			b.baseLane()
			return b, nil
		}
		if d.Kind == message.TempQueue {
			return nil, broker.Errorf(broker.KindInvalidDestination, op, "%s does not exist", d)
		}
		wait, owned := reg.beginCreate(d.Name)
		if !owned {
			select {
			case <-wait:
				continue
			case <-ctx.Done():
				return nil, &broker.Error{Kind: broker.KindNotMaster, Op: op, Err: ctx.Err()}
			}
		}
		if by.limited {
			return ms.createQueueDetached(ctx, op, d, by)
		}
		return ms.createQueue(ctx, op, d, by)
	}
}

// createQueueDetached creates a queue on a separate goroutine, so that the creation finishes even
// if the client disconnects. Once proposed, the queue is created in the store in any case, so the
// registry must list and count it.
func (ms *master) createQueueDetached(ctx context.Context, op string, d message.Destination, by creator) (*mailbox, error) {
	var box *mailbox
	done := make(chan error, 1)
	ms.conns.Lock() // stop sets closed before it waits for the goroutines
	stopped := ms.conns.closed
	if !stopped {
		ms.wg.Go(func() {
			var err error
			box, err = ms.createQueue(ms.ctx, op, d, by)
			done <- err
		})
	}
	ms.conns.Unlock()
	if stopped {
		return ms.createQueue(ctx, op, d, by)
	}
	select {
	case err := <-done:
		return box, err
	case <-ctx.Done():
		return nil, &broker.Error{Kind: broker.KindNotMaster, Op: op, Err: ctx.Err()}
	}
}

// beginCreate reports whether the caller must create the queue and then call endCreate. Otherwise
// another goroutine is creating the queue, and the channel is closed when that attempt ends.
func (d *registry) beginCreate(name string) (<-chan struct{}, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if wait := d.creating[name]; wait != nil {
		return wait, false
	}
	d.creating[name] = make(chan struct{})
	return nil, true
}

func (d *registry) endCreate(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	close(d.creating[name])
	delete(d.creating, name)
}

func (ms *master) createQueue(ctx context.Context, op string, d message.Destination, by creator) (*mailbox, error) {
	defer ms.registry.endCreate(d.Name)
	if err := ms.sessions.checkQueue(op, d, by); err != nil {
		return nil, err
	}
	b, taken, err := ms.admitQueue(op, d, by)
	if b != nil || err != nil {
		return b, err
	}
	var batch store.Batch
	batch.CreateQueue(store.KindQueue, d.Name, nil)
	out, err := ms.proposeAndWait(ctx, op, &batch, nil)
	if err != nil {
		ms.registry.resources.release(&taken)
		return nil, err
	}
	return ms.createdQueue(d, out.Queue, taken), nil
}

// admitQueue checks the limits for a new queue, and counts it. It returns the mailbox if the queue was
// created since the caller's lookup.
func (ms *master) admitQueue(op string, d message.Destination, by creator) (b *mailbox, taken charge, err error) {
	if by.user != "" {
		ms.countCreators()
	}
	ms.registry.mu.Lock()
	defer ms.registry.mu.Unlock()
	if b = ms.registry.queues[d.Name]; b != nil {
		return b, taken, nil
	}
	if err = ms.mayAdd(op, d); err == nil {
		taken, err = ms.chargeDestination(op, d, by)
	}
	return nil, taken, err
}

// createdQueue registers a queue that the log has created.
func (ms *master) createdQueue(d message.Destination, id store.QueueID, taken charge) *mailbox {
	b, reg := ms.mailbox(d, id, nil), &ms.registry
	b.charge = taken
	ms.recordCreator(b.id, taken.user)
	reg.mu.Lock()
	b.prioritized = b.policy().Prioritized // a reload cannot check a queue that is not registered yet
	reg.addQueue(b)
	reg.mu.Unlock()
	ms.observe(Event{Kind: DestinationAdded, Destination: d})
	ms.router.listMirrors(d)
	ms.warnIfUnconverted(b) // a restore or retry can bring an old name back
	return b
}

// addQueue registers a queue and attaches the wildcard subscriptions that match it. The lock is
// held.
func (d *registry) addQueue(b *mailbox) {
	d.postResent(b)
	d.queues[b.dest.Name] = b
	d.queueNames.add(b.dest.Name)
	d.count(b.dest, 1)
	d.generation.Add(1)
	byAge := func(x, y *subscription) int { return cmp.Compare(x.serial, y.serial) } // the oldest exclusive consumer is served
	for _, s := range slices.SortedFunc(d.watchers.candidates(b.dest.Name), byAge) {
		s.queueCreated(b)
	}
}

// attachedAtOnce limits the queues that a subscription attaches to while it holds the registry's
// lock. A wildcard may match 100,000 queues.
const attachedAtOnce = 500

// attach attaches a subscription to those of the queues that still exist.
func (d *registry) attach(s *subscription, boxes []*mailbox) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, box := range boxes {
		if d.queues[box.dest.Name] == box {
			s.attach(s.newSource(box))
		}
	}
}

// dropQueue removes a queue from the registry. The lock is held.
func (d *registry) dropQueue(b *mailbox) {
	delete(d.queues, b.dest.Name)
	d.queueNames.remove(b.dest.Name)
	d.count(b.dest, -1)
	d.generation.Add(1)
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

// maxNameBlock is the size at which a block of a nameIndex is split.
const maxNameBlock = 256

// A nameIndex is a sorted set of names. A subscription with wildcards uses it to visit only the
// destinations that start with its prefix.
type nameIndex struct {
	blocks [][]string // sorted, and never empty
}

// locate returns the position of the first name that is not less than name. The index must not be empty.
func (x *nameIndex) locate(name string) (block, at int, found bool) {
	block = sort.Search(len(x.blocks)-1, func(i int) bool { return x.blocks[i+1][0] > name })
	at, found = slices.BinarySearch(x.blocks[block], name)
	return block, at, found
}

func (x *nameIndex) add(name string) {
	if len(x.blocks) == 0 {
		x.blocks = [][]string{{name}}
		return
	}
	i, at, found := x.locate(name)
	if found {
		return
	}
	b := slices.Insert(x.blocks[i], at, name)
	if x.blocks[i] = b; len(b) >= maxNameBlock {
		x.blocks = slices.Replace(x.blocks, i, i+1, slices.Clone(b[:len(b)/2]), slices.Clone(b[len(b)/2:]))
	}
}

func (x *nameIndex) remove(name string) {
	if len(x.blocks) == 0 {
		return
	}
	i, at, found := x.locate(name)
	if !found {
		return
	}
	switch b := slices.Delete(x.blocks[i], at, at+1); {
	case len(b) == 0:
		x.blocks = slices.Delete(x.blocks, i, i+1)
	case len(b) < cap(b)/4:
		x.blocks[i] = slices.Clone(b)
	default:
		x.blocks[i] = b
	}
}

// withPrefix returns the names that start with prefix, in order.
func (x *nameIndex) withPrefix(prefix string) iter.Seq[string] {
	return func(yield func(string) bool) {
		if len(x.blocks) == 0 {
			return
		}
		i, at, _ := x.locate(prefix)
		for ; i < len(x.blocks); i, at = i+1, 0 {
			for _, name := range x.blocks[i][at:] {
				if !strings.HasPrefix(name, prefix) || !yield(name) {
					return
				}
			}
		}
	}
}

// matching returns the names that match a pattern, in order.
func (x *nameIndex) matching(pattern string) iter.Seq[string] {
	return func(yield func(string) bool) {
		prefix := wildcard.Prefix(pattern)
		if prefix != "" {
			for name := range x.withPrefix(prefix) { // "a.>" matches "a"
				if name == prefix && wildcard.Match(pattern, name) && !yield(name) {
					return
				}
				break
			}
			prefix += "."
		}
		for name := range x.withPrefix(prefix) {
			if wildcard.Match(pattern, name) && !yield(name) {
				return
			}
		}
	}
}

// overlapping returns the names that a pattern reaches, including names with wildcards of their own.
func (x *nameIndex) overlapping(pattern string) iter.Seq[string] {
	return func(yield func(string) bool) {
		// Such a name begins with the literal elements of the pattern, or has a wildcard in place of one.
		literal, starts := wildcard.Prefix(pattern), []string{""}
		if literal != "" {
			starts = []string{literal + "."}
			if literal == pattern {
				starts[0] += ">"
			}
			for i := range len(literal) {
				if (i == 0 || literal[i-1] == '.') && literal[i] != '*' && literal[i] != '>' {
					starts = append(starts, literal[:i]+"*", literal[:i]+">")
				}
			}
			for name := range x.withPrefix(literal) {
				if name == literal && wildcard.Match(pattern, name) && !yield(name) {
					return
				}
				break
			}
		}
		for _, start := range starts {
			for name := range x.withPrefix(start) {
				if reaches(pattern, name) && !yield(name) {
					return
				}
			}
		}
	}
}
