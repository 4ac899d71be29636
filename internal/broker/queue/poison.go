package queue

import (
	"net/netip"
	"sync/atomic"
)

// A Loss describes the end of a consumer's connection that neither the client nor the broker has intended.
//
// A poison message kills its consumer's process every time. The consumer was probably processing its oldest delivery, but may
// also have collected a batch, and the process may have other consumers. After a repeated loss, all the consumer's messages
// therefore become suspects. A suspect is delivered only in a trial, for which the caller keeps other messages away from the
// process.
//
// An outage of the application or the network looks the same, except that no other message succeeds either. A loss therefore
// is no failed delivery. It dead-letters a message only in a trial, and only if the client address has a Witness.
type Loss struct {
	Oldest  *Entry     // the consumer's oldest unsettled delivery
	Address netip.Addr // of the client
	At      int64      // milliseconds since 1970
	Proven  bool       // Oldest was on trial, and no other message can have caused the loss
	Yields  bool       // another consumer has received a suspect since this one's last trial
}

// A Witness shows that a process could handle messages. It counts against the messages whose first loss came earlier.
type Witness struct {
	Address netip.Addr
	// Foreign means that the message may belong to another queue, whose listener may not share an outage.
	// Such a witness counts only against the last message of a queue, which can have no better one.
	Foreign bool
}

const (
	// shortestTrial is the TrialTime of a new suspect. Some consumers settle nothing until they have more messages, so a trial
	// must end. Each loss without proof doubles the time, so that it comes to exceed the life of a slow consumer.
	shortestTrial = 4000
	maxDoublings  = 10

	// lossesBeforeDelay replaces the limit of a queue that has a redelivery delay and no limit.
	lossesBeforeDelay = 6

	// maxReportedLosses is the highest count at which a Java client with default settings does not reject a message.
	maxReportedLosses = 6

	// maxWitnesses bounds the client addresses that a machine remembers.
	maxWitnesses = 1024
)

// A search is the state of one machine in the search for poison messages.
type search struct {
	records   int               // entries that have a lossRecord
	witnesses map[Witness]int64 // when the last message that the witness has processed was dispatched
	waiting   []*Consumer       // the consumers that wait for a trial
	probe     probe
}

// A lossRecord belongs to a message that was the oldest delivery of a lost consumer.
type lossRecord struct {
	losses   int
	since    int64 // the time of the first loss, or that of the first dispatch after InheritLosses
	proven   bool  // see Loss.Proven; also set for inherited losses
	yields   bool  // see Loss.Yields
	givesWay bool  // see Entry.GivesWay
	probePlan
}

// A suspicion is the state of one consumer in the search for a poison message.
type suspicion struct {
	loss     Loss
	repeated bool // the messages that the consumer returns become suspects

	waiting  atomic.Bool // its next message is a suspect; see AskTrial
	admitted bool        // it may receive one message; see Admit
	exempt   bool        // it receives suspects without a trial
}

// Lose records that c has lost its connection. The loss takes effect when c's messages are returned.
func (m *Machine) Lose(c *Consumer, loss Loss) {
	e, limit := loss.Oldest, m.limits.lossLimit()
	if !e.heldBy(c) {
		return
	}
	lostBefore := e.suspect > 0 || e.lost != nil
	c.loss, c.repeated = loss, limit >= 0 && (lostBefore || limit < 2)
}

// Searching reports whether the machine has a use for witnesses.
func (m *Machine) Searching() bool { return m.search.records > 0 }

// Testify records that w has processed a message that was dispatched at the given time, in milliseconds since 1970.
func (m *Machine) Testify(w Witness, dispatched int64) {
	s := &m.search
	if !m.Searching() {
		return
	}
	if s.witnesses == nil || len(s.witnesses) == maxWitnesses {
		s.witnesses = map[Witness]int64{}
	}
	s.witnesses[w] = max(s.witnesses[w], dispatched)
}

// hasWitness reports whether a client at the address has processed another message since the first loss of e.
func (m *Machine) hasWitness(e *Entry, address netip.Addr) bool {
	testifies := func(foreign bool) bool {
		dispatched, ok := m.search.witnesses[Witness{address, foreign}]
		return ok && dispatched >= e.lost.since
	}
	return testifies(false) || testifies(true) && m.isLast(e)
}

// isLast reports whether e is the only message of the queue.
func (m *Machine) isLast(e *Entry) bool {
	for _, other := range m.window.live() {
		if other != e && other.state != Gone {
			return false
		}
	}
	return m.allInWindow()
}

// lossLimit returns the number of losses that never remove a message. It is negative if there is no limit.
func (l *Limits) lossLimit() int {
	switch {
	case l.MaxRedeliveries >= 0:
		return max(l.MaxRedeliveries, 1)
	case l.RedeliveryDelay > 0:
		return lossesBeforeDelay
	}
	return -1
}

// Losses returns how many connections were lost while e was the oldest delivery of one of their consumers.
// Only this machine's consumers count, and the losses of InheritLosses.
func (e *Entry) Losses() int {
	if e.lost == nil {
		return 0
	}
	return e.lost.losses
}

// ReportedCount returns the number of earlier deliveries that a consumer is told of. It includes repeated losses, because
// applications use the count to skip a message that crashes them. Losses never raise it above maxReportedLosses.
func (e *Entry) ReportedCount() uint32 {
	if e.Losses() < 2 { // the redelivered flag shows a single loss
		return e.Count
	}
	return max(e.Count, min(e.Count+uint32(e.Losses()), maxReportedLosses))
}

// InheritLosses continues the search of another machine, in which e has had n > 0 losses. It must be called before the entry
// is passed to the machine.
func (e *Entry) InheritLosses(n int) {
	e.lost = &lossRecord{losses: n, since: never, proven: true}
	e.suspect = uint8(min(n-1, maxDoublings))
	e.Redelivered, e.Inherited = true, false
}

// openRecord accounts for the new lossRecord of e.
func (m *Machine) openRecord(e *Entry) {
	m.search.records++
	e.lost.probePlan = newProbePlan(e.lost.losses - m.limits.lossLimit())
}

// closeRecord drops the lossRecord of an entry that leaves the window.
func (m *Machine) closeRecord(e *Entry) {
	e.lost = nil
	if m.search.records--; m.search.records == 0 {
		m.search.witnesses = nil
	}
}

// countLoss applies the loss of c, if any, to a message that c returns. It reports whether the message is poison.
func (m *Machine) countLoss(e *Entry, c *Consumer) (poison bool) {
	needsTime := e.suspect == 0 || !c.loss.Proven
	if c.repeated && needsTime && e.suspect <= maxDoublings {
		e.suspect++
	}
	if c.loss.Oldest != e {
		m.widenProbe(e, c)
		return false
	}
	c.loss.Oldest = nil
	if e.lost == nil {
		e.lost = &lossRecord{since: c.loss.At}
		m.openRecord(e)
	}
	r, limit := e.lost, m.limits.lossLimit()
	r.losses++
	r.proven, r.yields, r.givesWay = c.loss.Proven, c.loss.Yields, false
	exhausted := limit >= 0 && r.losses > limit
	if !exhausted || !r.proven || !m.hasWitness(e, c.loss.Address) {
		return false
	}
	c.repeated = false
	for _, other := range m.window.live() {
		other.suspect = 0
	}
	m.endWaits()
	return true
}

// TrialTime returns the longest time for which a trial of the suspect e may withhold other messages, in milliseconds.
func (e *Entry) TrialTime() int64 { return shortestTrial << (max(e.suspect, 1) - 1) }

// GivesWay reports whether the suspect e is the last message of its queue and needs a witness, so that the other
// consumers of the client should have their turn before its trial.
func (e *Entry) GivesWay() bool { return e.lost != nil && e.lost.givesWay }

// withheld reports whether c waits for a trial, or for the end of one on its connection.
func (c *Consumer) withheld() bool {
	return c.OnTrial != nil && !c.admitted && (c.OnTrial.Load() || c.waiting.Load())
}

// AwaitsTrial reports whether c still needs the trial of its last AskTrial. Any goroutine may call it.
func (c *Consumer) AwaitsTrial() bool { return c.waiting.Load() }

// needsTrial reports whether c can receive a suspect only in a trial.
func (m *Machine) needsTrial(c *Consumer) bool {
	return c.OnTrial != nil && !c.exempt && m.limits.lossLimit() >= 0
}

// askTrial makes c wait with the suspect e as its next message. A suspect that yields waits for its TrialTime first,
// so that it cannot spoil the trial of the poison message in every life of the process.
func (m *Machine) askTrial(e *Entry, c *Consumer, now int64) {
	if e.lost != nil && e.lost.yields {
		e.lost.yields, e.when = false, now+e.TrialTime()
	}
	c.waiting.Store(true)
	m.search.waiting = append(m.search.waiting, c)
	m.emit(Effect{Action: AskTrial, Entry: e, Consumer: c, N: int(min(max(e.when-now, 0), e.TrialTime()))})
}

// endWaits lets the waiting consumers look for their next message again.
func (m *Machine) endWaits() {
	for _, c := range m.search.waiting {
		c.waiting.Store(false)
		m.Wake(c)
	}
	m.search.waiting = nil
}

// Admit sets whether c may receive one message, which may be a suspect, while its connection is on trial.
func (m *Machine) Admit(c *Consumer, on bool) {
	if c.admitted = on; on {
		m.endWaits()
		m.Wake(c)
	}
}

// Exempt lets c receive suspects without a trial from now on.
func (m *Machine) Exempt(c *Consumer) {
	c.exempt = true
	m.endWaits()
}
