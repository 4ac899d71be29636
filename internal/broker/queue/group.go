package queue

import (
	"container/list"
	"maps"
	"math"
	"slices"
	"strings"
)

// A group is the state of the messages with the same JMSXGroupID. One consumer owns the group and
// receives its messages in order. A message that cannot be delivered in its turn is parked, so that
// it does not block other messages. A new owner is chosen only when the old owner has no
// outstanding messages of the group, which preserves the order across owners. An owner whose
// selector does not match the next message loses the group.
type group struct {
	name    string
	owner   *Consumer
	first   *Entry   // first entry delivered to the current owner
	out     int      // entries that are delivered, or acknowledged and not settled
	delayed int      // Delayed entries; the group is blocked while there are any
	parked  []*Entry // waiting for the owner, in order; may include entries that have left the Parked state
	others  []*Entry // waiting for a different owner
	at      int      // index in the owner's heap, or -1
	idle    *list.Element
}

// groups holds the message groups of a machine. Idle groups above the limit are evicted, least
// recently used first.
type groups struct {
	byName map[string]*group
	idle   list.List // of *group, least recently used first
	bytes  int       // see GroupBytes
}

// size estimates the memory of a group, with its first entry and the record on its owner's node.
func (g *group) size() int { return 512 + 2*len(g.name) }

// GroupBytes returns the estimated memory of the message groups.
func (m *Machine) GroupBytes() int { return m.groups.bytes }

// EvictGroups takes the least recently used idle groups from their owners, until it has freed the
// given bytes or only keep groups remain.
func (m *Machine) EvictGroups(bytes, keep int) {
	for bytes > 0 && len(m.groups.byName) > keep && m.groups.idle.Len() > 0 {
		old := m.groups.idle.Front().Value.(*group)
		m.reportDisowned(old)
		old.owner.groups.Delete(old)
		m.groups.forget(old)
		bytes -= old.size()
	}
}

func (m *Machine) reportDisowned(g *group) {
	if c := g.owner; c.Resumable && !c.removed {
		m.emit(Effect{Action: Disowned, Entry: &Entry{Group: g.name}, Consumer: c})
	}
}

// groupOf returns the group of e, creating it if necessary.
func (m *Machine) groupOf(e *Entry) *group {
	g := m.groups.byName[e.Group]
	if g == nil {
		if m.groups.byName == nil {
			m.groups.byName = map[string]*group{}
		}
		g = &group{name: strings.Clone(e.Group), at: -1} // the name must not keep a whole header in memory
		m.groups.byName[g.name] = g
		m.groups.bytes += g.size()
	}
	return g
}

// stuck records the entries that one search for a deliverable message could neither deliver nor
// park. The entries stay Ready. The current search skips them, and the next search starts with the
// first of them.
type stuck struct {
	at     int // window index of the first such entry, or -1
	groups map[string]bool
}

func (s *stuck) add(e *Entry, i int) {
	if s.at < 0 {
		s.at, s.groups = i, map[string]bool{}
	}
	s.groups[e.Group] = true
}

// or returns the index at which the next search starts: the first stuck entry, or i if there is
// none.
func (s *stuck) or(i int) int {
	if s.at >= 0 {
		return s.at
	}
	return i
}

// groupConsumer returns the consumer that must receive the grouped entry e, which is at window
// index i. c is the member of v whose turn it is. groupConsumer returns nil if it parked e, or if
// it added e to s because too many entries are parked.
func (m *Machine) groupConsumer(v *view, c *Consumer, e *Entry, s *stuck, i int) *Consumer {
	if c.Priority == math.MaxInt {
		return c
	}
	if s.at >= 0 && s.groups[e.Group] {
		return nil
	}
	g := m.groupOf(e)
	if g.owner == nil && g.out == 0 && g.delayed == 0 {
		m.own(g, m.leastLoaded(v, c), e)
		return g.owner
	}
	g.prune()
	ahead := isAhead(e, g.others)
	isNext := ahead && isAhead(e, g.parked) && g.delayed == 0
	o := g.owner
	forOwner := o != nil && (o.view.match == nil || o.view.match(e))
	ownerDeclines := o != nil && !forOwner
	switch {
	case ownerDeclines && isNext && g.out == 0:
		m.release(g)
		m.own(g, m.leastLoaded(v, c), e)
		return g.owner
	case forOwner && isNext && m.servesInPlaceOf(o, c, v):
		return o
	}
	if !m.park(g, e, forOwner && ahead) {
		s.add(e, i)
	}
	return nil
}

// maxCompared limits the consumers among which a new group chooses its owner. The turn moves on, so all get their share.
const maxCompared = 64

// leastLoaded returns the member of v that owns the fewest groups, among the next ones that can receive and
// have the priority of c. c is the member whose turn it is.
func (m *Machine) leastLoaded(v *view, c *Consumer) *Consumer {
	if m.cs.exclusive > 0 {
		return c
	}
	best, compared := c, 0
	for o := range v.inTurn {
		if o.groups.Len() < best.groups.Len() && o.Priority == c.Priority && o.canReceive() {
			best = o
		}
		if compared++; compared == maxCompared {
			break
		}
	}
	return best
}

// isAhead reports whether e comes before everything in a list of parked entries.
func isAhead(e *Entry, list []*Entry) bool { return len(list) == 0 || e.Place.Less(list[0].Place) }

func (m *Machine) own(g *group, c *Consumer, first *Entry) {
	g.owner, g.first = c, first
	c.groups.Add(g)
}

// disown takes the group from its owner. Parked entries wait for the next owner.
func (m *Machine) disown(g *group) {
	if g.owner != nil {
		m.release(g)
		m.settleGroup(g)
	}
}

func (m *Machine) release(g *group) {
	m.reportDisowned(g)
	g.clearOwner()
}

func (g *group) clearOwner() {
	g.owner.parked.drop(g)
	g.owner.groups.Delete(g)
	g.owner, g.first = nil, nil
	g.others = append(g.others, g.parked...)
	slices.SortFunc(g.others, compareEntries)
	g.parked = nil
}

func compareEntries(a, b *Entry) int { return a.Place.Compare(b.Place) }

// parkIn inserts e into a sorted list of parked entries.
func parkIn(list []*Entry, e *Entry) []*Entry {
	i, _ := slices.BinarySearchFunc(list, e, compareEntries)
	return slices.Insert(list, i, e)
}

// disownAll takes all groups from c.
func (m *Machine) disownAll(c *Consumer) {
	for _, g := range c.groups.Slice() {
		m.disown(g)
	}
}

func (m *Machine) sortedGroups() []*group {
	return slices.SortedFunc(maps.Values(m.groups.byName), (*group).Compare)
}

// Compare orders groups by name.
func (g *group) Compare(o *group) int { return strings.Compare(g.name, o.name) }

// settleGroup updates a group after one of its deliveries or redelivery delays has ended. It does
// nothing while the group has another delivery or delay outstanding. Otherwise the entries that
// need a new owner become Ready again, and a group without an owner is removed immediately. A group
// that has an owner and no parked entries becomes idle and may be evicted.
func (m *Machine) settleGroup(g *group) {
	if g.out > 0 || g.delayed > 0 {
		return
	}
	m.resume() // an entry of the group may be waiting because it could not be parked
	if o := m.cs.owner(); g.owner != nil && o != nil && g.owner != o {
		m.disown(g) // an exclusive consumer receives all groups
		return
	}
	if g.owner == nil {
		others := g.others
		g.others = nil
		m.groups.forget(g)
		m.unpark(others)
		return
	}
	g.prune()
	switch {
	case len(g.others) > 0 && isAhead(g.others[0], g.parked):
		m.disown(g) // the owner's selector does not match the next entry
		return
	case len(g.parked) > 0 || g.idle != nil:
		return
	}
	g.idle = m.groups.idle.PushBack(g)
	m.EvictGroups(math.MaxInt, m.limits.groups())
}

// forget removes a group that has no outstanding entries.
func (gs *groups) forget(g *group) {
	gs.busy(g)
	if gs.byName[g.name] == g {
		delete(gs.byName, g.name)
		if gs.bytes -= g.size(); gs.bytes == 0 {
			gs.byName = nil // a map does not shrink
		}
	}
}

// busy removes g from the idle list.
func (gs *groups) busy(g *group) {
	if g.idle != nil {
		gs.idle.Remove(g.idle)
		g.idle = nil
	}
}

// servesInPlaceOf reports whether a group's owner can take a delivery during the turn of c, a member of v.
func (m *Machine) servesInPlaceOf(owner, c *Consumer, v *view) bool {
	excluded := m.cs.exclusive > 0 && owner != c
	return owner.view == v && owner.canReceive() && !excluded
}

// park sets the Ready entry e aside until its group can continue. The entry keeps its position, but
// a stored message is dropped from memory if the window is over half of its byte limit. park
// returns false if too many entries are already set aside.
func (m *Machine) park(g *group, e *Entry, forOwner bool) bool {
	lacksMemory := e.Volatile && m.pending > m.limits.Pending && m.parked > 0
	if m.parked+m.delayed >= m.limits.aside() || lacksMemory {
		m.stalled = true
		return false
	}
	m.groups.busy(g)
	m.set(e, Parked)
	if !e.Volatile && m.bytes+m.islandBytes > m.limits.Bytes/2 {
		m.uncount(e)
		e.Value = nil
	}
	if forOwner {
		g.parked = parkIn(g.parked, e)
	} else {
		g.others = parkIn(g.others, e)
	}
	g.prune()
	return true
}

// unpark makes the entries in list that are still Parked Ready. The next Dispatch evicts any
// entries above the window's limits.
func (m *Machine) unpark(list []*Entry) {
	for _, e := range list {
		if e.state == Parked {
			m.set(e, Ready)
			m.overLimit = true
		}
	}
}

// prune drops entries that have left the Parked state from the front of both lists. It then adds g
// to the owner's heap or removes it, depending on whether the first entry can be delivered.
func (g *group) prune() {
	for len(g.others) > 0 && g.others[0].state != Parked {
		g.others = g.others[1:]
	}
	for len(g.parked) > 0 && g.parked[0].state != Parked {
		g.parked = g.parked[1:]
	}
	switch {
	case g.owner == nil:
	case len(g.parked) > 0 && g.delayed == 0 && isAhead(g.parked[0], g.others):
		g.owner.parked.put(g)
		g.owner.noteParked()
	default:
		g.owner.parked.drop(g)
	}
}

// groupDelivered records that the grouped entry e was delivered to c.
func (m *Machine) groupDelivered(e *Entry, c *Consumer) {
	g := m.groupOf(e)
	m.groups.busy(g)
	g.out++
	e.joined = true
	e.FirstInGroup = g.first == e
	if e.GroupSeq < 0 && g.owner != nil {
		g.clearOwner() // without Disowned: if this delivery is lost, the owner must get it again
	}
}

// groupReturned records that e is not outstanding in its group anymore.
func (m *Machine) groupReturned(e *Entry) {
	if !e.joined {
		return
	}
	e.joined = false
	g := m.groupOf(e)
	g.out--
	m.settleGroup(g)
}

// groupDelayed records that a redelivery delay of the grouped entry e has started.
func (m *Machine) groupDelayed(e *Entry) {
	g := m.groupOf(e)
	m.groups.busy(g)
	g.delayed++
	g.prune()
}

// endWait changes the state of e without a delivery. If e was parked or delayed, its group continues.
func (m *Machine) endWait(e *Entry, s State) {
	was, blocked := e.state, e.blocksGroup()
	m.set(e, s)
	if e.Group == "" || was != Parked && was != Delayed {
		return
	}
	g := m.groupOf(e)
	if was == Delayed && blocked {
		g.delayed--
	}
	if g.delayed > 0 {
		return
	}
	g.prune()
	if g.owner != nil {
		m.activate(g.owner.view)
	}
	m.settleGroup(g)
}

// regroup reevaluates all groups after a purge, or after an exclusive consumer has joined or left.
func (m *Machine) regroup() {
	for _, g := range m.sortedGroups() {
		g.prune()
		m.settleGroup(g)
	}
}

// catchUp delivers the earliest entry that is parked for a member of v that can receive now. The
// entry must precede searched, the position up to which v has been searched. catchUp returns false
// if there is no such entry.
func (m *Machine) catchUp(v *view, searched Place, now int64) bool {
	var to *Consumer
	var best *group
	exclusive := m.cs.owner()
	for c := range v.withParked {
		excluded := exclusive != nil && c != exclusive
		if !c.canReceive() || excluded {
			continue
		}
		if g := c.parked.first(); g != nil && (best == nil || g.parked[0].Place.Less(best.parked[0].Place)) {
			to, best = c, g
		}
	}
	return best != nil && best.parked[0].Place.Less(searched) && m.catchUpWith(to, best, now)
}

// catchUpWith delivers the first parked entry of g to its owner c, provided that c's view has
// loaded all earlier messages.
func (m *Machine) catchUpWith(c *Consumer, g *group, now int64) bool {
	e := g.parked[0]
	switch {
	case !m.reaches(c.view, e.Place):
		return false
	case e.Expires != 0 && now >= e.Expires:
		m.deadLetter(e, Expired)
	case m.needsReload(e):
		m.reloadParked(c, e)
		return false
	case e.Value == nil:
		c.view.blockAt(e)
		return false
	case m.awaitsMark(c.view, e):
		return false
	default:
		m.deliver(e, c, now)
	}
	g.prune()
	return true
}

// parkedBeyondReach reports whether a member of v can receive and has a parked entry beyond the
// range that v has loaded.
func (m *Machine) parkedBeyondReach(v *view) bool {
	for c := range v.withParked {
		if g := c.parked.first(); g != nil && c.canReceive() && !m.reaches(v, g.parked[0].Place) {
			return true
		}
	}
	return false
}

// reloadParked requests the messages of the entries that are parked for c and whose Value was
// dropped from memory. next is the entry for which c is waiting.
func (m *Machine) reloadParked(c *Consumer, next *Entry) {
	if m.reloading || m.retryAlone(next) {
		return
	}
	want := m.newReloadList()
	want.add(next)
	for round := 0; !want.full(); round++ {
		more := false
		for _, g := range c.parked {
			if round < len(g.parked) {
				more = true
				e := g.parked[round]
				if evicted := e.state == Parked && m.needsReload(e); evicted && e != next && !want.full() {
					want.add(e)
				}
			}
		}
		if !more {
			break
		}
	}
	slices.SortFunc(want.entries, compareEntries)
	m.requestEntries(want.entries)
}
