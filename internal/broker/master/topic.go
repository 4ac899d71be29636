package master

import (
	"iter"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/trace"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/security/access"
)

// A topic distributes messages to subscriptions. Only storedTopics records the topic itself.
type topic struct {
	master       *master
	dest         message.Destination
	owner        *ownership  // set for a temporary topic
	policyCache  policyCache // see policy
	stats        counters
	durableStats counters // the deliveries to durable subscriptions
	ledger       ledger.Counters
	sampled      ledger.Mark  // stats.enqueued at the last SampleActivity
	label        *trace.Label // see tracePlace
	lastUse      lastUse
	charge       charge
	number       uint64                            // orders the topics by creation
	durables     atomic.Int64                      // durableCount plus one; 0 before its first call
	declared     atomic.Bool                       // the configuration or an operator has created it, so it is not evicted
	retroactive  atomic.Pointer[retroactiveBuffer] // the latest messages; nil if the policy keeps none
	subscribers  atomic.Pointer[subscriberSet]     // copied on write under the registry's lock; nil if there are no subscribers
	standby      []*source                         // see alreadyForwarded; guarded by the registry's lock
	standIns     int                               // the subscribers whose clients are detached; guarded likewise
}

// A subscriberSet holds the non-durable subscriptions of a topic, grouped by shard. Publishing a
// message posts one event per shard, regardless of the number of subscribers.
type subscriberSet struct {
	parts      []shardSources
	n          int
	closed     int // closed sources that are still in parts; see drop
	unfiltered int // subscriptions that receive every message

	exposed   atomic.Bool   // see exposeRecipients
	selectors selectorIndex // of the sources in parts
}

type shardSources struct {
	shard   *shard
	sources []*source
}

// alreadyForwarded reports whether the remote broker of s already receives the topic's messages
// over another connection. That happens if each broker has a duplex connector to the other, and it
// would duplicate the messages. As in ActiveMQ, the first subscription is used, and the others are
// on standby. Any reader can claim to be a bridge, so the first must have the same user or one who may
// remove the topic's messages. The registry's lock is held.
func (t *topic) alreadyForwarded(s *subscription) bool {
	to := adjacentBroker(&s.spec)
	return to != "" && slices.ContainsFunc(t.consumers(), func(o *source) bool {
		first := o.sub
		sameDemand := broker.MayBeSame(adjacentBroker(&first.spec), to) && first.spec.Selector == s.spec.Selector
		if !sameDemand || first.conn.is(s.conn) || !wildcard.Permits(first.spec.Queues, t.dest.Name) {
			return false
		}
		return first.conn.Sender() == s.conn.Sender() || first.conn.auth().mayAll(access.Delete, t.dest) == nil
	})
}

// leave removes a non-durable subscription. The registry's lock is held.
func (t *topic) leave(l *source) {
	if i := slices.Index(t.standby, l); i >= 0 {
		t.standby = slices.Delete(t.standby, i, i+1)
		return
	}
	t.drop(l)
	waiting := t.standby
	t.standby = nil
	for _, l := range waiting {
		t.join(l)
	}
}

// unfiltered returns 1 if the subscription receives every message, otherwise 0.
func (l *source) unfiltered() int {
	if l.sub.selector == nil && !l.sub.spec.NoLocal {
		return 1
	}
	return 0
}

// accepts reports whether a message passes the selector and the noLocal flag of a non-durable subscription.
func (l *source) accepts(m *message.Message, from *localConn) bool {
	a, isAdvisory := m.Attached.(*broker.Advisory)
	if steers := l.sub.steersBridge(); steers && !isAdvisory {
		return false
	} else if onlyForBridges := isAdvisory && a.ForBridges; onlyForBridges && !steers {
		return false
	}
	return (!l.sub.spec.NoLocal || !l.sub.conn.sameClient(from)) && selects(l.sub.selector, m)
}

// steersBridge reports whether a bridge learns of this broker's consumers from the subscription. ActiveMQ's bridge ends at
// any message there that is not an advisory of this broker.
func (s *subscription) steersBridge() bool {
	return s.conn.Info().Via != "" && s.spec.Via == "" && s.readsAdvisories()
}

// A publication collects the reports of several shards about one published message, to find out
// whether any subscription selected it.
type publication struct {
	topic    *topic
	shards   atomic.Int32 // number of shards that have not reported
	selected atomic.Bool
}

// report records whether a subscription on one shard selected the message. Each shard calls it
// once. p may be nil.
func (p *publication) report(selected bool, m *message.Message, from *localConn) {
	if p == nil {
		return
	}
	if selected {
		p.selected.Store(true)
	}
	if p.shards.Add(-1) == 0 && !p.selected.Load() {
		p.topic.noSubscription(m, from)
	}
}

// A topicAudit holds the subscriptions that have received a message from one of its several topics.
type topicAudit struct {
	seen        sync.Map
	earlierCopy uint64 // the subscriptions that were open at this lastSubSerial have received another copy
}

// newTopicAudit returns nil if there is only one topic.
func newTopicAudit(topics int) *topicAudit {
	if topics < 2 {
		return nil
	}
	return new(topicAudit)
}

// repeats reports whether l has the message already, and gets only one copy. a may be nil.
func (a *topicAudit) repeats(l *source, m *message.Message) bool {
	if a == nil || !l.audits(m) {
		return false
	}
	// A selector may have rejected the earlier copy, because the dead letters of one message share an id.
	opened := l.sub.opened.Load()
	hasEarlierCopy := opened != 0 && opened <= a.earlierCopy && l.sub.selector == nil
	return hasEarlierCopy || a.has(l)
}

// audits reports whether the copy m replaces the message's copies in other topics. A bridge needs the copy of each topic.
func (l *source) audits(m *message.Message) bool {
	return l.box.policy().Audit && l.sub.isApplication() && !l.sub.mayHide(m)
}

// mayHide reports whether the subscription's protocol may skip m because of its topic.
func (s *subscription) mayHide(m *message.Message) bool {
	return message.IsReservedTopic(m.Destination.Name) && !message.IsReservedTopic(s.spec.Destination.Name) && usesSessions(s.conn.Info())
}

// has reports whether a source or mailbox has the message already, and records that it has. a may be nil.
func (a *topicAudit) has(recipient any) bool {
	if a == nil {
		return false
	}
	_, seen := a.seen.LoadOrStore(recipient, nil)
	return seen
}

func (t *topic) noSubscription(m *message.Message, from *localConn) {
	t.ledger.Add(ledger.NoSubscription, 1)
	t.master.accounts.totals.Add(ledger.NoSubscription, 1)
	t.master.trace.notEnqueued(ledger.NoSubscription, t.tracePlace(), m, from)
}

// publish passes a message to the non-durable subscriptions, and reports whether there are any. The
// last shard that receives the message releases the in-flight bytes. enqueued means that a queue or
// a durable subscription has the message. Otherwise a message that no subscription selects is
// counted as ledger.NoSubscription.
func (t *topic) publish(m *message.Message, from *localConn, bytes int64, enqueued bool, audit *topicAudit) bool {
	t.stats.accept(m, false)
	t.advise(m, from)
	v := t.retroactive.Load()
	var a *subscriberSet
	if v == nil {
		a = t.recipients()
	}
	if v != nil || a != nil {
		m = t.master.publishedIn(t.dest, m)
	}
	if v != nil {
		a = t.lockBuffer(v)
		if v.add(m, from); a == nil {
			v.mu.Unlock() // the trace may need the registry's lock
		} else {
			defer v.mu.Unlock()
		}
	}
	if a == nil {
		if !enqueued {
			t.noSubscription(m, from)
		}
		return false
	}
	a = a.candidatesFor(m)
	var pub *publication
	if !enqueued && a.unfiltered == 0 {
		pub = &publication{topic: t}
		pub.shards.Store(int32(len(a.parts)))
	}
	for i, p := range a.parts {
		ev := event{kind: evPublish, sources: p.sources, msg: m, from: from, publication: pub, audit: audit}
		if i == len(a.parts)-1 {
			ev.bytes = bytes
		}
		p.shard.arrive(ev)
	}
	return true
}

// publishedIn returns m as the subscribers of the topic d receive it.
func (ms *master) publishedIn(d message.Destination, m *message.Message) *message.Message {
	if m.Destination == d {
		return m
	}
	c := ms.router.copyIn(d, m)
	if c.Destination != d {
		c = c.RoutedTo(d)
	}
	return ms.keepHidden(c, m, d)
}

// listeners returns the non-durable subscriptions. t may be nil.
func (t *topic) listeners() (all []*source) {
	if t == nil {
		return nil
	}
	if a := t.subscribers.Load(); a != nil {
		all = slices.Collect(a.members())
	}
	return all
}

// consumers returns the listeners whose clients are connected. t may be nil.
func (t *topic) consumers() []*source {
	return slices.DeleteFunc(t.listeners(), func(l *source) bool { return l.sub.conn.standsIn() })
}

// hasSubscribersLocked reports whether a non-durable subscription prevents the deletion of the topic.
func (t *topic) hasSubscribersLocked() bool {
	return slices.ContainsFunc(t.listeners(), func(l *source) bool { return !l.sub.conn.ofLostClientLocked() })
}

// standIn returns 1 if the subscription belongs to a detached client, otherwise 0.
func (l *source) standIn() int {
	if l.sub.conn.standsIn() {
		return 1
	}
	return 0
}

// setSubscribers publishes a changed set, which may be nil. The registry's lock is held.
func (t *topic) setSubscribers(next *subscriberSet) {
	t.subscribers.Store(next)
	t.stats.consumers.Store(int64(next.len() - t.standIns))
}

// topic returns a topic, and creates it on first use.
func (reg *registry) topic(op string, d message.Destination) (*topic, error) {
	return reg.topicFor(op, d, creator{})
}

// declareTopic creates a topic that is not evicted when it is unused.
func (reg *registry) declareTopic(op string, d message.Destination) error {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	t, err := reg.topicLocked(op, d, creator{})
	if err == nil {
		t.declared.Store(true)
	}
	return err
}

// topicFor is like topic. If the topic must be created, the limits of its creator apply.
func (reg *registry) topicFor(op string, d message.Destination, by creator) (*topic, error) {
	reg.mu.RLock()
	t := reg.topics[d.Name]
	if d.Kind == message.TempTopic {
		t, _ = reg.temps[d].(*topic)
	}
	reg.mu.RUnlock()
	if t != nil {
		return t, nil
	}
	if d.Kind == message.TempTopic {
		return nil, broker.Errorf(broker.KindInvalidDestination, op, "%s does not exist", d)
	}
	if by.user != "" {
		reg.master.registry.countCreators()
	}
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return reg.topicLocked(op, d, by)
}

func (reg *registry) newTopic(d message.Destination) *topic {
	ms := reg.master
	t := &topic{master: ms, dest: d, label: ms.trace.place(d, nil)}
	t.policyCache.Store(ms.rules().bind(d))
	t.resizeRetroactive()
	return t
}

// topicLocked is topicFor while the registry's lock is held.
func (reg *registry) topicLocked(op string, d message.Destination, by creator) (*topic, error) {
	if t := reg.topics[d.Name]; t != nil {
		return t, nil
	}
	if err := reg.master.registry.mayAdd(op, d); err != nil && !by.resumes {
		return nil, err
	}
	taken, err := reg.master.registry.chargeDestination(op, d, by)
	if err != nil {
		return nil, err
	}
	reg.limitUnusedTopics(d)
	return reg.addTopic(d, taken), nil
}

// addTopic creates a topic. All subscriptions with a matching pattern join it. The registry's lock
// is held.
func (reg *registry) addTopic(d message.Destination, taken charge) *topic {
	d.Name = strings.Clone(d.Name) // the name may be a substring of a long comma-separated list
	t := reg.newTopic(d)
	t.lastUse.begin(reg.master.now())
	t.charge, t.number = taken, reg.topicsCreated.Add(1)
	reg.topics[d.Name] = t
	reg.listed.topics.add(Found{t: t})
	reg.topicNames.Add(d.Name, 0, t)
	reg.stored.add(t, ordinaryTopic)
	reg.count(d, 1)
	for _, s := range reg.watchers.Overlapping(d.Name) {
		s.topicCreated(t)
	}
	reg.master.observe(Event{Kind: DestinationAdded, Destination: d})
	return t
}

// members returns the sources that are not closed.
func (a *subscriberSet) members() iter.Seq[*source] {
	return func(yield func(*source) bool) {
		for _, p := range a.parts {
			for _, l := range p.sources {
				if !l.closed.Load() && !yield(l) {
					return
				}
			}
		}
	}
}

// add adds a source to a set that is not published yet.
func (a *subscriberSet) add(l *source) {
	a.n++
	a.unfiltered += l.unfiltered()
	for i := range a.parts {
		if p := &a.parts[i]; p.shard == l.box.shard {
			p.sources = append(p.sources, l) // readers do not access elements beyond the length of their slice
			return
		}
	}
	a.parts = append(a.parts, shardSources{l.box.shard, []*source{l}})
}

// len returns the number of subscribers. a may be nil.
func (a *subscriberSet) len() int {
	if a == nil {
		return 0
	}
	return a.n
}

// compact returns a copy of the set without closed sources. Lists without a closed source are
// shared with the original.
func (a *subscriberSet) compact() *subscriberSet {
	next := &subscriberSet{n: a.n, unfiltered: a.unfiltered}
	for _, p := range a.parts {
		if p.sources = remaining(p.sources); len(p.sources) > 0 {
			next.parts = append(next.parts, p)
		}
	}
	return next
}

// remaining returns the sources that are not closed. It does not modify the list, which may have
// concurrent readers.
func remaining(sources []*source) []*source {
	left := func(l *source) bool { return l.closed.Load() }
	if !slices.ContainsFunc(sources, left) {
		return sources
	}
	return slices.DeleteFunc(slices.Clone(sources), left)
}

// recipients returns the subscribers for a message, or nil if there are none. The result contains
// no closed source.
func (t *topic) recipients() *subscriberSet {
	if hasWildcard(t.dest.Name) && !broker.IsAdvisory(t.dest) {
		t.master.registry.mu.RLock()
		defer t.master.registry.mu.RUnlock()
		return t.overlappingSubscribers()
	}
	a := t.subscribers.Load()
	if a == nil || a.closed == 0 {
		return a
	}
	next := a.compact()
	if len(next.parts) == 0 {
		return nil
	}
	t.subscribers.CompareAndSwap(a, next)
	return next
}

// drop removes an ending subscription from the topic's subscribers. Many subscriptions may end at
// once, so the source stays in the list until the next message, or until half of the sources are
// closed.
func (t *topic) drop(l *source) {
	l.closed.Store(true)
	old := t.subscribers.Load()
	if old == nil {
		return
	}
	next := &subscriberSet{parts: old.parts, n: old.n - 1, closed: old.closed + 1, unfiltered: old.unfiltered - l.unfiltered()}
	t.standIns -= l.standIn()
	switch {
	case next.n == 0:
		next = nil
	case next.closed > next.n:
		next = next.compact()
	}
	t.setSubscribers(next)
}
