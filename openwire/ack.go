package openwire

import (
	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/openwire/wire"
)

// results are what the kinds of acknowledgement mean.
var ackResults = [...]broker.Result{
	wire.AckDelivered:   broker.Received,
	wire.AckPoison:      broker.Rejected, // which a redeliveryPlugin may catch
	wire.AckStandard:    broker.Consumed,
	wire.AckRedelivered: broker.Retrying,
	wire.AckIndividual:  broker.Consumed,
	wire.AckUnmatched:   broker.Consumed,
	wire.AckExpired:     broker.Expired,
}

// acknowledge handles all kinds of acknowledgement.
func (c *connection) acknowledge(l *sessionQueue, r request, a *wire.MessageAck) {
	if int(a.AckType) >= len(ackResults) {
		c.answer(r, invalid("an acknowledgement of type %d", a.AckType))
		return
	}
	result := ackResults[a.AckType]
	var tx *broker.Tx
	_, distributed := a.TransactionID.(*wire.XATransactionID)
	if a.TransactionID != nil && (result == broker.Consumed || result == broker.Expired && !distributed) {
		var err error
		if tx, err = c.transaction(l, a.TransactionID); err != nil {
			c.answer(r, unlessIgnored(err))
			return
		}
	}
	if k := c.consumer(a.ConsumerID); k == nil || a.LastMessageID == nil || !k.settle(r, a, c.outcome(k, a, result, tx), tx) {
		// It was delivered on an earlier connection, and comes again. A transaction that
		// counts on it must not be committed.
		if tx != nil {
			tx.Fail(invalid("consumer %v acknowledged messages that it did not get on this connection", a.ConsumerID))
		}
		c.answer(r, nil)
	}
}

// outcome returns what an acknowledgement says of its messages.
func (c *connection) outcome(k *consumer, a *wire.MessageAck, result broker.Result, tx *broker.Tx) broker.Outcome {
	switch {
	case rejectsDuplicate(a):
		return c.handleDuplicate(k, a)
	case result == broker.Rejected:
		return broker.Outcome{Result: result, Cause: poisonCause(a.PoisonCause)}
	case result == broker.Consumed:
		c.noteProgress(k, a, tx != nil)
	}
	return broker.Outcome{Result: result, Skipped: a.AckType == wire.AckUnmatched}
}

// settle tells the broker what became of the messages that an acknowledgement is about. It
// reports false if the consumer was refused.
func (k *consumer) settle(r request, a *wire.MessageAck, outcome broker.Outcome, tx *broker.Tx) bool {
	k.calls.Lock()
	defer k.calls.Unlock()
	if k.sub == nil {
		return false
	}
	if tx != nil || outcome.Result == broker.Rejected {
		k.adoptRedeliveries(a)
	}
	k.withdraw(a)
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
		tx.Fail(invalid("consumer %v acknowledged %d messages, and does not hold all of them", a.ConsumerID, a.MessageCount))
		set = ackSet{}
	}
	if n := len(set.list) - 1; n >= 0 { // the last call carries the response
		k.settleList(set.list[:n], outcome, tx)
		set.first, set.last = set.list[n].ID, set.list[n].ID
	}
	k.sub.Settle(set.first, set.last, outcome, tx, k.c.callback(r))
	k.noteBatch(a)
	k.awaitPull()
	if k.pull != nil && (rejectsDuplicate(a) || outcome.Result == broker.Received && a.FirstMessageID == nil || individual && k.mayConfirm(a.LastMessageID, set.last, tx)) {
		_ = k.pull() // the client had the message that it got for this, and waits for another one
	}
	return true
}

// delivery returns the broker's number of the delivery with a broker sequence, 0 if that
// was given on an earlier connection. It may be too high for this one: the clock of the node
// that gave it was ahead.
func (c *connection) delivery(sequence int64) uint64 {
	d := uint64(max(sequence-c.base, 0))
	if d > c.newest.Load() {
		return 0
	}
	return d
}

// cause returns the text that is noted in a dead letter.
func poisonCause(t *wire.Throwable) string {
	if t == nil {
		return ""
	}
	text := t.Class + ": " + t.Message
	if t.Cause != nil {
		text += ", caused by " + t.Cause.Class + ": " + t.Cause.Message
	}
	return text[:min(len(text), maxExceptionText)]
}
