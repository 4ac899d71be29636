package queue

import "sync/atomic"

// A Machine holds the dispatch state of one queue. It is not safe for concurrent use.
type Machine struct {
	limits    Limits
	window    window
	source    [2]backlog
	reads     reads
	cs        consumers
	selective map[string]*view // the views that have a selector, keyed by its text

	views     []*view // in order of creation
	plain     *view   // the view without a selector, or nil
	active    []*view
	groups    groups
	delays    delays
	gate      gate
	marks     marker
	search    search
	sweeps    [2]sweep
	tail      uint64    // last Seq that arrived; a loaded page may contain later messages
	sub       uint64    // last Sub assigned to a volatile message
	epoch     [3]uint64 // for each Source; a purge increments it to invalidate outstanding queries
	out       []Effect
	arrived   bool // Arrive or Restore was called; see SkipAdopted
	paused    bool
	returning int  // calls of ExpectCredit that have not ended
	halted    bool // all deliveries were blocked at the last Dispatch
	stalled   bool // an entry could not be parked
	overLimit bool // the window may hold more than its limits allow
	shrunk    bool // SetLimits has evicted messages since the last delivery

	readFailed bool // the last page could not be read
	lastRead   int  // Size of the last message that was read

	idleViews int         // number of leading elements of views that have nothing to deliver; see pooledViews
	borrowed  atomic.Bool // a pool has lent credit to a consumer since the last returnLoans

	ready       int // Ready entries, excluding islands
	bytes       int // bytes of counted stored entries, excluding islands
	islands     int // islands that are Ready
	islandBytes int
	pending     int // bytes of volatile entries
	parked      int // entries that are Parked
	delayed     int // entries that are Delayed
	spilled     int // messages in the spill
	offloaded   int // entries that have a copy in the source Offloaded

	scanners   [2]scanner
	seizures   []*Seizure // those whose step waits for a read
	reloading  bool
	unreadable map[*Entry]any // entries whose reload has failed, with their headers; see markUnreadable

	excess       int // messages above the queue's limit; see Trim
	excessBytes  int
	trimmedCount int // trimmed messages that are not settled yet
	trimmedBytes int
	awaited      awaitedExcess
	discarded    int

	keepPurged bool // the last purge was a PurgeStored
}

// New returns the machine of a queue. tail is the last Seq that the queue has assigned. stored
// indicates that the store may contain messages of the queue.
func New(l Limits, tail uint64, stored bool) *Machine {
	m := &Machine{limits: l, tail: tail}
	m.source[Stored].complete = !stored
	m.source[Spilled].complete = true
	for s := range m.sweeps {
		m.sweeps[s].init(stored && Source(s) == Stored)
	}
	return m
}

// Take returns the effects produced since the last call, in order. The machine reuses buf to
// collect the next effects. If buf is the result of the previous Take, that result is therefore
// valid only until the next call of a method of the machine.
func (m *Machine) Take(buf []Effect) []Effect {
	out := m.out
	m.out = buf[:0]
	return out
}

// Arrive adds a message that was committed to the store at e.Place. It reports whether the machine
// keeps e in the window. If e is Bare, the machine loads the full message before delivering it.
func (m *Machine) Arrive(e *Entry) bool {
	kept := m.arrive(e)
	if kept && e.Bare { // the selectors have been evaluated on the header, so drop it; the full message is loaded before delivery
		m.uncount(e)
		e.Value, e.Bare = nil, false
	}
	return kept
}

func (m *Machine) arrive(e *Entry) bool {
	b := &m.source[Stored]
	if e.Seq == 1 && m.tail == 0 && !b.loading {
		b.complete = true // no earlier message can exist
	}
	m.tail, m.arrived = max(m.tail, e.Seq), true
	i, known := m.window.find(e.Place)
	if known && m.window.list[i].purged && m.window.list[i].state == Gone { // its consumer has returned it since Purge, but it is still in the store
		m.window.gone--
		m.window.remove(i)
		known = false
	}
	switch {
	case known: // a page has already loaded it
		m.window.list[i].purged = false                         // a message that arrives after Purge was not purged
		if loaded := m.window.list[i]; e.Count > loaded.Count { // the count of a migrated message is logged after the message
			loaded.Count, loaded.Redelivered, loaded.Inherited = e.Count, true, false
		}
		if loaded := m.window.list[i]; e.lost != nil && loaded.lost == nil && loaded.state != Gone {
			loaded.InheritLosses(e.Losses())
			m.openRecord(loaded)
		}
		if loaded := m.window.list[i]; loaded.state.waiting() && m.oversized(e) {
			m.dropExcess(loaded)
		}
		return false
	case m.oversized(e):
		m.insertAt(i, e)
		m.dropExcess(e)
		return true
	case b.covers(e.Place):
		if m.fits(e) {
			m.insertAt(i, e)
			return true
		}
		if i == len(m.window.list) {
			m.leaveInSource(Stored, e.Place)
			break
		}
		m.insertAt(i, e)
		m.evict()
		return e.state != Gone
	case b.loading && b.missed == (Place{}) && m.fits(e):
		m.insertAt(i, e) // waits beyond the frontier until the page arrives
		return true
	case b.loading:
		b.exclude(e.Place)
	}
	if m.offer(Stored, e) {
		return true
	}
	m.sweeps[Stored].track(e)
	return false
}

// ArriveVolatile adds a non-persistent message. The machine assigns its Place, after all earlier
// messages of its lane.
func (m *Machine) ArriveVolatile(e *Entry) {
	m.sub++
	e.Seq, e.Sub, e.Volatile = m.tail, m.sub, true
	if m.oversized(e) {
		m.insert(e)
		m.dropExcess(e)
		return
	}
	m.keepOrSpill(e)
}

// keepOrSpill adds a volatile message to the window if it fits, and otherwise to the spill.
func (m *Machine) keepOrSpill(e *Entry) {
	b := &m.source[Spilled]
	fits := m.pending+e.Size <= m.limits.Pending || m.mayExceed(e, m.pending == 0)
	if b.covers(e.Place) && m.caches() && fits {
		m.insert(e)
		return
	}
	if b.coversOrLoads(e.Place) {
		m.leaveInSource(Spilled, e.Place)
	}
	if m.offer(Spilled, e) {
		return
	}
	m.sweeps[Spilled].track(e)
	m.spilled++
	m.emit(Effect{Action: Spill, Entry: e})
}

// Restore notifies the machine of a stored message at p for which Arrive was never called, or which
// a read may have skipped. This happens if a prepared transaction had locked the message, or if a
// transaction of an earlier master sent it. The machine then reads the store again from p.
func (m *Machine) Restore(p Place) {
	m.tail, m.arrived = max(m.tail, p.Seq), true
	if _, known := m.window.find(p); known {
		return // a page has already loaded it
	}
	m.leaveInSource(Stored, p)
	for _, v := range m.views {
		if b := &v.seen[Stored]; v.match != nil && b.coversOrLoads(p) {
			b.exclude(p)
		}
	}
	m.sweeps[Stored].next, m.sweeps[Stored].first = 0, 0 // the message may have expired
	m.activateAll()
}

// fits reports whether the stored message e fits into the window.
func (m *Machine) fits(e *Entry) bool {
	withinLimits := m.ready < m.limits.Messages && m.bytes+e.Size <= m.limits.Bytes
	return m.caches() && (withinLimits || m.mayExceed(e, m.ready == 0))
}

// mayExceed reports whether e may enter the window beyond its limits. first means that its part of the window is empty.
func (m *Machine) mayExceed(e *Entry, first bool) bool {
	if !m.limits.OnDemand {
		return first
	}
	return first && m.trimming() || m.deliversAtOnce(e)
}

// caches reports whether arriving messages may enter the window. With Limits.OnDemand, a queue
// without consumers caches nothing.
func (m *Machine) caches() bool { return !m.limits.OnDemand || len(m.cs.all) > 0 || m.trimming() }

func (m *Machine) insert(e *Entry) {
	i, _ := m.window.find(e.Place)
	m.insertAt(i, e)
}

// insertAt inserts e into the window at index i.
func (m *Machine) insertAt(i int, e *Entry) {
	e.state = Ready
	m.countReady(e, 1)
	m.count(e)
	m.window.insert(i, e)
	if e.view != nil {
		e.view.entries.Add(placed{e})
	}
	if e.lost != nil {
		m.openRecord(e)
	}
	if e.deferred {
		m.continueDelay(e)
		return
	}
	m.notifyViews(e, i)
}

func (m *Machine) countReady(e *Entry, n int) {
	if e.view != nil {
		m.islands += n
		e.view.islands += n
	} else {
		m.ready += n
	}
}

// count adds the size of e to the totals, and uncount subtracts it.
func (m *Machine) count(e *Entry) {
	if !e.counted && e.Value != nil {
		e.counted = true
		m.add(e, e.Size)
	}
}

func (m *Machine) uncount(e *Entry) {
	if e.counted {
		e.counted = false
		m.add(e, -e.Size)
	}
}

func (m *Machine) add(e *Entry, n int) {
	switch {
	case e.Volatile:
		m.pending += n
	case e.view != nil:
		m.islandBytes += n
	default:
		m.bytes += n
	}
}

// set changes the state of e and updates the totals. An entry has its consumer before it becomes Delivered, and until
// it has left that state.
func (m *Machine) set(e *Entry, s State) {
	switch e.state {
	case Ready:
		m.countReady(e, -1)
	case Parked:
		m.parked--
		m.resume()
	case Delayed:
		m.delayed--
		e.aside, e.groupPasses = false, false
		m.delays.drop(e)
		m.resume()
	case Delivered:
		e.consumer.delivered.Delete(placed{e})
	}
	if e.state = s; s == Delivered {
		e.consumer.delivered.Add(placed{e})
	}
	switch s {
	case Ready:
		m.countReady(e, 1)
		m.count(e)
		if i, ok := m.window.find(e.Place); ok {
			m.window.noteReady(i)
			m.notifyViews(e, i)
		}
	case Parked:
		m.parked++
	case Gone:
		m.uncount(e)
		m.window.gone++
		if e.view != nil {
			e.view.entries.Delete(placed{e})
		}
		e.when = int64(m.reads.started)
		if e.lost != nil {
			m.closeRecord(e)
		}
		if e.offloaded {
			m.erase(e)
		}
	default:
		if s == Delayed {
			m.delayed++
		}
		if !e.Volatile {
			m.uncount(e)
		}
	}
}

// resume reactivates the views that stalled because they could not park an entry.
func (m *Machine) resume() {
	if m.stalled {
		m.stalled = false
		m.activateAll()
	}
}

// evict drops Ready stored entries from the end of the window until the window is within its
// limits. A returned or parked entry stays in the window and loses only its Value. A read
// restores only the redelivered flags of earlier terms [M9].
func (m *Machine) evict() {
	m.overLimit = false
	for i := len(m.window.list) - 1; i >= m.window.head; i-- {
		plain := m.ready > m.limits.Messages || m.bytes > m.limits.Bytes
		islands := m.islands > m.limits.Messages || m.islandBytes > m.limits.Bytes
		if !plain && !islands {
			break
		}
		e := m.window.list[i]
		switch {
		case e.Volatile:
		case e.view == nil && !plain, e.view != nil && !islands: // its part of the window is within the limits
		case e.state == Parked, e.state == Ready && e.Redelivered && !e.Inherited: // a read restores an inherited flag
			m.uncount(e)
			e.Value = nil
		case e.state == Ready:
			m.leaveInSource(Stored, e.Place)
			for _, v := range m.views {
				if v.reliesOn(e) {
					v.seen[Stored].exclude(e.Place)
					m.activate(v) // an idle view gets no further arrival until it has scanned again
				}
			}
			m.sweeps[Stored].track(e)
			m.forget(i)
		}
	}
}

// forget removes the Ready entry at index i from the window immediately.
func (m *Machine) forget(i int) {
	e := m.window.list[i]
	m.set(e, Gone)
	m.window.gone--
	e.Value = nil
	m.window.remove(i)
}

// SetLimits changes the limits and evicts the entries that exceed them. After an eviction, the store
// is not read ahead until the next delivery. The caller may raise the limits because the eviction has freed
// memory, and the same messages would then be read and evicted endlessly.
func (m *Machine) SetLimits(l Limits) {
	ready := m.ready
	m.limits = l
	m.evict()
	m.shrunk = m.shrunk || m.ready < ready
}

// Ack records that c has acknowledged e. c regains a credit, and e is Held until Settle, GiveBack
// or Resume. Ack does nothing if e is not currently delivered to c.
func (m *Machine) Ack(e *Entry, c *Consumer) {
	if e.state != Delivered || e.consumer != c {
		return
	}
	m.set(e, Held)
	e.creditReturned = m.returnCredit(e)
	m.marks.acknowledged = m.marks.acknowledged || !e.Volatile
	m.noteAck(c)
}

// Settle records that e has left the queue permanently.
func (m *Machine) Settle(e *Entry) {
	switch e.state {
	case Gone:
		return
	case Delivered:
		m.returnCredit(e)
	case Held:
		m.settleTrimmed(e)
	}
	m.awaited.n, m.awaited.bytes = max(m.awaited.n-1, 0), max(m.awaited.bytes-e.Size, 0)
	m.endWait(e, Gone)
	m.groupReturned(e)
	e.Value, e.consumer = nil, nil
	m.compactWindow()
}

func (m *Machine) compactWindow() { m.window.compact(m.reads.oldest()) }

// Purge drops all waiting messages. Delivered messages stay with their consumers and are dropped if
// they are returned. Held messages stay until they are settled. Purge returns the number of
// volatile messages that stay. The caller must already have emptied the store and the spill.
func (m *Machine) Purge() (volatile int) {
	m.keepPurged, m.spilled = false, 0
	m.epoch[Offloaded]++
	m.emptied(Spilled)
	m.source[Spilled] = backlog{complete: true}
	for _, v := range m.views {
		v.seen[Spilled] = backlog{}
	}
	return m.purge(func(*Entry) bool { return true })
}

// PurgeStored is a Purge that drops no volatile message. The caller has emptied only the store. The
// volatile messages in the window that arrived before mark are dead-lettered with the cause AfterPurge,
// at once or when they are returned. All other volatile messages stay in the queue.
func (m *Machine) PurgeStored(mark Place) {
	m.keepPurged = true
	affected := func(e *Entry) bool { return !e.Volatile || !e.Since(mark) }
	for _, e := range m.window.live() {
		if e.Volatile && e.state.waiting() && affected(e) {
			m.deadLetter(e, AfterPurge)
		}
	}
	m.purge(affected)
}

// purge drops the affected entries that are waiting, and marks the others. It returns the number of
// marked volatile entries.
func (m *Machine) purge(affected func(*Entry) bool) (volatile int) {
	for _, e := range m.window.live() {
		if !affected(e) {
			continue
		}
		if !e.state.waiting() {
			e.purged = true
			if e.Volatile && e.state != Gone {
				volatile++
			}
			continue
		}
		group := e.state == Delayed && e.blocksGroup()
		m.set(e, Gone)
		e.Value = nil
		if group {
			m.groupOf(e).delayed--
		}
	}
	m.emptied(Stored)
	for _, v := range m.views {
		v.stopped, v.blocked = false, false
	}
	m.reloading, m.unreadable = false, nil
	m.excess, m.excessBytes, m.awaited = 0, 0, awaitedExcess{}
	m.regroup()
	m.activateAll()
	m.window.rebuild(never) // a page may have loaded a message that follows the purge, and its Gone entry would hide it from Arrive
	m.compactWindow()
	return volatile
}

// emptied abandons the reads of a source that the caller has emptied.
func (m *Machine) emptied(s Source) {
	m.epoch[s]++
	m.source[s].purge()
	for _, v := range m.views {
		v.seen[s].purge()
		v.waits[s] = false
	}
	m.sweeps[s].purge()
	m.scanners[s].running = false
}

// purge resets the backlog after the source was emptied. The source may contain messages that were
// added since.
func (b *backlog) purge() {
	if !b.complete {
		b.frontier = Place{}
	}
	b.loading, b.missed = false, Place{}
}

func (m *Machine) emit(e Effect) { m.out = append(m.out, e) }

// Tail returns the last Seq that arrived.
func (m *Machine) Tail() uint64 { return m.tail }

// Mark returns a marker for the messages that have arrived so far, in any lane. See Place.Since.
func (m *Machine) Mark() Place { return Place{Seq: m.tail, Sub: m.sub} }

// Since reports whether the message at p arrived after the call of Machine.Mark that returned mark.
// It compares Sub as well as Seq, because a volatile message shares its Seq with the preceding
// stored message.
func (p Place) Since(mark Place) bool { return p.Seq > mark.Seq || p.Sub > mark.Sub }
