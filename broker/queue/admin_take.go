package queue

// A Seizure takes matching messages out of a queue for an operator. It bypasses the dispatch rules,
// so pausing, message groups and exclusive consumers have no effect on it. Delivered messages stay
// with their consumers.
type Seizure struct {
	Match  func(*Entry) bool // receives entries with a Value, but possibly without a body; also called from other goroutines
	Text   []byte            // as in Query
	Header bool              // the bodies are not needed
	Memory bool              // take only volatile messages
	After  Place             // exclusive lower bound
	UpTo   Place             // inclusive upper bound; zero means no bound

	// Taken receives the entries that one step has taken. Each Entry is Held: the caller moves or
	// drops it and then calls Settle. busy is the number of matching messages that consumers or
	// other moves hold. If next is set, the caller continues with Machine.Seize. Otherwise the
	// seizure is complete.
	Taken func(list []*Entry, busy int, next bool)

	begun  bool  // the volatile messages in memory have been examined
	passed Place // place of the last volatile message taken from memory; that message may have been released since
	source Source
	at     Place
}

// Seize performs the next step of a seizure, which takes at most n messages.
func (m *Machine) Seize(s *Seizure, n int) {
	if !s.begun {
		if s.begun, s.at = true, s.After; s.Memory {
			s.source = Spilled
		}
		list, busy := m.seizeVolatile(s, n)
		if s.begun = len(list) < n; !s.begun {
			busy = 0 // busy messages are counted in the last step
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

// pageBytes is the approximate number of bytes that one step reads.
const pageBytes = 1 << 20

// seizeVolatile takes up to n matching volatile messages from memory.
func (m *Machine) seizeVolatile(s *Seizure, n int) (list []*Entry, busy int) {
	for _, e := range m.window.live() {
		if !e.Volatile || !s.covers(e.Place) || e.Value == nil || !s.Match(e) {
			continue
		}
		switch {
		case e.taken():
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

// takePage takes the messages that one step has found in the store or in the spill.
func (m *Machine) takePage(q *Query, page []*Entry, last Place, end bool) {
	s := q.seizure
	var list []*Entry
	busy := 0
	for _, e := range page {
		e.Volatile = q.Source == Spilled
		i, known := m.window.find(e.Place)
		if q.Source == Offloaded && (!known || m.window.list[i].Value != nil) {
			continue // the entry has left the queue, or seizeVolatile has handled it
		}
		if !known {
			e.state = Held
			m.window.insert(i, e)
			list = append(list, e)
			continue
		}
		old := m.window.list[i]
		if !old.state.waiting() {
			if old.taken() {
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

// hold marks e as Held, so that no consumer receives it.
func (m *Machine) hold(e *Entry) {
	group := e.state == Delayed && e.Group != ""
	e.deferred = e.heapIndex > 0 // if the entry has a redelivery delay, Release resumes the delay
	m.set(e, Held)
	e.consumer = nil
	if group {
		m.groupResumed(e)
	}
}

// Release returns e to the queue after a seizure has taken it and the caller has not moved it.
// A purged message returns only if the caller could not keep it after the purge either.
func (m *Machine) Release(e *Entry) {
	if e.state != Held || e.consumer != nil {
		return
	}
	m.settleTrimmed(e)
	if e.Bare {
		e.Value, e.Bare = nil, false
	}
	if e.purged && !e.diverted {
		m.dropPurged(e)
		return
	}
	e.purged, e.diverted = false, false
	if e.deferred {
		m.continueDelay(e)
		return
	}
	m.set(e, Ready)
}

// Find returns the entry at p, or nil if it is not in the window.
func (m *Machine) Find(p Place) *Entry {
	if i, known := m.window.find(p); known && m.window.list[i].state != Gone {
		return m.window.list[i]
	}
	return nil
}

// Busy reports whether a consumer holds e, or has acknowledged it without a commit so far.
func (e *Entry) Busy() bool { return e.state == Delivered || e.state == Held && e.consumer != nil }

// taken reports whether e is Busy, or is being dead-lettered or moved. It may still return to the queue.
func (e *Entry) taken() bool { return e.state == Delivered || e.state == Held }

// With returns the consumer to which e is delivered, or nil.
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
