package openwire

import (
	"sync/atomic"

	"github.com/quorate/quorate/openwire/wire"
)

// A lastRange detects a Java consumer that has missed the rollback of an XA branch. The client misses a rollback by another
// process or by an operator. It also misses its own if the session has begun or resumed a branch since. The messages
// then stay in the consumer's list without a redelivery, and its next range consumes them.
//
// Such a range begins like the previous one, and is longer. A larger batch after a rollback looks the same, so the broker
// needs evidence of that rollback: the client's report, or, because 5.15.3 reports no first rollback, its request.
// Without evidence, the branch fails, and the client redelivers its whole list. consumer.calls guards the fields.
type lastRange struct {
	branch   *ackedBranch // nil before the first range of this connection
	first    int64        // the sequence number of the first message
	count    int32
	reported bool // the client has reported a rollback since
	expired  bool // a message has expired since, so a branch can have a range without having received anything
}

// An ackedBranch is an XA branch in which a session has acknowledged a range.
type ackedBranch struct {
	id         wire.XATransactionID
	begins     uint64      // connection.begins at the acknowledgement
	rolledBack atomic.Bool // the client has seen the rollback
}

// mayRepeatRange records an acknowledgement, and reports whether it may cover the messages of a missed rollback.
func (k *consumer) mayRepeatRange(l *sessionQueue, a *wire.MessageAck) bool {
	x, inBranch := a.TransactionID.(*wire.XATransactionID)
	if !inBranch && !k.c.xaReplay.usesXA.Load() || k.pooled() || k.browser {
		return false
	}
	k.calls.Lock()
	defer k.calls.Unlock()
	r := &k.acks.lastRange
	r.reported = r.reported || a.AckType == wire.AckRedelivered
	r.expired = r.expired || a.AckType == wire.AckExpired
	if a.AckType != wire.AckStandard || a.FirstMessageID == nil {
		return false
	}
	repeats := r.isRepeatedBy(a, k.isOldCopy(a.FirstMessageID))
	if inBranch {
		b, begins := l.acked.Load(), k.c.begins.Load()
		if b == nil || b.id != *x || b.begins != begins || b.rolledBack.Load() {
			b = &ackedBranch{id: *x, begins: begins}
			l.acked.Store(b)
		}
		*r = lastRange{branch: b, first: a.FirstMessageID.BrokerSequenceID, count: a.MessageCount}
	}
	return repeats
}

func (r *lastRange) isRepeatedBy(a *wire.MessageAck, beginsOld bool) bool {
	x, inBranch := a.TransactionID.(*wire.XATransactionID)
	switch {
	case r.reported:
		return false
	case r.branch == nil: // the previous range, if any, went to an earlier connection
		return inBranch && beginsOld && (a.MessageCount > 1 || r.expired)
	case r.branch.rolledBack.Load() || a.FirstMessageID.BrokerSequenceID != r.first:
		return false
	case !inBranch: // a consumer of 5.15.3 acknowledges its list when it closes
		return a.MessageCount >= r.count
	}
	return *x != r.branch.id && (a.MessageCount > r.count || r.expired)
}

// noteRolledBack is for an answer that makes the client roll back a branch. A Begin names no session, so any Begin
// since the acknowledgement may have made the consumer miss the rollback.
func (c *connection) noteRolledBack(l *sessionQueue, id wire.XATransactionID) {
	if b := l.acked.Load(); b != nil && b.id == id && b.begins == c.begins.Load() {
		b.rolledBack.Store(true)
	}
}
