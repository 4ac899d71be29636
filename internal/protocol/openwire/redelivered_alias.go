package openwire

import (
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// aliases holds the messages that the client has rejected as duplicates and that will be
// redelivered under a new identity, so that the client accepts them. Their JMSMessageID does not
// change, except that the client adds a missing "ID:".
//
// Aliases are for consumers that use transactions or acknowledge lazily; see seenMessages and strayAcks.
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

// take reports whether the next delivery of a message needs a new identity, and forgets that.
func (a *aliases) take(id *wire.MessageID) bool {
	if a.count.Load() == 0 {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	_, refused := a.keys[keyOf(id)]
	delete(a.keys, keyOf(id))
	a.count.Store(int32(len(a.keys)))
	return refused
}

// The connection ID of an alias is aliasPrefix, a number, a hyphen and the original connection ID. A client's own ID
// begins with its host name, which cannot contain the last character of the prefix.
const aliasPrefix = "ID:redelivery#"

// applyAlias changes the identity of an outgoing message if the client could take it for a duplicate. m may be nil.
func (k *consumer) applyAlias(m *wire.Message) {
	if m == nil || !k.c.aliases.take(m.MessageID) && !k.acks.stray.needsAlias(m) {
		return
	}
	id, producer := m.MessageID, *m.MessageID.ProducerID
	producer.ConnectionID = aliasPrefix + strconv.FormatInt(id.BrokerSequenceID, 36) + "-" + producer.ConnectionID
	id.TextView, id.ProducerID = id.String(), &producer
}

// cutAlias returns the original of a connection ID, and whether that ID is an alias.
func cutAlias(connection string) (original string, isAlias bool) {
	if rest, ok := strings.CutPrefix(connection, aliasPrefix); ok {
		_, original, _ = strings.Cut(rest, "-")
		return original, true
	}
	return connection, false
}
