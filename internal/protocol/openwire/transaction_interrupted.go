package openwire

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// rollbackGrace is the time after the answer to a rollback in which the client may still be finishing it.
const rollbackGrace = time.Second

// openRollbacks detects a Java session that sends while another thread is rolling it back. Spring closes its shared
// connection when one listener's commit fails, and pooled-jms then rolls back the sessions of all other listeners. A
// listener that sends at that moment begins a new transaction, which lacks the acknowledgement of its message. The
// listener commits that transaction, or the next user of the pooled session does.
//
// The client finishes a rollback by reporting the consumer's messages, or by closing the consumer. A new transaction
// makes it skip both. A send before either of them therefore shows a second thread, and its transaction commits only if
// that consumer acknowledges in it. The broker expects such an end in two cases:
//
//   - The consumer has acknowledged in the rolled-back transaction, and its client reports every rollback.
//   - A restored consumer has acknowledged nothing yet, and may have received a message in that transaction. The client
//     omits that acknowledgement, and may have nothing to report, so this case ends after rollbackGrace.
//
// The skipped close also leaks the consumer, so the broker closes it if it stays silent for muteWait after that transaction.
type openRollbacks struct {
	count atomic.Int32 // len(all)

	mu  sync.Mutex
	all map[*consumer]*openRollback
}

// An openRollback is a rollback that a consumer has yet to finish.
type openRollback struct {
	expires time.Time // zero while the broker expects the end without a limit
	sent    bool      // the session has sent a message meanwhile
	tx      int64     // the number of that message's transaction
	answers int64     // ackState.answers at that send
}

// update calls change with mu held.
func (s *openRollbacks) update(change func(all map[*consumer]*openRollback)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all == nil {
		s.all = make(map[*consumer]*openRollback)
	}
	change(s.all)
	s.count.Store(int32(len(s.all)))
}

// noteLocalAck records a consumer's acknowledgement. A mere report of received or expired messages finishes nothing.
func (k *consumer) noteLocalAck(a *wire.MessageAck) {
	if a.AckType == wire.AckDelivered || a.AckType == wire.AckExpired || rejectsDuplicate(a) {
		return
	}
	k.acks.answers.Add(1)
	id, local := a.TransactionID.(*wire.LocalTransactionID)
	if local && a.AckType == wire.AckStandard {
		k.acks.rangeIn.Store(id.Value)
	}
	if s := &k.c.rollbacks; s.count.Load() > 0 {
		s.update(func(all map[*consumer]*openRollback) {
			if r := all[k]; r != nil && (!r.sent || local && id.Value == r.tx) {
				delete(all, k)
			}
		})
	}
}

// expectReports records the consumers that must finish the rollback of a local transaction. It returns a function to
// call with the answer.
func (c *connection) expectReports(l *sessionQueue, id *wire.LocalTransactionID, worked, replayed bool) (answered func()) {
	if !c.out.outgoing.java || !worked && !c.reconnected {
		return func() {}
	}
	var session *wire.SessionID // only its work names the session of a transaction
	if worked {
		session = &wire.SessionID{ConnectionID: c.id.Value, Value: l.number}
	}
	mayHaveReceived := func(k *consumer) bool { return replayed || !worked || k.holdsDeliveries() }
	var uncertain []*openRollback
	consumers := slices.DeleteFunc(c.consumersOf(session), (*consumer).pooled)
	c.rollbacks.update(func(all map[*consumer]*openRollback) {
		for _, k := range consumers {
			switch {
			case all[k] != nil && (all[k].sent || all[k].expires.IsZero()):
			case c.branchEnds.clientReports && id.Value != 0 && k.acks.rangeIn.Load() == id.Value:
				all[k] = new(openRollback)
			case k.isRestoredAndSilent() && mayHaveReceived(k):
				all[k] = new(openRollback)
				uncertain = append(uncertain, all[k])
			}
		}
	})
	return func() {
		c.rollbacks.update(func(map[*consumer]*openRollback) {
			for _, r := range uncertain {
				r.expires = time.Now().Add(rollbackGrace)
			}
		})
	}
}

func (k *consumer) isRestoredAndSilent() bool {
	return k.acks.mode.Load() == modeUnknown && k.c.xaReplay.hasReceiver(&k.id)
}

// noteLocalSend records a send that precedes the end of its session's rollback.
func (c *connection) noteLocalSend(m *wire.Message) {
	id, local := m.TransactionID.(*wire.LocalTransactionID)
	if !local || m.ProducerID == nil || c.rollbacks.count.Load() == 0 {
		return
	}
	c.rollbacks.update(func(all map[*consumer]*openRollback) {
		for k, r := range all {
			expired := !r.expires.IsZero() && time.Now().After(r.expires)
			switch {
			case r.sent:
			case expired || k.closed.Load():
				delete(all, k)
			case k.id.SessionID == m.ProducerID.SessionID:
				r.sent, r.tx, r.answers = true, id.Value, k.acks.answers.Load()
			}
		}
	})
}

// takeInterrupted reports whether a transaction that is ending has a send from the middle of a rollback.
func (c *connection) takeInterrupted(id *wire.LocalTransactionID) (interrupted bool) {
	if c.rollbacks.count.Load() == 0 {
		return false
	}
	c.rollbacks.update(func(all map[*consumer]*openRollback) {
		for k, r := range all {
			sentHere := r.sent && r.tx == id.Value
			if sentHere || !r.sent && k.closed.Load() {
				delete(all, k)
			}
			if sentHere {
				interrupted = true
				time.AfterFunc(muteWait, func() { k.closeIfLeaked(r.answers) })
			}
		}
	})
	return interrupted
}

// closeIfLeaked asks the client to close a consumer that holds messages, and still has the given number of answers.
func (k *consumer) closeIfLeaked(answers int64) {
	gone := k.closed.Load() || k.c.Turns.Closed()
	if !gone && k.acks.answers.Load() == answers && k.holdsDeliveries() {
		k.c.opt.Logger.Warn("Closing a consumer whose rollback another thread has interrupted: a connection pool has probably leaked it",
			"consumer", k.id.String(), "destination", k.from.String(), "remote", k.c.remote)
		k.c.askToClose(&k.id, toDestination(k.from))
	}
}
