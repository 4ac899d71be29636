package openwire

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

const (
	rollbackGrace  = time.Second      // time after a rollback in which its thread may still be working on the session
	recoveryPeriod = 10 * time.Second // time after a reconnect in which a listener container recovers from failed commits
)

// openRollbacks detects a Java session that sends while another thread is rolling it back. Spring closes its shared
// connection when one listener's commit fails, and pooled-jms then rolls back the sessions of all other listeners. A
// listener that sends at that moment begins a new transaction, which lacks the acknowledgement of its message. The
// listener commits that transaction, or the next user of the pooled session does.
//
// A transaction that sends during an open rollback therefore commits only if one of the session's earlier consumers
// acknowledges in it. A rollback is open in these cases:
//
//   - A consumer has acknowledged in the rolled-back transaction, and its client reports every rollback. The rollback is
//     open until that report, which a single thread sends before anything else.
//   - A restored consumer has acknowledged nothing yet, and may have received a message in that transaction. The client
//     may have nothing to report, so the rollback is open for at most rollbackGrace.
//   - A client with several sessions is within recoveryPeriod. The pool lets the listener go on for a moment after the
//     report and the close of its consumer, so these leave the rollback open for rollbackGrace, unless the session gets a new consumer.
//
// The last two cases also fail a transaction that only sends, directly after the application's own rollback.
//
// The new transaction makes the client skip the close of the consumer; see leaks.
type openRollbacks struct {
	count atomic.Int32 // len(all)

	mu  sync.Mutex
	all map[*consumer]*openRollback
}

// An openRollback is the rollback of one consumer's messages.
type openRollback struct {
	recovering bool      // it began within recoveryPeriod
	newest     int64     // the number of the session's newest consumer at that time
	expires    time.Time // zero while the broker waits for a report, or has not answered

	sent bool  // the session has sent a message meanwhile
	tx   int64 // the number of that message's transaction
}

// hasLapsed reports whether the rollback of k has ended without a send.
func (r *openRollback) hasLapsed(k *consumer) bool {
	switch {
	case r.sent:
		return false
	case r.expires.IsZero():
		return k.closed.Load()
	}
	return time.Now().After(r.expires) || k.closed.Load() && !r.recovering
}

// update calls change with mu held.
func (s *openRollbacks) update(change func(all map[*consumer]*openRollback)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all == nil {
		s.all = make(map[*consumer]*openRollback)
	}
	maps.DeleteFunc(s.all, func(k *consumer, r *openRollback) bool { return r.hasLapsed(k) })
	change(s.all)
	s.count.Store(int32(len(s.all)))
}

// inSession calls visit for the open rollbacks of a session, and ends those for which it returns true.
func (s *openRollbacks) inSession(session int64, visit func(*consumer, *openRollback) (ends bool)) {
	if s.count.Load() > 0 {
		s.update(func(all map[*consumer]*openRollback) {
			maps.DeleteFunc(all, func(k *consumer, r *openRollback) bool { return k.id.SessionID == session && visit(k, r) })
		})
	}
}

// openRollback records the consumers that may have received messages in a local transaction that the client rolls back.
// It returns a function to call with the answer.
func (c *connection) openRollback(l *sessionQueue, id *wire.LocalTransactionID, worked, replayed bool) (answered func()) {
	if !c.out.outgoing.java || !worked && !c.reconnected {
		return func() {}
	}
	var session *wire.SessionID // only its work names the session of a transaction
	if worked {
		session = &wire.SessionID{ConnectionID: c.id.Value, Value: l.number}
	}
	consumers, newest := slices.DeleteFunc(c.consumersOf(session), (*consumer).pooled), map[int64]int64{}
	for _, k := range consumers {
		newest[k.id.SessionID] = max(newest[k.id.SessionID], k.id.Value)
	}
	recovering := c.branchEnds.sessions.Load() > 1 && c.xaReplay.startedWithin(recoveryPeriod)
	mayHaveReceived := func(k *consumer) bool { return replayed || !worked || k.holdsDeliveries() }
	var limited []*openRollback
	c.rollbacks.update(func(all map[*consumer]*openRollback) {
		for _, k := range consumers {
			r := &openRollback{recovering: recovering, newest: newest[k.id.SessionID]}
			switch acked := id.Value != 0 && k.acks.rangeIn.Load() == id.Value; {
			case all[k] != nil && (all[k].sent || all[k].expires.IsZero()):
			case acked && c.branchEnds.clientReports:
				all[k] = r
			case acked && recovering, k.isRestoredAndSilent() && mayHaveReceived(k):
				all[k], limited = r, append(limited, r)
			}
		}
	})
	return func() {
		c.rollbacks.update(func(map[*consumer]*openRollback) {
			for _, r := range limited {
				r.expires = time.Now().Add(rollbackGrace)
			}
		})
	}
}

func (k *consumer) isRestoredAndSilent() bool {
	return k.acks.mode.Load() == modeUnknown && k.c.xaReplay.hasReceiver(&k.id)
}

// noteLocalAck records an acknowledgement, unless the client sends that kind without the application's decision.
func (k *consumer) noteLocalAck(a *wire.MessageAck) {
	if a.AckType == wire.AckDelivered || a.AckType == wire.AckExpired || rejectsDuplicate(a) {
		return
	}
	id, local := a.TransactionID.(*wire.LocalTransactionID)
	if local && a.AckType == wire.AckStandard {
		k.acks.rangeIn.Store(id.Value)
	}
	isReport := a.AckType == wire.AckRedelivered || a.AckType == wire.AckPoison
	k.c.rollbacks.inSession(k.id.SessionID, func(owner *consumer, r *openRollback) bool {
		switch {
		case r.sent:
			return local && id.Value == r.tx && k.id.Value <= r.newest
		case isReport && r.recovering && owner == k:
			r.expires = time.Now().Add(rollbackGrace)
			return false
		}
		return owner == k || !isReport
	})
}

// noteNewConsumer records that a pooled session has a new user, or that its only thread has finished the rollback.
func (c *connection) noteNewConsumer(info *wire.ConsumerInfo) {
	if info.ConsumerID != nil {
		c.rollbacks.inSession(info.ConsumerID.SessionID, func(_ *consumer, r *openRollback) bool { return !r.sent })
	}
}

// noteLocalSend records a send during an open rollback of its session.
func (c *connection) noteLocalSend(m *wire.Message) {
	id, local := m.TransactionID.(*wire.LocalTransactionID)
	if !local || m.ProducerID == nil {
		return
	}
	c.rollbacks.inSession(m.ProducerID.SessionID, func(_ *consumer, r *openRollback) bool {
		if !r.sent {
			r.sent, r.tx = true, id.Value
		}
		return false
	})
}

// takeInterrupted reports whether a transaction that is ending has a send from an open rollback.
func (c *connection) takeInterrupted(l *sessionQueue, id *wire.LocalTransactionID) (interrupted bool) {
	c.rollbacks.inSession(l.number, func(_ *consumer, r *openRollback) bool {
		sentHere := r.sent && r.tx == id.Value
		interrupted = interrupted || sentHere
		return sentHere
	})
	return interrupted
}
