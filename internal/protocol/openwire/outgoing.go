package openwire

import (
	"cmp"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol/duplex"
)

// messageTypes maps the broker's message formats to OpenWire types.
var messageTypes = [...]wire.Type{
	message.Plain: wire.TypeMessage, message.Text: wire.TypeTextMessage, message.Bytes: wire.TypeBytesMessage,
	message.Map: wire.TypeMapMessage, message.Stream: wire.TypeStreamMessage, message.Object: wire.TypeObjectMessage,
}

// outgoing converts deliveries to commands. It reuses its memory for each delivery.
type outgoing struct {
	command       wire.MessageDispatch
	message       wire.Message
	id            wire.MessageID
	content       []byte
	rest          []byte // a big body, which follows message.Content and is not copied
	properties    []byte
	list          []wire.Property
	quorateClient bool // the client is one of Quorate's own programs, which never reject a message
	negotiated    bool // the client is a bridge that knows clusters by their lineage
	embedded      bool // the message is for an advisory or an export, so rest is not used
	java          bool // the client is ActiveMQ's Java client
	noTextView    bool // the client's protocol version is below textViewVersion

	// Cached values. Most messages have the same producer and destination as the previous message.
	producer      *wire.ProducerID
	destination   *wire.Destination
	transaction   message.Transaction
	transactionID wire.TransactionID

	now int64 // the broker's out time, in milliseconds since 1970; the writer sets it for each batch
}

// dispatch returns the MessageDispatch for a delivery whose message has the OpenWire form.
// The result is valid until the next call.
func (o *outgoing) dispatch(k *consumer, d *broker.Delivery, base int64) *wire.MessageDispatch {
	o.command = wire.MessageDispatch{ConsumerID: &k.id, Destination: o.cachedDestination(d.Destination)}
	if d.End {
		return &o.command // an empty dispatch marks the end of a browser
	}
	m := d.Message
	o.command.RedeliveryCounter = int32(d.Count)
	if d.Redelivered {
		o.command.RedeliveryCounter = max(o.command.RedeliveryCounter, 1)
	}
	o.setID(m, base+int64(d.ID))
	o.separateFanOut(k, d)
	to, original := d.Addresses()
	o.message = wire.Message{
		Kind: messageTypes[m.Format], ProducerID: o.id.ProducerID, Destination: o.cachedDestination(to), OriginalDestination: o.escape(toDestination(original)), MessageID: &o.id,
		GroupID: m.GroupID, GroupSequence: m.GroupSeq, CorrelationID: m.CorrelationID, Persistent: m.Persistent, Expiration: m.Expiration,
		Priority: m.Priority, ReplyTo: toReplyDestination(m.ReplyTo), Timestamp: m.Timestamp, JMSType: m.Type, RedeliveryCounter: o.command.RedeliveryCounter,
		UserID: m.UserID, FirstForConsumer: d.First, DataStructure: o.escapeAdvisory(advisoryStructure(m)), Blank: toBlank(m.Blank), BrokerPath: parsePath(stringProperty(m, message.BrokerPath)),
	}
	o.message.BrokerInTime, o.message.BrokerOutTime = min(cmp.Or(m.ReceivedAt(), o.now), o.now), o.now
	o.setOrigin(m, d)
	if o.quorateClient && m.Wire != nil && m.Wire.Sender != "" && k.c.bridge != "" {
		o.message.SetSender(m.Wire.Sender)
	}
	if o.negotiated {
		if fed := stringProperty(m, broker.FedQueues); fed != "" {
			o.message.SetFedQueues(strings.Split(fed, ","))
		}
	}
	o.hideLineages(&o.message)
	o.command.Message = &o.message
	o.setBody(m)
	o.setProperties(m, d)
	return &o.command
}

func (o *outgoing) cachedDestination(d message.Destination) *wire.Destination {
	if o.destination == nil || o.destination.Name != d.Name || o.destination.Kind != destinationTypes[d.Kind] {
		o.destination = o.escape(toDestination(d))
	}
	return o.destination
}

// toBlank is the inverse of fromBlank.
func toBlank(b message.Blank) (remote wire.Blank) {
	for i := 0; b != 0 && i < len(blanks); i++ {
		if b&blanks[i].own != 0 {
			remote |= blanks[i].wire
		}
	}
	return remote
}

// releaseProperties frees large properties after their command is encoded. Every connection would otherwise keep a copy.
func (o *outgoing) releaseProperties() {
	if cap(o.properties) > duplex.FullBuffer {
		o.properties, o.message.Properties, o.list = nil, nil, nil
	}
}

// setProperties encodes the properties of the message, and adds the property redeliveryDelay where
// it is needed.
//
// A Java client rejects a message whose redelivery count exceeds the client's redelivery policy,
// unless redeliveryDelay shows that the broker's policy caused the redelivery. The property is also
// added to messages that are flagged as redelivered although no delivery has failed. Otherwise a transacted
// client with maximumRedeliveries=0 would reject all that a failover or a lost connection has flagged.
func (o *outgoing) setProperties(m *message.Message, d *broker.Delivery) {
	delay := d.RedeliveryDelay
	_, marked := m.Property("redeliveryDelay") // the broker does not always set it
	blameless := d.Redelivered && d.Count == 0 && !o.quorateClient
	markDelayed := !marked && (delay > 0 || blameless)
	if len(m.Properties) == 0 && !markDelayed {
		return
	}
	all := m.Properties
	if !o.quorateClient { // a bridge or a migration passes on the repeated names of an MQTT message
		all = payload.Properties(m)
	}
	o.list = appendProperties(o.list[:0], all)
	o.list = slices.DeleteFunc(o.list, func(p wire.Property) bool { return p.Name == message.BrokerPath || p.Name == broker.FedQueues }) // they have separate fields
	if len(o.list) == 0 && !markDelayed {
		return
	}
	if markDelayed {
		o.list = append(o.list, wire.Property{Name: "redeliveryDelay", Value: delay.Milliseconds()})
	}
	var err error
	if o.properties, err = wire.AppendProperties(o.properties[:0], o.list, verbatim(m)); err != nil {
		o.properties, err = wire.AppendProperties(o.properties[:0], encodable(o.list), verbatim(m))
	}
	if err == nil {
		o.message.Properties = o.properties
	}
	clear(o.list)
}

func appendProperties(to []wire.Property, all []message.Property) []wire.Property {
	for _, p := range all {
		to = append(to, wire.Property{Name: p.Name, Value: toValue(p.Value)})
	}
	return to
}

// toValue is the inverse of fromValue. It does not modify v, which other goroutines may be reading.
func toValue(v any) any {
	switch v := v.(type) {
	case message.Char:
		return wire.Char(v)
	case []message.Property:
		return appendProperties([]wire.Property{}, v)
	case []any:
		all := make([]any, len(v))
		for i := range v {
			all[i] = toValue(v[i])
		}
		return all
	}
	return v
}
