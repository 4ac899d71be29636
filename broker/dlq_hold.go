package broker

import (
	"time"

	"github.com/quorate/quorate/broker/queue"
)

const (
	// holdTime is how long a rejected dead letter is withheld from consumers. Without the pause, a
	// consumer that always rejects the message would receive it again in a tight loop.
	holdTime = 30 * time.Second
	// maxHeld is the number of held messages above which a queue reads no further pages.
	maxHeld = 20_000
)

// heldMessages are dead letters whose dead letter queue is full, or that have no further queue
// to go to. They stay pending. They are delivered again after holdTime,
// or as soon as a consumer of the queue closes. Only the shard uses them.
type heldMessages struct {
	entries []*queue.Entry
	until   int64 // milliseconds since 1970; 0: no message is held

	rejecter *queue.Consumer // the consumer that last rejected a message of the mailbox
}

// hold keeps a message in its queue although the machine has marked it for dead-lettering.
func (s *shard) hold(box *mailbox, e *queue.Entry, warning string) {
	if !e.Volatile {
		e.Value = nil // the message can be read again from the store
	}
	e.Redelivered, e.Inherited = true, false
	box.moveEnded(e)
	h := &box.held
	if h.entries = append(h.entries, e); len(h.entries) <= maxHeld {
		s.releaseMove(box)
	}
	switch {
	case h.rejecter != nil && h.rejecter.Gone(): // the consumer closed while the message was read from the store
		h.until = s.now()
	case h.until == 0:
		h.until = s.now() + holdTime.Milliseconds()
	}
	s.inbox.post(event{kind: evFunc, box: box, call: func() {}}) // the next dispatch sets the alarm
	if s.r.usage.shouldLog("held " + box.name) {
		s.r.cfg.Logger.Warn(warning, "destination", box.dest.String())
	}
}

// releaseHeld makes the held messages of a mailbox deliverable again.
func (s *shard) releaseHeld(box *mailbox) {
	entries := box.held.entries
	box.held.entries, box.held.until = nil, 0
	for i, e := range entries {
		if i >= maxHeld {
			s.releaseMove(box)
		}
		if box.machine != nil {
			box.machine.Release(e)
		}
	}
}
