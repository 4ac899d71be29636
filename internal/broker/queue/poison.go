package queue

import "sync/atomic"

// A Loss describes the end of a consumer's connection that neither the client nor the broker has intended.
//
// A poison message kills its consumer's process every time. The consumer was probably processing its oldest delivery, but may
// also have collected a batch, and the process may have other consumers. After a repeated loss, all the consumer's messages
// therefore become suspects. A suspect is delivered only in a trial, for which the caller keeps other messages away from the
// process. Only a loss in a trial dead-letters a message.
type Loss struct {
	Oldest *Entry // the consumer's oldest unsettled delivery
	Counts bool   // no other consumer of the connection holds a more probable cause
	Proven bool   // Oldest was on trial, and no other message can have caused the loss
	Yields bool   // another consumer has received a suspect since this one's last trial
}

const (
	// shortestTrial is the TrialTime of a new suspect. Some consumers settle nothing until they have more messages, so a trial
	// must end. Each loss doubles the time, so that it comes to exceed the life of a slow consumer.
	shortestTrial = 4000
	maxDoublings  = 10

	// lossesBeforeDelay replaces the limit of a queue that has a redelivery delay and no limit.
	lossesBeforeDelay = 6
)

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
	failedBefore := e.suspect > 0 || e.losses > 0 || e.failures() > 0
	c.loss, c.repeated = loss, limit >= 0 && (failedBefore || limit < 2)
}

// lossLimit returns the number of failures that a message may have before a loss removes it. It is negative if there is no limit.
func (l *Limits) lossLimit() int {
	if l.MaxRedeliveries < 0 && l.RedeliveryDelay > 0 {
		return lossesBeforeDelay
	}
	return l.MaxRedeliveries
}

// Losses returns how many connections were lost while e was the oldest delivery of one of their consumers.
// Only this machine's consumers count, and the losses of InheritLosses.
func (e *Entry) Losses() int { return int(e.losses) }

// failures returns the failed deliveries, except those that a client has counted toward its own limit.
func (e *Entry) failures() int { return int(e.Count) - int(e.retries) }

// CarriedCount returns the Count with which InheritLosses continues the search in another machine. It is 0 if e had no loss.
func (e *Entry) CarriedCount() uint32 {
	if e.losses == 0 {
		return 0
	}
	return uint32(max(e.failures(), min(e.Losses(), 2))) // the second loss makes a suspect even if it has not counted
}

// InheritLosses treats the Count of e, which must not be 0, as losses in another machine. It must be called before the entry
// is passed to the machine.
func (e *Entry) InheritLosses() {
	e.losses = uint8(min(e.Count, maxDoublings+2))
	e.suspect = e.losses - 1
}

// countLoss applies the loss of c, if any, to a message that c returns. It reports whether the message is poison,
// and leaves that last failure to the caller.
func (m *Machine) countLoss(e *Entry, c *Consumer) (poison bool) {
	if c.repeated && e.suspect <= maxDoublings {
		e.suspect++
	}
	if c.loss.Oldest != e {
		return false
	}
	c.loss.Oldest, e.losses, e.yields = nil, max(e.losses, e.losses+1), c.loss.Yields
	switch limit := m.limits.lossLimit(); {
	case !c.loss.Counts:
	case limit < 0 || e.failures() < limit:
		e.Count++
		m.recordCount(e)
	case c.loss.Proven && e.losses > 1:
		c.repeated = false
		for _, other := range m.window.live() {
			other.suspect = 0
		}
		m.endWaits()
		return true
	}
	return false
}

// TrialTime returns the longest time for which a trial of the suspect e may withhold other messages, in milliseconds.
func (e *Entry) TrialTime() int64 { return shortestTrial << (max(e.suspect, 1) - 1) }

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
	if e.yields {
		e.yields, e.when = false, now+e.TrialTime()
	}
	c.waiting.Store(true)
	m.waiting = append(m.waiting, c)
	m.emit(Effect{Action: AskTrial, Entry: e, Consumer: c, N: int(min(max(e.when-now, 0), e.TrialTime()))})
}

// endWaits lets the waiting consumers look for their next message again.
func (m *Machine) endWaits() {
	for _, c := range m.waiting {
		c.waiting.Store(false)
		m.Wake(c)
	}
	m.waiting = nil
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
