package queue

import "slices"

// A Claim is a delivery that a consumer received from the machine of an earlier master and has not
// settled.
type Claim struct {
	Place
	// Stored is the message as it was read from the store. It is nil for a volatile message, which
	// must be in the window already.
	Stored         *Entry
	Purged         bool // Stored was read from the bin, because the queue was purged since the delivery
	HoldsCredit    bool // the delivery still counts against the consumer's prefetch
	Redelivered    bool // the flags that the delivery had
	Inherited      bool
	FirstInGroup   bool
	GroupsRestored bool // RestoreGroup was called for all groups of the consumer, so the claim adds none
}

// RestoreStarted ends the wait for consumers, for example because an earlier machine has ended it.
func (m *Machine) RestoreStarted() {
	if !m.gate.open {
		m.gate.open = true
		m.reportStarted(m.cs.all...)
	}
}

// RestoreExclusive puts c, which an earlier machine has served, before the other exclusive consumers
// of its priority. Call it before RestoreGroup.
func (m *Machine) RestoreExclusive(c *Consumer) {
	c.incumbent = true
	slices.SortFunc(m.cs.exclusives, byPrecedence)
}

// RestoreGroup gives c a group that it has owned at an earlier machine. The last call for a group
// wins. Call it before Adopt and Dispatch.
func (m *Machine) RestoreGroup(name string, c *Consumer) {
	g := m.groupOf(&Entry{Group: name})
	if g.owner != nil {
		m.release(g)
	}
	m.own(g, c, nil)
	m.settleGroup(g)
}

// Adopt records that c already holds a message, so that the message is not delivered again. It
// returns the entry, or nil if the message does not exist or is not waiting for a consumer. The
// place may lie beyond the loaded part of the queue.
func (m *Machine) Adopt(claim Claim, c *Consumer) *Entry {
	e := claim.Stored
	switch i, known := m.window.find(claim.Place); {
	case c.removed, !known && e == nil:
		return nil
	case known:
		// A volatile message that was never delivered only happens to have the claimed place.
		if e = m.window.list[i]; e.state != Ready || e.Volatile && !e.Redelivered {
			return nil
		}
	default:
		e.deferred = false // the delay had ended, because the message was delivered
		m.insertAt(i, e)
	}
	if claim.HoldsCredit {
		m.Grant(c, -1)
	}
	e.holdsCredit, e.Redelivered, e.Inherited = claim.HoldsCredit, claim.Redelivered, claim.Inherited
	e.consumer, e.purged = c, claim.Purged
	m.set(e, Delivered)
	if e.Group != "" {
		g, only := m.groupOf(e), m.cs.owner()
		if g.owner != nil && g.owner != c && g.out == 0 { // the owner's messages would overtake this one
			m.release(g)
		}
		mayOwn := only == nil || only == c
		if g.owner == nil && !claim.GroupsRestored && mayOwn {
			m.own(g, c, nil)
		}
		if claim.FirstInGroup && g.owner == c {
			g.first = e
		}
		m.groupDelivered(e, c)
	}
	return e
}

// ValueAt returns the Value of the entry at p, or nil if the window has none.
func (m *Machine) ValueAt(p Place) any {
	if i, known := m.window.find(p); known {
		return m.window.list[i].Value
	}
	return nil
}

// SkipAdopted records that every stored message up to p is claimed, so that pages start after p.
// It does nothing after an arrival, because the new message may precede p in another lane.
func (m *Machine) SkipAdopted(p Place) {
	if b := &m.source[Stored]; !m.arrived && !b.loading && !b.covers(p) {
		b.frontier = p
	}
}

// HoldsCredit reports whether a delivered entry counts against its consumer's prefetch. That is not
// the case for a delivery that Flow requested.
func (e *Entry) HoldsCredit() bool { return e.holdsCredit }
