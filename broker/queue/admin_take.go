package queue

import "math"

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

	stored bool             // the volatile messages have been examined
	at     Place            // the messages up to this place have been examined
	end    Place            // the current step takes no later message
	n      int              // the size of the current step
	copies map[Place]*Entry // the matching offloaded messages of the current step
}

// Seize performs the next step of a seizure, which takes at most n messages. A seizure takes the
// volatile messages in order, and then the stored ones. A volatile message can be in memory, offloaded
// or spilled, so a step ends where the first of its pages ends.
func (m *Machine) Seize(s *Seizure, n int) {
	if s.at.Less(s.After) {
		s.at = s.After
	}
	switch s.n, s.end = n, s.last(); {
	case s.stored:
		m.seizeFrom(Stored, s)
	case m.offloaded > 0:
		m.seizeFrom(Offloaded, s)
	default:
		m.seizeSpilled(s)
	}
}

// last returns the last place that the seizure examines.
func (s *Seizure) last() Place {
	if s.UpTo == (Place{}) {
		return Place{math.MaxUint8, math.MaxUint64, math.MaxUint64}
	}
	return s.UpTo
}

// pageBytes is the approximate number of bytes that one read of a seizure returns.
const pageBytes = 1 << 20

func (m *Machine) seizeFrom(source Source, s *Seizure) {
	end := s.end
	m.request(&Query{Source: source, After: s.at, N: s.n, Bytes: pageBytes, Look: scanLimit, Text: s.Text, Header: s.Header, seizure: s,
		Match: func(e *Entry) bool { return !end.Less(e.Place) && s.Match(e) }})
}

// seizeSpilled brings the spilled messages of a step into the window. It first ends the step at the
// n-th match in the window, so that no later message leaves the spill.
func (m *Machine) seizeSpilled(s *Seizure) {
	if list, busy := m.selectVolatile(s); m.source[Spilled].covers(s.end) {
		m.takeVolatile(s, list, busy)
		return
	}
	m.seizeFrom(Spilled, s)
}

// selectVolatile returns the matching volatile messages of a step that wait in the window. It ends
// the step at the n-th one.
func (m *Machine) selectVolatile(s *Seizure) (list []*Entry, busy int) {
	i, examined := m.window.find(s.at)
	if examined {
		i++
	}
	for _, e := range m.window.list[i:] {
		switch {
		case s.end.Less(e.Place):
			return list, busy
		case !e.Volatile || e.state == Gone || s.copies[e.Place] == nil && (e.Value == nil || !s.Match(e)):
		case e.taken():
			busy++
		default:
			if list = append(list, e); len(list) == s.n {
				s.end = e.Place
			}
		}
	}
	return list, busy
}

// takeVolatile completes a step with the result of selectVolatile.
func (m *Machine) takeVolatile(s *Seizure, list []*Entry, busy int) {
	for _, e := range list {
		if m.hold(e); e.Value == nil {
			e.fill(s.copies[e.Place])
		}
	}
	if s.at, s.copies = s.end, nil; s.end == s.last() {
		s.at, s.stored = s.After, true
	}
	s.Taken(list, busy, !s.stored || !s.Memory)
}

func (e *Entry) fill(read *Entry) { e.Value, e.Bare, e.Missing = read.Value, read.Bare, read.Missing }

// takePage continues a step with the result of one of its reads.
func (m *Machine) takePage(q *Query, page []*Entry, last Place, end bool) {
	s := q.seizure
	if !end && last.Less(s.end) {
		s.end = last
	}
	switch q.Source {
	case Offloaded:
		s.copies = map[Place]*Entry{}
		for _, e := range page {
			s.copies[e.Place] = e
		}
		m.seizeSpilled(s)
	case Spilled:
		for _, e := range page {
			m.merge(q, e)
		}
		list, busy := m.selectVolatile(s)
		m.takeVolatile(s, list, busy)
	default:
		m.takeStored(s, page)
	}
}

// takeStored completes a step with the messages that it has found in the store.
func (m *Machine) takeStored(s *Seizure, page []*Entry) {
	var list []*Entry
	busy := 0
	for _, e := range page {
		i, known := m.window.find(e.Place)
		if !known {
			e.state = Held
			m.window.insert(i, e)
			list = append(list, e)
		} else if old := m.window.list[i]; old.state.waiting() {
			m.hold(old)
			old.fill(e)
			list = append(list, old)
		} else if old.taken() {
			busy++
		}
	}
	s.at = s.end
	s.Taken(list, busy, s.end != s.last())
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
