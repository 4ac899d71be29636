package queue

// Many machines share one amount of memory, so none of them has a minimum that it may always keep. While memory is
// scarce, a machine reads a message only for a consumer that can receive it, and evicts the message if the consumer no
// longer can. See Limits.ReadAhead and Limits.OnDemand.

const (
	// demandBytes bounds the messages that enter the window beyond its limits because consumers can receive them at once.
	demandBytes = 64 << 10
)

// readLimit returns the bytes up to which reads may fill the part of the window for source s.
func (m *Machine) readLimit(s Source) int {
	limit := m.limits.Bytes
	if s == Spilled {
		limit = m.limits.Pending
	}
	if m.limits.ReadAhead == nil {
		return limit
	}
	return min(limit, m.limits.ReadAhead())
}

// readsAhead reports whether the machine may read messages before a consumer can receive them. A page has at least
// one message, so the machine's part of the memory must have space for one.
func (m *Machine) readsAhead() bool {
	return m.limits.ReadAhead == nil || !m.limits.OnDemand && m.limits.ReadAhead() >= max(m.lastRead, demandBytes/16)
}

// demand returns the least bytes of a page for consumers that are waiting for n messages.
func (m *Machine) demand(n int) int {
	if m.limits.ReadAhead == nil {
		return 1
	}
	return max(min(n*m.lastRead, demandBytes), 1)
}

// deliversAtOnce reports whether the next Dispatch will probably deliver e, which is arriving.
func (m *Machine) deliversAtOnce(e *Entry) bool {
	v := m.plain
	stopped := m.paused || m.halted
	if stopped || v == nil || m.receiver(v) == nil {
		return false
	}
	return m.ready == 0 || m.ready < v.credit() && m.ready*e.Size < demandBytes
}

// receiver returns a member of v that can receive a message now, or nil.
func (m *Machine) receiver(v *view) *Consumer {
	if o := m.cs.owner(); o != nil {
		if o.view == v && o.canReceive() {
			return o
		}
		return nil
	}
	return v.pick(m.limits.StrictOrder)
}

// stillWanted returns the Query.Wanted of a page for v.
func (m *Machine) stillWanted(v *view) func() bool {
	c := m.receiver(v)
	if c == nil {
		return nil
	}
	return func() bool { return !c.Room.Full() && (c.Pool == nil || c.Pool.offers(c)) }
}

// keepsLoans reports whether the members of v keep the credit that their pools have lent, because their next message
// is about to be read. Each credit would otherwise visit all queues of a pool, and make all of them read.
func (m *Machine) keepsLoans(v *view) bool {
	cannotRead := m.halted || m.readFailed
	if v != m.plain || cannotRead || m.readsAhead() {
		return false
	}
	asksForPage := v.wantsMore && !v.noCredit
	return m.postpones(v) || asksForPage && m.Backlogged()
}

// evictUndelivered evicts the messages beyond the limits that a Dispatch has left, unless they wait for the caller.
// It reports whether that has activated a view.
func (m *Machine) evictUndelivered() bool {
	withinLimits := m.bytes <= m.limits.Bytes && m.islandBytes <= m.limits.Bytes
	if !m.limits.OnDemand || withinLimits {
		return false
	}
	active := len(m.active)
	if !m.trimming() && !m.Preparing() {
		m.evict()
	}
	return len(m.active) > active
}

// Preparing reports whether a delivery may be waiting for a read or a mark.
func (m *Machine) Preparing() bool {
	if m.halted {
		return false
	}
	for _, v := range m.views {
		if m.postpones(v) || m.loading(v) {
			return true
		}
	}
	return false
}

// Backlogged reports whether the machine has consumers, and may have messages outside its window.
func (m *Machine) Backlogged() bool {
	return len(m.cs.all) > 0 && !(m.source[Stored].complete && m.source[Spilled].complete)
}

// A reloadList collects the entries of one Query.
type reloadList struct {
	entries []*Entry
	space   int // bytes left; the last entry may exceed them
}

func (m *Machine) newReloadList() reloadList {
	return reloadList{space: max(m.readLimit(Stored), demandBytes)}
}

func (r *reloadList) add(e *Entry) { r.entries, r.space = append(r.entries, e), r.space-e.Size }

func (r *reloadList) full() bool { return len(r.entries) == minPage || r.space <= 0 }
