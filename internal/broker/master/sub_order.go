package master

import (
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
)

// Each subscription has its own mailbox and credit, so one subscription can overtake another one. For
// subscriptions with Spec.Ordered, each arriving message therefore takes a turn. Its delivery waits for
// the previous turn of its subscription, and for the previous turn of its publisher on the connection.
// All turns have one total order that agrees with every mailbox, so the oldest turn can always proceed.

// turnBytes is the part of Limits.Memory that allows one turn. A turn takes about a quarter of it. One
// connection may have a quarter of all turns, and always minTurns. Further messages take no turn.
const (
	turnBytes = 512
	minTurns  = 64
)

// arrivals numbers the events that take turns.
type arrivals struct {
	conns atomic.Int64 // connections with several ordered subscriptions
	turns atomic.Int64

	mu   sync.Mutex // held until the event is posted
	last uint64
}

// A deliveryOrder has the turns of one connection.
type deliveryOrder struct {
	subs atomic.Int32

	mu    sync.Mutex // held during the call of the Outlet; also guards turnList and turn
	turns int64
	last  map[*connection]*turn // by publisher
}

// A turnList has the turns of one subscription.
type turnList struct {
	sub        *subscription
	open, last *turn          // open is the first turn whose message is not dispatched
	expected   map[uint64]int // the turns from open on, by key
	held       []*turn        // the turns with a waiting delivery
	ended      bool
}

type turn struct {
	list      *turnList
	publisher *connection
	arrival   uint64
	key       uint64 // hash of the message ID
	delivery  *delivery
	waits     int      // its predecessors, and 1 until its message is dispatched or skipped
	next      [2]*turn // of the subscription and of the publisher
}

func (s *subscription) beginTurns() {
	if s.turns = (&turnList{sub: s}); s.conn.order.subs.Add(1) == 2 {
		s.conn.master.arrivals.conns.Add(1)
	}
}

// arrive posts an event with a new message.
func (s *shard) arrive(ev event) {
	ev.weight = max(ev.weight, copyWeight*int64(max(len(ev.sources), 1)))
	s.master.work.add(ev.weight)
	if a := &s.master.arrivals; a.conns.Load() > 0 {
		sources := ev.sources
		if ev.box != nil && ev.box.stats.consumers.Load() == 1 {
			sources = ev.box.allSources()
		}
		if slices.ContainsFunc(sources, (*source).takesTurns) {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.last++
			ev.arrival = a.last
			key := maphash.String(s.master.registry.seed, ev.msg.ID)
			for _, l := range sources {
				if l.takesTurns() {
					l.sub.turns.take(ev.from, ev.arrival, key)
				}
			}
		}
	}
	s.inbox.post(ev)
}

func (l *source) takesTurns() bool { return l.sub.turns != nil && l.sub.conn.order.subs.Load() > 1 }

func (l *turnList) take(from *localConn, arrival, key uint64) {
	ms, o := l.sub.conn.master, &l.sub.conn.order
	o.mu.Lock()
	defer o.mu.Unlock()
	limit := ms.cfg.Limits.Memory / turnBytes
	full := o.turns >= minTurns && (o.turns >= limit/4 || ms.arrivals.turns.Load() >= limit)
	if l.ended || full {
		return
	}
	t := l.add(key)
	if t.arrival = arrival; from != nil {
		t.publisher = from.connection
	}
	if previous := o.last[t.publisher]; previous != nil {
		previous.next[1] = t
		t.waits++
	}
	put(&o.last, t.publisher, t)
}

func (l *turnList) add(key uint64) *turn {
	t := &turn{list: l, key: key, waits: 1}
	if l.last != nil {
		l.last.next[0] = t
		t.waits++
	}
	if l.last = t; l.open == nil {
		l.open = t
	}
	put(&l.expected, key, l.expected[key]+1)
	l.sub.conn.order.turns++
	l.sub.conn.master.arrivals.turns.Add(1)
	return t
}

// pushInTurn is push, but may hold the delivery back. The shard calls it.
func (s *subscription) pushInTurn(d *delivery) bool {
	l := s.turns
	if l == nil {
		return s.push(d)
	}
	s.conn.order.mu.Lock()
	defer s.conn.order.mu.Unlock()
	if l.open == nil && len(l.held) == 0 {
		return s.push(d)
	}
	key := maphash.String(s.conn.master.registry.seed, d.Message.ID)
	if l.expected[key] == 0 {
		if len(l.held) == 0 {
			return s.push(d)
		}
		l.add(key)
	}
	for l.open.key != key { // the earlier messages have expired or were removed
		l.advance()
	}
	if l.open.delivery = d; l.open.waits > 1 {
		d.Suspend() // the awaited message needs the connection's budget
		if l.held = append(l.held, l.open); !d.suspended && d.size > 0 {
			l.pushHeld() // too many bytes are suspended
		}
	}
	l.advance()
	return true
}

// pushHeld passes the waiting deliveries on before their turns.
func (l *turnList) pushHeld() {
	for len(l.held) > 0 {
		l.held[0].push()
	}
}

// advance stops waiting for the message of the open turn, and ends all turns that can then proceed.
func (l *turnList) advance() {
	first, c := l.open, l.sub.conn
	if l.expected[first.key]--; l.expected[first.key] == 0 {
		delete(l.expected, first.key)
	}
	l.open = first.next[0]
	for due := append(make([]*turn, 0, 8), first); len(due) > 0; {
		t := due[len(due)-1]
		if due = due[:len(due)-1]; t == nil {
			continue
		}
		if t.waits--; t.waits > 0 {
			continue
		}
		if t.push(); t.list.last == t {
			t.list.last = nil
		}
		if c.order.last[t.publisher] == t {
			delete(c.order.last, t.publisher)
		}
		c.order.turns--
		c.master.arrivals.turns.Add(-1)
		due = append(due, t.next[:]...)
	}
}

// push passes the turn's delivery to the Outlet.
func (t *turn) push() {
	d, l := t.delivery, t.list
	if t.delivery = nil; d == nil {
		return
	}
	if len(l.held) > 0 && l.held[0] == t {
		l.held[0], l.held = nil, l.held[1:]
	}
	if d.suspended {
		d.suspended = false
		l.sub.room.Fill(d.size)
		l.sub.room.Release(d.size)
	}
	if l.sub.conn.Ended.Load() || !l.sub.push(d) {
		d.Written() // the end of the consumer requeues the message
	}
}

// skipTurns ends the turns of the messages that have reached a mailbox, if it has nothing to deliver.
func (s *shard) skipTurns(box *mailbox) {
	if s.master.arrivals.turns.Load() == 0 {
		return
	}
	for _, source := range box.allSources() {
		if l := source.sub.turns; l != nil && source.added && box.machine.Dry(source.consumer) {
			l.sub.conn.order.mu.Lock()
			for l.open != nil && l.open.arrival <= s.arrival {
				l.advance()
			}
			l.sub.conn.order.mu.Unlock()
		}
	}
}

// end releases the waiting deliveries, and lets no other subscription wait for this one. l may be nil.
func (l *turnList) end() {
	if l == nil {
		return
	}
	c := l.sub.conn
	c.order.mu.Lock()
	defer c.order.mu.Unlock()
	if !l.ended && c.order.subs.Add(-1) == 1 {
		c.master.arrivals.conns.Add(-1)
	}
	l.ended = true
	l.pushHeld()
	for l.open != nil {
		l.advance()
	}
}
