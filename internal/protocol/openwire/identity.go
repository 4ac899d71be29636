package openwire

import (
	"hash/fnv"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
)

// textViewVersion is the first protocol version whose message IDs have a TextView.
const textViewVersion = 10

// identityOf returns the Message.Identity of an incoming message, or "" if its JMSMessageID is its identity.
func (c *connection) identityOf(w *wire.Message) string {
	id := w.MessageID
	if c.bridge != "" && w.OriginalDestination != nil && w.Destination.Kind == wire.TypeQueue {
		// The copies of a fan-out differ only in their queue, and this broker may route several of
		// them to one queue. Add the queue name to the identity, so that they are not taken for
		// duplicates.
		id = id.Tagged(w.Destination.Name)
	}
	if c.bridge == "" && !c.wireCache.quorateClient && id.ProducerID.ConnectionID != c.id.Value {
		// The next broker would take the message of the ID's owner for a duplicate. The tag must not
		// change the JMSMessageID, as it does for an ID without the usual prefix.
		if tagged := id.Tagged(c.id.Value); tagged.String() == id.String() {
			id = tagged
		}
	}
	if id.TextView == "" || textOnly(id) {
		return ""
	}
	if m := (message.Message{Identity: id.Identity()}); m.Key() == m.Identity {
		return m.Identity
	}
	return id.Tagged("").Identity() // only this broker may record a message.Origin, which can name any queue
}

// provenanceOf returns the Sender and Resent of an incoming message.
func (c *connection) provenanceOf(w *wire.Message) message.Wire {
	if c.bridge == "" {
		return message.Wire{Sender: c.sender, Resent: c.wireCache.quorateClient && w.RedeliveryCounter > 0}
	}
	// A move clears the redelivered flag, although a bridge may have forwarded the message before.
	moved := strings.HasPrefix(w.MessageID.Untagged().ProducerID.ConnectionID, message.CopyPrefix)
	return message.Wire{Sender: shortened(w.Sender(), maxSender), Resent: w.RedeliveryCounter > 0 || moved}
}

// maxSender limits the length in bytes of the sender that a bridge reports.
const maxSender = 32

// textOnly reports whether setID built id from a message ID that has no producer and sequence
// number.
func textOnly(id *wire.MessageID) bool {
	return id.ProducerSequenceID == 0 && id.ProducerID.ConnectionID == id.TextView
}

// unnumberedKey returns the key that the store uses to detect a resend of a bridged message that
// has no usable sequence number. The key starts with a zero byte, which keeps it distinct from the
// values of duplicate-id headers.
//
// unnumberedKey returns "" for a message ID that an AMQP sender chose. The sender may reuse such an
// ID, and a stored message can have it without a separate identity, so it cannot identify a resend.
func unnumberedKey(id *wire.MessageID) string {
	if strings.HasPrefix(id.Untagged().ProducerID.ConnectionID, "ID:AMQP_") {
		return ""
	}
	return "\x00" + id.Identity()
}

// setID sets the ID of the outgoing message. Clients require a producer ID even if the message ID
// is not in ActiveMQ's format.
func (o *outgoing) setID(m *message.Message, brokerSequence int64) {
	key, shown := m.Key(), m.JMSMessageID()
	if o.noTextView && m.Identity != "" {
		if _, _, ok := wire.ParseMessageID(m.ID); ok {
			key = m.ID // such a client derives the JMSMessageID from the identity
		}
	}
	producer, sequence, ok := wire.ParseMessageID(key)
	o.id = wire.MessageID{ProducerSequenceID: sequence, BrokerSequenceID: brokerSequence}
	if !ok {
		producer.ConnectionID = key
	}
	source := legacyDeadLetterPrefix(m)
	if source != "" && !o.noTextView {
		producer.ConnectionID = source + producer.ConnectionID
	}
	if !ok || key != shown || source != "" {
		o.id.TextView = shown
	}
	if o.producer == nil || *o.producer != producer {
		newProducer := producer
		o.producer = &newProducer
	}
	o.id.ProducerID = o.producer
}

// separateFanOut gives a fan-out copy an identity of its own if the consumer reads several
// destinations. Otherwise a Java client would take the copies for duplicates, because it keeps one
// duplicate window for all topics of a consumer, and one list of delivered messages for all queues
// of a consumer. Quorate's bridges receive the common identity, because they need it to recognise
// copies from overlapping subscriptions.
func (o *outgoing) separateFanOut(k *consumer, d *broker.Delivery) {
	if o.quorateClient || o.noTextView || d.Original().IsZero() || !strings.ContainsAny(k.from.Name, "*>,") {
		return
	}
	// As with ActiveMQ, a failover: client drops the further copies from its topics. It rejects them,
	// which would dead-letter the messages of a durable subscription.
	if d.Destination.Kind.IsTopic() && k.c.bridge == "" && d.Sub.Spec().DurableName == "" {
		return
	}
	o.tag(d.Destination.Name)
}

func (o *outgoing) tag(route string) {
	sequence := o.id.BrokerSequenceID
	o.id = *o.id.Tagged(route)
	o.id.BrokerSequenceID = sequence
}

// setOrigin passes the origin of a message to a bridge, unless the message's ID and destination
// imply it. Copies that differ only in their route get different identities for every client.
func (o *outgoing) setOrigin(m *message.Message, d *broker.Delivery) {
	origin, key := m.OriginIn(d.Destination), m.Key()
	if origin.Route != "" && origin.Key == key && !o.noTextView {
		o.tag(origin.Route)
	}
	if o.quorateClient && origin != (message.Origin{Key: key, Destination: d.Destination}) {
		o.message.SetOrigin(origin.Key, origin.Destination.String(), origin.Route)
	}
}

// legacyDeadLetterPrefix returns an identity prefix for a dead-lettered message that an earlier
// release stored without an identity of its own. It returns "" for any other message. The prefix
// identifies the queue or durable subscription that the message came from.
func legacyDeadLetterPrefix(m *message.Message) string {
	if m.Identity != "" || m.Original.IsZero() {
		return ""
	}
	if _, dead := m.Property("dlqDeliveryFailureCause"); !dead {
		return ""
	}
	h := fnv.New64a()
	h.Write([]byte(m.Original.String() + " " + stringProperty(m, "originalSubscription")))
	return "ID:dlq-" + strconv.FormatUint(h.Sum64(), 36) + "-"
}
