package queue

import (
	"cmp"
	"slices"
	"sort"
)

// Trim reports to the machine that the queue exceeds its limit by n messages or by the given number
// of bytes. The machine drops the oldest messages of the window, from any lane. Messages that were dropped
// earlier and are not settled yet count toward the excess.
func (m *Machine) Trim(n, bytes int) {
	m.excess, m.excessBytes = n-m.trimmedCount, bytes-m.trimmedBytes
}

// An awaitedExcess is an excess that includes stored messages which have not arrived yet, up to the Seq last.
type awaitedExcess struct {
	last     uint64
	n, bytes int
}

// TrimThrough is Trim for an excess that includes the stored messages up to the Seq last. The excess applies only
// after they have arrived, because one of them may be oversized. Further messages do not postpone it again.
func (m *Machine) TrimThrough(last uint64, n, bytes int) {
	switch earlier := m.awaited; {
	case last <= m.tail:
		m.awaited = awaitedExcess{}
		m.Trim(n, bytes)
	case earlier.last <= m.tail:
		m.awaited = awaitedExcess{last, n, bytes}
		m.Trim(min(n, earlier.n), min(bytes, earlier.bytes))
	default:
		m.Trim(0, 0)
	}
}

func (m *Machine) oversized(e *Entry) bool { return m.limits.Oversized != nil && m.limits.Oversized(e) }

// trimOversized takes the oversized messages of the window out of the excess, and drops those that nobody holds.
// A page can load one before its arrival, and a full dead letter queue returns it.
func (m *Machine) trimOversized() {
	if m.limits.Oversized == nil {
		return
	}
	for _, e := range m.window.live() {
		if !m.trimming() { // the caller may report only a part of the excess
			return
		}
		leaving := e.state == Gone || e.trimmed || e.purged
		if leaving || !m.oversized(e) {
			continue
		}
		if m.excessBytes -= e.Size; e.state.waiting() {
			m.excess--
			m.dropExcess(e)
		}
	}
}

func (m *Machine) dropExcess(e *Entry) {
	m.trimmedCount++
	m.trimmedBytes += e.Size
	e.trimmed = true
	m.deadLetter(e, Overflow)
}

func (m *Machine) trimming() bool { return m.excess > 0 || m.excessBytes > 0 }

// trim drops excess messages, as far as they are in the window.
func (m *Machine) trim() {
	if m.trimOversized(); !m.trimming() {
		return
	}
	var drop []*Entry
	for _, e := range m.oldestFirst() {
		if !m.trimming() {
			break
		}
		if e.state.waiting() {
			drop = append(drop, e)
			m.excess--
			m.excessBytes -= e.Size
		}
	}
	for _, e := range drop {
		m.dropExcess(e)
	}
	if m.source[Stored].complete && m.source[Spilled].complete {
		m.excess, m.excessBytes = 0, 0 // consumers hold the remaining messages
	}
}

// oldestFirst returns the entries that both frontiers cover, in the order of their arrival.
func (m *Machine) oldestFirst() []*Entry {
	all := m.window.live()
	all = all[:sort.Search(len(all), func(i int) bool {
		return !m.source[Stored].covers(all[i].Place) || !m.source[Spilled].covers(all[i].Place)
	})]
	if len(all) == 0 || all[0].Lane == all[len(all)-1].Lane {
		return all
	}
	return slices.SortedStableFunc(slices.Values(all), func(a, b *Entry) int { return cmp.Or(cmp.Compare(a.Seq, b.Seq), cmp.Compare(a.Sub, b.Sub)) })
}

// settleTrimmed updates the totals when a trimmed entry is settled.
func (m *Machine) settleTrimmed(e *Entry) {
	if e.trimmed {
		e.trimmed = false
		m.trimmedCount--
		m.trimmedBytes -= e.Size
	}
}

// ExpectCredit makes MaxWaiting assume ample credit until end is called.
func (m *Machine) ExpectCredit() (end func()) {
	m.returning++
	return func() { m.returning-- }
}

// aboveMaxWaiting returns the number of pending messages that a topic subscription must discard. Those for which
// the consumer has credit wait only for its connection.
func (m *Machine) aboveMaxWaiting() int {
	excess := m.ready + m.spilled - m.limits.MaxWaiting
	if m.limits.MaxWaiting < 0 || excess <= 0 {
		return 0
	}
	if m.limits.MaxSpared == nil {
		return excess
	}
	credit := 0
	for _, c := range m.cs.all {
		if credit = c.Credit; c.Pool != nil {
			credit = c.Pool.Free() + int(c.lent.Load())
		}
	}
	if m.returning > 0 {
		credit = excess
	}
	return excess - max(min(excess, credit+m.limits.Polled, m.limits.MaxSpared()), 0)
}

// shed discards the pending messages of a topic subscription that exceed MaxWaiting, as far as they are in the window.
func (m *Machine) shed() {
	if m.aboveMaxWaiting() == 0 {
		return
	}
	var waiting []*Entry
	for _, e := range m.window.live() {
		if e.Volatile && e.state == Ready && e.Value != nil { // an offloaded entry is waiting for its redelivery and is kept
			waiting = append(waiting, e)
		}
	}
	n := min(m.aboveMaxWaiting(), len(waiting))
	switch {
	case m.limits.Evict == EvictLowest && m.limits.Rank != nil:
		slices.SortStableFunc(waiting, func(a, b *Entry) int { return m.limits.Rank(a.Value) - m.limits.Rank(b.Value) })
	case m.limits.Evict == EvictUnique && m.limits.Key != nil:
		if old := m.outdated(waiting); len(old) > 0 {
			waiting, n = old, len(old)
		}
	}
	for _, e := range waiting[:n] {
		m.set(e, Gone)
		m.discarded++
		m.emit(Effect{Action: Discard, Entry: e, N: m.discarded})
	}
	m.compactWindow()
}

// outdated returns the entries that are followed by a later entry with the same key.
func (m *Machine) outdated(list []*Entry) []*Entry {
	var old []*Entry
	newest := map[any]bool{}
	for _, e := range slices.Backward(list) {
		k := m.limits.Key(e.Value)
		if k == nil {
			continue
		}
		if newest[k] {
			old = append(old, e)
		}
		newest[k] = true
	}
	slices.Reverse(old)
	return old
}
