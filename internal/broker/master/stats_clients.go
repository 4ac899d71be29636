package master

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
)

// ConsumerStats describes one subscription.
type ConsumerStats struct {
	ID, Conn    string // ids of the subscription and of its connection
	Spec        broker.Spec
	Prefetch    int    // the current prefetch
	Outstanding int    // unacknowledged deliveries
	Staged      int    // deliveries that are acknowledged in open transactions
	Waiting     uint64 // undelivered messages of a topic subscription, durable or not
	Dispatched  uint64
	Dequeued    uint64
	Discarded   uint64    // topic messages that were dropped because the consumer was too slow
	Oldest      time.Time // time of the oldest unacknowledged delivery; zero if there is none
	LastAck     time.Time // time of the last acknowledgement that took effect; zero if there was none
	Unread      bool      // the client is not reading from its connection
}

// Consumers returns the subscriptions of all connections.
func (b *Broker) Consumers() []ConsumerStats {
	ms := b.current()
	if ms == nil {
		return nil
	}
	return describe(ms.conns.consumers.all(), (*subscription).stats)
}

// ConsumersOf returns the subscriptions that consume from a destination.
func (b *Broker) ConsumersOf(d message.Destination) []ConsumerStats {
	ms := b.current()
	if ms == nil {
		return nil
	}
	q, t := ms.registry.find(d)
	sources := t.consumers()
	if q != nil {
		sources = q.consumers()
	}
	all := make([]ConsumerStats, len(sources))
	for i, l := range sources {
		all[i] = l.sub.stats()
	}
	return all
}

// browsersOf returns the clients' browsers whose destination includes a queue.
func (b *Broker) browsersOf(d message.Destination) (all []ConsumerStats) {
	ms := b.current()
	if ms == nil {
		return nil
	}
	for _, s := range ms.conns.browsers.all() {
		if to := s.spec.Destination; to.Kind == d.Kind && reaches(to.Name, d.Name) {
			all = append(all, s.stats())
		}
	}
	return all
}

// DurablesOf returns the durable subscriptions that match a topic, and their consumers.
func (b *Broker) DurablesOf(d message.Destination) (durables []DestinationStats, consumers []ConsumerStats) {
	ms := b.current()
	if ms == nil || d.Kind != message.Topic {
		return nil, nil
	}
	for _, box := range ms.registry.durablesOf(d.Name) {
		durables = append(durables, (&Found{q: box}).Stats())
		for _, l := range box.consumers() {
			consumers = append(consumers, l.sub.stats())
		}
	}
	return durables, consumers
}

func (s *subscription) stats() ConsumerStats {
	st := ConsumerStats{ID: s.ID(), Conn: s.conn.ID(), Spec: s.Spec(), Outstanding: s.Outstanding(), Dispatched: s.dispatched.Load(), Dequeued: s.dequeued.Load()}
	s.Mu.Lock()
	st.Prefetch, st.Staged = s.currentPrefetch, s.Counts().Staged
	for d := range s.outstanding() {
		st.Oldest = time.UnixMilli(d.At)
		break
	}
	s.Mu.Unlock()
	if at := s.lastAck.Load(); at != 0 {
		st.LastAck = time.UnixMilli(at)
	}
	st.Unread = s.conn.room.Full()
	for _, l := range s.currentSources() {
		if l.box.dest.Kind.IsTopic() {
			st.Waiting += l.box.status().Pending
			st.Discarded += l.box.stats.discarded.Load()
		}
	}
	st.Waiting -= min(uint64(st.Outstanding), st.Waiting)
	return st
}

// ProducerStats describes a producer.
type ProducerStats struct {
	ID, Conn    string
	Destination message.Destination // zero for an anonymous producer, whose messages name their destinations
	Sent        uint64              // messages sent; valid if Counted
	Counted     bool                // the producer is the only one of its connection
}

// Producers returns the producers of all connections.
func (b *Broker) Producers() []ProducerStats {
	ms := b.current()
	if ms == nil {
		return nil
	}
	var all []ProducerStats
	for _, c := range ms.conns.list() {
		own := c.producers()
		first := len(all)
		for id, p := range own {
			s := ProducerStats{ID: id, Conn: c.ID(), Destination: p.to, Counted: len(own) == 1}
			if s.Counted {
				s.Sent = c.stats.enqueued.Load()
			}
			all = append(all, s)
		}
		slices.SortFunc(all[first:], func(a, b ProducerStats) int { return cmp.Compare(a.ID, b.ID) })
	}
	return all
}

// BlockedStats describes a sender that is blocked by flow control.
type BlockedStats struct {
	Conn        string
	Destination message.Destination
	Since       time.Time
	Why         string // the limit, and the destinations that use most of it
}

// Blocked returns the senders that are blocked by flow control, the longest-blocked first.
func (b *Broker) Blocked() []BlockedStats {
	ms := b.current()
	if ms == nil {
		return nil
	}
	u := &ms.usage
	u.mu.Lock()
	waiting := make([]*blockedSend, 0, len(u.blocked))
	for w := range u.blocked {
		waiting = append(waiting, w)
	}
	u.mu.Unlock()
	all := make([]BlockedStats, len(waiting))
	for i, w := range waiting {
		all[i] = BlockedStats{Conn: w.c.ID(), Destination: w.dest, Since: w.since, Why: w.first}
	}
	slices.SortFunc(all, func(a, b BlockedStats) int { return a.Since.Compare(b.Since) })
	return all
}

// Connection returns the statistics of the connection with the given ID, or ErrNoConnection.
func (b *Broker) Connection(id string) (ConnStats, error) {
	ms := b.current()
	if ms == nil {
		return ConnStats{}, ErrNoConnection
	}
	c := ms.conns.byID(id)
	if c == nil {
		return ConnStats{}, ErrNoConnection
	}
	return c.status(), nil
}

// ProtocolStats counts the activity of one protocol's clients since this node became master.
type ProtocolStats struct {
	Protocol    string // the name without a version, such as stomp or openwire
	Connections int    // open connections
	Sent        uint64 // messages received from clients
	Delivered   uint64 // messages delivered to clients
	Dequeued    uint64 // messages acknowledged by clients
}

func (p *ProtocolStats) add(c *counters) {
	p.Sent += c.enqueued.Load()
	p.Delivered += c.dispatched.Load()
	p.Dequeued += c.dequeued.Load()
}

// Protocols returns the statistics of each protocol that a client has used, sorted by name. It
// returns nil if this node is not the master.
func (b *Broker) Protocols() []ProtocolStats {
	ms := b.current()
	if ms == nil {
		return nil
	}
	ms.conns.Lock()
	defer ms.conns.Unlock()
	all := map[string]ProtocolStats{}
	for name, closed := range ms.conns.closedStats {
		all[name] = closed
	}
	for _, c := range ms.conns.list() {
		p := all[c.protocol()]
		p.Connections++
		p.add(&c.stats)
		all[c.protocol()] = p
	}
	out := make([]ProtocolStats, 0, len(all))
	for name, p := range all {
		p.Protocol = name
		out = append(out, p)
	}
	slices.SortFunc(out, func(a, b ProtocolStats) int { return cmp.Compare(a.Protocol, b.Protocol) })
	return out
}

// protocol returns the name of the client's protocol, without the version.
func (c *localConn) protocol() string {
	name, _, _ := strings.Cut(c.Info().Protocol, "+")
	return name
}

// retainStatsLocked adds the counters of a closing connection to the totals of its protocol.
func (t *connTable) retainStatsLocked(c *localConn) {
	if t.all.has(c) {
		p := t.closedStats[c.protocol()]
		p.add(&c.stats)
		t.closedStats[c.protocol()] = p
	}
}

// SendLimit describes the limit that would block or refuse the next message for a queue, or returns "". It assumes a message like
// the pending ones. Only the usage names other destinations.
func (b *Broker) SendLimit(d message.Destination) (limit, usage string) {
	ms := b.current()
	if ms == nil {
		return "", ""
	}
	box, _ := ms.registry.find(d)
	if box == nil {
		return "", ""
	}
	pending := box.volume()
	next := volume{1, pending.bytes / max(pending.messages, 1)}
	if full := box.full(volume{}, next); full != nil && box.bounded(false) {
		return full.String(), full.describeUsage(ms)
	}
	s := outgoing{msg: &message.Message{Destination: d}, boxes: []*mailbox{box}}
	for _, s.stored = range []int{1, 0} { // a persistent message, and a non-persistent one
		if l := ms.usage.fullFor(&s, next.bytes+messageOverhead); l != nil && (s.stored == 0 || box.id != 0) {
			return fmt.Sprintf("%v (%sUsage)", l, l.name), l.describeUsage(ms)
		}
	}
	return "", ""
}
