package master

import (
	"errors"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A recovered branch is an XA branch that an earlier master prepared. This master has only the
// store's record of it.

// volatileTarget is the last target of a prepared message to a topic or a temporary queue. It names no
// queue, so the store of every release keeps the message with the branch, and skips the target at the commit.
var volatileTarget store.Target

func (s *outgoing) needsVolatileTarget() bool {
	return s.prepared() && s.hasUnstoredTargets()
}

// recoverAll gives the sends of the prepared branches their space and their lanes.
func (bs *branches) recoverAll() {
	for _, b := range bs.master.cfg.Store.Branches() {
		touches := bs.master.cfg.Store.Touches(b.Xid)
		bs.countPrepared(touches, 1)
		for _, t := range touches {
			for _, to := range t.Targets {
				if box := bs.master.registry.boxOf(to.Queue); box != nil && to.Lane != 0 {
					box.keepLane(uint8(to.Lane))
				}
			}
		}
	}
}

// recoverSends rebuilds the sends of a recovered branch with their volatile targets. The result has one
// element for each touch. Its msg is nil for a removal or an unreadable header. It fails if a later commit may be able
// to read a body.
func (bs *branches) recoverSends(op string, xid store.Xid, touches []store.Touch) ([]outgoing, error) {
	ms := bs.master
	var failed uint32 // the header is stored already, so only a count can flag the message
	if ms.precedesRestore(ms.cfg.Store.Branch(xid).Wall) {
		failed = 1
	}
	sends := make([]outgoing, len(touches))
	for i := range touches {
		t := &touches[i]
		if t.Header == nil {
			continue
		}
		m, err := message.DecodeHeader(t.Header)
		if err == nil {
			if failed > 0 { // for the copies that are not stored yet
				m = asResent(m)
			}
			sends[i] = outgoing{msg: m, missing: t.BodySize, failed: failures{count: failed}}
			if t.Due != 0 {
				sends[i].scheduled = &scheduledSend{due: t.Due}
			} else if slices.Contains(t.Targets, volatileTarget) {
				if m.Body, err = ms.cfg.Store.PreparedBody(t); err == nil {
					bs.routeRecovered(op, &sends[i])
				} else if !errors.Is(err, store.ErrLost) {
					return nil, &broker.Error{Kind: broker.KindInternal, Op: op, Detail: "cannot read message " + m.ID, Err: err}
				}
			}
		}
		if err != nil {
			ms.logFailure(err, "Cannot read a message of a committed XA transaction")
		}
	}
	return sends, nil
}

// routeRecovered finds the topics and temporary queues of a recovered send that has its body.
func (bs *branches) routeRecovered(op string, s *outgoing) {
	ms := bs.master
	s.missing, s.epoch = 0, ms.registry.epoch.Load()
	all, _ := s.msg.Destination.Split() // the send has checked the list
	all = slices.DeleteFunc(all, func(d message.Destination) bool { return !d.Kind.IsTemp() })
	for _, name := range ms.router.reachedTopics(s.msg) {
		all = append(all, message.Topics(name))
	}
	rt := &route{rules: ms.rules()}
	b, from := routeBuilder{master: ms, rt: rt}, ms.senderOf(s.msg)
	for _, d := range all {
		l := leg{to: d, from: ms.publishedIn(d, s.msg).Original}
		if b.add(ms.ctx, op, l, ms.scheduler.c) != nil {
			ms.accounts.notEnqueued(ledger.DestinationDeleted, l.to, nil, s.msg, from)
		}
	}
	s.topics = rt.topics
	for _, to := range rt.targets {
		if to.box.id == 0 {
			s.boxes = append(s.boxes, to.box)
		}
	}
}

// senderOf returns the connection whose id begins the id of m, so that noLocal applies to a recovered
// send. Without such a connection, it returns an internal one.
func (ms *master) senderOf(m *message.Message) *localConn {
	ms.conns.Lock()
	defer ms.conns.Unlock()
	const maxNumbers = 8 // that follow the connection's id
	for id, n := m.ID, 0; id != "" && n <= maxNumbers; id, n = id[:max(strings.LastIndexByte(id, ':'), 0)], n+1 {
		if c := ms.conns.ids[id]; c != nil {
			return c
		}
	}
	return ms.scheduler.c
}

// commitRecovered updates the master's state after the commit of a recovered branch. It passes the
// result of recoverSends to publish, like any other committed send. The queues, the scheduler, the index
// of retained messages and the statistics therefore need no special code for recovered branches.
func (bs *branches) commitRecovered(touches []store.Touch, sends []outgoing, outs []store.Outcome) {
	for i := range touches {
		switch t, s, out := &touches[i], &sends[i], outs[i]; {
		case t.Header == nil && out.Code == store.Done:
			bs.consumedByRecovered(t, &out)
		case s.msg != nil:
			bs.addStoredTargets(s, t, &out)
			_ = bs.master.senderOf(s.msg).publish(s, &out) // an error means that all targets have been deleted
		}
	}
}

// addStoredTargets adds the targets that still exist to a recovered send, and changes out.Seqs to match.
func (bs *branches) addStoredTargets(s *outgoing, t *store.Touch, out *store.Outcome) {
	var boxes []*mailbox
	var seqs []store.Seq
	for i, seq := range out.Seqs {
		if box := bs.targetOf(t.Targets[i].Queue); box != nil {
			boxes, seqs, s.lanes = append(boxes, box), append(seqs, seq), append(s.lanes, uint8(t.Targets[i].Lane))
		}
	}
	s.boxes, s.stored, out.Seqs = append(boxes, s.boxes...), len(boxes), seqs
}

// targetOf is boxOf, but it also finds the mailbox of the retained messages.
func (bs *branches) targetOf(id store.QueueID) *mailbox {
	ms := bs.master
	ms.retained.mu.Lock()
	box := ms.retained.box
	ms.retained.mu.Unlock()
	if box != nil && box.id == id {
		return box
	}
	return ms.registry.boxOf(id)
}

// consumedByRecovered counts a message that a recovered branch has removed, and wakes the producers
// that wait for space in its queue. The queue's machine needs no update, because it never loaded
// the message while the branch had it locked.
func (bs *branches) consumedByRecovered(t *store.Touch, out *store.Outcome) {
	if box := bs.master.registry.boxOf(t.Queue); box != nil {
		e := &queue.Entry{Lane: uint8(t.Pos.Lane), Seq: uint64(t.Pos.Seq)}
		(&exit{box: box, reason: ledger.Acknowledged, entry: e}).applied(out)
		bs.master.retained.state.set(box.id, delayKey(e.Place), "")
		box.stats.dequeued.Add(1)
		box.gate.open()
	}
}

// rollBackRecovered makes the messages that a recovered branch had locked available again.
func (bs *branches) rollBackRecovered(touches []store.Touch) {
	for _, t := range touches {
		box := bs.master.registry.boxOf(t.Queue)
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
