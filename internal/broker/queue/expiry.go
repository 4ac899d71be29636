package queue

import "math"

// sweepSteps is the maximum number of queries that a sweep issues for one call to Expire, apart from those that reach pageBytes.
const sweepSteps = 50

// never is a time later than any real time.
const never = math.MaxInt64

// A sweep searches one source for expired messages outside the window. After a complete pass, the
// sweep is idle until the earliest known expiration. The known expirations are those that the pass
// saw, and those of messages that have been left in the source since the pass.
type sweep struct {
	next    int64 // no message outside the window expires before this time
	at      Place // position at which the pass continues
	first   int64 // the value that next takes when the current pass ends
	steps   int   // queries remaining until the next Expire
	found   int   // expired messages found since the last Expire
	running bool
}

// init resets the sweep. unknown indicates that the source may contain messages whose expirations
// are unknown.
func (w *sweep) init(unknown bool) {
	*w = sweep{next: never, first: never}
	if unknown {
		w.next = 0
	}
}

// track records the expiration of a message that is left outside the window.
func (w *sweep) track(e *Entry) {
	if e.Expires != 0 {
		w.next = min(w.next, e.Expires)
		w.first = min(w.first, e.Expires)
	}
}

// purge restarts the pass after the source was emptied. It keeps the recorded expiration times,
// because new messages may have been added to the source in the meantime.
func (w *sweep) purge() { w.at, w.running = Place{}, false }

// Expire dead-letters the expired messages in the window and starts a sweep for expired messages
// outside it. The sweep runs in bounded steps.
func (m *Machine) Expire(now int64) {
	var dead []*Entry
	for _, e := range m.window.live() {
		if e.state.waiting() && e.Expires != 0 && now >= e.Expires {
			dead = append(dead, e)
		}
	}
	for _, e := range dead {
		m.deadLetter(e, Expired)
	}
	for s := range m.sweeps {
		w := &m.sweeps[s]
		w.steps, w.found = sweepSteps, 0
		if !w.running {
			m.sweep(Source(s), now)
		}
	}
}

// Overdue reports whether the last sweep reached its step limit and most of the messages that it
// examined had expired. The caller should then call Expire again soon, because messages may be
// expiring faster than one sweep per period removes them.
func (m *Machine) Overdue() bool {
	for s := range m.sweeps {
		if w := &m.sweeps[s]; !w.running && w.steps <= 0 && 2*w.found > sweepSteps*m.limits.ExpirePage {
			return true
		}
	}
	return false
}

// sweep issues the query for the next step, if one is needed.
func (m *Machine) sweep(s Source, now int64) {
	w := &m.sweeps[s]
	b := &m.source[s]
	if m.limits.ExpirePage <= 0 || b.complete || now < w.next {
		return
	}
	if w.at == (Place{}) {
		w.first = never // a new pass
	}
	w.running = true
	w.steps--
	after := w.at
	if after.Less(b.frontier) {
		after = b.frontier
	}
	q := &Query{Source: s, After: after, N: m.limits.ExpirePage, Bytes: pageBytes, Look: m.limits.ExpirePage, Header: true, Transient: true, sweep: w, nextExpiry: never, now: now}
	q.Match = func(e *Entry) bool {
		if e.Expires != 0 && now < e.Expires {
			q.nextExpiry = min(q.nextExpiry, e.Expires)
		}
		return e.Expires != 0 && now >= e.Expires
	}
	m.request(q)
}

// swept dead-letters the messages that one step found and continues the sweep.
func (m *Machine) swept(q *Query, page []*Entry, last Place, end bool) {
	w := q.sweep
	w.running = false
	w.first = min(w.first, q.nextExpiry)
	w.found += len(page)
	bytes := 0
	for _, e := range page {
		bytes += e.Size
		i, known := m.window.find(e.Place)
		if known {
			if old := m.window.list[i]; old.state.waiting() {
				m.deadLetter(old, Expired)
			}
			continue
		}
		e.Volatile = q.Source == Spilled
		e.state, e.Size = Held, e.Size+e.Missing // a trim after Release needs the whole size
		m.window.insert(i, e)
		m.emit(Effect{Action: DeadLetter, Entry: e, Cause: Expired})
	}
	w.at = last
	if end {
		w.at, w.next = Place{}, w.first
		return
	}
	if bytes >= q.Bytes {
		w.steps++ // the spill returns bodies, and large ones would otherwise expire faster than they are found
	}
	if w.steps > 0 {
		m.sweep(q.Source, q.now)
	}
}
