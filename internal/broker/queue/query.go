package queue

import "slices"

const (
	maxPage = 500 // maximum messages in one Query
	minPage = 64  // messages to request even if the window is full, when a consumer is waiting for them
)

// A Query is a request to read messages. The caller answers it exactly once, with Loaded or
// LoadFailed. A Query does not change, except through calls to Match.
//
// A query requests the messages of Source that follow After, in order: at least one, at most N, and
// about Bytes in total. If Match is set, only matching messages are returned, and the read may stop
// after Look messages have been examined or when Satisfied reports true. If Entries is set, the
// query requests exactly the messages at their places. The page then has a Bare entry for each
// message that cannot be read, with the header or nil as its Value, and the caller must call
// Machine.ResumeScans some time after Loaded.
//
// Messages that are returned from the spill are removed from it.
type Query struct {
	Source  Source
	After   Place
	N       int
	Bytes   int
	Look    int
	Match   func(*Entry) bool // needs Value but not the body; may be called from another goroutine
	Text    []byte            // optional prefilter for Match: bytes that the stored header of every match contains, so other headers need no decoding
	Header  bool              // the bodies are not needed
	Entries []*Entry          // in order; the caller may read only their Place

	// Lost, if not nil, is called for each matching message that the page omits because no node has a good
	// copy of its body. It may be called from another goroutine, and more than once for a message.
	Lost func(*Entry)

	// Wanted, if not nil, reports whether the consumer that has caused the query can still receive a message. If not, the
	// caller may answer with an empty page that ends at After. It may be called from another goroutine.
	Wanted func() bool

	// Transient is set if Match keeps no reference to an entry or its Value. The caller may then
	// reuse the memory of an entry that does not match, and replace the Value of one that does.
	Transient bool

	scan       *scan
	sweep      *sweep
	seizure    *Seizure
	now        int64 // for a sweep, the current time
	nextExpiry int64 // for a sweep, the earliest future expiration seen
	id         int64
	epoch      uint64
}

// reads tracks the outstanding queries, whose pages may contain messages that are Gone by now.
type reads struct {
	started int64   // number of queries started
	open    []int64 // IDs of the unanswered queries, ascending
}

func (r *reads) begin() int64 {
	r.started++
	r.open = append(r.open, r.started)
	return r.started
}

func (r *reads) end(id int64) {
	if i, ok := slices.BinarySearch(r.open, id); ok {
		r.open = slices.Delete(r.open, i, i+1)
	}
}

// oldest returns the ID of the oldest unanswered query. An entry that was Gone before that query
// started cannot reappear in a page.
func (r *reads) oldest() int64 {
	if len(r.open) > 0 {
		return r.open[0]
	}
	return never
}

func (m *Machine) request(q *Query) {
	q.epoch = m.epoch[q.Source]
	if q.Entries == nil {
		q.id = m.reads.begin()
	}
	m.emit(Effect{Action: Load, Query: q})
}

// load requests pages from the sources to refill the window.
func (m *Machine) load() {
	v := m.plain
	if v == nil && !m.trimming() {
		return
	}
	drops := m.trimming() || m.aboveMaxWaiting() > 0
	waits := drops || v.wantsMore && !v.noCredit
	for _, s := range [...]Source{Stored, Spilled} {
		if b := &m.source[s]; b.complete || b.loading {
			continue
		}
		if waits && !m.farAhead(s) || m.low(s) {
			m.requestPage(s, waits, drops)
		}
	}
}

// farAhead reports whether source s has used up its budget while the other source is further behind.
// No message of s can then be delivered until the other source has been read.
func (m *Machine) farAhead(s Source) bool {
	if o := &m.source[s.other()]; o.covers(m.source[s].frontier) {
		return false
	}
	if s == Spilled {
		return m.pending >= m.limits.Pending
	}
	return m.bytes >= m.limits.Bytes
}

// low reports whether the window has enough free capacity to justify reading a page.
func (m *Machine) low(s Source) bool {
	if !m.readsAhead() {
		return false
	}
	if s == Spilled {
		return m.pending <= m.readLimit(s)/2
	}
	return !m.shrunk && m.ready <= m.limits.Messages/2 && m.bytes <= m.readLimit(s)/2
}

// requestPage reads on from the frontier of s. waits means that consumers need the messages now, or a limit does if drops is set too.
func (m *Machine) requestPage(s Source, waits, drops bool) {
	b := &m.source[s]
	b.begin()
	q := &Query{Source: s, After: b.frontier, N: m.limits.Messages - m.ready, Bytes: m.readLimit(s) - m.bytes}
	if s == Spilled {
		q.N, q.Bytes = m.limits.Messages, m.readLimit(s)-m.pending
	}
	switch {
	case drops:
		q.N, q.Bytes = max(q.N, minPage), max(q.Bytes, m.demand(minPage))
	case waits:
		q.N, q.Bytes = max(q.N, minPage), max(q.Bytes, m.demand(m.plain.credit()))
		if !m.readsAhead() {
			q.Wanted = m.stillWanted(m.plain)
		}
	}
	q.N, q.Bytes = min(max(q.N, 1), maxPage), max(q.Bytes, 1)
	m.request(q)
}

// Loaded answers a query with the messages found, in order. last is the position up to which the
// source was examined. end indicates that the source has no messages after last.
func (m *Machine) Loaded(q *Query, page []*Entry, last Place, end bool) {
	if m.abandoned(q) {
		return
	}
	if q.Source == Spilled {
		m.spilled -= len(page)
	}
	if m.readFailed = false; len(page) > 0 {
		m.lastRead = page[len(page)-1].Size
	}
	switch {
	case q.Entries != nil:
		m.reloaded(q, page)
		return
	case q.sweep != nil:
		m.swept(q, page, last, end)
	case q.seizure != nil:
		m.takePage(q, page, last, end)
	case q.scan != nil:
		m.scanned(q, page, last, end)
	default:
		for _, e := range page {
			m.merge(q, e)
		}
		m.source[q.Source].loaded(q.After, last, end)
		if m.source[Spilled].complete {
			m.spilled = 0 // also forgets messages that the spill has lost
		}
		m.activateAll()
	}
	m.reads.end(q.id)
	m.window.compact(m.reads.oldest())
}

// abandoned reports whether a purge has emptied the source of q since the request. A seizure then
// repeats its query, because the purge may have left messages.
func (m *Machine) abandoned(q *Query) bool {
	if q.epoch == m.epoch[q.Source] {
		return false
	}
	m.reads.end(q.id)
	m.compactWindow()
	if q.seizure != nil {
		m.request(q)
	}
	return true
}

// LoadFailed reports that a query could not be answered. The machine requests the messages again.
func (m *Machine) LoadFailed(q *Query) {
	if m.abandoned(q) {
		return
	}
	m.readFailed = true
	switch {
	case q.Entries != nil:
		m.reloading = false
		m.activateAll()
		return
	case q.sweep != nil:
		q.sweep.running = false
	case q.seizure != nil:
		m.reads.end(q.id)
		m.request(q)
		return
	case q.scan != nil:
		m.endScan(q)
	default:
		m.source[q.Source].loading = false
	}
	m.reads.end(q.id)
	m.window.compact(m.reads.oldest())
}

// merge adds one message of a page to the window.
func (m *Machine) merge(q *Query, e *Entry) {
	i, known := m.window.find(e.Place)
	if known {
		if old := m.window.list[i]; (old.state == Ready || old.state == Parked) && old.Value == nil {
			old.Value, old.Size = e.Value, e.Size
			m.count(old)
			m.notifyViews(old, i)
		}
		return
	}
	e.Volatile = q.Source == Spilled
	if q.scan != nil {
		if e.view = q.scan.owner(e); e.view == nil && !e.Volatile {
			return // the views that requested it have been dropped
		}
	}
	m.insertAt(i, e)
}

// reload requests the messages of Ready entries, from window index i onward, whose Value was
// dropped from memory.
func (m *Machine) reload(i int) {
	if m.reloading || m.retryAlone(m.window.list[i]) {
		return
	}
	want := m.newReloadList()
	for _, e := range m.window.list[i:] {
		if e.state == Ready && m.needsReload(e) {
			if want.add(e); want.full() {
				break
			}
		}
	}
	m.requestEntries(want.entries)
}

func (m *Machine) requestEntries(want []*Entry) {
	m.reloading = true
	m.request(&Query{Source: Stored, Entries: want, N: len(want)})
}

// reloaded restores the Value of the requested entries. Entries whose messages were not found
// become Gone, and entries whose messages are Bare become unreadable.
func (m *Machine) reloaded(q *Query, page []*Entry) {
	m.reloading = false
	for _, e := range q.Entries {
		var found *Entry
		if len(page) > 0 && page[0].Place == e.Place {
			found, page = page[0], page[1:]
		}
		if (e.state != Ready && e.state != Parked) || e.Value != nil {
			continue
		}
		if found == nil {
			m.endWait(e, Gone)
			if e.Volatile {
				m.emit(Effect{Action: Unreadable, Entry: e})
			}
			continue
		}
		if found.Bare {
			m.markUnreadable(e, found.Value)
			continue
		}
		e.Value, e.Size, e.blocking = found.Value, found.Size, false
		m.count(e)
	}
	m.activateAll()
	m.compactWindow()
}
