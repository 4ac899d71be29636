package master

import (
	"time"

	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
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
	resume   *time.Timer     // see pauseOverflow
}

// hold keeps a message in its queue although the machine has marked it for dead-lettering.
func (s *shard) hold(box *mailbox, e *queue.Entry, warning string) {
	if !e.Volatile {
		e.Value = nil // the message can be read again from the store
	} else if m, ok := e.Value.(*message.Message); ok && s.canOffloadHeld(box, e) {
		s.offload(box, e, m) // no limit counts a message that has come from the spill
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
	if s.master.host.ShouldLog("held " + box.name) {
		s.master.cfg.Logger.Warn(warning, "destination", box.dest.String())
	}
}

// canOffloadHeld reports whether the body of a held non-persistent message can move to the spill.
func (s *shard) canOffloadHeld(box *mailbox, e *queue.Entry) bool {
	if s.master.cfg.Spill == nil || box.machine == nil {
		return false
	}
	return e.State() == queue.Held && !e.Bare
}

// pauseOverflow stops OverflowDropOldest for holdTime, because the dead letter queue has refused a message. The held
// messages return at the next dispatch. If one never fits there, only a consumer or an operator can unblock the queue.
func (b *mailbox) pauseOverflow() {
	h := &b.held
	if h.until = b.shard.now(); b.intake.overflowPaused.Swap(true) {
		return
	}
	if h.resume != nil {
		h.resume.Stop()
	}
	h.resume = time.AfterFunc(holdTime, func() {
		b.shard.inbox.post(event{kind: evFunc, box: b, call: func() {
			if b.intake.overflowPaused.Load() && !b.deleted.Load() {
				b.intake.stalled.Store(true)
				b.intake.overflowPaused.Store(false)
				b.open()
			}
		}})
	})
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
