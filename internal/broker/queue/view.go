package queue

import (
	"math"
	"slices"

	"github.com/quorate/quorate/internal/base/ordered"
)

// endOfQueue is a place after every message.
var endOfQueue = Place{Lane: math.MaxUint8, Seq: math.MaxUint64, Sub: math.MaxUint64}

// A view tracks how far the consumers that share a selector have searched the queue. It has a
// cursor in the window, and its own backlog for each source beyond the window. A message that the
// view's selector matches beyond the window enters the window as an island. An island is delivered
// only to views that have examined the sources up to the island's place.
//
// The view without a selector has no islands. It uses the machine's backlogs, and it is the only
// view that advances them.
type view struct {
	number   uint64 // orders the views of the machine
	selector string
	match    func(*Entry) bool // nil matches all messages
	seen     [2]backlog        // the ranges that this view has scanned beyond the machine's backlogs

	cursor    Place // no Ready entry before this place matches the view
	index     int   // window index of the cursor, valid if gen equals window.gen
	gen       uint64
	active    bool // a message may be available for a member
	noCredit  bool // a message may be available, but no member can receive it
	wantsMore bool // a member could receive more than the window contains
	dropped   bool // the last member has left

	waits    [2]bool   // waiting for a scan of the source
	advanced [2]uint64 // scanner.started when a scan last advanced the view, or when the view was created
	islands  int       // Ready islands that belong to the view
	stopped  bool      // the view has reached a stored message that could not be read; see ResumeScans
	blocked  bool      // the view has reached an unreadable entry in the window, so further reads cannot help it

	entries ordered.List[placed] // the islands that belong to the view, except those that are Gone

	awaitsMarks bool     // the next message has no mark in the log yet
	progress    []uint64 // for each lane, the Seq of the last message that needed a mark, or 0

	members   []*Consumer        // in order of arrival
	receivers ordered.List[rank] // the members that have credit of their own, or a pool
	behind    ordered.List[rank] // the receivers that may have parked entries
	joined    uint64             // the last Consumer.membership
	turn      uint64             // the membership at which the round-robin search starts
	pooled    int                // number of members with a pool
}

// viewOf assigns c to the view for its selector, creating the view if necessary, and returns the
// view.
func (m *Machine) viewOf(c *Consumer) *view {
	v := m.plain
	if c.Match != nil {
		v = m.selective[c.Selector]
	}
	if v != nil {
		c.view = v
		return v
	}
	v = &view{selector: c.Selector, match: c.Match}
	v.advanced = [2]uint64{m.scanners[Stored].started, m.scanners[Spilled].started}
	if n := len(m.views); n > 0 {
		v.number = m.views[n-1].number + 1
	}
	switch {
	case v.match == nil:
		m.plain = v
	case m.selective == nil:
		m.selective = map[string]*view{v.selector: v}
	default:
		m.selective[v.selector] = v
	}
	m.views = append(m.views, v)
	c.view = v
	return v
}

// dropView removes a view that has no members. Its islands leave the window unless another view
// relies on them.
func (m *Machine) dropView(v *view) {
	v.dropped = true
	drop := func(o *view) bool { return o == v }
	var at int
	if m.views, at = removeSorted(m.views, v, byCreation); at < m.idleViews {
		m.idleViews--
	}
	if v.active {
		m.active = slices.DeleteFunc(m.active, drop)
	}
	if m.plain == v {
		m.plain = nil
	} else {
		delete(m.selective, v.selector)
	}
	if len(m.views) == 0 { // the unused capacity of a list may refer to v, and thus to a closed connection
		m.views, m.active, m.selective = nil, nil, nil
	}
	for _, island := range slices.Backward(v.entries.Slice()) {
		e := island.Entry
		rereadable := e.state == Ready && !e.Volatile && !e.Redelivered
		if rereadable && !m.source[Stored].covers(e.Place) && !m.wanted(e) {
			m.sweeps[Stored].track(e)
			i, _ := m.window.find(e.Place)
			m.forget(i)
			continue
		}
		m.adopt(e)
	}
}

// wanted reports whether any view relies on e being in the window.
func (m *Machine) wanted(e *Entry) bool {
	for _, v := range m.views {
		if v.reliesOn(e) {
			return true
		}
	}
	return false
}

// adopt turns an island into an ordinary entry. The next Dispatch evicts any entries above the
// window's limits.
func (m *Machine) adopt(e *Entry) {
	if e.state == Ready {
		m.islands--
		e.view.islands--
		m.ready++
		m.overLimit = true
	}
	if e.counted && !e.Volatile {
		m.islandBytes -= e.Size
		m.bytes += e.Size
	}
	e.view.entries.Delete(placed{e})
	e.view = nil
}

// activate makes the next Dispatch examine v.
func (m *Machine) activate(v *view) {
	switch {
	case v.active || v.dropped:
	case v.canReceive():
		v.active, v.noCredit, v.wantsMore = true, false, false
		m.active = append(m.active, v)
	default:
		v.noCredit = true
	}
}

func (m *Machine) activateAll() {
	for _, v := range m.views {
		m.activate(v)
	}
}

// setCursor moves the cursor of v to window index i.
func (m *Machine) setCursor(v *view, i int) {
	v.index, v.gen = i, m.window.gen
	if i < len(m.window.list) {
		v.cursor, m.idleViews = m.window.list[i].Place, 0
	} else {
		v.cursor = endOfQueue
	}
}

// seek returns the window index of v's cursor.
func (m *Machine) seek(v *view) int {
	if v.cursor == endOfQueue {
		return len(m.window.list)
	}
	if v.gen != m.window.gen {
		v.index, _ = m.window.find(v.cursor)
		v.gen = m.window.gen
	}
	return max(v.index, m.window.head)
}

// reliesOn reports whether the view has a selector, and counts on the stored entry e being in the window. That
// includes a view with a scan in progress, because e may have arrived after the scan read its place.
func (v *view) reliesOn(e *Entry) bool {
	return v.match != nil && v.seen[Stored].coversOrLoads(e.Place) && !v.rejects(e)
}

// rejects reports whether e is known not to match the view's selector. An entry without its Value may match.
func (v *view) rejects(e *Entry) bool { return v.match != nil && e.Value != nil && !v.match(e) }

// notifyViews moves cursors back to e, which is at window index i and has become Ready. Views whose
// cursors have not passed e are skipped, because they will reach it anyway.
func (m *Machine) notifyViews(e *Entry, i int) {
	for _, v := range m.views {
		if !e.Place.Less(v.cursor) {
			continue
		}
		canReceive := v.canReceive()
		if canReceive && v.rejects(e) {
			continue
		}
		m.setCursor(v, i)
		if canReceive {
			m.activate(v)
		}
	}
}

// reach returns the place up to which v has examined source s.
func (m *Machine) reach(v *view, s Source) Place {
	if m.source[s].complete || v.seen[s].complete {
		return endOfQueue
	}
	if p := v.seen[s].frontier; m.source[s].frontier.Less(p) {
		return p
	}
	return m.source[s].frontier
}

// reaches reports whether all messages up to p that match v are in the window.
func (m *Machine) reaches(v *view, p Place) bool {
	stored := m.source[Stored].covers(p) || v.seen[Stored].covers(p)
	return stored && (m.source[Spilled].covers(p) || v.seen[Spilled].covers(p))
}

// offer offers e, a message of source s that does not fit into the window, to the views with
// selectors. It reports whether e has become an island. If not, the views that match e record that
// it stays in the source.
func (m *Machine) offer(s Source, e *Entry) bool {
	taken := false
	for _, v := range m.views {
		b := &v.seen[s]
		if v.match == nil || !b.coversOrLoads(e.Place) || !v.match(e) {
			continue
		}
		switch {
		case taken:
		case m.islandFits(e), v.cursor == endOfQueue && v.canReceive():
			e.view, taken = v, true
		default:
			b.exclude(e.Place)
		}
	}
	if taken {
		m.insert(e)
	}
	return taken
}

func (m *Machine) islandFits(e *Entry) bool {
	if e.Volatile {
		return m.pending+e.Size <= m.limits.Pending
	}
	return m.islands < m.limits.Messages && m.islandBytes+e.Size <= m.limits.Bytes
}

// leaveInSource records that the message at p stays in source s, which may move the machine's
// frontier back. The views with selectors first copy the range that the machine's backlog covers,
// so that they need not scan that range again.
func (m *Machine) leaveInSource(s Source, p Place) {
	b := &m.source[s]
	if b.covers(p) {
		for _, v := range m.views {
			if v.match != nil {
				v.seen[s].absorb(b)
			}
		}
	}
	b.exclude(p)
}
