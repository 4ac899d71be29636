package master

import (
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// maxProducers limits the implicit producers of a connection, for protocols that do not announce
// producers.
const maxProducers = 1000

// A producerSet holds the producers of a connection. If the protocol does not announce producers,
// the first message to a destination creates an implicit producer, which ends with the connection.
type producerSet struct {
	named atomic.Bool // the protocol announces its producers

	// Guarded by localConn.mu.
	all map[string]*producer // by id; pointers, because even a map with one entry has eight slots
	to  map[message.Destination]struct{}
	ids int
}

type producer struct {
	to    message.Destination // zero for an anonymous producer
	count *atomic.Int64       // the destination's producer count; nil unless to is a single existing destination
	taken charge              // zero for an implicit producer
}

func (c *localConn) AddProducer(id string, to message.Destination) {
	c.producerSet.named.Store(true)
	c.addProducer(id, c.master.dotted(to))
}

func (c *localConn) addProducer(id string, to message.Destination) {
	p := &producer{to: to, count: c.master.registry.producersOf(to)}
	c.mu.Lock()
	_, known := c.producerSet.all[id]
	if known || c.mu.closed {
		c.mu.Unlock()
		return
	}
	if c.producerSet.named.Load() && !(to.IsZero() && id == c.ID()+":-1:1") { // that producer is part of the connection
		p.taken = c.master.registry.resources.force(producerCharge(id, to))
	}
	put(&c.producerSet.all, id, p)
	c.mu.Unlock()
	c.master.observe(Event{Kind: ProducerAdded, Destination: to, Conn: c, Producer: id, Count: p.add(1)})
}

func (c *localConn) RemoveProducer(id string) {
	c.mu.Lock()
	p, ok := c.producerSet.all[id]
	delete(c.producerSet.all, id)
	c.mu.Unlock()
	if ok {
		c.removed(id, p)
	}
}

func (c *localConn) removed(id string, p *producer) {
	c.master.registry.resources.release(&p.taken)
	n := p.add(-1)
	if c.master.ctx.Err() == nil {
		c.master.observe(Event{Kind: ProducerRemoved, Destination: p.to, Conn: c, Producer: id, Count: n})
	}
}

// add adds n to the destination's producer count and returns the new count. A producer that was
// registered before its destination existed counts only itself.
func (p *producer) add(n int64) int {
	if p.to.IsZero() {
		return 0
	}
	if p.count == nil {
		return int(min(n+1, 1))
	}
	return int(p.count.Add(n))
}

// sendsTo registers an implicit producer for d. Repeated sends to the same destination cost one
// comparison.
func (c *localConn) sendsTo(d message.Destination) {
	p := &c.producerSet
	if c.last == d || p.named.Load() {
		return
	}
	c.last = d
	c.mu.Lock()
	_, known := p.to[d]
	if known || len(p.to) >= maxProducers || len(d.Name) > limits.NameUnit {
		c.mu.Unlock()
		return
	}
	put(&p.to, d, struct{}{})
	p.ids++
	id := c.ID() + ":1:" + strconv.Itoa(p.ids)
	c.mu.Unlock()
	c.addProducer(id, d)
}

// producerTo returns the id of a producer to d, or else of an anonymous producer, or else "".
func (c *localConn) producerTo(d message.Destination) (anonymous string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, p := range c.producerSet.all {
		if p.to == d {
			return id
		}
		if p.to.IsZero() {
			anonymous = id
		}
	}
	return anonymous
}

// endProducers removes the remaining producers of a closed connection.
func (c *localConn) endProducers() {
	c.mu.Lock()
	all := c.producerSet.all
	c.producerSet.all = nil
	c.mu.Unlock()
	for id, p := range all {
		c.removed(id, p)
	}
}

// producersOf returns the producer count of a destination, or nil if the destination does not
// exist.
func (reg *registry) producersOf(d message.Destination) *atomic.Int64 {
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	switch d.Kind {
	case message.Queue:
		if b := reg.queues[d.Name]; b != nil {
			return &b.stats.producers
		}
	case message.Topic:
		if t := reg.topics[d.Name]; t != nil {
			return &t.stats.producers
		}
	default:
		switch x := reg.temps[d].(type) {
		case *mailbox:
			return &x.stats.producers
		case *topic:
			return &x.stats.producers
		}
	}
	return nil
}

func (s *subscription) ID() string {
	if s.spec.ID != "" {
		return s.spec.ID
	}
	return s.conn.ID() + ":1:" + strconv.FormatUint(s.number, 10)
}

// consumerCount returns the current number of consumers of the subscription's destinations.
func (s *subscription) consumerCount() int { return s.consumersIn(s.destinationCounters()) }

// consumersIn adds up the consumers in the subscription's destinationCounters. The advisory for a
// topic or a pattern of topics also counts the durable subscriptions, whether or not they are active.
func (s *subscription) consumersIn(all []*counters) (n int) {
	ms, d := s.conn.master, s.spec.Destination
	isOneTopic := d.Kind == message.Topic && !d.Composite() && !broker.IsAdvisory(d)
	if isOneTopic && ms.advisor.wants(&Event{Kind: ConsumerAdded}) {
		for _, t := range ms.registry.topicsMatching(d.Name) {
			n += int(t.stats.consumers.Load()) + t.durableCount()
		}
		return n
	}
	for _, c := range all {
		n += int(c.consumers.Load())
	}
	return n
}

// topicsMatching returns the existing topics that a name or pattern matches.
func (d *registry) topicsMatching(pattern string) (all []*topic) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	for name, t := range d.topicNames.Reached(pattern) {
		if wildcard.Match(pattern, name) {
			all = append(all, t)
		}
	}
	return all
}

// durableCount returns the number of the topic's durable subscriptions. Only the first call searches
// them, so that an advisory does not compare every topic with every pattern.
func (t *topic) durableCount() int {
	if t.durables.Load() == 0 {
		reg := &t.master.registry
		reg.mu.RLock()
		defer reg.mu.RUnlock()
		reg.countsDurables.Store(true)
		t.durables.Store(1 + int64(len(reg.durablesLocked(t.dest.Name))))
	}
	return int(t.durables.Load() - 1)
}

// countDurable adds n to the durableCount of the topics of a subscription. The write lock is held.
func (d *registry) countDurable(b *mailbox, n int64) {
	if !d.countsDurables.Load() {
		return
	}
	seen := map[*topic]bool{}
	for pattern := range strings.SplitSeq(b.matchedTopics(), ",") {
		for _, t := range d.topicNames.Reached(pattern) {
			if t.durables.Load() != 0 && !seen[t] {
				seen[t] = true
				t.durables.Add(n)
			}
		}
	}
}

// destinationCounters returns the counters of the subscription's destinations.
func (s *subscription) destinationCounters() []*counters {
	var all []*counters
	for _, l := range s.currentSources() {
		if !l.box.isTopicSubscriber() {
			all = append(all, &l.box.stats)
		}
	}
	reg := &s.conn.master.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	for _, t := range s.topics {
		all = append(all, &t.stats)
	}
	return all
}
