package queue

import "slices"

// A Loss describes the end of a consumer's connection that neither the client nor the broker has intended.
//
// A poison message kills its consumer every time. The consumer was probably processing its oldest delivery, but may also
// have collected a batch. After a repeated loss, all its messages therefore become suspects. The delivery of a suspect
// begins a trial, during which the consumer receives nothing else. Only a message that was alone is dead-lettered.
type Loss struct {
	Oldest *Entry // the consumer's oldest unsettled delivery
	Alone  bool   // the consumer holds no other message of this queue
	Counts bool   // no other consumer of the connection holds a more probable cause
}

const (
	// shortestTrial is the time in milliseconds for which a trial withholds other messages. Some consumers settle nothing until
	// they have more, so a trial must end. Each loss doubles the time, so that it comes to exceed the life of a slow consumer.
	shortestTrial = 1000
	maxDoublings  = 12

	// lossesBeforeDelay replaces the limit of a queue that has a redelivery delay and no limit.
	lossesBeforeDelay = 6
)

// A suspicion is the state of one consumer in the search for a poison message.
type suspicion struct {
	loss     Loss
	repeated bool // the messages that the consumer returns become suspects

	trial  *Entry // the suspect that the consumer holds; nil if no trial is running
	until  int64  // end of the trial, in milliseconds since 1970
	exempt bool   // the consumer has outlasted a trial, and gets no further one
}

// Lose records that c has lost its connection. The loss takes effect when c's messages are returned.
func (m *Machine) Lose(c *Consumer, loss Loss) {
	e, limit := loss.Oldest, m.limits.lossLimit()
	if !e.heldBy(c) {
		return
	}
	failedBefore := e.losses > 0 || e.failures() > 0
	c.loss, c.repeated = loss, loss.Counts && limit >= 0 && (failedBefore || limit < 2)
}

// lossLimit returns the number of failures that a message may have before a loss removes it. It is negative if there is no limit.
func (l *Limits) lossLimit() int {
	if l.MaxRedeliveries < 0 && l.RedeliveryDelay > 0 {
		return lossesBeforeDelay
	}
	return l.MaxRedeliveries
}

// Losses returns how many connections were lost while e was the oldest delivery of one of their consumers.
// Only this machine's consumers count.
func (e *Entry) Losses() int { return int(e.losses) }

// failures returns the failed deliveries, except those that a client has counted toward its own limit.
func (e *Entry) failures() int { return int(e.Count) - int(e.retries) }

// countLoss applies the loss of c, if any, to a message that c returns. It reports whether the message is poison,
// and leaves that last failure to the caller.
func (m *Machine) countLoss(e *Entry, c *Consumer) (poison bool) {
	e.suspect = e.suspect || c.repeated
	if c.loss.Oldest != e {
		return false
	}
	c.loss.Oldest, e.losses = nil, max(e.losses, e.losses+1)
	switch limit := m.limits.lossLimit(); {
	case !c.loss.Counts:
	case limit < 0 || e.failures() < limit:
		e.Count++
		m.recordCount(e)
	case c.loss.Alone && e.losses > 1:
		c.repeated = false
		for _, other := range m.window.live() {
			other.suspect = false
		}
		return true
	}
	return false
}

// beginTrial withholds further messages from c, which has received the suspect e.
func (m *Machine) beginTrial(e *Entry, c *Consumer, now int64) {
	if !c.exempt {
		c.trial, c.until = e, now+shortestTrial<<min(max(e.losses, 1), maxDoublings)
		m.onTrial = append(m.onTrial, c)
	}
}

// endTrials resumes the deliveries to the consumers whose suspect is settled or returned, or whose time is over.
func (m *Machine) endTrials(now int64) {
	m.onTrial = slices.DeleteFunc(m.onTrial, func(c *Consumer) bool {
		holds := !c.removed && c.trial.heldBy(c)
		if holds && now < c.until {
			return false
		}
		c.trial, c.exempt = nil, holds
		m.activate(c.view)
		return true
	})
}
