package queue

// A Seizure takes messages out of a queue for an operator, by what they are and not by whose
// turn it is: a paused queue, groups and exclusive consumers do not matter. What consumers have
// stays with them.
type Seizure struct {
	Match  func(*Entry) bool // needs Value without its body; other goroutines call it, too
	Text   []byte            // as Query has it
	Header bool              // the bodies are not needed
	Memory bool              // what is stored is not wanted
	After  Place             // nothing up to here is wanted …
	UpTo   Place             // … nor behind this; zero: all is

	// Taken gets what was taken by one step. Each Entry is Held: the caller moves or drops it,
	// then calls Settle. busy counts those that match and are not to be had. With next it is
	// called again after Machine.Seize; without it that was all.
	Taken func(list []*Entry, busy int, next bool)

	begun  bool  // what is in memory only was looked at
	passed Place // the last one taken of that: it may have been put back
	source Source
	at     Place
}

// Seize takes the next step of a seizure: at most n messages.
func (m *Machine) Seize(s *Seizure, n int) {
	if !s.begun {
		if s.begun, s.at = true, s.After; s.Memory {
			s.source = Spilled
		}
		list, busy := m.seizeVolatile(s, n)
		if s.begun = len(list) < n; !s.begun {
			busy = 0 // they are counted with the last step
		}
		if len(list) > 0 || busy > 0 {
			s.Taken(list, busy, true)
			return
		}
	}
	m.request(&Query{Source: s.source, After: s.at, N: n, Bytes: pageBytes, Look: scanLimit, Text: s.Text, Header: s.Header, seizure: s,
		Match: func(e *Entry) bool { return !s.beyond(e.Place) && s.Match(e) }})
}

func (s *Seizure) covers(p Place) bool { return s.After.Less(p) && !s.beyond(p) }

func (s *Seizure) beyond(p Place) bool { return s.UpTo != (Place{}) && s.UpTo.Less(p) }

// pageBytes is how much one step reads, about.
const pageBytes = 1 << 20

// seizeVolatile takes what only memory has.
func (m *Machine) seizeVolatile(s *Seizure, n int) (list []*Entry, busy int) {
	for _, e := range m.window.live() {
		if !e.Volatile || !s.covers(e.Place) || e.Value == nil || !s.Match(e) {
			continue
		}
		switch {
		case e.state == Delivered:
			busy++
		case e.state.waiting() && len(list) < n && s.passed.Less(e.Place):
			list = append(list, e)
		}
	}
	if len(list) > 0 {
		s.passed = list[len(list)-1].Place
	}
	for _, e := range list {
		m.hold(e)
	}
	return list, busy
}

// seized takes what a step has found in the store or in the spill.
func (m *Machine) seized(q *Query, page []*Entry, last Place, end bool) {
	s := q.seizure
	var list []*Entry
	busy := 0
	for _, e := range page {
		e.Volatile = q.Source == Spilled
		i, known := m.window.find(e.Place)
		if q.Source == Offloaded && (!known || m.window.list[i].Value != nil) {
			continue // it is gone, or seizeVolatile has seen it
		}
		if !known {
			e.state = Held
			m.window.insert(i, e)
			list = append(list, e)
			continue
		}
		old := m.window.list[i]
		if !old.state.waiting() {
			if old.state == Delivered {
				busy++
			}
			continue
		}
		m.hold(old)
		old.Value, old.Bare, old.Missing = e.Value, e.Bare, e.Missing
		list = append(list, old)
	}
	if s.at = last; end || s.UpTo != (Place{}) && !last.Less(s.UpTo) {
		s.source, s.at = s.source+1, s.After
	}
	s.Taken(list, busy, s.source <= Spilled || s.source == Offloaded && m.offloaded > 0)
}

// hold takes e, which waits, out of the way of all consumers.
func (m *Machine) hold(e *Entry) {
	group := e.state == Delayed && e.Group != ""
	e.deferred = e.heapIndex > 0 // Release continues the delay
	m.set(e, Held)
	e.consumer = nil
	if group {
		m.groupResumed(e)
	}
}

// Release puts back what a seizure has taken and nobody has moved.
func (m *Machine) Release(e *Entry) {
	if e.state != Held || e.consumer != nil {
		return
	}
	if e.Bare {
		e.Value, e.Bare = nil, false
	}
	if e.deferred {
		m.continueDelay(e)
		return
	}
	m.set(e, Ready)
}

// Find returns the message at a place, nil if the window does not have it.
func (m *Machine) Find(p Place) *Entry {
	if i, known := m.window.find(p); known && m.window.list[i].state != Gone {
		return m.window.list[i]
	}
	return nil
}

// With returns who has the message, nil if nobody does.
func (e *Entry) With() *Consumer {
	if e.state != Delivered {
		return nil
	}
	return e.consumer
}

// Due returns when a Delayed message may be delivered, in milliseconds since 1970.
func (e *Entry) Due() int64 {
	if e.state != Delayed {
		return 0
	}
	return e.when
}
