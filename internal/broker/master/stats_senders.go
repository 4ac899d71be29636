package master

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// The master measures what each connection sends to each destination, so that an operator can see who floods a queue.
// The producers that a protocol announces cannot show this: pools use anonymous producers, and Spring's JmsTemplate
// opens a producer, or even a connection, for each message.

const (
	// maxSendMeters limits the pairs of a sender and a destination.
	maxSendMeters = 4096
	// ratePeriod is the length of the periods of a meter in milliseconds. A rate covers the current and the previous one.
	ratePeriod = 5000
	// goneSenderAge is how long a sender whose connections have closed is shown after its last message.
	goneSenderAge = time.Hour
)

// SenderStats describes the messages that one sender has sent to one destination.
type SenderStats struct {
	// Client has no Connection if it stands for the closed connections of a user and a protocol. Remote is then their host.
	store.Client
	To              message.Destination // as the sender has named it
	Messages, Bytes uint64              // accepted since this node became master
	Rate, ByteRate  float64             // per second, over the last five to ten seconds
	Last            time.Time
	Limit           RateLimit // of the user
}

// sendMeters holds the meters of the most active senders.
type sendMeters struct {
	mu  sync.Mutex // locked before the lock of a meter
	all map[message.Destination]map[store.Client]*sendMeter
	n   int
}

type sendMeter struct {
	from   store.Client
	to     message.Destination
	rated  string          // see ratedUser
	closed <-chan struct{} // of the connection; nil for the sum of closed connections

	mu      sync.Mutex
	removed bool // it is no longer in sendMeters
	sendCounts
}

// sendCounts are the readings of a meter. Times are in milliseconds since 1970.
type sendCounts struct {
	first, last              int64
	total, current, previous volume // current is the period of last
}

// advance moves the periods on to the time now.
func (c *sendCounts) advance(now int64) {
	switch periods := now/ratePeriod - c.last/ratePeriod; {
	case periods == 1:
		c.current, c.previous = volume{}, c.current
	case periods > 1:
		c.current, c.previous = volume{}, volume{}
	}
}

func (c *sendCounts) add(o sendCounts) {
	last := max(c.last, o.last)
	c.advance(last)
	o.advance(last)
	c.first, c.last = min(cmp.Or(c.first, o.first), o.first), last
	c.total, c.current, c.previous = c.total.plus(o.total), c.current.plus(o.current), c.previous.plus(o.previous)
}

// rates returns the messages and bytes per second.
func (c sendCounts) rates(now int64) (messages, bytes float64) {
	c.advance(now)
	recent := c.current.plus(c.previous)
	seconds := float64(max(min(now-c.first, ratePeriod+now%ratePeriod), 1000)) / 1000
	return float64(recent.messages) / seconds, float64(recent.bytes) / seconds
}

// add reports false if the meter has been removed.
func (m *sendMeter) add(c sendCounts) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.removed {
		m.sendCounts.add(c)
	}
	return !m.removed
}

func (m *sendMeter) read() sendCounts {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.sendCounts
}

// countSend counts a message that the master has accepted from the connection.
func (c *localConn) countSend(m *message.Message) {
	c.stats.enqueued.Add(1)
	to := m.Destination
	if isInternal := c.id == 0; isInternal || to.Kind.IsTemp() || len(to.Name) > limits.NameUnit {
		return
	}
	now, size := c.master.now(), volume{1, int64(len(m.Body))}
	one := sendCounts{first: now, last: now, total: size, current: size}
	if last := c.lastMeter.Load(); last == nil || last.to != to || !last.add(one) {
		c.lastMeter.Store(c.master.senders.add(c, to, one))
	}
}

// add adds counts to the meter of a connection and a destination, and returns that meter.
func (s *sendMeters) add(c *localConn, to message.Destination, counts sendCounts) *sendMeter {
	from := c.label.Actor().Client
	from.ClientID, from.User = broker.Clip(from.ClientID), broker.Clip(from.User)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.n >= maxSendMeters && s.all[to][from] == nil {
		s.evict(counts.last)
	}
	m := s.meter(from, to, c.ratedUser(), c.done)
	m.add(counts)
	return m
}

// meter finds or creates a meter. mu is held.
func (s *sendMeters) meter(from store.Client, to message.Destination, rated string, closed <-chan struct{}) *sendMeter {
	m := s.all[to][from]
	if m != nil {
		return m
	}
	from.ClientID, from.User, to.Name = strings.Clone(from.ClientID), strings.Clone(from.User), strings.Clone(to.Name) // they may be parts of long texts
	m = &sendMeter{from: from, to: to, rated: rated, closed: closed}
	senders := s.all[to]
	put(&senders, from, m)
	put(&s.all, to, senders)
	s.n++
	return m
}

// remove removes a meter, and returns its final readings. mu is held.
func (s *sendMeters) remove(m *sendMeter) sendCounts {
	if delete(s.all[m.to], m.from); len(s.all[m.to]) == 0 {
		delete(s.all, m.to)
	}
	s.n--
	m.mu.Lock()
	defer m.mu.Unlock()
	m.removed = true
	return m.sendCounts
}

// meters returns all meters. mu is held.
func (s *sendMeters) meters() []*sendMeter {
	all := make([]*sendMeter, 0, s.n)
	for _, senders := range s.all {
		all = slices.AppendSeq(all, maps.Values(senders))
	}
	return all
}

func (m *sendMeter) isSum() bool { return m.closed == nil }

func (m *sendMeter) connected() bool {
	select {
	case <-m.closed:
		return false
	default:
		return !m.isSum()
	}
}

// sumClosed replaces the meters of closed connections by their sums, and removes the old sums. mu is held.
func (s *sendMeters) sumClosed(now int64) {
	for _, m := range s.meters() {
		if m.connected() || m.isSum() {
			continue
		}
		sum := store.Client{User: m.from.User, Protocol: m.from.Protocol, Remote: m.from.Remote}
		if host, _, err := net.SplitHostPort(sum.Remote); err == nil {
			sum.Remote = host
		}
		s.meter(sum, m.to, m.rated, nil).add(s.remove(m))
	}
	for _, m := range s.meters() {
		if m.isSum() && now-m.read().last > goneSenderAge.Milliseconds() {
			s.remove(m)
		}
	}
}

// evict keeps only the more active half of the meters. mu is held.
func (s *sendMeters) evict(now int64) {
	s.sumClosed(now)
	type reading struct {
		meter         *sendMeter
		recent, total int64
	}
	all := describe(s.meters(), func(m *sendMeter) reading {
		c := m.read()
		c.advance(now)
		return reading{m, c.current.messages + c.previous.messages, c.total.messages}
	})
	slices.SortFunc(all, func(a, b reading) int { return cmp.Or(cmp.Compare(b.recent, a.recent), cmp.Compare(b.total, a.total)) })
	for _, r := range all[min(maxSendMeters/2, len(all)):] {
		s.remove(r.meter)
	}
}

func (s *sendMeters) list(now int64, limitOf func(user string) RateLimit) []SenderStats {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sumClosed(now)
	return describe(s.meters(), func(m *sendMeter) SenderStats {
		c := m.read()
		st := SenderStats{Client: m.from, To: m.to, Messages: uint64(c.total.messages), Bytes: uint64(c.total.bytes), Last: time.UnixMilli(c.last), Limit: limitOf(m.rated)}
		st.Rate, st.ByteRate = c.rates(now)
		return st
	})
}

// SenderCount returns the number of open connections that have sent to d itself. Unlike Counts.Producers, which
// follows ActiveMQ, it includes those with anonymous producers.
func (b *Broker) SenderCount(d message.Destination) (n int) {
	ms := b.current()
	if ms == nil {
		return 0
	}
	ms.senders.mu.Lock()
	defer ms.senders.mu.Unlock()
	for _, m := range ms.senders.all[d] {
		if m.connected() {
			n++
		}
	}
	return n
}

// SendersOf returns the senders of a destination, the fastest first. They include the senders of the destinations that
// lead to it, such as a virtual topic, whether or not their messages pass its filters.
func (b *Broker) SendersOf(d message.Destination) []SenderStats {
	ms := b.current()
	if ms == nil {
		return nil
	}
	leads := map[message.Destination]bool{d: true}
	all := slices.DeleteFunc(ms.senders.list(ms.now(), ms.rateLimitOf), func(s SenderStats) bool {
		if _, known := leads[s.To]; !known {
			leads[s.To] = ms.router.leadsTo(s.To, d)
		}
		return !leads[s.To]
	})
	slices.SortFunc(all, func(a, b SenderStats) int {
		return cmp.Or(cmp.Compare(b.Rate, a.Rate), cmp.Compare(b.Messages, a.Messages), cmp.Compare(a.Connection, b.Connection))
	})
	return all
}

// leadsTo reports whether the current rules lead some messages for sent to d.
func (r *router) leadsTo(sent, d message.Destination) bool {
	rt, err := r.plannedRoute(sent)
	isAt := func(l leg) bool { return l.to == d }
	return err == nil && (slices.ContainsFunc(rt.legs, isAt) || slices.ContainsFunc(rt.passed, isAt))
}
