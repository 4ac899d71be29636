package openwire

import (
	"fmt"
	"sync/atomic"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// A lastRange detects a Java consumer that has missed the rollback of an XA branch. The client misses a rollback by another
// process or by an operator. It also misses its own if the session has begun or resumed a branch since. The messages
// then stay in the consumer's list without a redelivery, and its next range consumes them.
//
// Such a range begins like the previous one, and is longer. A larger batch after a rollback looks the same, so the broker
// needs evidence of that rollback. Without evidence, the branch fails, and the client redelivers its whole list.
// From 5.18, the evidence is the client's report. Earlier clients report no first rollback; see noteBranchAnswer.
//
// consumer.calls guards the fields.
type lastRange struct {
	branch   *ackedBranch // nil before the first acknowledgement in a branch on this connection
	first    int64        // the sequence number of the first message
	count    int32
	reported bool // the client has reported a rollback since
	expired  bool // a message has expired since, so a branch can have a range without having received anything
}

// An ackedBranch is an XA branch in which a session has acknowledged messages.
type ackedBranch struct {
	id             wire.XATransactionID
	ended, resumed atomic.Bool // an End has followed the latest acknowledgement, and then a Begin
	superseded     atomic.Bool // the connection's only session has begun another branch
	rolledBack     atomic.Bool // see noteBranchAnswer
}

// branchEnds is the connection's part of the evidence for lastRange.
type branchEnds struct {
	clientReports bool                        // the client reports every rollback
	sessions      atomic.Int64                // all that the client has created
	last          atomic.Pointer[ackedBranch] // the latest one with an End
}

func reportsEveryRollback(client wire.Options) bool {
	var major, minor int
	_, err := fmt.Sscanf(client.ProviderVersion, "%d.%d", &major, &minor)
	return err == nil && client.ProviderName == "ActiveMQ" && (major > 5 || major == 5 && minor >= 18)
}

// mayRepeatRange records an acknowledgement, and reports whether it may cover the messages of a missed rollback.
func (k *consumer) mayRepeatRange(l *sessionQueue, a *wire.MessageAck) (repeats bool) {
	x, inBranch := a.TransactionID.(*wire.XATransactionID)
	if !inBranch && !k.c.xaReplay.usesXA.Load() || k.pooled() || k.browser || a.LastMessageID == nil {
		return false
	}
	k.calls.Lock()
	defer k.calls.Unlock()
	r := &k.acks.lastRange
	r.reported = r.reported || a.AckType == wire.AckRedelivered
	r.expired = r.expired || a.AckType == wire.AckExpired
	switch {
	case a.AckType == wire.AckStandard && a.FirstMessageID != nil:
		if repeats = k.repeatsRange(a, x); inBranch {
			*r = lastRange{branch: l.ackedIn(x), first: a.FirstMessageID.BrokerSequenceID, count: a.MessageCount}
		}
	case a.AckType == wire.AckIndividual && inBranch:
		if b := l.ackedIn(x); b != r.branch {
			*r = lastRange{branch: b, first: a.LastMessageID.BrokerSequenceID}
		}
		r.count++
	}
	return repeats
}

// repeatsRange compares a range with the previous one. x is its branch, or nil.
func (k *consumer) repeatsRange(a *wire.MessageAck, x *wire.XATransactionID) bool {
	r := &k.acks.lastRange
	switch {
	case r.reported:
		return false
	case r.branch == nil: // the previous range went to an earlier connection, and a rollback here may be that of another branch
		return x != nil && k.isOldCopy(a.FirstMessageID) && (a.MessageCount > 1 || r.expired)
	case r.branch.rolledBack.Load() || a.FirstMessageID.BrokerSequenceID != r.first:
		return false
	case x == nil: // a consumer of 5.15.3 acknowledges its list when it closes
		return a.MessageCount >= r.count
	}
	return *x != r.branch.id && (a.MessageCount > r.count || r.expired)
}

// ackedIn returns the record of a branch in which the session acknowledges now.
func (l *sessionQueue) ackedIn(id *wire.XATransactionID) *ackedBranch {
	b := l.acked.Load()
	if b == nil || b.id != *id || b.ended.Load() {
		b = &ackedBranch{id: *id}
		l.acked.Store(b)
	}
	return b
}

// noteBranchStep records a step of a branch before its execution.
func (c *connection) noteBranchStep(l *sessionQueue, id wire.XATransactionID, step wire.TransactionStep) {
	e, b := &c.branchEnds, l.acked.Load()
	switch acked := b != nil && b.id == id; {
	case step == wire.Begin && acked:
		b.resumed.Store(b.ended.Load()) // otherwise another session joins
	case step == wire.Begin && e.sessions.Load() <= 1: // a Begin names no session, and that of another session is harmless
		if last := e.last.Load(); last != nil {
			last.superseded.Store(true)
		}
	case step == wire.End && acked:
		if e.last.Store(b); b.ended.Swap(true) && b.resumed.Load() { // the client also misses a commit
			c.warnedResumed.Do(func() {
				c.opt.Logger.Warn("An OpenWire client received no message in a resumed XA branch, so it can repeat or lose the earlier messages: close the consumer after such a branch", "client", c.clientID, "remote", c.remote)
			})
		}
	}
}

// noteBranchAnswer records the answer to a step. The client rolls back after a failed prepare or one-phase commit, but not after a failed rollback.
func (c *connection) noteBranchAnswer(l *sessionQueue, id wire.XATransactionID, step wire.TransactionStep, err error) {
	rollsBack := step == wire.Rollback && err == nil || (step == wire.Prepare || step == wire.CommitOnePhase) && err != nil
	if b := l.acked.Load(); rollsBack && !c.branchEnds.clientReports && b != nil && b.id == id && !b.resumed.Load() && !b.superseded.Load() {
		b.rolledBack.Store(true)
	}
}
