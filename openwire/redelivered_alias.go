package openwire

import (
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/openwire/wire"
)

// aliases holds the messages that the client has rejected as duplicates and that will be
// redelivered under a new identity, so that the client accepts them. Their JMSMessageID does not
// change.
//
// Aliases are for consumers that acknowledge individually in transactions. Such a consumer never
// shows that it has finished with earlier messages, so a rejected message would otherwise stay
// assigned to it forever. The second delivery is safe, because only one commit can consume the
// message. The messages of overlapping XA branches get aliases too; see overlaps.
type aliases struct {
	count atomic.Int32 // len(keys)

	mu   sync.Mutex
	keys map[messageKey]struct{}
}

// add gives the next delivery of a message a new identity.
func (a *aliases) add(key messageKey) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.keys == nil || len(a.keys) >= maxTracked {
		a.keys = make(map[messageKey]struct{}) // a message that is rejected again is added again
	}
	a.keys[key] = struct{}{}
	a.count.Store(int32(len(a.keys)))
}

// apply changes the identity of an outgoing message if the client has rejected it as a duplicate.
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

// acksIndividuallyInTransactions reports whether the consumer has sent an individual
// acknowledgement in a transaction on this connection.
func (k *consumer) acksIndividuallyInTransactions() bool {
	k.calls.Lock()
	defer k.calls.Unlock()
	return k.acks.tx != nil
}
