package master

import (
	"context"
	"maps"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// counters holds the statistics of a destination or a connection since this node became master.
type counters struct {
	enqueued      atomic.Uint64 // messages accepted
	dispatched    atomic.Uint64 // deliveries
	dequeued      atomic.Uint64 // messages acknowledged
	left          atomic.Uint64 // messages that left a mailbox, for any reason
	forwarded     atomic.Uint64 // the part of dequeued that bridges acknowledged
	expired       atomic.Uint64
	dead          atomic.Uint64 // moved to a dead letter queue
	redelivered   atomic.Uint64 // deliveries of messages that may have been delivered before
	discarded     atomic.Uint64 // messages dropped because a topic subscriber was too slow
	inFlight      atomic.Int64  // unacknowledged deliveries; see countInFlight
	consumers     atomic.Int64
	producers     atomic.Int64
	volatile      atomic.Int64 // pending messages that are not in the store
	volatileBytes atomic.Int64 // their size
	spilled       atomic.Int64 // bytes of non-persistent messages on disk
	memory        atomic.Int64 // bytes of messages in memory
	sizes         summary      // sizes of the accepted messages, in bytes
	waits         summary      // milliseconds from the sending of a message to its delivery
}

// messageOverhead is the number of bytes that ActiveMQ's statistics add to the body size of a
// message.
const messageOverhead = 1024

// accept counts an incoming message.
func (c *counters) accept(m *message.Message, bare bool) {
	c.enqueued.Add(1)
	if !bare {
		c.sizes.add(messageOverhead + int64(len(m.Body)))
	}
}

// deliver counts a delivery; now is in milliseconds since 1970.
func (c *counters) deliver(d *delivery, m *message.Message, now int64) {
	c.dispatched.Add(1)
	if d.Redelivered {
		c.redelivered.Add(1)
	}
	if m.Timestamp > 0 {
		c.waits.add(now - m.Timestamp)
	}
}

// reset clears the cumulative counters. Gauges such as the number of consumers are unchanged.
func (c *counters) reset() {
	for _, n := range []*atomic.Uint64{&c.enqueued, &c.dispatched, &c.dequeued, &c.left, &c.forwarded, &c.expired, &c.dead, &c.redelivered, &c.discarded} {
		n.Store(0)
	}
	c.sizes.reset()
	c.waits.reset()
}

// Counts is a snapshot of the statistics of a destination or a connection.
type Counts struct {
	Enqueued, Dispatched, Dequeued, Expired, Dead uint64
	Redelivered                                   uint64 // the part of Dispatched that had the redelivered flag
	Left                                          uint64 // messages that left a queue or a subscription, for any reason
	Forwarded                                     uint64 // the part of Dequeued that went to other brokers
	Consumers, Producers                          int
	Sizes                                         Spread // sizes of the accepted messages, in bytes
	Waits                                         Spread // milliseconds from the sending of a message to its delivery
}

func (c *counters) counts() Counts {
	return Counts{
		Enqueued: c.enqueued.Load(), Dispatched: c.dispatched.Load(), Dequeued: c.dequeued.Load(), Left: c.left.Load(),
		Expired: c.expired.Load(), Dead: c.dead.Load(), Redelivered: c.redelivered.Load(), Consumers: int(c.consumers.Load()), Producers: int(c.producers.Load()),
		Forwarded: c.forwarded.Load(), Sizes: c.sizes.snapshot(), Waits: c.waits.snapshot(),
	}
}

// DestinationStats describes a queue, a topic or a durable subscription.
type DestinationStats struct {
	Destination message.Destination
	Durable     *store.Subscription // set for a durable subscription; read-only
	User        string              // the owner of a durable subscription, if it has one
	Active      bool                // the durable subscription has a consumer
	Offline     time.Time           // the durable subscription has had no consumer at least since then; zero if it is active
	Pending     uint64              // unacknowledged messages, on disk and in memory
	Bytes       uint64              // bytes of the pending messages in the store
	Spilled     uint64              // bytes of non-persistent messages on disk
	Paused      bool                // nothing is delivered until Resume
	InFlight    int                 // unacknowledged deliveries
	Memory      int64               // bytes of messages in memory
	DeadLetters bool                // the queue is the dead letter queue of a policy
	Policy      *policy.Policy      // the effective policy; read-only
	Owner       string              // id of the connection that owns a temporary destination
	Durables    int                 // durable subscriptions of a topic; not included in Consumers
	Balance     ledger.Balance
	Counts
}

// DequeueCount returns ActiveMQ's statistic of that name, which includes rejected messages. For a queue it
// also includes expired and purged messages, so that Enqueued less DequeueCount is the growth of the queue.
func (s *DestinationStats) DequeueCount() uint64 {
	if s.Durable != nil {
		return s.Left - min(s.Expired, s.Left)
	}
	return s.Left
}

// ConnStats describes a connection. Enqueued counts the messages that the client sent. Dispatched
// and Dequeued count the messages that it received and acknowledged.
type ConnStats struct {
	broker.ConnInfo
	Since         time.Time
	Subscriptions int
	Transactions  int  // open transactions
	Unread        bool // the client is not reading from its connection
	Counts
}

// Destinations returns the statistics of all destinations, sorted by kind and name. It returns nil
// if this node is not the master. It omits a subscription during its backfill, which would miss a bridge's backlog.
func (b *Broker) Destinations() []DestinationStats {
	found := b.Find(func(f *Found) bool { return !f.Durable() || !f.q.inBackfill() })
	if found == nil {
		return nil
	}
	out := make([]DestinationStats, len(found))
	for i := range found {
		out[i] = found[i].Stats()
	}
	return out
}

// Destination returns the statistics of one queue or topic, and reports whether it exists.
func (b *Broker) Destination(d message.Destination) (DestinationStats, bool) {
	ms := b.current()
	if ms == nil {
		return DestinationStats{}, false
	}
	q, t := ms.registry.find(d)
	switch {
	case q != nil:
		return q.status(), true
	case t != nil:
		return t.withDurables(t.status()), true
	}
	return DestinationStats{}, false
}

// find returns the existing queue or topic for d. Both results are nil if it does not exist.
func (reg *registry) find(d message.Destination) (q *mailbox, t *topic) {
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

// countInFlight adds n to the unacknowledged deliveries of d's mailbox and topic. A delivery does not count while
// a transaction has acknowledged it. The subscription's Mu is held.
func (d *delivery) countInFlight(n int64) {
	if d.source == nil {
		return
	}
	d.source.box.stats.inFlight.Add(n)
	if d.topic != nil {
		d.topic.inFlight.Add(n)
	}
}

// boxes returns the mailboxes of all queues, temporary queues and durable subscriptions.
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

// allTemps returns all temporary destinations. Each value is a *mailbox or a *topic.
func (d *registry) allTemps() map[message.Destination]any {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return maps.Clone(d.temps)
}

// allTopics returns all topics, including temporary ones.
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

func (t *topic) status() DestinationStats {
	durables := t.master.registry.durablesOf(t.dest.Name)
	s := DestinationStats{Durables: len(durables), Balance: t.balance(durables), Destination: t.dest, Counts: t.stats.counts(), InFlight: int(t.stats.inFlight.Load()), Policy: t.policy()}
	if t.owner != nil {
		s.Owner = t.owner.ID()
	}
	if hasWildcard(t.dest.Name) {
		s.Consumers = t.recipients().len()
	}
	return s
}

// withDurables adds the deliveries of the topic's messages to durable subscriptions. The sums for
// the broker omit them, because each subscription counts them too.
func (t *topic) withDurables(s DestinationStats) DestinationStats {
	c := t.durableStats.counts()
	s.InFlight += int(t.durableStats.inFlight.Load())
	s.Dispatched += c.Dispatched
	s.Redelivered += c.Redelivered
	s.Dequeued += c.Dequeued
	s.Forwarded += c.Forwarded
	s.Left += c.Left
	s.Expired += c.Expired
	s.Waits = s.Waits.With(c.Waits)
	return s
}

// topicCounters returns the counters of the topic d for the messages of a subscription's mailbox.
// It returns nil unless d is an existing topic. The shard calls it.
func (b *mailbox) topicCounters(d message.Destination) *counters {
	if !d.Kind.IsTopic() {
		return nil
	}
	ms := b.shard.master
	if now := ms.registry.generation.Load(); b.lastTopic == nil || b.lastTopic.dest != d || b.lastGeneration != now {
		_, b.lastTopic = ms.registry.find(d)
		b.lastGeneration = now
	}
	switch {
	case b.lastTopic == nil:
		return nil
	case b.durable != nil:
		return &b.lastTopic.durableStats
	}
	return &b.lastTopic.stats
}

func (b *mailbox) status() DestinationStats {
	s := b.counted()
	if b.id == 0 {
		return s
	}
	s.DeadLetters = b.isDLQ()
	if info, ok := b.shard.master.cfg.Store.Queue(b.id); ok {
		s.Pending += info.Depth
		s.Balance.Pending = s.Pending
		s.Bytes = info.Bytes
		s.Paused = info.Paused
	}
	return s
}

// counted returns the statistics of a mailbox that are available without the store.
func (b *mailbox) counted() DestinationStats {
	s := DestinationStats{
		Destination: b.dest, Durable: b.durable, Active: b.active.Load(), InFlight: int(b.stats.inFlight.Load()), Policy: b.policy(), Memory: b.stats.memory.Load(),
		Counts: b.stats.counts(), Pending: uint64(max(b.stats.volatile.Load(), 0)),
		Spilled: uint64(max(b.stats.spilled.Load(), 0)),
	}
	s.Balance = b.ledger.Balance(s.Pending)
	if b.owner != nil {
		s.Owner = b.owner.ID()
	}
	return s
}

// Connections returns the open connections, the oldest first. It returns nil if this node is not
// the master.
func (b *Broker) Connections() []ConnStats {
	ms := b.current()
	if ms == nil {
		return nil
	}
	return describe(ms.conns.list(), (*localConn).status)
}

func (c *localConn) status() ConnStats {
	c.mu.Lock()
	s := ConnStats{ConnInfo: *c.Info(), Since: c.since, Subscriptions: len(c.mu.subs), Transactions: len(c.mu.txs)}
	producers := len(c.producerSet.all)
	c.mu.Unlock()
	s.Counts, s.Unread = c.stats.counts(), c.room.Full()
	s.Consumers, s.Producers = s.Subscriptions, producers
	return s
}

// ConnectionCount returns the number of open connections.
func (b *Broker) ConnectionCount() int {
	ms := b.current()
	if ms == nil {
		return 0
	}
	return ms.conns.all.len()
}

// producers returns the producers of a connection.
func (c *localConn) producers() map[string]*producer {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.producerSet.all)
}

// name identifies the client in errors and log lines.
func (c *localConn) name() string {
	if c.Info().ClientID != "" {
		return c.Info().ClientID
	}
	return c.Info().Protocol + " " + c.Info().Remote
}

// UsageStats reports the usage of each limit, in bytes.
type UsageStats struct {
	InFlight, InFlightLimit int64
	Memory, MemoryLimit     int64
	Store, StoreLimit       int64
	Temp, TempLimit         int64
	Bin, BinLimit           int64 // the bin; not included in Store
	Blocked                 int   // senders that are blocked by these limits or by the limits of a queue

	Stored         uint64 // unacknowledged messages in the store
	Jobs, JobBytes uint64 // scheduled messages; included in Store
	Accepted       uint64 // connections accepted since this node became master
}

// Usage returns the usage of the limits. The result is zero if this node is not the master.
func (b *Broker) Usage() UsageStats {
	ms := b.current()
	if ms == nil {
		return UsageStats{}
	}
	l, st := &b.cfg.Limits, ms.cfg.Store.Usage()
	return UsageStats{
		Stored: st.Messages - min(st.Messages, ms.retained.records()), Jobs: st.Jobs, JobBytes: st.JobBytes, Accepted: ms.conns.accepted.Load(),
		InFlight: ms.admission.inFlight(), InFlightLimit: l.InFlight,
		Memory: ms.usage.memory.Load(), MemoryLimit: l.Memory,
		Store: ms.usage.store.used.Load(), StoreLimit: ms.usage.storeLimit().max,
		Temp: ms.usage.temp.used.Load(), TempLimit: ms.usage.tempLimit().max,
		Bin: st.Bin, BinLimit: ms.bin.limit(),
		Blocked: int(ms.usage.blockedCount.Load()),
	}
}

// A summary tracks the count, sum, minimum and maximum of non-negative values. It is safe for
// concurrent use.
type summary struct {
	n, sum, max atomic.Int64
	min         atomic.Int64 // the minimum plus 1; 0 if there are no values
}

func (s *summary) add(v int64) {
	v = max(v, 0)
	s.n.Add(1)
	s.sum.Add(v)
	for old := s.max.Load(); v > old && !s.max.CompareAndSwap(old, v); {
		old = s.max.Load()
	}
	for old := s.min.Load(); (old == 0 || v+1 < old) && !s.min.CompareAndSwap(old, v+1); {
		old = s.min.Load()
	}
}

func (s *summary) reset() {
	for _, v := range []*atomic.Int64{&s.n, &s.sum, &s.max, &s.min} {
		v.Store(0)
	}
}

// A Spread summarizes a series of values by count, sum, minimum and maximum. The zero value is the
// summary of an empty series.
type Spread struct{ N, Sum, Least, Most int64 }

func (s *summary) snapshot() Spread {
	return Spread{N: s.n.Load(), Sum: s.sum.Load(), Least: max(s.min.Load()-1, 0), Most: s.max.Load()}
}

// Mean returns the average, or 0 for an empty series.
func (s Spread) Mean() float64 {
	if s.N == 0 {
		return 0
	}
	return float64(s.Sum) / float64(s.N)
}

// With returns the combined summary of s and o.
func (s Spread) With(o Spread) Spread {
	switch {
	case s.N == 0:
		return o
	case o.N == 0:
		return s
	}
	return Spread{N: s.N + o.N, Sum: s.Sum + o.Sum, Least: min(s.Least, o.Least), Most: max(s.Most, o.Most)}
}

// An Activity describes a queue, or the whole broker, at one call of SampleActivity.
type Activity struct {
	Queue     string // empty for the whole broker
	Pending   uint64
	Consumers int
	Enqueued  uint64   // messages that have arrived since the previous sample
	Left      uint64   // messages that have left since the previous sample
	Exits     []uint64 // messages that have left since this node became master, indexed by Reason
}

// SampleActivity calls fn for each queue, in no particular order, and returns the activity of the
// whole broker, including topics and temporary destinations. The argument of fn is valid only
// until fn returns. The result is false if this node is not the master.
//
// Each call starts the next interval, so a broker can have only one caller. SampleActivity reads
// only counters and never waits for the store or a shard.
func (b *Broker) SampleActivity(fn func(*Activity)) (Activity, bool) {
	ms := b.current()
	if ms == nil {
		return Activity{}, false
	}
	total, a := Activity{Exits: make([]uint64, ledger.ReasonLimit)}, Activity{Exits: make([]uint64, ledger.ReasonLimit)}
	total.Pending, total.Enqueued, total.Left = ms.accounts.totals.Sample(total.Exits)
	for _, box := range ms.registry.boxes() {
		a.Pending, a.Enqueued, a.Left = box.ledger.Sample(a.Exits)
		a.Queue, a.Consumers = box.dest.Name, int(box.stats.consumers.Load())
		total.Pending += a.Pending
		total.Consumers += a.Consumers
		if box.durable == nil { // the topic counts the messages of a durable subscription
			total.Enqueued += a.Enqueued
		}
		if box.dest.Kind == message.Queue {
			fn(&a)
		}
	}
	for _, t := range ms.registry.allTopics() {
		total.Enqueued += t.sampled.Advance(t.stats.enqueued.Load())
		total.Consumers += int(t.stats.consumers.Load())
	}
	return total, true
}

// An OldestMessage is the result of Broker.OldestMessage.
type OldestMessage struct {
	Sent        time.Time // zero if the queue is empty or the message has no timestamp
	DeadLetters bool      // the queue is a dead letter queue
}

// OldestMessage returns the send time of the oldest pending message of a queue. It compares the
// first stored message of each priority. It involves the queue's shard only if the queue has
// non-persistent messages.
func (b *Broker) OldestMessage(ctx context.Context, queue string) (OldestMessage, error) {
	const op = "find the oldest message"
	_, box, err := b.lookupQueue(op, queue)
	if err != nil {
		return OldestMessage{}, err
	}
	oldest := OldestMessage{DeadLetters: box.isDLQ()}
	consider := func(m *message.Message) {
		if sent := time.UnixMilli(m.Timestamp); m.Timestamp > 0 && (oldest.Sent.IsZero() || sent.Before(oldest.Sent)) {
			oldest.Sent = sent
		}
	}
	for head, err := range box.walk().laneHeads(0) {
		if err != nil {
			return oldest, &broker.Error{Kind: broker.KindInternal, Op: op, Err: err}
		}
		m, err := message.DecodeHeader(head.Header)
		if err != nil {
			return oldest, &broker.Error{Kind: broker.KindInternal, Op: op, Err: err}
		}
		consider(m)
		if !box.hasPriorityLanes() {
			break
		}
	}
	if box.stats.volatile.Load() > 0 {
		page, err := box.browse(ctx, op, Question{Most: 1, Bare: true})
		if err != nil {
			return oldest, err
		}
		for _, seen := range page.Messages {
			consider(seen.Message)
		}
	}
	return oldest, nil
}
