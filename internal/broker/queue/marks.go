package queue

import (
	"math/bits"
	"slices"

	"github.com/quorate/quorate/internal/storage/marks"
)

// A marker keeps the marks of a queue ahead of its dispatch. The marks tell the next master which stored
// messages need the redelivered flag, so a message is delivered only while the log covers it with a mark.
//
// Each renewal replaces the previous marks. It covers the messages that were delivered and are still pending,
// and a lead of sequence numbers after each place at which the dispatch may continue.
type marker struct {
	required bool // see RequireMarks
	open     bool // the newest marks may cover undelivered messages
	sealed   bool // see SealMarks

	logged   marks.Set
	proposed []renewal // may replace logged at any moment
	renewals int

	lead      uint64
	lanes     uint16 // bit set of the lanes that have had a delivery
	selective bool   // a consumer with a selector has had a delivery

	due, urgent  bool // half, or three quarters, of a lead are used up
	ranOut       bool // a consumer has waited because the lead was too short
	acknowledged bool // a stored message was acknowledged since the last Dispatch

	reviewAt int64 // when the lead shrinks, or the marks of a queue without consumers close; 0 means never
	deserted bool  // the queue had no consumer at the last Dispatch
	retryAt  int64 // no renewal is proposed before this time; see MarksFailed
}

type renewal struct {
	number int
	set    marks.Set
}

const (
	// The lead doubles whenever it has been too short. It halves after each markPeriod without a renewal.
	minLead = 512
	maxLead = 64 << 10
	// markPeriod, in milliseconds, is also how long a lead outlasts the last consumer, because some clients open a
	// consumer for each message.
	markPeriod = 1000
)

// RequireMarks makes the machine emit the effect Mark, and deliver only the stored messages that the logged marks cover.
func (m *Machine) RequireMarks() { m.marks.required = true }

// MarksLogged records that the log has the marks of the Mark effect with the number n.
func (m *Machine) MarksLogged(n int) {
	k := &m.marks
	i := slices.IndexFunc(k.proposed, func(r renewal) bool { return r.number == n })
	if i < 0 {
		return
	}
	k.logged = k.proposed[i].set
	k.proposed = slices.Delete(k.proposed, 0, i+1)
	for _, v := range m.views {
		if v.awaitsMarks {
			m.activate(v)
		}
	}
}

// MarksFailed records that the log has not confirmed a Mark effect. The machine emits another one at retryAt.
func (m *Machine) MarksFailed(retryAt int64) { m.marks.urgent, m.marks.retryAt = true, retryAt }

// SealMarks reduces the marks to the delivered messages, for good. No further stored message gets its first delivery.
func (m *Machine) SealMarks() {
	if k := &m.marks; k.open || k.urgent {
		m.closeMarks()
	}
	m.marks.sealed = true
}

// newest returns the marks that apply when the log has all renewals.
func (k *marker) newest() marks.Set {
	if n := len(k.proposed); n > 0 {
		return k.proposed[n-1].set
	}
	return k.logged
}

// covers reports whether the next master finds a mark for p, whichever renewals the log has by then.
func (k *marker) covers(p Place) bool {
	for _, r := range k.proposed {
		if !r.set.Covers(p.Lane, p.Seq) {
			return false
		}
	}
	return k.logged.Covers(p.Lane, p.Seq)
}

// checkLead requests a renewal if the marks end soon after a place.
func (k *marker) checkLead(lane uint8, seq uint64) {
	ahead, covered := k.newest().Ahead(lane, seq)
	k.due = k.due || ahead < k.lead/2
	k.urgent = k.urgent || !covered || ahead < k.lead/4
}

// needsMark reports whether nothing in the log shows yet that e may have been delivered.
func (e *Entry) needsMark() bool { return !e.Volatile && !e.marked && !e.Inherited }

// awaitsMark reports whether v must wait for a renewal before it delivers e.
func (m *Machine) awaitsMark(v *view, e *Entry) bool {
	k := &m.marks
	if !k.required || !e.needsMark() {
		return false
	}
	waits := k.sealed || !k.covers(e.Place)
	v.awaitsMarks = v.awaitsMarks || waits
	k.open, k.lanes, k.selective = true, k.lanes|1<<e.Lane, k.selective || v.match != nil
	if e.state == Parked { // every renewal covers the parked entries
		k.urgent = k.urgent || !k.newest().Covers(e.Lane, e.Seq)
		return waits
	}
	for len(v.progress) <= int(e.Lane) {
		v.progress = append(v.progress, 0)
	}
	previous := v.progress[e.Lane]
	v.progress[e.Lane] = e.Seq
	k.ranOut = k.ranOut || waits && previous != 0 && previous < e.Seq
	k.checkLead(e.Lane, e.Seq)
	return waits
}

// skipsMessages reports whether a new message may be delivered before older ones, because of its priority or a selector.
func (k *marker) skipsMessages() bool { return k.selective || bits.OnesCount16(k.lanes) > 1 }

// renewMarks emits a Mark effect if one is due. Unless it is urgent, it waits for an acknowledgement, whose commit it shares.
func (m *Machine) renewMarks(now int64) {
	k := &m.marks
	acknowledged := k.acknowledged
	k.acknowledged = false
	if k.sealed || now < k.retryAt {
		return
	}
	k.retryAt = 0
	if deserted := len(m.cs.all) == 0; k.open && deserted != k.deserted {
		k.deserted, k.reviewAt = deserted, now+markPeriod
	}
	if k.skipsMessages() && !k.deserted {
		k.checkLead(uint8(bits.TrailingZeros16(k.lanes)), m.tail+1)
	}
	reviews := k.reviewAt != 0 && now >= k.reviewAt
	switch {
	case k.deserted && reviews, k.urgent && !k.open:
		m.closeMarks()
	case k.urgent, k.due && acknowledged:
		if k.ranOut {
			k.lead *= 2
		}
		m.extendMarks(now)
	case reviews && k.lead > m.shortestLead():
		k.lead /= 2
		m.extendMarks(now)
	case reviews:
		k.reviewAt = 0
	}
}

// shortestLead grows with the window, because each renewal reads all its entries.
func (m *Machine) shortestLead() uint64 { return uint64(max(len(m.window.live())/4, minLead)) }

// extendMarks proposes marks with a full lead.
func (m *Machine) extendMarks(now int64) {
	k := &m.marks
	k.lead = min(max(k.lead, m.shortestLead()), maxLead)
	ranges := m.rangesOf(func(e *Entry) bool { return e.marked || e.state == Parked })
	for _, v := range m.views {
		for lane, seq := range v.progress {
			if seq != 0 {
				ranges = append(ranges, marks.Range{Lane: uint8(lane), First: seq, Last: seq + k.lead})
			}
		}
	}
	for lanes := k.lanes; lanes != 0 && k.skipsMessages(); lanes &= lanes - 1 {
		ranges = append(ranges, marks.Range{Lane: uint8(bits.TrailingZeros16(lanes)), First: m.tail + 1, Last: m.tail + k.lead})
	}
	k.reviewAt = now + markPeriod
	m.proposeMarks(ranges)
}

// closeMarks proposes marks without a lead.
func (m *Machine) closeMarks() {
	k := &m.marks
	*k = marker{required: k.required, logged: k.logged, proposed: k.proposed, renewals: k.renewals}
	m.proposeMarks(m.rangesOf(func(e *Entry) bool { return e.marked }))
}

func (m *Machine) proposeMarks(ranges []marks.Range) {
	k := &m.marks
	k.renewals++
	k.due, k.urgent, k.ranOut = false, false, false
	k.proposed = append(k.proposed, renewal{k.renewals, marks.Of(ranges)})
	m.emit(Effect{Action: Mark, N: k.renewals})
}

// Marks returns the marks of the Mark effect with the number n.
func (m *Machine) Marks(n int) marks.Set {
	k := &m.marks
	return k.proposed[len(k.proposed)-1-(k.renewals-n)].set
}

// rangesOf returns ranges that contain the selected stored entries, and no other pending message.
func (m *Machine) rangesOf(selects func(*Entry) bool) (ranges []marks.Range) {
	continues := false // the previous pending entry ends the last range
	for _, e := range m.window.live() {
		if e.Volatile || e.state == Gone {
			continue
		}
		if !selects(e) {
			continues = false
			continue
		}
		if last := len(ranges) - 1; continues && ranges[last].Lane == e.Lane && m.source[Stored].covers(e.Place) {
			ranges[last].Last = e.Seq
		} else {
			ranges = append(ranges, marks.Range{Lane: e.Lane, First: e.Seq, Last: e.Seq})
		}
		continues = true
	}
	return ranges
}

// wakeAt returns the time at which renewMarks has work without an event, or 0.
func (k *marker) wakeAt() int64 {
	if k.sealed {
		return 0
	}
	if k.retryAt != 0 {
		return k.retryAt
	}
	return k.reviewAt
}

// settled reports whether the log has the final marks.
func (k *marker) settled() bool { return !k.open && len(k.proposed) == 0 }
