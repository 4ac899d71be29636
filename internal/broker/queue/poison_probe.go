package queue

import "container/heap"

// A probe lets one message overtake a suspect that has used up its losses, so that a consumer can become a Witness.
// The messages before the probe are Delayed until it is delivered, or until the consumer has found no message.
//
// If an outage ends just before a probe, that one message is out of order. Probes are therefore rare, and become rarer
// while they fail.
type probe struct {
	consumer  *Consumer // nil if no probe is running
	plan      *lossRecord
	aside     []*Entry // the suspect, and the messages that its earlier probes have tried
	delivered bool
	last      *Entry // the message of the last probe
}

// A probePlan schedules the probes of one suspect.
type probePlan struct {
	dueAt   int  // the number of losses at which the next probe is due
	tried   int  // the following messages that were probes, and may be poison too
	inGroup bool // no other message was found, so the probe may overtake messages of its own group
	batch   bool // a consumer has not acknowledged the last probe, so messages may overtake until it acknowledges one
}

const (
	// The losses between two probes grow from shortestGap to longestGap. They double where the order is promised.
	shortestGap = 4
	longestGap  = 16

	// longestProbe, in milliseconds, ends a probe whose consumer stops asking for messages.
	longestProbe = 60_000
)

// newProbePlan returns the plan for a message whose losses exceed the limit by excess. Only a message that has crossed a bridge
// starts above the limit. It may cross after each loss, so the excess alone must lead to different probes.
func newProbePlan(excess int) probePlan {
	return probePlan{tried: max(excess, 0) % longestGap, inGroup: excess > 0}
}

// Probed reports whether e is the message that has last overtaken a suspect.
func (m *Machine) Probed(e *Entry) bool { return m.search.probe.last == e }

// probes reports whether a delivery to c belongs to the running probe.
func (m *Machine) probes(c *Consumer) bool {
	p := &m.search.probe
	return p.consumer != nil && p.consumer.view == c.view
}

// needsProbe reports whether another message should overtake e, which is the next message for c.
func (m *Machine) needsProbe(e *Entry, c *Consumer) bool {
	r := e.lost
	if r == nil || !r.proven || !m.needsTrial(c) {
		return false
	}
	return m.search.probe.consumer == nil && r.losses >= max(r.dueAt, m.limits.lossLimit())
}

// setAside withholds e, which is the next message for c, if a probe must overtake it. It reports whether it has done so.
func (m *Machine) setAside(e *Entry, c *Consumer, now int64) bool {
	p := &m.search.probe
	if e.lost != nil && e.lost.since == never {
		e.lost.since = now
	}
	if m.needsProbe(e, c) {
		*p = probe{consumer: c, plan: e.lost}
	}
	if !m.probes(c) || len(p.aside) > p.plan.tried {
		return false
	}
	p.aside = append(p.aside, e)
	e.aside, e.groupPasses = true, p.plan.inGroup
	m.setDelayed(e)
	e.when = now + longestProbe
	heap.Push(&m.delays.heap, e)
	m.endWaits()
	return true
}

// noteProbe records the delivery of e to c, and reports whether that completes the running probe.
func (m *Machine) noteProbe(e *Entry, c *Consumer) bool {
	p := &m.search.probe
	if !m.probes(c) {
		return false
	}
	p.last, p.delivered = e, !p.plan.batch
	return p.delivered
}

// noteAck completes the probe of a consumer that acknowledges only batches.
func (m *Machine) noteAck(c *Consumer) {
	if p := &m.search.probe; p.consumer == c && p.plan.batch {
		p.delivered = true
		m.endProbe()
	}
}

// widenProbe is called for a message that the lost consumer c returns. If that is a suspect which c has received
// after its probe, and c has not acknowledged the probe, the next probe is a batch.
func (m *Machine) widenProbe(e *Entry, c *Consumer) {
	hadProbe := e.lost != nil && e.lost.tried > 0
	oldest := c.loss.Oldest
	holdsProbe := hadProbe && oldest != nil && m.Probed(oldest)
	if holdsProbe && e.Less(oldest.Place) {
		e.lost.batch, e.lost.dueAt = true, 0
		e.lost.tried--
	}
}

// overtakable returns the number of Delayed entries that are only set aside.
func (p *probe) overtakable() (n int) {
	for _, e := range p.aside {
		if e.aside {
			n++
		}
	}
	return n
}

// blocksGroup reports whether the other messages of e's group wait while e is Delayed.
func (e *Entry) blocksGroup() bool { return e.Group != "" && !e.groupPasses }

// endFutileProbe ends a probe that can find no message, and reports whether it has done so.
func (m *Machine) endFutileProbe() bool {
	p := &m.search.probe
	c := p.consumer
	if c == nil {
		return false
	}
	over := c.removed || !p.aside[0].aside
	if !over && (c.withheld() || !m.Dry(c)) {
		return false
	}
	m.endProbe()
	return true
}

// endProbe plans the next probe, and returns the messages that were set aside.
func (m *Machine) endProbe() {
	p := m.search.probe
	m.search.probe = probe{last: p.last}
	r, suspect := p.plan, p.aside[0]
	gap := min(shortestGap+r.tried, longestGap)
	if ordered := suspect.Group != "" || m.strict(); ordered && p.delivered {
		gap *= 2
	}
	r.dueAt, r.batch = r.losses+gap, false
	switch {
	case p.delivered:
		r.tried++
	case !p.consumer.removed:
		r.tried, r.inGroup, r.givesWay = 0, !r.inGroup, m.isLast(suspect)
	}
	for _, e := range p.aside {
		if e.aside {
			e.when = 0
			m.endWait(e, Ready)
		}
	}
	m.endWaits()
}
