package queue

import (
	"container/list"
	"slices"
	"sync/atomic"

	"github.com/quorate/quorate/internal/base/ordered"
)

// A Consumer receives messages from one Machine. The caller sets the exported fields before Add.
type Consumer struct {
	Value     any          // for the caller's use
	Credit    int          // deliveries allowed now; initially the prefetch, then maintained by the machine; negative if overdrawn
	Pool      *Pool        // credit shared with consumers of other machines, used instead of Credit; may be nil
	Room      *ByteBudget  // byte budget; the consumer receives nothing while it is full; may be nil
	OnTrial   *atomic.Bool // set while a trial pauses the consumer's connection; if nil, suspects need no trial (see Loss)
	Priority  int          // consumers with a higher priority are served first; math.MaxInt also precedes the owners of message groups
	Exclusive bool         // if there are exclusive consumers, only the first of them is served
	Resumable bool         // the consumer may continue at another machine, and gets the effects Disowned and Started
	// Selector is the text of the consumer's selector. Consumers with the same text share a view.
	// Match evaluates the selector on an Entry, whose Value may lack the body. Match is also called
	// from other goroutines. A consumer without a selector receives all messages.
	Selector string
	Match    func(*Entry) bool
	// Admit, if not nil, is asked before the delivery of an entry above MinByteBudget. If it refuses the entry, it must
	// have made Room full.
	Admit func(*Entry) bool

	machine    *Machine
	view       *view
	served     uint64               // value of consumers.clock at the last delivery to this consumer
	delivered  ordered.List[placed] // its Delivered entries
	groups     ordered.List[*group] // the message groups that it owns
	parked     groupHeap
	flowCredit int  // the part of Credit that is not returned when a delivery is settled
	enlisted   bool // it is in view.receivers
	removed    bool
	refused    bool // Admit has refused the last entry
	incumbent  bool // see RestoreExclusive
	suspicion

	arrival    uint64 // position in the order in which consumers joined the machine
	membership uint64 // position in the order in which consumers joined this consumer's view

	lent     atomic.Int64  // pool credit reserved for this consumer
	waitElem *list.Element // element of Pool.waiters, or nil; guarded by the pool
}

// Gone reports whether c has left its machine. It must be called by the goroutine that drives the
// machine.
func (c *Consumer) Gone() bool { return c.removed }

// canReceive reports whether c has credit, space in its byte budget, and no trial to wait for.
func (c *Consumer) canReceive() bool {
	if c.Room.Full() || c.withheld() {
		return false
	}
	if c.Pool != nil {
		return c.Pool.offers(c)
	}
	return c.Credit > 0
}

// consumers is the set of a machine's consumers.
type consumers struct {
	all        []*Consumer // in order of arrival
	exclusive  int
	exclusives []*Consumer // the exclusive consumers, by precedence
	pooled     int         // number of consumers with a pool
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

// owner returns the first exclusive consumer of the highest priority, or nil.
func (cs *consumers) owner() *Consumer {
	if cs.exclusive == 0 {
		return nil
	}
	return cs.exclusives[0]
}

// Add adds the consumer c to the queue.
func (m *Machine) Add(c *Consumer) {
	c.machine = m
	m.cs.add(c)
	m.viewOf(c).add(c)
	m.reportStarted(c)
	if m.cs.owner() == c {
		m.regroup()
	}
	m.activate(c.view)
}

// Owner returns the exclusive consumer that is served, or nil.
func (m *Machine) Owner() *Consumer { return m.cs.owner() }

// Reselect changes the selector of c. Messages already delivered to c stay with it.
func (m *Machine) Reselect(c *Consumer, selector string, match func(*Entry) bool) {
	m.disownAll(c)
	m.Narrow(c, selector, match)
}

// Narrow is like Reselect, but c keeps its message groups. The new selector may exclude only
// messages that c holds, so that it matches the entries that are parked for c.
func (m *Machine) Narrow(c *Consumer, selector string, match func(*Entry) bool) {
	if c.removed {
		return
	}
	old := c.view
	old.remove(c)
	c.Selector, c.Match = selector, match
	m.viewOf(c).add(c)
	if len(old.members) == 0 {
		m.dropView(old)
	}
	m.activate(c.view)
}

// Remove calls Leave with the reason Failed if failed is set, and with Seen otherwise.
func (m *Machine) Remove(c *Consumer, failed bool) { m.Leave(c, reason(failed)) }

// Leave removes c. Its unacknowledged messages return to their positions in the queue, with the
// given reason.
func (m *Machine) Leave(c *Consumer, reason Reason) {
	wasOwner := m.cs.owner() == c
	if !m.cs.remove(c) {
		return
	}
	if c.Pool != nil {
		c.Pool.leave(c)
	}
	m.disownAll(c)
	v := c.view
	v.remove(c)
	for _, e := range c.delivered.Slice() {
		m.GiveBack(e.Entry, c, reason)
	}
	if len(v.members) == 0 {
		m.dropView(v)
	}
	if wasOwner {
		m.regroup()
		m.activateAll()
	}
	if len(m.cs.all) == 0 {
		m.gate, m.search.waiting = gate{}, nil
	}
}

// Close returns all credit that the machine holds to the consumers' pools, and drops the values of acknowledged
// entries, which a transaction may keep for long. The machine must not be used afterward.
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
		if e.state == Held && e.consumer != nil {
			e.Value = nil
		}
	}
}

// Dry reports whether the last Dispatch established that no message is available for c.
func (m *Machine) Dry(c *Consumer) bool {
	v := c.view
	if c.removed || m.paused || m.halted {
		return true
	}
	if c.withheld() {
		return !c.AwaitsTrial() // a consumer that pulls a batch must settle the suspect first
	}
	if o := m.cs.owner(); o != nil && o != c {
		return true // another consumer is exclusive
	}
	if v.active || m.postpones(v) || len(c.parked) > 0 {
		return false
	}
	mayHaveMore := v.wantsMore || v.noCredit
	if m.stalled && !mayHaveMore && !m.loading(v) {
		return true // too many messages are parked, so the search for a deliverable message has stopped
	}
	for s := range m.source {
		if !m.source[s].complete && !v.seen[s].complete {
			return false
		}
	}
	return v.cursor == endOfQueue
}

// postpones reports whether v may have a message that waits for its body or its mark.
func (m *Machine) postpones(v *view) bool { return m.reloading || v.awaitsMarks }

// loading reports whether a read is in progress that may return messages for v.
func (m *Machine) loading(v *view) bool {
	for s := range m.source {
		if m.source[s].loading || v.seen[s].loading {
			return true
		}
	}
	return false
}
