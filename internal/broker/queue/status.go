package queue

import "slices"

// Status is a summary of a machine's state for monitoring.
type Status struct {
	Ready, Parked, Delayed, Delivered, Held int
	Consumers                               int
	Bytes                                   int // bytes in memory, including volatile messages
	Complete                                bool
	Paused                                  bool
}

// Status returns the counts of the entries in the window.
func (m *Machine) Status() Status {
	s := Status{
		Consumers: len(m.cs.all), Bytes: m.Bytes(), Paused: m.paused,
		Complete: m.source[Stored].complete && m.source[Spilled].complete,
	}
	for _, e := range m.window.live() {
		switch e.state {
		case Ready:
			s.Ready++
		case Parked:
			s.Parked++
		case Delayed:
			s.Delayed++
		case Delivered:
			s.Delivered++
		case Held:
			s.Held++
		}
	}
	return s
}

// Bytes returns the size of the messages in memory.
func (m *Machine) Bytes() int { return m.bytes + m.islandBytes + m.pending }

// Idle reports whether the machine can be discarded and later recreated from the store. That
// requires an empty window, no consumers, no work in progress and no known expiration outside the
// window.
func (m *Machine) Idle() bool {
	if len(m.cs.all) > 0 {
		return false
	}
	empty := len(m.window.live()) == 0 && m.source[Spilled].complete
	working := len(m.reads.open) > 0 || m.reloading || m.trimming()
	pending := m.expiring() || !m.marks.settled()
	return empty && !working && !pending
}

// expiring reports whether a message outside the window may expire.
func (m *Machine) expiring() bool {
	return m.limits.ExpirePage > 0 && !m.source[Stored].complete && m.sweeps[Stored].next < never
}

// Outstanding returns the stored messages that are delivered and not acknowledged. It includes those
// that are being moved, because a consumer may have rejected them.
func (m *Machine) Outstanding() (list []*Entry) {
	for _, e := range m.window.live() {
		moving := e.state == Held && e.consumer == nil
		if (e.state == Delivered || moving) && !e.Volatile {
			list = append(list, e)
		}
	}
	return list
}

// Returned returns the stored messages whose redelivered flag only the machine knows, because their
// consumers have returned them without a failure.
func (m *Machine) Returned() (list []*Entry) {
	for _, e := range m.window.live() {
		returned := e.Redelivered && !e.Inherited && e.Count == 0
		if e.state != Gone && !e.Volatile && returned {
			list = append(list, e)
		}
	}
	return list
}

// Volatile returns, in order, the unacknowledged volatile messages in memory whose places are in
// (after, upTo].
func (m *Machine) Volatile(after, upTo Place) []*Entry {
	return slices.DeleteFunc(m.Unsettled(after, upTo), func(e *Entry) bool { return e.state == Held })
}

// Unsettled is like Volatile, but includes the Held messages, which may still return to the queue.
func (m *Machine) Unsettled(after, upTo Place) []*Entry {
	var out []*Entry
	i, _ := m.window.find(after)
	for ; i < len(m.window.list); i++ {
		e := m.window.list[i]
		if upTo.Less(e.Place) {
			break
		}
		if !e.Volatile || e.state == Gone || !after.Less(e.Place) {
			continue
		}
		if heldWithoutBody := e.state == Held && e.Bare; e.Value != nil && !heldWithoutBody {
			out = append(out, e)
		}
	}
	return out
}

// LastVolatile returns the Sub of the latest volatile message.
func (m *Machine) LastVolatile() uint64 { return m.sub }

// VolatileWaits reports whether a volatile message with a Sub up to last may still wait for a consumer.
func (m *Machine) VolatileWaits(last uint64) bool {
	waits := func(e *Entry) bool { return e.Volatile && e.Sub <= last && e.state.waiting() }
	return !m.source[Spilled].complete || slices.ContainsFunc(m.window.live(), waits)
}

// A GroupStatus describes one message group.
type GroupStatus struct {
	Name        string
	Owner       any // Value of the owning consumer, or nil
	Outstanding int // messages that are delivered, or acknowledged and not settled
	Waiting     int // messages in the window that are parked or delayed
}

// Groups returns the known message groups, sorted by name.
func (m *Machine) Groups() []GroupStatus {
	var out []GroupStatus
	for _, g := range m.sortedGroups() {
		s := GroupStatus{Name: g.name, Outstanding: g.out, Waiting: g.delayed}
		for _, e := range append(g.parked[:len(g.parked):len(g.parked)], g.others...) {
			if e.state == Parked {
				s.Waiting++
			}
		}
		if g.owner != nil {
			s.Owner = g.owner.Value
		}
		out = append(out, s)
	}
	return out
}

// DropGroup takes a group from its consumer. The group's next messages may go to another consumer
// once the outstanding ones are settled. DropGroup returns false if the group has no owner.
func (m *Machine) DropGroup(name string) bool {
	g := m.groups.byName[name]
	if g == nil || g.owner == nil {
		return false
	}
	m.disown(g)
	return true
}

// DropGroups takes all groups from their consumers and returns their number.
func (m *Machine) DropGroups() int {
	n := 0
	for _, g := range m.sortedGroups() {
		if m.DropGroup(g.name) {
			n++
		}
	}
	return n
}
