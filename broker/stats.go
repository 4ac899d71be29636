package broker

import (
	"cmp"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// counters count what happened to a destination or a connection since the
// reign began.
type counters struct {
	enqueued    atomic.Uint64 // messages accepted
	dispatched  atomic.Uint64 // deliveries
	dequeued    atomic.Uint64 // messages acknowledged
	left        atomic.Uint64 // messages that left a mailbox, for any reason
	expired     atomic.Uint64
	dead        atomic.Uint64 // moved to a dead letter queue
	redelivered atomic.Uint64 // deliveries of messages that may have been delivered before
	discarded   atomic.Uint64 // messages that a topic's subscriber was too slow for
	consumers   atomic.Int64
	producers   atomic.Int64
	volatile    atomic.Int64 // pending messages that are not in the store
	spilled     atomic.Int64 // bytes of those that are on disk
	memory      atomic.Int64 // bytes of those in memory
	sizes       summary      // of the messages accepted, in bytes
	waits       summary      // milliseconds from the sending of a message to its delivery
}

// leastSize is what a message counts for in ActiveMQ's statistics beside its body, in bytes.
const messageOverhead = 1024

// accept counts a message that has come.
func (c *counters) accept(m *message.Message, bare bool) {
	c.enqueued.Add(1)
	if !bare {
		c.sizes.add(messageOverhead + int64(len(m.Body)))
	}
}

// deliver counts a delivery; now is in milliseconds since 1970.
func (c *counters) deliver(d *Delivery, m *message.Message, now int64) {
	c.dispatched.Add(1)
	if d.Redelivered {
		c.redelivered.Add(1)
	}
	if m.Timestamp > 0 {
		c.waits.add(now - m.Timestamp)
	}
}

// reset begins to count anew. What is there now stays counted.
func (c *counters) reset() {
	for _, n := range []*atomic.Uint64{&c.enqueued, &c.dispatched, &c.dequeued, &c.left, &c.expired, &c.dead, &c.redelivered, &c.discarded} {
		n.Store(0)
	}
	c.sizes.reset()
	c.waits.reset()
}

// Counts is a look at counters.
type Counts struct {
	Enqueued, Dispatched, Dequeued, Expired, Dead uint64
	Redelivered                                   uint64 // of Dispatched, those that may have been delivered before
	Left                                          uint64 // messages that left a queue or a durable subscription, for any reason
	Consumers, Producers                          int
	Sizes                                         Spread // of the messages accepted, in bytes
	Waits                                         Spread // milliseconds from the sending of a message to its delivery
}

func (c *counters) counts() Counts {
	return Counts{
		Enqueued: c.enqueued.Load(), Dispatched: c.dispatched.Load(), Dequeued: c.dequeued.Load(), Left: c.left.Load(),
		Expired: c.expired.Load(), Dead: c.dead.Load(), Redelivered: c.redelivered.Load(), Consumers: int(c.consumers.Load()), Producers: int(c.producers.Load()),
		Sizes: c.sizes.snapshot(), Waits: c.waits.snapshot(),
	}
}

// DestinationStats tells about a queue, a topic or a durable subscription.
type DestinationStats struct {
	Destination message.Destination
	Durable     *store.Subscription // of a durable subscription; not to be changed
	Active      bool                // a durable subscription has its consumer
	Pending     uint64              // messages not acknowledged, on disk and in memory
	Bytes       uint64              // of those in the store
	Spilled     uint64              // bytes of non-persistent ones on disk
	Paused      bool                // nothing is delivered until Resume
	InFlight    int                 // deliveries that are not acknowledged
	Memory      int64               // bytes of messages in memory
	DeadLetters bool                // some policy sends them here
	Policy      *Policy             // that holds; not to be changed
	Owner       string              // connection of a temporary one
	Durables    int                 // durable subscriptions to a topic, which are not among Consumers
	Balance     Balance
	Counts
}

// DequeueCount returns ActiveMQ's statistic of that name. For a queue it includes expired, purged and
// dead-lettered messages, so that Enqueued less DequeueCount is the growth of the queue.
func (s *DestinationStats) DequeueCount() uint64 {
	if s.Destination.Kind.IsTopic() {
		return s.Dequeued
	}
	return s.Left
}

// ConnStats tells about a connection. Its Enqueued are the messages it sent,
// its Dispatched and Dequeued those that it received and acknowledged.
type ConnStats struct {
	ConnInfo
	Since         time.Time
	Subscriptions int
	Transactions  int  // that are open
	Unread        bool // its client does not read what it gets
	Counts
}

// Destinations gives all destinations, in order of kind and name; nil when not serving.
func (b *Broker) Destinations() []DestinationStats {
	found := b.Find(nil)
	if found == nil {
		return nil
	}
	out := make([]DestinationStats, len(found))
	for i := range found {
		out[i] = found[i].Stats()
	}
	return out
}

// Destination gives one of them, but no durable subscription. It reports false if it is not there.
func (b *Broker) Destination(d message.Destination) (DestinationStats, bool) {
	r := b.current()
	if r == nil {
		return DestinationStats{}, false
	}
	q, t := r.find(d)
	switch {
	case q != nil:
		n := 0
		for _, l := range q.consumers() {
			n += l.sub.holds(q)
		}
		return q.status(n), true
	case t != nil:
		n := 0
		for _, l := range t.listeners() {
			n += l.sub.Outstanding()
		}
		return r.topicStatus(t, n), true
	}
	return DestinationStats{}, false
}

// find returns a destination that is there: a queue or a topic, or neither.
func (r *master) find(d message.Destination) (q *mailbox, t *topic) {
	reg := &r.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	switch d.Kind {
	case message.Queue:
		q = reg.queues[d.Name]
	case message.Topic:
		t = reg.topics[d.Name]
	default:
		q, _ = reg.temps[d].(*mailbox)
		t, _ = reg.temps[d].(*topic)
	}
	return q, t
}

// inFlight counts the deliveries that are not acknowledged, by the counters of their destination.
func (r *master) inFlight() map[*counters]int {
	all := map[*counters]int{}
	for _, c := range r.connections() {
		for _, s := range c.subscriptions() {
			s.countHeld(all)
		}
	}
	return all
}

func (s *Subscription) countHeld(all map[*counters]int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range s.pending[s.head:] {
		if d.taken || d.tx != nil || d.source == nil {
			continue
		}
		if t := d.source.topic.Load(); t != nil {
			all[&t.stats]++
		} else {
			all[&d.source.box.stats]++
		}
	}
}

// holds returns how many messages of a mailbox the subscription has.
func (s *Subscription) holds(q *mailbox) (n int) {
	if s.pool == nil {
		return s.Outstanding()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range s.pending[s.head:] {
		if !d.taken && d.tx == nil && d.source.box == q {
			n++
		}
	}
	return n
}

// boxes gives all mailboxes of the directory: queues, temporary ones too, and
// durable subscriptions.
func (d *registry) boxes() []*mailbox {
	d.mu.RLock()
	defer d.mu.RUnlock()
	all := make([]*mailbox, 0, len(d.queues)+len(d.subs)+len(d.temps))
	for _, q := range d.queues {
		all = append(all, q)
	}
	for _, q := range d.subs {
		all = append(all, q)
	}
	for _, x := range d.temps {
		if q, ok := x.(*mailbox); ok {
			all = append(all, q)
		}
	}
	return all
}

// allTemps gives all temporary destinations: a *mailbox or a *topic each.
func (d *registry) allTemps() map[message.Destination]any {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return maps.Clone(d.temps)
}

// allTopics gives all topics, temporary ones too.
func (d *registry) allTopics() []*topic {
	d.mu.RLock()
	defer d.mu.RUnlock()
	all := make([]*topic, 0, len(d.topics))
	for _, t := range d.topics {
		all = append(all, t)
	}
	for _, x := range d.temps {
		if t, ok := x.(*topic); ok {
			all = append(all, t)
		}
	}
	return all
}

func (r *master) topicStatus(t *topic, inFlight int) DestinationStats {
	durables := r.registry.durablesOf(t.dest.Name)
	s := DestinationStats{Durables: len(durables), Balance: t.balance(durables), Destination: t.dest, Counts: t.stats.counts(), InFlight: inFlight, Policy: t.policy}
	if t.owner != nil {
		s.Owner = t.owner.ID()
	}
	return s
}

func (b *mailbox) status(inFlight int) DestinationStats {
	s := b.counted(inFlight)
	if b.id == 0 {
		return s
	}
	s.DeadLetters = b.isDLQ()
	if info, ok := b.shard.r.cfg.Store.Queue(b.id); ok {
		s.Pending += info.Depth
		s.Balance.Pending = s.Pending
		s.Bytes = info.Bytes
		s.Paused = info.Paused
	}
	return s
}

// counted returns what the broker itself knows of a mailbox, which costs little.
func (b *mailbox) counted(inFlight int) DestinationStats {
	s := DestinationStats{
		Destination: b.dest, Durable: b.durable, Active: b.active.Load(), InFlight: inFlight, Policy: b.policy, Memory: b.stats.memory.Load(),
		Counts: b.stats.counts(), Pending: uint64(max(b.stats.volatile.Load(), 0)),
		Spilled: uint64(max(b.stats.spilled.Load(), 0)),
	}
	s.Balance = b.ledger.balance(s.Pending)
	if b.owner != nil {
		s.Owner = b.owner.ID()
	}
	return s
}

// Connections gives the live connections, the oldest first; nil when not serving.
func (b *Broker) Connections() []ConnStats {
	r := b.current()
	if r == nil {
		return nil
	}
	all := r.connections()
	out := make([]ConnStats, len(all))
	for i, c := range all {
		out[i] = c.status()
	}
	return out
}

func (c *Conn) status() ConnStats {
	c.mu.Lock()
	s := ConnStats{ConnInfo: c.info, Since: c.since, Subscriptions: len(c.mu.subs), Transactions: len(c.mu.txs)}
	producers := len(c.producerSet.all)
	c.mu.Unlock()
	s.Counts, s.Unread = c.stats.counts(), c.room.Full()
	s.Consumers, s.Producers = s.Subscriptions, producers
	return s
}

// ConnectionCount gives the number of live connections.
func (b *Broker) ConnectionCount() int {
	r := b.current()
	if r == nil {
		return 0
	}
	r.conns.Lock()
	defer r.conns.Unlock()
	return len(r.conns.all)
}

// connections gives the live connections, the oldest first.
func (r *master) connections() []*Conn {
	r.conns.Lock()
	all := make([]*Conn, 0, len(r.conns.all))
	for c := range r.conns.all {
		all = append(all, c)
	}
	r.conns.Unlock()
	slices.SortFunc(all, func(a, b *Conn) int { return cmp.Compare(a.id, b.id) })
	return all
}

// producers gives the producers of a connection.
func (c *Conn) producers() map[string]producer {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.producerSet.all)
}

// name says whose connection it is, in errors and in the log.
func (c *Conn) name() string {
	if c.info.ClientID != "" {
		return c.info.ClientID
	}
	return c.info.Protocol + " " + c.info.Remote
}

// UsageStats tells how much of each limit is used, in bytes.
type UsageStats struct {
	InFlight, InFlightLimit int64
	Memory, MemoryLimit     int64
	Store, StoreLimit       int64
	Temp, TempLimit         int64
	Bin, BinLimit           int64 // what was purged, removed or deleted, beside Store
	Blocked                 int   // senders that wait for room, because of these or of a queue's limits

	Stored         uint64 // messages in the store that are not acknowledged
	Jobs, JobBytes uint64 // messages that wait for their time, part of Store
	Accepted       uint64 // connections since the reign began
}

// Usage gives the usage of the limits, zero when not serving.
func (b *Broker) Usage() UsageStats {
	r := b.current()
	if r == nil {
		return UsageStats{}
	}
	l, st := &b.cfg.Limits, r.cfg.Store.Usage()
	return UsageStats{
		Stored: st.Messages, Jobs: st.Jobs, JobBytes: st.JobBytes, Accepted: r.accepted.Load(),
		InFlight: r.admission.inFlight(), InFlightLimit: l.InFlight,
		Memory: r.usage.memory.Load(), MemoryLimit: l.Memory,
		Store: r.usage.store.used.Load(), StoreLimit: r.usage.storeLimit().max,
		Temp: r.usage.temp.used.Load(), TempLimit: r.usage.tempLimit().max,
		Bin: st.Bin, BinLimit: r.binLimit(),
		Blocked: int(r.usage.blockedCount.Load()),
	}
}
