package master

import (
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
)

// A temporary queue can end although its requester still waits at another broker: the bridge has not returned in time,
// or the master changes. The persistent replies in such a queue become dead letters.

// unforwardedCause is recorded in those dead letters.
const unforwardedCause = "The requester of the reply, or the bridge to its broker, is disconnected"

// endUnclaimed ends a temporary queue that has left the registry because no bridge has returned to it.
func (ts *tempDestinations) endUnclaimed(box *mailbox) {
	ts.deadLetterReplies(box, func() {
		ts.master.registry.resources.release(&box.charge)
		box.end(ledger.NotResumed)
	})
}

// deadLetterMirrors dead-letters the replies that wait for bridges, because a handover passes no mirror on.
func (ts *tempDestinations) deadLetterMirrors() {
	ms := ts.master
	var mirrors []*mailbox
	ms.registry.mu.RLock()
	for _, temp := range ms.registry.temps {
		if box, ok := temp.(*mailbox); ok && tempOwner(box).Info().Via != "" {
			mirrors = append(mirrors, box)
		}
	}
	for _, d := range ms.detached.clients {
		for _, box := range d.parked {
			mirrors = append(mirrors, box)
		}
	}
	ms.registry.mu.RUnlock()
	for _, box := range mirrors {
		ts.deadLetterReplies(box, func() {})
	}
}

// deadLetterReplies moves the persistent messages of a temporary queue to their dead letter queue, and then calls done.
// It does not block, and a handover waits for it.
func (ts *tempDestinations) deadLetterReplies(box *mailbox, done func()) {
	ms := ts.master
	if ms.handover.beginRemoval("dead-letter replies") != nil {
		done()
		return
	}
	ms.wg.Go(func() {
		defer ms.handover.endRemoval()
		defer done()
		remains := make(chan bool, 1)
		for {
			box.shard.inbox.post(event{kind: evFunc, box: box, call: func() { box.deadLetterPersistent(remains) }})
			select {
			case more := <-remains:
				if !more || timing.Sleep(ms.ctx, handoverPoll) != nil {
					return
				}
			case <-ms.ctx.Done():
				return
			}
		}
	})
}

// deadLetterPersistent starts to dead-letter some persistent messages, unless earlier ones are still on their way. It
// reports whether such messages may remain. The shard calls it.
func (b *mailbox) deadLetterPersistent(remains chan<- bool) {
	if b.pendingMoves > 0 || len(b.held.entries) > 0 {
		remains <- true
		return
	}
	s := &queue.Seizure{Memory: true, Match: func(e *queue.Entry) bool { return e.Value.(*message.Message).Persistent }}
	step := func() {
		if b.deleted.Load() {
			remains <- false
			return
		}
		b.open().Seize(s, bulkStepSize)
	}
	s.Taken = func(list []*queue.Entry, _ int, next bool) {
		if len(list) == 0 && next {
			b.shard.inbox.post(event{kind: evFunc, box: b, call: step})
			return
		}
		for _, e := range list {
			e.Note = unforwardedCause
			b.shard.moveToDLQ(b, e, queue.Rejected, nil)
		}
		remains <- len(list) > 0
	}
	step()
}
