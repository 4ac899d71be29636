package openwire

import "github.com/quorate/quorate/openwire/wire"

// repull repeats the last pull of a consumer with a prefetch of 0 if an individual acknowledgement may
// only confirm a resent message. The client does not hand such a message to the application and does not
// pull again, so receive would block forever. This happens only in the transaction that was open at the
// reconnect, which is the consumer's first one on this connection. If the application did receive the
// message, the client buffers the answer to the extra pull.
func (c *conversation) repull(a *wire.MessageAck) {
	if !c.again || a.AckType != wire.AckIndividual || a.TransactionID == nil || a.LastMessageID == nil {
		return
	}
	k, delivery := c.consumer(a.ConsumerID), c.delivery(a.LastMessageID.BrokerSequenceID)
	if k == nil || delivery == 0 {
		return
	}
	k.calls.Lock()
	defer k.calls.Unlock()
	if k.pull == nil || k.sub == nil {
		return
	}
	var name any
	switch id := a.TransactionID.(type) {
	case *wire.LocalTransactionID:
		name = id.Value
	case *wire.XATransactionID:
		name = *id
	}
	if k.book.stray.firstTx == nil {
		k.book.stray.firstTx = name
	}
	if k.book.stray.firstTx == name && !k.sub.Fresh(delivery) {
		_ = k.pull() // an error means that the consumer has closed
	}
}
