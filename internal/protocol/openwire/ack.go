package openwire

import (
	"strings"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// ackResults maps each acknowledgement type to the broker's result.
var ackResults = [...]broker.Result{
	wire.AckDelivered:   broker.Received,
	wire.AckPoison:      broker.Rejected, // a redeliveryPlugin may intercept the message
	wire.AckStandard:    broker.Consumed,
	wire.AckRedelivered: broker.Retrying,
	wire.AckIndividual:  broker.Consumed,
	wire.AckUnmatched:   broker.Consumed,
	wire.AckExpired:     broker.Expired,
}

// acknowledge handles all kinds of acknowledgement.
func (c *connection) acknowledge(l *sessionQueue, r request, a *wire.MessageAck) {
	if int(a.AckType) >= len(ackResults) {
		c.answer(r, invalid("unknown acknowledgement type %d", a.AckType))
		return
	}
	result, k := ackResults[a.AckType], c.consumer(a.ConsumerID)
	if k != nil {
		k.noteLocalAck(a)
	}
	repeats := k != nil && k.mayRepeatRange(l, a)
	var tx broker.Tx
	_, distributed := a.TransactionID.(*wire.XATransactionID)
	if a.TransactionID != nil && (result == broker.Consumed || result == broker.Expired && !distributed) {
		var err error
		if tx, err = c.transaction(l, a.TransactionID); err != nil {
			isNew := !c.mayBeReplayedAck(a)
			if isNew {
				l.reportReuse(a.TransactionID, err)
			}
			c.answer(r, l.dropWork(a.TransactionID, err, isNew))
			return
		}
		consumesAfterReconnect := k != nil && c.reconnected && result == broker.Consumed
		if id, local := a.TransactionID.(*wire.LocalTransactionID); local && consumesAfterReconnect {
			c.xaReplay.noteLocalAck(id, &k.id)
		}
	}
	if repeats && tx != nil {
		tx.Fail(invalid("consumer %.200v acknowledged messages of an earlier XA branch, and may have missed its end (overlapping XA branches of one consumer need jms.transactedIndividualAck=true, which is safer from client 5.18)", a.ConsumerID))
	}
	if k == nil || a.LastMessageID == nil || repeats && tx == nil || k.mayBelongToBranch(a) || !k.settle(r, a, c.outcome(k, a, result, tx), tx) {
		// The messages were delivered on an earlier connection and will be redelivered. A
		// transaction that acknowledges them must not commit.
		if tx != nil {
			tx.Fail(invalid("consumer %.200v acknowledged messages that were not delivered to it on this connection", a.ConsumerID))
		}
		c.answer(r, nil)
	}
}

// mayBeReplayedAck reports whether d is an acknowledgement that the client may have sent on an earlier connection. The
// .NET client replays those of its transactions, unlike the Java client.
func (c *connection) mayBeReplayedAck(d wire.Data) bool {
	a, ok := d.(*wire.MessageAck)
	return ok && c.replaysAcks && c.reconnected && a.TransactionID != nil && a.LastMessageID != nil && c.delivery(a.LastMessageID.BrokerSequenceID) == 0
}

// outcome returns the outcome that an acknowledgement assigns to its messages.
func (c *connection) outcome(k *consumer, a *wire.MessageAck, result broker.Result, tx broker.Tx) broker.Outcome {
	switch {
	case rejectsDuplicate(a):
		return c.handleDuplicate(k, a)
	case result == broker.Rejected:
		if c.bridge != "" { // a bridge would take a subscription with only delayed messages for empty, and delete it
			result = broker.Poisoned
		}
		return broker.Outcome{Result: result, Cause: poisonCause(a.PoisonCause)}
	case result == broker.Consumed:
		c.noteProgress(k, a, tx != nil)
	}
	return broker.Outcome{Result: result, Skipped: a.AckType == wire.AckUnmatched}
}

// settle reports the outcome of the acknowledged messages to the broker. It returns false if the
// broker refused the consumer's subscription.
func (k *consumer) settle(r request, a *wire.MessageAck, outcome broker.Outcome, tx broker.Tx) bool {
	k.calls.Lock()
	defer k.calls.Unlock()
	if k.sub == nil {
		return false
	}
	if tx != nil || outcome.Result == broker.Rejected {
		k.adoptRedeliveries(a)
	}
	k.withdraw(a)
	k.noteRollback(a)
	set := k.resolve(a, outcome.Result, tx)
	individual := a.AckType == wire.AckIndividual && tx != nil
	if individual || outcome.Result == broker.Received {
		k.noteResent(a)
	}
	switch {
	case individual:
		k.acks.noteIndividual(tx, set.last)
		k.checkStray(a.LastMessageID, set.last, tx)
	case a.AckType == wire.AckPoison && a.MessageCount == 1:
		k.clearSuspect(set.last)
	case set.incomplete && tx != nil:
		tx.Fail(invalid("consumer %.200v acknowledged %d messages, but not all of them are assigned to it", a.ConsumerID, a.MessageCount))
		if _, distributed := a.TransactionID.(*wire.XATransactionID); distributed {
			k.noteOverlap(a, set.list, tx)
		}
		set = ackSet{}
	}
	if n := len(set.list) - 1; n >= 0 { // settle the last delivery separately below, so that its callback sends the response
		k.settleList(set.list[:n], outcome, tx)
		set.first, set.last = set.list[n].ID, set.list[n].ID
	}
	if k.mayBeUnfinished(a, tx) && set.last > 0 {
		k.sub.Settle(set.first, set.last-1, outcome, nil, nil)
		set.first, outcome = set.last, broker.Outcome{Result: broker.Kept}
	}
	outcome.NoReply = !r.response
	k.sub.Settle(set.first, set.last, outcome, tx, k.c.callback(r))
	k.noteBatch(a)
	k.awaitPull()
	if k.pull != nil && (rejectsDuplicate(a) || outcome.Result == broker.Received && a.FirstMessageID == nil || individual && k.mayConfirm(a.LastMessageID, set.last, tx)) {
		_ = k.pull() // the last pull returned a duplicate, so the client is still waiting for a message
	}
	return true
}

// delivery converts a broker sequence number from the client to the broker's delivery ID. It
// returns 0 if the number comes from an earlier connection. Such a number is normally below this
// connection's base, but it can also be above the newest delivery if the clock of the previous node
// was ahead.
func (c *connection) delivery(sequence int64) uint64 {
	d := uint64(max(sequence-c.base, 0))
	if d > c.newest.Load() {
		return 0
	}
	return d
}

// poisonCause returns the failure cause that is recorded in a dead-lettered message.
func poisonCause(t *wire.Throwable) string {
	if t == nil {
		return ""
	}
	text := t.Class + ": " + t.Message
	if t.Cause != nil {
		text += ", caused by " + t.Cause.Class + ": " + t.Cause.Message
	}
	return strings.Clone(text[:min(len(text), maxExceptionText)])
}
