package queue

// Dispatch delivers ready messages in order to the consumers that have credit, and requests more
// messages if the window is running low. now is in milliseconds since 1970.
func (m *Machine) Dispatch(now int64) {
	m.dispatch(now)
	for m.endFutileProbe() {
		m.dispatch(now)
	}
	if m.evictUndelivered() {
		m.dispatch(now) // a view that has relied on an evicted message must scan again
	}
	m.renewMarks(now)
}

func (m *Machine) dispatch(now int64) {
	m.releaseDue(now)
	if m.overLimit {
		m.evict()
	}
	m.trim()
	if m.halted = m.blocked(now); m.halted {
		m.returnLoans()
		if m.trimming() {
			m.load()
		}
		return
	}
	for again := true; again; {
		m.deliverReady(now)
		again = m.waitForCredit()
	}
	m.startScans()
	m.shed()
	m.load()
	m.countIdleViews()
}

// deliverReady delivers as many messages as possible.
func (m *Machine) deliverReady(now int64) {
	for _, v := range m.pooledViews() {
		if v.pooled > 0 {
			m.activate(v) // another machine may have returned credit to the pool
		}
	}
	for {
		v, c := m.candidate()
		if v == nil {
			return
		}
		if !m.serve(v, c, now) {
			m.deactivate(v)
		}
		if m.search.probe.delivered {
			m.endProbe()
		}
	}
}

// waitForCredit adds each consumer whose pool is empty to the pool's waiters, if messages may be
// available for that consumer. It reports whether credit has arrived in the meantime. If not, it
// returns the unused credit that the pools have lent, so that the next waiters get it.
//
// A consumer that returns lent credit rejoins the waiters only in a later Dispatch, and a Dispatch
// needs a new event on this machine. Consumers that find no message therefore do not wake each
// other in a loop.
func (m *Machine) waitForCredit() (more bool) {
	for _, v := range m.pooledViews() {
		if v.pooled == 0 {
			continue
		}
		if m.skip(v); m.exhausted(v) {
			continue
		}
		for _, c := range v.members {
			switch {
			case c.Pool == nil || c.withheld() || m.Dry(c):
			case c.canReceive():
				more = more || v.active || v.noCredit // c gained credit after deliverReady had skipped it
			default:
				c.Pool.returnLoan(c) // the byte budget is full
				more = !c.Pool.wait(c) || more
			}
		}
	}
	if !more {
		m.returnLoans()
	}
	return more
}

// returnLoans returns unused loaned credit to the pools.
func (m *Machine) returnLoans() {
	if !m.borrowed.Load() {
		return
	}
	m.borrowed.Store(false)
	for _, v := range m.views {
		if v.pooled == 0 {
			continue
		}
		if m.keepsLoans(v) {
			m.borrowed.Store(true)
			continue
		}
		for _, c := range v.members {
			if c.Pool != nil {
				c.Pool.returnLoan(c)
			}
		}
	}
}

// skip advances the cursor of v past entries that are not Ready.
func (m *Machine) skip(v *view) { m.setCursor(v, m.window.nextReady(m.seek(v))) }

// blocked reports whether all deliveries are currently suspended.
func (m *Machine) blocked(now int64) bool {
	delayed := m.delayed - m.search.probe.overtakable()
	closed := m.gate.closed(m, now) // the gate's timer also runs while the queue is paused
	awaitsDelayed := delayed > 0 && (m.strict() || delayed >= m.limits.aside())
	return m.paused || closed || awaitsDelayed
}

// strict reports whether the order of the whole queue is promised.
func (m *Machine) strict() bool { return m.limits.StrictOrder || m.cs.exclusive > 0 }

// candidate returns the consumer to serve next and its view. Among the active views, this is the
// consumer with the highest priority that has waited longest.
func (m *Machine) candidate() (*view, *Consumer) {
	if o := m.cs.owner(); o != nil {
		if o.view.active && o.canReceive() {
			return o.view, o
		}
		return nil, nil
	}
	var bv *view
	var bc *Consumer
	for i := 0; i < len(m.active); {
		v := m.active[i]
		c := v.pick(m.limits.StrictOrder)
		if c == nil {
			v.noCredit = true
			m.removeActive(i)
			continue
		}
		if bc == nil || c.precedes(bc) {
			bv, bc = v, c
		}
		i++
	}
	return bv, bc
}

func (m *Machine) removeActive(i int) {
	m.active[i].active = false
	m.active = append(m.active[:i], m.active[i+1:]...)
}

// precedes reports whether c has a higher priority than other, or has the same and has waited longer.
func (c *Consumer) precedes(other *Consumer) bool {
	return c.Priority > other.Priority || c.Priority == other.Priority && c.served < other.served
}

// deactivate removes v, which has credit but found no message, from the active views until the next
// event that affects it. If v has a selector, it then waits for a scan.
func (m *Machine) deactivate(v *view) {
	for i, o := range m.active {
		if o == v {
			m.removeActive(i)
			break
		}
	}
	waits := m.postpones(v) || v.blocked
	v.wantsMore = !waits && (!m.stalled || m.parkedBeyondReach(v))
	if v.match != nil {
		m.awaitScans(v)
	}
}

// serve delivers the next message of view v to c, or to the owner of the message's group. If v is
// the only active view, serve continues with the next consumers in turn. It returns false if there
// is no message.
func (m *Machine) serve(v *view, c *Consumer, now int64) bool {
	v.awaitsMarks = false
	if g := c.parked.first(); g != nil && g.parked[0].Place.Less(v.cursor) && m.catchUpWith(c, g, now) {
		return true
	}
	w := &m.window
	stuck := stuck{at: -1}
	alone := len(m.active) == 1 && m.cs.exclusive == 0
	i := w.nextReady(m.seek(v))
	for ; i < len(w.list); i = w.nextReady(i + 1) {
		e := w.list[i]
		if !m.reaches(v, e.Place) {
			break
		}
		if e.Expires != 0 && now >= e.Expires {
			m.deadLetter(e, Expired)
			continue
		}
		if e.Value == nil {
			if stuck.groups[e.Group] {
				continue // e cannot be delivered now, so do not reload it
			}
			if m.isUnreadable(e) {
				if !m.maySelect(v, e) {
					continue
				}
				v.blockAt(e)
				break
			}
			if v.match != nil && stuck.at < 0 && !m.reloading { // if entries are stuck, the next search restarts at an earlier entry and needs the messages that dropPassed would drop
				m.dropPassed(i)
			}
			m.setCursor(v, i)
			m.reload(i)
			break
		}
		if v.match != nil && !v.match(e) {
			continue
		}
		to := c
		if e.Group != "" {
			if to = m.groupConsumer(v, c, e, &stuck, i); to == nil {
				continue
			}
		}
		if g := to.parked.first(); g != nil && g.parked[0].Place.Less(e.Place) {
			m.setCursor(v, stuck.or(i))
			return m.catchUpWith(to, g, now)
		}
		if m.awaitsMark(v, e) {
			break
		}
		if !m.deliver(e, to, now) || !alone {
			m.setCursor(v, stuck.or(i))
			return true
		}
		if c = v.pick(m.limits.StrictOrder); c == nil || len(c.parked) > 0 {
			m.setCursor(v, stuck.or(i))
			return true
		}
	}
	m.setCursor(v, i)
	searched := v.cursor
	m.setCursor(v, stuck.or(i))
	return m.parked > 0 && m.catchUp(v, searched, now)
}

// deliver delivers e to c. It returns false if the search for messages must start again: another machine has taken the
// last credit of c's pool, c must wait for a trial or for memory, or e is involved in a probe.
func (m *Machine) deliver(e *Entry, c *Consumer, now int64) bool {
	if m.Searching() && m.setAside(e, c, now) {
		return false
	}
	onTrial := e.suspect > 0 && m.needsTrial(c)
	if onTrial && !c.admitted {
		m.askTrial(e, c, now)
		return false
	}
	if c.refused = e.Size > MinByteBudget && c.Admit != nil && !c.Admit(e); c.refused {
		return false
	}
	ok, owed := m.take(c)
	if !ok {
		return false
	}
	e.holdsCredit, e.tried, e.marked, c.admitted = owed, false, true, false
	if e.suspect > 0 {
		m.endWaits()
		if onTrial {
			m.emit(Effect{Action: BeginTrial, Entry: e, Consumer: c})
		}
	}
	m.shrunk = false
	if c.Room != nil {
		c.Room.Fill(int64(e.Size))
	}
	e.consumer = c
	m.set(e, Delivered)
	m.cs.clock++
	c.served = m.cs.clock
	c.view.next(c)
	if e.Group != "" {
		m.groupDelivered(e, c)
	}
	m.emit(Effect{Action: Deliver, Entry: e, Consumer: c})
	return !m.noteProbe(e, c)
}
