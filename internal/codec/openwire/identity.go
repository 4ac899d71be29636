package openwire

import (
	"hash/fnv"
	"math"
	"slices"
	"strconv"
	"strings"
)

// A MessageID has two parts. The producer and its sequence number are the identity, which brokers and
// Java clients use to detect duplicates. TextView, if it is set, is the JMSMessageID that
// applications see instead.

// tagPrefix begins the connection id of a tagged identity. The tag, a hyphen and the original
// connection id follow.
const tagPrefix = "ID:via-"

// OriginalIDProperty names the property that holds the JMSMessageID which ShowIdentity replaced.
const OriginalIDProperty = "originalMessageId"

// Identity returns connection:session:producer:sequence, ignoring TextView.
func (x *MessageID) Identity() string {
	id := *x
	id.TextView = ""
	return id.String()
}

// cutTag returns the tag of the identity, or "", and the producer without the tag.
func (x *MessageID) cutTag() (tag string, producer ProducerID) {
	if x.ProducerID != nil {
		producer = *x.ProducerID
	}
	if rest, ok := strings.CutPrefix(producer.ConnectionID, tagPrefix); ok {
		if tag, connection, ok := strings.Cut(rest, "-"); ok {
			producer.ConnectionID = connection
			return tag, producer
		}
	}
	return "", producer
}

// Tagged returns a message ID with a new identity and the same JMSMessageID. It is for a copy of
// the message that must not be taken for a duplicate; route is any string that distinguishes the
// copy. The result depends only on x and route, so a resend gets the same identity. Tagging an ID
// again replaces the tag, so the ID does not grow.
func (x *MessageID) Tagged(route string) *MessageID {
	tag, producer := x.cutTag()
	h := fnv.New64a()
	h.Write([]byte(tag + " " + route))
	producer.ConnectionID = tagPrefix + strconv.FormatUint(h.Sum64(), 36) + "-" + producer.ConnectionID
	id := &MessageID{TextView: x.TextView, ProducerID: &producer, ProducerSequenceID: x.ProducerSequenceID}
	if id.TextView == "" {
		id.TextView = x.String()
	}
	return id
}

// Untagged returns the identifier that the message had before Tagged. It returns x itself if x has
// no tag.
func (x *MessageID) Untagged() *MessageID {
	tag, producer := x.cutTag()
	if tag == "" {
		return x
	}
	id := &MessageID{ProducerID: &producer, ProducerSequenceID: x.ProducerSequenceID}
	if id.String() != x.TextView {
		id.TextView = x.TextView
	}
	return id
}

// IsCopy reports whether x belongs to a copy of another message: its JMSMessageID has the form of
// an identity, but differs from the identity of x. A message id that an AMQP sender chose does not
// count, unless it happens to have that form.
func (x *MessageID) IsCopy() bool {
	_, _, ok := ParseMessageID(x.TextView)
	return ok && x.TextView != x.Identity()
}

// ShowIdentity replaces the JMSMessageID of the message with its identity, and keeps the former
// JMSMessageID in the property OriginalIDProperty. This is needed for ActiveMQ's STOMP clients.
// They cannot acknowledge a message with a TextView, because ActiveMQ finds the message of a STOMP
// acknowledgement by parsing the JMSMessageID.
func (x *Message) ShowIdentity() error {
	id := *x.MessageID
	if id.TextView == "" {
		return nil
	}
	all, err := DecodeMap(x.Properties)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(all, func(p Property) bool { return p.Name == OriginalIDProperty }) {
		properties, err := AppendMap(nil, append(all, Property{Name: OriginalIDProperty, Value: id.String()}))
		if err != nil {
			return err
		}
		x.Properties = properties
	}
	id.TextView = ""
	x.MessageID = &id
	return nil
}

// SetOrigin records the key, the destination and the route by which the target of a bridge detects
// a resend. Only Quorate brokers exchange the record. It uses the field Cluster, which earlier
// releases ignore.
func (x *Message) SetOrigin(key, destination, route string) {
	fed := x.Cluster[min(len(x.Cluster), originFields):]
	x.Cluster = append([]*BrokerID{{Value: key}, {Value: destination}, {Value: route}, {Value: x.Sender()}}, fed...)
}

// SetSender adds a digest of the user who chose the message's ID to the record of SetOrigin.
func (x *Message) SetSender(sender string) {
	if len(x.Cluster) < originFields {
		x.SetOrigin("", "", "")
	}
	x.Cluster[3] = &BrokerID{Value: sender}
}

// Sender returns the value that SetSender has recorded, or "".
func (x *Message) Sender() string {
	if len(x.Cluster) < originFields || x.Cluster[3] == nil {
		return ""
	}
	return x.Cluster[3].Value
}

const originFields = 4

// Origin returns the values that SetOrigin has recorded. id is nil if there is no record.
func (x *Message) Origin() (id *MessageID, destination, route string) {
	if len(x.Cluster) < originFields || slices.Contains(x.Cluster, nil) || x.Cluster[0].Value == "" {
		return nil, "", ""
	}
	key := x.Cluster[0].Value
	producer, sequence, ok := ParseMessageID(key)
	if !ok {
		producer.ConnectionID = key
	}
	return &MessageID{TextView: key, ProducerID: &producer, ProducerSequenceID: sequence}, x.Cluster[1].Value, x.Cluster[2].Value
}

// SetFedQueues adds the consumer queues that a topic's message has fed to the record of SetOrigin. It omits those that
// exceed the limits of OpenWire. Release 0.4 ignores a record with queues.
func (x *Message) SetFedQueues(names []string) {
	const maxName, maxNames = math.MaxInt16 / 3, math.MaxInt16 - originFields // the encoding can triple a byte
	if len(x.Cluster) < originFields {
		x.SetOrigin("", "", "")
	}
	x.Cluster = slices.Clip(x.Cluster[:originFields])
	for _, name := range names[:min(len(names), maxNames)] {
		if len(name) < maxName {
			x.Cluster = append(x.Cluster, &BrokerID{Value: name})
		}
	}
}

// FedQueues returns the names that SetFedQueues has recorded.
func (x *Message) FedQueues() (names []string) {
	for _, queue := range x.Cluster[min(len(x.Cluster), originFields):] {
		if queue != nil {
			names = append(names, queue.Value)
		}
	}
	return names
}
