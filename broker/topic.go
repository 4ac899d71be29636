package broker

import (
	"slices"
	"strings"
	"sync/atomic"

	"github.com/quorate/quorate/message"
)

// A topic is a name that feeds subscriptions. Nothing of it is in the store.
type topic struct {
	r           *master
	dest        message.Destination
	owner       *Conn // of a temporary topic
	policy      *Policy
	stats       counters
	ledger      ledger
	label       *traceLabel // nil: its messages are not traced
	lastUse     lastUse
	charge      charge
	number      uint64                        // orders the topics by creation
	declared    atomic.Bool                   // the configuration or an operator has created it, so it is not evicted
	retroactive *retroactiveBuffer            // of the last messages, nil if the policy has none
	subscribers atomic.Pointer[subscriberSet] // copied on write under the directory's lock; nil: nobody
	standby     []*source                     // see served; guarded by the directory's lock
}

// An audience is the live subscriptions of a topic, by shard: a message is one
// event for each shard, however many listen there.
type subscriberSet struct {
	parts      []shardSources
	n          int
	closed     int // links in parts that have left; see drop
	unfiltered int // subscriptions that take every message
}

type shardSources struct {
	shard   *shard
	sources []*source
}

// served reports whether another broker gets the messages of the topic another way already: each side may have
// a connector to the other one, in both directions. It would get them twice. The way that came first counts, as in
// ActiveMQ, and the others are spare. The directory's lock is held.
func (t *topic) alreadyForwarded(l *source) bool {
	to := l.sub.spec.adjacentBroker()
	return to != "" && slices.ContainsFunc(t.listeners(), func(o *source) bool {
		return o.sub.spec.adjacentBroker() == to && o.sub.spec.Selector == l.sub.spec.Selector && !o.sub.conn.is(l.sub.conn)
	})
}

// join adds a live subscription. The directory's lock is held.
func (t *topic) join(l *source) {
	if t.alreadyForwarded(l) {
		t.standby = append(t.standby, l)
		return
	}
	if v := t.retroactive; v != nil && (l.sub.spec.Retroactive || t.policy.AlwaysRetroactive) {
		v.mu.Lock()
		defer v.mu.Unlock()
		v.replay(l)
	}
	next := &subscriberSet{n: 1, unfiltered: l.unfiltered()}
	found := false
	if old := t.subscribers.Load(); old != nil {
		next.n, next.closed = old.n+1, old.closed
		next.unfiltered += old.unfiltered
		next.parts = append(next.parts, old.parts...)
		for i := range next.parts {
			if p := &next.parts[i]; p.shard == l.box.shard {
				p.sources = append(p.sources, l) // what is behind the end is nobody's yet
				found = true
			}
		}
	}
	if !found {
		next.parts = append(next.parts, shardSources{l.box.shard, []*source{l}})
	}
	t.subscribers.Store(next)
	t.stats.consumers.Store(int64(next.n))
}

// leave takes a live subscription away. The directory's lock is held.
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

// unfiltered returns 1 if the subscription takes every message, otherwise 0.
func (l *source) unfiltered() int {
	if l.sub.selector == nil && !l.sub.spec.NoLocal {
		return 1
	}
	return 0
}

// A publication collects from several shards whether any subscription selected a message.
type publication struct {
	topic    *topic
	shards   atomic.Int32 // that have not reported
	selected atomic.Bool
}

// report is called once by each shard. p may be nil.
func (p *publication) report(selected bool, m *message.Message, from *Conn) {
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

func (t *topic) noSubscription(m *message.Message, from *Conn) {
	t.ledger.add(ReasonNoSubscription, 1)
	t.r.totals.add(ReasonNoSubscription, 1)
	t.r.trace.add(traceRecord{kind: traceNotEnqueued, why: ReasonNoSubscription}, m, t.label, labelOf(from), "")
}

// publish hands a message to the live subscriptions, and reports whether there are any. The
// last shard that gets the message returns bytes to the admission. enqueued says that a queue or
// a durable subscription has the message; otherwise it is counted if no subscription selects it.
func (t *topic) publish(m *message.Message, from *Conn, bytes int64, enqueued bool) bool {
	t.stats.accept(m, false)
	if m.Destination != t.dest && (t.retroactive != nil || t.subscribers.Load() != nil) {
		c := *m
		if c.Original.IsZero() {
			c.Original = m.Destination
		}
		c.Destination = t.dest
		m = &c
	}
	if v := t.retroactive; v != nil {
		v.mu.Lock()
		defer v.mu.Unlock()
		v.add(m, from)
	}
	a := t.recipients()
	if a == nil {
		if !enqueued {
			t.noSubscription(m, from)
		}
		return false
	}
	var pub *publication
	if !enqueued && a.unfiltered == 0 {
		pub = &publication{topic: t}
		pub.shards.Store(int32(len(a.parts)))
	}
	for i, p := range a.parts {
		ev := event{kind: evPublish, sources: p.sources, msg: m, from: from, publication: pub}
		if i == len(a.parts)-1 {
			ev.bytes = bytes
		}
		p.shard.inbox.post(ev)
	}
	return true
}

// listeners returns the live subscriptions; t may be nil.
func (t *topic) listeners() (all []*source) {
	if t == nil {
		return nil
	}
	if a := t.subscribers.Load(); a != nil {
		all = slices.Collect(a.members())
	}
	return all
}

// topic gives a topic, made on first use.
func (r *master) topic(op string, d message.Destination) (*topic, error) {
	return r.topicFor(op, d, creator{})
}

// declareTopic creates a topic that stays although nobody uses it.
func (r *master) declareTopic(op string, d message.Destination) error {
	r.registry.mu.Lock()
	defer r.registry.mu.Unlock()
	t, err := r.topicLocked(op, d, creator{})
	if err == nil {
		t.declared.Store(true)
	}
	return err
}

// topicFor is topic for a client, whose limits apply to a new topic.
func (r *master) topicFor(op string, d message.Destination, by creator) (*topic, error) {
	reg := &r.registry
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
		return nil, errorf(KindInvalidDestination, op, "%s does not exist (any more)", d)
	}
	if by.user != "" {
		r.countCreators()
	}
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return r.topicLocked(op, d, by)
}

func (r *master) newTopic(d message.Destination) *topic {
	p := r.policy(d)
	return &topic{r: r, dest: d, policy: p, retroactive: newRetroactiveBuffer(r, d, p), label: r.trace.place(d, nil, p)}
}

// topicLocked is topicFor while the directory's lock is held.
func (r *master) topicLocked(op string, d message.Destination, by creator) (*topic, error) {
	if t := r.registry.topics[d.Name]; t != nil {
		return t, nil
	}
	if err := r.mayAdd(op, d); err != nil {
		return nil, err
	}
	taken, err := r.chargeDestination(op, d, by)
	if err != nil {
		return nil, err
	}
	r.limitUnusedTopics(d)
	return r.addTopic(d, taken), nil
}

// addTopic creates a topic. All subscriptions with a matching pattern join it. The directory's lock is held.
func (r *master) addTopic(d message.Destination, taken charge) *topic {
	reg := &r.registry
	d.Name = strings.Clone(d.Name) // it may be part of a long name with commas
	t := r.newTopic(d)
	t.lastUse.begin(r.now())
	t.charge, t.number = taken, reg.topicsCreated.Add(1)
	reg.topics[d.Name] = t
	reg.topicNames.add(d.Name)
	reg.count(d, 1)
	for s := range reg.watchers.candidates(d.Name) {
		s.topicCreated(t)
	}
	r.observe(Event{Kind: DestinationAdded, Destination: d})
	return t
}
