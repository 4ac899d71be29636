package broker

import (
	"github.com/quorate/quorate/broker/queue"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// A recovered branch is an XA branch that an earlier master prepared. This master has only the
// store's record of it.

// commitRecovered updates the master's state after the commit of a recovered branch. It rebuilds
// each send from the store and passes it to publish, like any other committed send. The queues, the
// scheduler, the index of retained messages and the statistics therefore need no special code for
// recovered branches.
func (r *master) commitRecovered(touches []store.Touch, outs []store.Outcome) {
	for i := range touches {
		t, out := &touches[i], outs[i]
		switch {
		case out.Code != store.Done: // a duplicate, or its durable subscription was deleted
		case t.Header == nil:
			r.consumedByRecovered(t, &out)
		default:
			s, err := r.recoveredSend(t, &out)
			if err != nil {
				r.logFailure(err, "Cannot read a message of a committed XA transaction")
				continue
			}
			// The error is ignored: it means that all durable subscriptions that the message was
			// sent to have been deleted in the meantime.
			_ = r.scheduler.c.publish(&s, &out)
		}
	}
}

// recoveredSend rebuilds a send without its body. Targets that no longer exist are left out, and
// out.Seqs is changed to match. Non-durable subscribers are not among the targets in the store.
func (r *master) recoveredSend(t *store.Touch, out *store.Outcome) (outgoing, error) {
	m, err := message.DecodeHeader(t.Header)
	if err != nil {
		return outgoing{}, err
	}
	s := outgoing{msg: m, bare: t.BodySize > 0}
	if t.Due != 0 {
		s.scheduled = &scheduledSend{due: t.Due}
		return s, nil
	}
	var seqs []store.Seq
	for i, seq := range out.Seqs {
		if box := r.targetOf(t.Targets[i].Queue); box != nil {
			s.boxes, seqs = append(s.boxes, box), append(seqs, seq)
		}
	}
	s.stored, out.Seqs = len(s.boxes), seqs
	return s, nil
}

// targetOf is boxOf, but it also finds the mailbox of the retained messages.
func (r *master) targetOf(id store.QueueID) *mailbox {
	r.retained.mu.Lock()
	box := r.retained.box
	r.retained.mu.Unlock()
	if box != nil && box.id == id {
		return box
	}
	return r.boxOf(id)
}

// consumedByRecovered counts a message that a recovered branch has removed, and wakes the producers
// that wait for space in its queue. The queue's machine needs no update, because it never loaded
// the message while the branch had it locked.
func (r *master) consumedByRecovered(t *store.Touch, out *store.Outcome) {
	if box := r.boxOf(t.Queue); box != nil {
		e := &queue.Entry{Place: queue.Place{Lane: uint8(t.Pos.Lane), Seq: uint64(t.Pos.Seq)}}
		(&exit{box: box, reason: ReasonAcknowledged, entry: e}).applied(out)
		r.retained.state.set(box.id, delayKey(e.Place), "")
		box.stats.dequeued.Add(1)
		box.gate.open()
	}
}

// rollBackRecovered makes the messages that a recovered branch had locked available again.
func (r *master) rollBackRecovered(touches []store.Touch) {
	for _, t := range touches {
		box := r.boxOf(t.Queue)
		if box == nil {
			continue
		}
		box.shard.inbox.post(event{kind: evFunc, box: box, call: func() {
			if !box.deleted.Load() {
				box.tail = max(box.tail, uint64(t.Pos.Seq))
				box.open().Restore(queue.Place{Lane: uint8(t.Pos.Lane), Seq: uint64(t.Pos.Seq)})
			}
		}})
	}
}
