package broker

import (
	"cmp"
	"slices"
	"time"

	"github.com/quorate/quorate/message"
)

// ConsumerStats tells about one subscription.
type ConsumerStats struct {
	ID, Conn    string // of the subscription and its connection
	Spec        Spec
	Prefetch    int    // now
	Outstanding int    // deliveries that are not acknowledged
	Staged      int    // … that are, in transactions that have not ended
	Waiting     uint64 // messages that wait for it alone: of a live subscription to topics, or a durable one
	Dispatched  uint64
	Dequeued    uint64
	Discarded   uint64    // messages of topics that it was too slow for
	Oldest      time.Time // of the deliveries that are not acknowledged; zero: there are none
	Unread      bool      // its client does not read what it gets
}

// Consumers gives the subscriptions of all connections.
func (b *Broker) Consumers() []ConsumerStats {
	r := b.current()
	if r == nil {
		return nil
	}
	var all []ConsumerStats
	for _, c := range r.connections() {
		subs := c.subscriptions()
		slices.SortFunc(subs, func(a, b *Subscription) int { return cmp.Compare(a.number, b.number) })
		for _, s := range subs {
			all = append(all, s.stats())
		}
	}
	return all
}

// ConsumersOf gives the subscriptions that take from a destination.
func (b *Broker) ConsumersOf(d message.Destination) []ConsumerStats {
	r := b.current()
	if r == nil {
		return nil
	}
	q, t := r.find(d)
	sources := t.listeners()
	if q != nil {
		sources = q.consumers()
	}
	all := make([]ConsumerStats, len(sources))
	for i, l := range sources {
		all[i] = l.sub.stats()
	}
	return all
}

func (s *Subscription) stats() ConsumerStats {
	st := ConsumerStats{ID: s.ID(), Conn: s.conn.ID(), Spec: s.Spec(), Outstanding: s.Outstanding(), Dispatched: s.dispatched.Load(), Dequeued: s.dequeued.Load()}
	s.mu.Lock()
	st.Prefetch, st.Staged = s.window, s.staged
	for _, d := range s.pending[s.head:] {
		if !d.taken {
			st.Oldest = time.UnixMilli(d.at)
			break
		}
	}
	s.mu.Unlock()
	st.Unread = s.conn.room.Full()
	for _, l := range s.currentSources() {
		if l.box.dest.Kind.IsTopic() {
			st.Waiting += l.box.status(0).Pending
			st.Discarded += l.box.stats.discarded.Load()
		}
	}
	st.Waiting -= min(uint64(st.Outstanding), st.Waiting)
	return st
}

// ProducerStats tells about a producer.
type ProducerStats struct {
	ID, Conn    string
	Destination message.Destination // zero: each of its messages says where it goes
	Sent        uint64              // messages, if Counted
	Counted     bool                // it is the only one of its connection
}

// Producers gives the producers of all connections.
func (b *Broker) Producers() []ProducerStats {
	r := b.current()
	if r == nil {
		return nil
	}
	var all []ProducerStats
	for _, c := range r.connections() {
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

// BlockedStats tells about a sender that has to wait.
type BlockedStats struct {
	Conn        string
	Destination message.Destination
	Since       time.Time
	Why         string // the limit, and who holds what is used
}

// Blocked gives the senders that wait for room, the first of them first.
func (b *Broker) Blocked() []BlockedStats {
	r := b.current()
	if r == nil {
		return nil
	}
	u := &r.usage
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

// Connection tells about one connection, by its ID, or returns ErrNoConnection.
func (b *Broker) Connection(id string) (ConnStats, error) {
	r := b.current()
	if r == nil {
		return ConnStats{}, ErrNoConnection
	}
	r.conns.Lock()
	c := r.conns.ids[id]
	r.conns.Unlock()
	if c == nil {
		return ConnStats{}, ErrNoConnection
	}
	return c.status(), nil
}
