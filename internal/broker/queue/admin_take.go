package queue

import (
	"math"
	"slices"
)

// A Seizure takes matching messages out of a queue for an operator. It bypasses the dispatch rules,
// so pausing, message groups and exclusive consumers have no effect on it. Delivered messages stay
// with their consumers, unless Revoked is set.
type Seizure struct {
	Match  func(*Entry) bool // receives entries with a Value, first possibly without a body; also called from other goroutines
	Text   []byte            // as in Query
	Header bool              // the bodies are not needed
	Lost   func(*Entry)      // as in Query
	Memory bool              // take only volatile messages
	After  Place             // exclusive lower bound
	UpTo   Place             // inclusive upper bound; zero means no bound

	// If Revoked is set, the seizure also takes the messages that consumers hold, and reports each of them. Whatever
	// the consumer later does with such a message has no effect.
	Revoked func(*Entry)

	// Taken receives the entries that one step has taken. Each Entry is Held: the caller moves or
	// drops it and then calls Settle. busy is the number of matching messages that consumers or
	// other moves hold. If next is set, the caller continues with Machine.Seize. Otherwise the
	// seizure is complete.
	Taken func(list []*Entry, busy int, next bool)

	at        Place            // the messages up to this place have been examined
	end       Place            // the current step takes no later message
	unspilled Place            // the matching messages up to this place have left the spill
	n         int              // the size of the current step
	copies    map[Place]*Entry // the matching offloaded messages of the current step; see offloading for those without a Value
}

// Seize performs the next step of a seizure, which takes at most n messages in queue order. A step
// reads one page of each source, and ends where the shortest page ends.
func (m *Machine) Seize(s *Seizure, n int) {
	if s.at.Less(s.After) {
		s.at = s.After
	}
	if s.n, s.end = n, s.last(); s.at.Less(s.unspilled) {
		s.end = s.unspilled // only one page of the spill waits in memory
	}
	s.copies, m.seizures = map[Place]*Entry{}, append(m.seizures, s)
	m.continueStep(s, Offloaded)
}

// offloading notes a matching message that leaves memory after the step has read the offloaded ones.
// The step cannot take it, and reports it as busy.
func (s *Seizure) offloading(e *Entry) {
	inStep := s.at.Less(e.Place) && !s.end.Less(e.Place)
	if inStep && s.copies[e.Place] == nil && s.Match(e) {
		s.copies[e.Place] = &Entry{Place: e.Place}
	}
}

// last returns the last place that the seizure examines.
func (s *Seizure) last() Place {
	if s.UpTo == (Place{}) {
		return Place{math.MaxUint8, math.MaxUint64, math.MaxUint64}
	}
	return s.UpTo
}

// continueStep reads the next source that may have messages for the step. The store comes last, because
// the window remembers the messages that have left it only until its page arrives.
func (m *Machine) continueStep(s *Seizure, next Source) {
	switch {
	case next == Offloaded && m.offloaded > 0:
		m.seizeFrom(Offloaded, s)
	case next != Stored && s.unspilled.Less(s.end) && !m.source[Spilled].covers(s.end):
		m.seizeFrom(Spilled, s)
	case !s.Memory:
		m.seizeFrom(Stored, s)
	default:
		m.endStep(s, nil)
	}
}

// pageBytes is the approximate number of bytes that one read of a seizure or a sweep returns.
const pageBytes = 1 << 20

func (m *Machine) seizeFrom(source Source, s *Seizure) {
	end := s.end
	m.request(&Query{Source: source, After: s.at, N: s.n, Bytes: pageBytes, Look: scanLimit, Text: s.Text, Header: s.Header, Lost: s.Lost, seizure: s,
		Match: func(e *Entry) bool { return !end.Less(e.Place) && s.Match(e) }})
}

// takePage continues a step with the result of one of its reads.
func (m *Machine) takePage(q *Query, page []*Entry, last Place, end bool) {
	s := q.seizure
	if !end && last.Less(s.end) {
		s.end = last
	}
	switch q.Source {
	case Offloaded:
		for _, e := range page {
			s.copies[e.Place] = e
		}
		m.continueStep(s, Spilled)
	case Spilled:
		for _, e := range page {
			m.merge(q, e)
		}
		s.unspilled = s.end
		m.continueStep(s, Stored)
	default:
		m.endStep(s, page)
	}
}

// matchVolatile returns the matching volatile messages of a step, up to the n-th one that waits.
func (m *Machine) matchVolatile(s *Seizure) (found []*Entry) {
	i, examined := m.window.find(s.at)
	if examined {
		i++
	}
	for waiting := 0; waiting < s.n && i < len(m.window.list) && !s.end.Less(m.window.list[i].Place); i++ {
		e := m.window.list[i]
		switch {
		case !e.Volatile || e.state == Gone:
			continue
		case e.Value != nil && s.Match(e):
			found = append(found, e)
		case s.copies[e.Place] != nil:
			found = append(found, s.copies[e.Place])
		default:
			continue
		}
		if s.takes(e) && found[len(found)-1].Value != nil {
			waiting++
		}
	}
	return found
}

// endStep takes the first messages among those of the store's page and the volatile ones.
func (m *Machine) endStep(s *Seizure, stored []*Entry) {
	if !s.Header { // the scan has tested only the headers
		stored = slices.DeleteFunc(stored, func(e *Entry) bool { return !s.Match(e) })
	}
	found := append(m.matchVolatile(s), stored...)
	slices.SortFunc(found, func(a, b *Entry) int { return a.Compare(b.Place) })
	var list []*Entry
	busy := 0
	for _, e := range found {
		i, known := m.window.find(e.Place)
		if !known {
			e.state, e.Size = Held, e.Size+e.Missing // a trim after Release needs the whole size
			m.window.insert(i, e)
			list = append(list, e)
		} else if old := m.window.list[i]; s.takes(old) && e.Value != nil {
			if old.Busy() {
				m.revoke(old)
				s.Revoked(old)
			}
			m.hold(old)
			old.Value, old.Bare, old.Missing = e.Value, e.Bare, e.Missing
			list = append(list, old)
		} else if old.taken() || old.state.waiting() {
			busy++
		}
		if len(list) == s.n {
			s.end = e.Place
			break
		}
	}
	s.at, s.copies = s.end, nil
	m.seizures = slices.DeleteFunc(m.seizures, func(other *Seizure) bool { return other == s })
	s.Taken(list, busy, s.end != s.last())
}

// takes reports whether the state of a message lets the seizure take it.
func (s *Seizure) takes(e *Entry) bool { return e.state.waiting() || s.Revoked != nil && e.Busy() }

// revoke takes e away from the consumer that holds it.
func (m *Machine) revoke(e *Entry) {
	if e.state == Delivered {
		m.returnCredit(e)
		m.set(e, Held)
	}
	e.consumer = nil
	m.groupReturned(e)
}

// hold marks e as Held, so that no consumer receives it.
func (m *Machine) hold(e *Entry) {
	e.deferred = e.heapIndex > 0 // if the entry has a redelivery delay, Release resumes the delay
	m.endWait(e, Held)
	e.consumer = nil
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
	m.overLimit = true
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
