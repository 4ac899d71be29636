package master

import (
	"cmp"
	"fmt"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/storage/store"
)

// lateCopies are the copies of a branch's messages for the durable subscriptions that are newer than its prepare.
// They precede the commit in its log entry. Like the commit, they wait for no flow control.
type lateCopies []lateCopy

type lateCopy struct {
	send outgoing
	from *localConn
}

// findLateCopies also sets outgoing.late in the sends. tx is nil for a recovered branch, whose sends match its touches.
func (bs *branches) findLateCopies(op string, sends []outgoing, tx *transaction, touches []store.Touch) (all lateCopies, err error) {
	ms := bs.master
	var headers int64
	for i := range sends {
		s := &sends[i]
		if len(s.topics) == 0 {
			continue
		}
		c, targets := lateCopy{}, s.boxes
		if tx != nil {
			c.from = tx.c
		} else {
			c.from, targets = ms.senderOf(s.msg), nil
			for _, to := range touches[i].Targets {
				targets = append(targets, ms.registry.boxOf(to.Queue))
			}
		}
		if s.late = ms.durables.missingFrom(s.msg, s.topics, targets, c.from); len(s.late) == 0 {
			continue
		}
		c.send = outgoing{msg: s.msg, boxes: s.late, stored: len(s.late)}
		headers += c.send.copyBytes()
		if err := cmp.Or(ms.usage.checkCopies(op, c.send.copyBytes()), ms.usage.checkCopies(op, headers)); err != nil {
			last := s.late[len(s.late)-1].durable
			err = &broker.Error{Kind: broker.KindResourceLimit, Op: op, Err: err, Detail: fmt.Sprintf("%d durable subscriptions are newer than the prepare, such as %s of client %s, and "+
				"deleting some of them allows the commit", len(s.late), broker.Clip(last.Name), broker.Clip(last.Client))}
			if ms.host.ShouldLog("late copies") {
				ms.logFailure(err, "Cannot commit a prepared XA transaction")
			}
			return nil, err
		}
		all = append(all, c)
	}
	return all, nil
}

// log adds the copies to an empty batch. The caller must release the bytes in flight.
func (all lateCopies) log(ms *master, b *store.Batch) (inFlight int64) {
	if len(all) > 0 {
		ms.note(b, nil, store.Note{})
	}
	for i := range all {
		s := &all[i].send
		s.enqueue(b)
		inFlight += int64(s.msg.Size()) + s.copyBytes()
	}
	if inFlight > 0 {
		ms.admission.take(inFlight)
		ms.usage.take(inFlight)
	}
	return inFlight
}

// arrive posts the copies to their subscriptions, and returns the outcomes of the commit.
func (all lateCopies) arrive(outs []store.Outcome) []store.Outcome {
	for i := range all {
		all[i].send.arrive(&outs[i], all[i].from)
	}
	return outs[len(all):]
}
