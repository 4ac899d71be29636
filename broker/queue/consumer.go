package queue

import (
	"container/list"
	"slices"
	"sync/atomic"
)

// A Consumer takes messages from one machine. The caller fills it in before Add.
type Consumer struct {
	Value     any   // the caller's
	Credit    int   // deliveries it may get now, its prefetch at first; then the machine's, and below 0 if it has more than it should
	Pool      *Pool // instead of Credit, shared with consumers of other machines; may be nil
	Room      *Room // it gets nothing while that is full; may be nil
	Priority  int   // a consumer of a higher one is served first
	Exclusive bool  // while there is one, only the first of them is served
	// Selector names what the consumer selects: consumers with the same text
	// share what is known of it. Match decides on an Entry, whose Value may
	// lack its body; other goroutines call it too. Without a Selector a consumer
	// takes everything.
	Selector string
	Match    func(*Entry) bool

	machine    *Machine
	view       *view
	served     uint64 // when it was served last, as the machine counts
	owns       int    // groups
	parked     groupHeap
	flowCredit int // of Credit, what does not come back when a delivery is settled
	removed    bool

	arrival    uint64 // orders the consumers of the machine
	membership uint64 // orders the members of its view

	lent     atomic.Int64  // credit of the pool that is for it alone
	waitElem *list.Element // in the pool's line, nil: in none; the pool's
}

// Gone reports whether c has left its machine. Called by who calls the machine.
func (c *Consumer) Gone() bool { return c.removed }

// able reports whether c may get a message.
func (c *Consumer) canReceive() bool {
	if c.Room.Full() {
		return false
	}
	if c.Pool != nil {
		return c.lent.Load() > 0 || c.Pool.Free() > 0
	}
	return c.Credit > 0
}

// consumers are all those of a machine.
type consumers struct {
	all        []*Consumer // in order of coming
	exclusive  int
	exclusives []*Consumer // the exclusive ones, by precedence
	pooled     int         // those with a pool
	clock      uint64      // counts deliveries
}

func (cs *consumers) add(c *Consumer) {
	cs.clock++
	c.served, c.arrival = cs.clock, cs.clock
	cs.all = append(cs.all, c)
	if c.Pool != nil {
		cs.pooled++
	}
	if c.Exclusive {
		cs.exclusive++
		i, _ := slices.BinarySearchFunc(cs.exclusives, c, byPrecedence)
		cs.exclusives = slices.Insert(cs.exclusives, i, c)
	}
}

func (cs *consumers) remove(c *Consumer) bool {
	var i int
	if cs.all, i = removeSorted(cs.all, c, byArrival); i < 0 {
		return false
	}
	if c.Pool != nil {
		cs.pooled--
	}
	if c.Exclusive {
		cs.exclusive--
		cs.exclusives, _ = removeSorted(cs.exclusives, c, byPrecedence)
	}
	c.removed = true
	return true
}

// owner is the first exclusive consumer of the highest priority, nil if none is.
func (cs *consumers) owner() *Consumer {
	if cs.exclusive == 0 {
		return nil
	}
	return cs.exclusives[0]
}

// Add lets c take messages.
func (m *Machine) Add(c *Consumer) {
	c.machine = m
	m.cs.add(c)
	m.viewOf(c).add(c)
	if c.Exclusive {
		m.regroup()
	}
	m.activate(c.view)
}

// Reselect changes what c selects. It keeps what it has.
func (m *Machine) Reselect(c *Consumer, selector string, match func(*Entry) bool) {
	if c.removed {
		return
	}
	m.disownAll(c)
	old := c.view
	old.remove(c)
	c.Selector, c.Match = selector, match
	m.viewOf(c).add(c)
	if len(old.members) == 0 {
		m.dropView(old)
	}
	m.activate(c.view)
}

// Remove is Leave for Failed, or else for Seen.
func (m *Machine) Remove(c *Consumer, failed bool) { m.Leave(c, reason(failed)) }

// Leave ends c. What it holds unacknowledged goes back to its place for the reason
// given.
func (m *Machine) Leave(c *Consumer, reason Reason) {
	if !m.cs.remove(c) {
		return
	}
	if c.Pool != nil {
		c.Pool.leave(c)
	}
	m.disownAll(c)
	v := c.view
	v.remove(c)
	var delivered []*Entry
	for _, e := range m.window.live() {
		if e.state == Delivered && e.consumer == c {
			delivered = append(delivered, e)
		}
	}
	for _, e := range delivered {
		m.GiveBack(e, c, reason)
	}
	if len(v.members) == 0 {
		m.dropView(v)
	}
	if c.Exclusive {
		m.regroup()
		m.activateAll()
	}
	if len(m.cs.all) == 0 {
		m.gate = gate{}
	}
}

// Close gives back what the consumers' pools have lent to this machine. It is
// not used afterwards.
func (m *Machine) Close() {
	for _, c := range m.cs.all {
		if c.Pool != nil {
			c.Pool.leave(c)
		}
	}
	for _, e := range m.window.live() {
		if e.state == Delivered && e.holdsCredit && e.consumer.Pool != nil {
			e.consumer.Pool.Give(1)
		}
	}
}

// Dry reports whether it is known, since the last Dispatch, that there is
// nothing for c now.
func (m *Machine) Dry(c *Consumer) bool {
	v := c.view
	if o := m.cs.owner(); c.removed || m.paused || m.halted || o != nil && o != c {
		return true
	}
	if v.active || m.reloading || len(c.parked) > 0 {
		return false
	}
	if m.stalled && !v.wantsMore && !v.noCredit && !m.loading(v) {
		return true // nobody looks further while so much is put aside
	}
	for s := range m.source {
		if !m.source[s].complete && !v.seen[s].complete {
			return false
		}
	}
	return v.cursor == endOfQueue
}

// loading reports whether something is being read that v may have.
func (m *Machine) loading(v *view) bool {
	for s := range m.source {
		if m.source[s].loading || v.seen[s].loading {
			return true
		}
	}
	return false
}
