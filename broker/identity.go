package broker

import (
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// identities generates the identifiers of messages that the broker itself creates or copies. They
// have the form of an ActiveMQ message id, with one producer for each term as master. Java clients and
// other brokers can therefore track them in the same bounded windows as the messages of any producer.
type identities struct {
	once     sync.Once
	producer string
	last     atomic.Uint64
}

// newIdentity returns an identifier that no other message has.
func (r *reign) newIdentity() string {
	ids := &r.identities
	ids.once.Do(func() { ids.producer = r.name("ID:") + ":1:1:" })
	return ids.producer + strconv.FormatUint(ids.last.Add(1), 10)
}

// asCopy returns m with a new identity and the same JMSMessageID. Call it whenever the broker
// enqueues a message that was enqueued before. Otherwise a Java client or the next broker discards
// the copy as a duplicate. The identity is stored in the header, so it survives a failover.
func (r *reign) asCopy(m *message.Message) *message.Message {
	return m.WithIdentity(r.newIdentity())
}

// storedAsCopy is asCopy for a stored message, and also returns the new header. A message whose
// header has no space for an identity stays as it is.
func (r *reign) storedAsCopy(m *message.Message, header []byte) (*message.Message, []byte) {
	c := r.asCopy(m)
	if h := c.AppendHeader(nil); len(h) <= store.MaxHeader {
		return c, h
	}
	return m, header
}
