package openwire

import (
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/openwire/wire"
)

// aliases are the messages that the client takes for duplicates, and that it gets again under another
// identity. Their JMSMessageID stays the same.
//
// This is for consumers that acknowledge one by one in transactions. Such a consumer never shows that it is
// done with earlier messages, so a refused message would stay with it for ever. The second delivery is
// safe: only one commit can consume the message.
type aliases struct {
	count atomic.Int32 // len(keys)

	mu   sync.Mutex
	keys map[messageKey]struct{}
}

// add has the next delivery of a message get another identity.
func (a *aliases) add(key messageKey) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.keys == nil || len(a.keys) >= maxTracked {
		a.keys = make(map[messageKey]struct{}) // a message that is refused again is added again
	}
	a.keys[key] = struct{}{}
	a.count.Store(int32(len(a.keys)))
}

// apply changes the identity of an outgoing message if the client has refused it.
func (a *aliases) apply(m *wire.Message) {
	if a.count.Load() == 0 || m == nil {
		return
	}
	id := m.MessageID
	a.mu.Lock()
	_, refused := a.keys[keyOf(id)]
	delete(a.keys, keyOf(id))
	a.count.Store(int32(len(a.keys)))
	a.mu.Unlock()
	if refused {
		id.TextView = id.String()
		id.ProducerID = &wire.ProducerID{ConnectionID: "ID:redelivery", Value: id.BrokerSequenceID}
	}
}

// acksIndividuallyInTransactions reports whether the consumer has done so on this connection.
func (k *consumer) acksIndividuallyInTransactions() bool {
	k.calls.Lock()
	defer k.calls.Unlock()
	return k.acks.tx != nil
}
