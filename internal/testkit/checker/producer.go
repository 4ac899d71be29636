package checker

import "time"

// retention is how long the full record of a finished message is kept.
const retention = time.Minute

// A producer holds the records of one producer's messages. A message has either a full record in
// open, or only its sequence number in one of the sets.
type producer struct {
	open      map[int]*attempt
	acked     set // acknowledgement confirmed: must not be redelivered
	dlqAcked  set // acknowledged in the dead letter queue
	delivered set // delivered, but no acknowledgement was confirmed
	optional  set // not delivered, and delivery is optional
	aborted   set // must not be delivered
}

func (h *History) producer(name string) *producer {
	p := h.producers[name]
	if p == nil {
		p = &producer{open: map[int]*attempt{}}
		h.producers[name] = p
	}
	return p
}

// find returns the record of a message, or nil if the message was never sent. It expands a
// compacted record.
func (h *History) find(k Key) *attempt {
	p := h.producers[k.Producer]
	if p == nil {
		return nil
	}
	if a := p.open[k.Seq]; a != nil {
		return a
	}
	for _, s := range []*set{&p.acked, &p.dlqAcked, &p.delivered, &p.optional, &p.aborted} {
		if s.has(k.Seq) {
			s.remove(k.Seq)
			return h.expand(k, p, s)
		}
	}
	return nil
}

// expand recreates the record of a message that was in one of a producer's sets.
func (h *History) expand(k Key, p *producer, from *set) *attempt {
	cutoff := time.Now().Add(-retention)
	a := h.newAttempt(Message{Key: k}, &h.target)
	a.outcome, a.touched = unknown, cutoff
	c := a.copies[0]
	if from == &p.dlqAcked {
		c = &a.dlq
	}
	switch from {
	case &p.aborted:
		a.outcome = aborted
	case &p.acked, &p.dlqAcked:
		c.deliveries, c.first, c.settled = 1, cutoff, cutoff
		c.consumed, a.consumed = 1, cutoff
	case &p.delivered:
		c.deliveries, c.first, c.settled = 1, cutoff, cutoff
		c.acks = []*Delivery{{unanswered: true}}
	}
	return a
}

// isFinished reports whether no further event is expected for a message, and its sequence number is
// enough to judge one. That is never so for a message of a request.
func (h *History) isFinished(a *attempt) bool {
	return a.request == nil && a.outcome != invoked && !a.reportedLost && !h.isOutstanding(a)
}

// compact reduces the records of finished messages to their sequence numbers, unless they changed
// after before.
func (h *History) compact(before time.Time) {
	for _, p := range h.producers {
		for seq, a := range p.open {
			if a.touched.After(before) || !h.isFinished(a) {
				continue
			}
			switch {
			case a.outcome == aborted:
				p.aborted.add(seq)
			case a.copies[0].consumed > 0:
				p.acked.add(seq)
			case a.dlq.consumed > 0:
				p.dlqAcked.add(seq)
			case a.seen():
				p.delivered.add(seq)
			default:
				p.optional.add(seq)
			}
			delete(p.open, seq)
		}
	}
}

func (h *History) each(fn func(*attempt)) {
	for _, p := range h.producers {
		for _, a := range p.open {
			fn(a)
		}
	}
}
