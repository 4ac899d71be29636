package broker

import (
	"strconv"
	"sync/atomic"

	"github.com/quorate/quorate/internal/limits"
	"github.com/quorate/quorate/message"
)

// maxProducers bounds how many destinations of a connection are counted as
// having a producer, where its protocol does not name them.
const maxProducers = 1000

// producing is what is known of the producers of a connection. One that its
// protocol does not name begins with the first message to a destination, and
// ends with the connection.
type producerSet struct {
	named atomic.Bool // the protocol names its producers

	// Guarded by Conn.mu.
	all map[string]producer // by id
	to  map[message.Destination]struct{}
	ids int
}

type producer struct {
	to    message.Destination // zero: whatever each message says
	count *atomic.Int64       // of the destination; nil if it is not a single one
	taken charge              // zero if the protocol does not name its producers
}

// AddProducer tells of a producer, for a protocol that names them. id is unique
// within the cluster, to may be zero for one without a destination of its own.
// A producer ends with RemoveProducer or with the connection.
func (c *Conn) AddProducer(id string, to message.Destination) {
	c.producerSet.named.Store(true)
	c.addProducer(id, c.r.dotted(to))
}

func (c *Conn) addProducer(id string, to message.Destination) {
	p := producer{to: to, count: c.r.producersOf(to)}
	c.mu.Lock()
	_, known := c.producerSet.all[id]
	if known || c.mu.closed {
		c.mu.Unlock()
		return
	}
	if c.producerSet.all == nil {
		c.producerSet.all = map[string]producer{}
	}
	if c.producerSet.named.Load() {
		p.taken = c.r.registry.resources.force(producerCharge(to))
	}
	c.producerSet.all[id] = p
	c.mu.Unlock()
	c.r.observe(Event{Kind: ProducerAdded, Destination: to, Conn: c, Producer: id, Count: p.add(1)})
}

// RemoveProducer tells that a producer has ended.
func (c *Conn) RemoveProducer(id string) {
	c.mu.Lock()
	p, ok := c.producerSet.all[id]
	delete(c.producerSet.all, id)
	c.mu.Unlock()
	if ok {
		c.removed(id, p)
	}
}

func (c *Conn) removed(id string, p producer) {
	c.r.registry.resources.release(&p.taken)
	n := p.add(-1)
	if c.r.ctx.Err() == nil {
		c.r.observe(Event{Kind: ProducerRemoved, Destination: p.to, Conn: c, Producer: id, Count: n})
	}
}

// add changes how many producers the destination has. One that comes before its destination is
// the only one.
func (p *producer) add(n int64) int {
	if p.count == nil {
		return int(min(n+1, 1))
	}
	return int(p.count.Add(n))
}

// sendsTo notes that the connection sends to d. It costs a comparison for one
// that sends to the same destination again.
func (c *Conn) sendsTo(d message.Destination) {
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
	if p.to == nil {
		p.to = map[message.Destination]struct{}{}
	}
	p.to[d] = struct{}{}
	p.ids++
	id := c.ID() + ":1:" + strconv.Itoa(p.ids)
	c.mu.Unlock()
	c.addProducer(id, d)
}

// producerTo gives the id of a producer to d, empty if none is known.
func (c *Conn) producerTo(d message.Destination) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, p := range c.producerSet.all {
		if p.to == d {
			return id
		}
	}
	return ""
}

// endProducers ends those that are left when the connection ends.
func (c *Conn) endProducers() {
	c.mu.Lock()
	all := c.producerSet.all
	c.producerSet.all = nil
	c.mu.Unlock()
	for id, p := range all {
		c.removed(id, p)
	}
}

// producersOf gives the count of a destination that is there, nil for others.
func (r *master) producersOf(d message.Destination) *atomic.Int64 {
	reg := &r.registry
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

// ID names the connection, uniquely within the cluster.
func (c *Conn) ID() string { return c.info.ID }

// ID names the subscription, uniquely within the cluster.
func (s *Subscription) ID() string {
	if s.spec.ID != "" {
		return s.spec.ID
	}
	return s.conn.ID() + ":1:" + strconv.FormatUint(s.number, 10)
}

// consumersThere gives how many consumers the destinations of a subscription
// have now.
func (s *Subscription) consumerCount() int { return consumers(s.destinationCounters()) }

func consumers(all []*counters) (n int) {
	for _, c := range all {
		n += int(c.consumers.Load())
	}
	return n
}

// consuming gives the counters of the destinations of a subscription.
func (s *Subscription) destinationCounters() []*counters {
	var all []*counters
	for _, l := range s.currentSources() {
		if !l.box.isTopicSubscriber() {
			all = append(all, &l.box.stats)
		}
	}
	reg := &s.conn.r.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	for _, t := range s.topics {
		all = append(all, &t.stats)
	}
	return all
}
