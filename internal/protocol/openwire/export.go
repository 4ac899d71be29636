package openwire

import (
	"time"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/codec/payload/jms"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// Export returns a stored message as a migration would receive it from the given destination.
func Export(m *message.Message, from message.Destination) *wire.Message {
	o := &outgoing{quorateClient: true, embedded: true, now: time.Now().UnixMilli()}
	return o.dispatch(&consumer{c: new(connection)}, &broker.Delivery{Message: importable(m), Destination: from}, 0).Message
}

// maxConvertedHeader leaves space for the identity, destination and schedule that an import adds.
const maxConvertedHeader = store.MaxHeader - 8<<10

// importable returns the JMS form of m, unless no store could take its properties. An AMQP message then keeps
// them in its body, because a refusal would also hold back the rest of its queue.
func importable(m *message.Message) *message.Message {
	if c := jms.Convert(m); c == m || len(c.AppendHeader(nil)) <= maxConvertedHeader {
		return c
	}
	return m.Without(jms.PropEncoding).With(payload.PropError, "the properties exceed the limit for a message header")
}
