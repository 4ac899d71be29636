package queue

import "slices"

const (
	scanLimit = 2000 // messages that one scan examines
	maxShares = 128  // views that one scan serves; bounds the work for one message
	fairTurn  = 4    // one in this many scans starts at the view that has waited longest
)

// A scanner schedules the scans of one source. It runs one scan at a time, and the views with
// selectors share that scan.
//
// A scan usually starts at the view that is furthest behind. That view therefore catches up with
// the others, and they continue together. Every fairTurn-th scan starts at the view that has waited
// longest, so that a series of new consumers cannot stop the views that are ahead.
type scanner struct {
	running bool
	wanted  bool   // a view may be waiting for a scan
	started uint64 // number of scans started
}

// A scan is one bounded read of a source for several views. The goroutine that answers the query
// owns the scan until the answer.
type scan struct {
	shares []share // ordered by after
	spare  int     // bytes that the scan may still find for views that read ahead
	full   bool    // a view has found as many messages as it may
	tests  int     // selector evaluations so far
}

// A share is the part of one view in a scan.
type share struct {
	view  *view
	after Place // the view has already examined the source up to this place
	left  int   // messages that the scan may still find for the view
	ahead bool  // the view is not waiting for a message, and only reads ahead

	stopped bool  // the view has left the scan at an unreadable message; see Query.SkipUnreadable and Query.StopAfter
	upTo    Place // if stopped, the last place that the view has examined
}

func byStart(a, b share) int { return a.after.Compare(b.after) }

// match reports whether e matches a view that has not examined e's place yet. One such view is
// enough, because all views see e once it is in the window.
func (sc *scan) match(e *Entry) bool {
	for i := range sc.shares {
		sh := &sc.shares[i]
		if !sh.after.Less(e.Place) {
			break
		}
		if sh.stopped {
			continue
		}
		if sc.tests++; !sh.view.match(e) {
			continue
		}
		e.view = sh.view
		sh.left--
		if sh.ahead {
			sc.spare -= e.Size + e.Missing
		}
		satisfied := sh.left <= 0 || sh.ahead && sc.spare <= 0
		sc.full = sc.full || satisfied
		return true
	}
	return false
}

// owner returns the view for which e becomes an island, or nil if all views of the scan that select
// e have been dropped.
func (sc *scan) owner(e *Entry) *view {
	if e.view != nil && !e.view.dropped {
		return e.view
	}
	for _, sh := range sc.shares {
		if !sh.view.dropped && sh.view.match(e) {
			return sh.view
		}
	}
	return nil
}

// Satisfied reports whether the messages that Match has accepted are enough, even if they are fewer
// than N. The read should then end. Only the goroutine that calls Match may call Satisfied.
func (q *Query) Satisfied() bool { return q.scan != nil && q.scan.full }

// Tests returns the number of selectors that Match has evaluated for consumers. One call of Match
// may evaluate many. Only the goroutine that calls Match may call Tests.
func (q *Query) Tests() int {
	if q.scan == nil {
		return 0
	}
	return q.scan.tests
}

// SkipUnreadable records that the body of e cannot be read, after Match has accepted e. It reports
// whether the read may continue without e. If so, the consumers that select e stop before it, and the
// caller must call Machine.ResumeScans some time after Loaded. Only the goroutine that calls Match may
// call SkipUnreadable.
func (q *Query) SkipUnreadable(e *Entry) bool {
	sc := q.scan
	if sc == nil || q.Source != Stored {
		return false
	}
	all := true
	for i := range sc.shares {
		sh := &sc.shares[i]
		if !sh.stopped && sh.after.Less(e.Place) {
			if sc.tests++; sh.view.match(e) {
				sh.stopped, sh.upTo = true, e.Place.Before()
			}
		}
		all = all && sh.stopped
	}
	sc.full = sc.full || all
	return true
}

// StopAfter records that the source cannot be read beyond last. It reports whether the caller may
// pass the messages up to last to Loaded, instead of calling LoadFailed. If so, the consumers that have
// not passed last stop there, and the caller must call Machine.ResumeScans some time after Loaded. Only
// the goroutine that calls Match may call StopAfter.
func (q *Query) StopAfter(last Place) bool {
	if q.scan == nil || q.Source != Stored {
		return false
	}
	for i := range q.scan.shares {
		if sh := &q.scan.shares[i]; !sh.stopped && !last.Less(sh.after) {
			sh.stopped, sh.upTo = true, last
		}
	}
	return true
}

// ResumeScans lets the consumers that have stopped before an unreadable message read it again.
func (m *Machine) ResumeScans() {
	m.unreadable = nil
	for _, v := range m.views {
		if v.stopped || v.blocked {
			v.stopped, v.blocked = false, false
			m.activate(v)
		}
	}
}

// mayScan reports whether v may take part in a scan of source s.
func (m *Machine) mayScan(v *view, s Source) bool {
	return m.unscanned(v, s) && !(s == Stored && v.stopped)
}

// needsScan reports whether v, which has found no message in the window, should wait for a scan of s.
// If v is further behind in the other source, it cannot receive the matching messages yet. The scan
// must then stay within the budget.
func (m *Machine) needsScan(v *view, s Source) bool {
	return m.mayScan(v, s) && (m.scanBytes(s) > 0 || !m.reach(v, s.other()).Less(m.reach(v, s)))
}

// scanBytes returns the free part of the budget for the messages that scans of s find.
func (m *Machine) scanBytes(s Source) int {
	if s == Spilled {
		return m.readLimit(s) - m.pending
	}
	return m.readLimit(s) - m.islandBytes
}

// unscanned reports whether source s may have messages for v that are not in the window.
func (m *Machine) unscanned(v *view, s Source) bool {
	return v.match != nil && !m.source[s].complete && !v.seen[s].complete
}

// awaitScans records whether v, which has found no message in the window, is waiting for scans.
func (m *Machine) awaitScans(v *view) {
	for _, s := range [...]Source{Stored, Spilled} {
		v.waits[s] = v.wantsMore && m.needsScan(v, s) && !v.seen[s].loading
		m.scanners[s].wanted = m.scanners[s].wanted || v.waits[s]
	}
}

// startScans starts a scan of each source for which a view is waiting, unless one is running.
func (m *Machine) startScans() {
	for _, s := range [...]Source{Stored, Spilled} {
		if r := &m.scanners[s]; r.wanted && !r.running {
			m.startScan(s)
		}
	}
}

func (m *Machine) startScan(s Source) {
	r := &m.scanners[s]
	waiting := m.waitingShares(s)
	if len(waiting) == 0 {
		r.wanted = false
		return
	}
	r.running = true
	r.started++
	sc := &scan{shares: waiting}
	if r.started%fairTurn == 0 {
		sc.shares = fromLongestWaiting(waiting, s)
	}
	sc.shares = sc.shares[:min(len(sc.shares), maxShares)]
	r.wanted = len(sc.shares) < len(waiting)
	sc.shares[0].view.advanced[s] = r.started // even if the read fails, so that the next fair turn goes to another view

	bytes, least := m.scanBytes(s), m.demand(sc.shares[0].view.credit())
	if s == Stored { // a message from the spill cannot be evicted, so it is read only on demand
		m.addReadAhead(sc)
		bytes /= 2 // if the page is for a slow consumer, the other half remains for the scans of the others
	}
	n := 0
	for _, sh := range sc.shares {
		b := &sh.view.seen[s]
		b.begin()
		b.frontier, sh.view.waits[s] = sh.after, false
		n += sh.left
	}
	m.request(&Query{
		Source: s, After: sc.shares[0].after, N: min(n, maxPage), Bytes: max(bytes, least), Look: scanLimit,
		Match: sc.match, Transient: true, scan: sc,
	})
}

// waitingShares returns a share for each view that is waiting for a scan of s, ordered by start.
func (m *Machine) waitingShares(s Source) []share {
	least := 1
	if m.islands < m.limits.Messages {
		least = minPage
	}
	var list []share
	for _, v := range m.views {
		if v.waits[s] = v.waits[s] && m.unscanned(v, s); v.waits[s] {
			list = append(list, share{view: v, after: m.reach(v, s), left: max(v.credit(), least)})
		}
	}
	slices.SortFunc(list, byStart)
	return list
}

// fromLongestWaiting returns the share of the view that has waited longest for progress in s,
// followed by the other shares that do not start before it. It reorders list.
func fromLongestWaiting(list []share, s Source) []share {
	longest := 0
	for i, sh := range list {
		if sh.view.advanced[s] < list[longest].view.advanced[s] {
			longest = i
		}
	}
	first, _ := slices.BinarySearchFunc(list, list[longest], byStart)
	list[first], list[longest] = list[longest], list[first]
	return list[first:]
}

// addReadAhead adds the views that are not waiting, but whose positions the scan of the store may
// pass. A view would otherwise fall behind whenever its consumers are busy, and read the same
// headers again. These views may fill half of the islands' budget, in equal numbers of messages.
func (m *Machine) addReadAhead(sc *scan) {
	sc.spare = m.readLimit(Stored)/2 - m.islandBytes
	full := sc.spare <= 0 || m.islands >= m.limits.Messages/2
	if full || m.cs.exclusive > 0 || !m.readsAhead() {
		return
	}
	start, each := sc.shares[0].after, max(m.limits.Messages/2/len(m.selective), 1)
	for _, v := range m.views {
		if len(sc.shares) == maxShares {
			break
		}
		if v.waits[Stored] || v.islands >= each || !m.mayScan(v, Stored) {
			continue
		}
		if after := m.reach(v, Stored); !after.Less(start) {
			sc.shares = append(sc.shares, share{view: v, after: after, left: each - v.islands, ahead: true})
		}
	}
	slices.SortFunc(sc.shares, byStart)
}

// scanned adds the page of a scan to the window, and advances the views that the scan has passed.
func (m *Machine) scanned(q *Query, page []*Entry, last Place, end bool) {
	for _, e := range page {
		m.merge(q, e)
	}
	for _, sh := range q.scan.shares {
		if sh.stopped {
			sh.view.seen[q.Source].loaded(sh.after, sh.upTo, false)
			sh.view.stopped = true
		} else {
			sh.view.seen[q.Source].loaded(sh.after, last, end)
		}
		if sh.after.Less(last) {
			sh.view.advanced[q.Source] = m.scanners[q.Source].started
		}
	}
	m.endScan(q)
}

// endScan makes the next Dispatch examine the views of a scan. Those that still find no message
// then wait for another scan.
func (m *Machine) endScan(q *Query) {
	m.scanners[q.Source].running = false
	for _, sh := range q.scan.shares {
		sh.view.seen[q.Source].loading = false
		m.activate(sh.view)
	}
}
