package broker

import (
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// identities generates the identities of messages that the broker enqueues again; see asCopy. An
// identity has the form of an ActiveMQ message id, with one producer id for each term as master.
// Java clients and other brokers can therefore detect duplicates of these messages with the same
// bounded memory as for any other producer.
type identities struct {
	once sync.Once
	name string
	last atomic.Uint64
}

// next returns a number that this master has not used before.
func (ids *identities) next(r *master) string {
	ids.once.Do(func() { ids.name = r.name("") })
	return strconv.FormatUint(ids.last.Add(1), 10)
}

// repeatID returns a new message id for one delivery of a repeating scheduled message. Each such id
// has its own producer part, because ActiveMQ's auditNetworkProducers requires the messages of one
// producer to arrive in order.
func (r *master) repeatID() string {
	n := r.identities.next(r)
	return "ID:" + r.identities.name + ":" + n + ":1:1:1"
}

// asCopy returns m with a new identity and the same JMSMessageID. Call it whenever the broker
// enqueues a message that was enqueued before. Otherwise a Java client or the next broker discards
// the copy as a duplicate. The identity is stored in the header, so it survives a failover.
func (r *master) asCopy(m *message.Message) *message.Message {
	n := r.identities.next(r)
	return m.WithIdentity(message.CopyPrefix + r.identities.name + ":1:1:" + n)
}

// storedAsCopy is asCopy for a stored message that returns to box, and also returns the new header.
// A message whose header has no space for an identity stays as it is.
func (r *master) storedAsCopy(m *message.Message, header []byte, box *mailbox) (*message.Message, []byte) {
	if c, h := successor(r.asCopy(m), m, box, box); len(h) <= store.MaxHeader {
		return c, h
	}
	return m, header
}

// successor returns c, which replaces old, with the header to store. A bridge may have forwarded old
// without a logged acknowledgement, so c keeps the message.Origin of old.
func successor(c, old *message.Message, from *mailbox, to ...*mailbox) (*message.Message, []byte) {
	if old.Identity != "" || !isDeadLetter(old) { // dead letters without an identity may share one key
		targets := make([]message.Holder, len(to))
		for i, box := range to {
			targets[i] = box.holderOf(c)
		}
		if old.Expiration != 0 && c.Expiration != old.Expiration {
			targets = nil // the forwarded copy can expire, so it does not replace c
		}
		next := c.Succeeding(old, from.holderOf(old), targets...)
		if h := next.AppendHeader(nil); len(h) <= store.MaxHeader {
			return next, h
		}
	}
	return c, c.AppendHeader(nil)
}

func (b *mailbox) holderOf(m *message.Message) message.Holder {
	h := message.Holder{Destination: b.destination(m)}
	if b.durable != nil {
		h.Subscription = b.name
	}
	return h
}
