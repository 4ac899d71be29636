package wire

import (
	"hash/fnv"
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

// Tagged returns a new identity for a message that enters a broker by a route, with the same
// JMSMessageID. The result depends only on x and route, so a resend gets the same identity. Its length
// does not grow when it is tagged again.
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

// IsCopy reports whether the JMSMessageID is the identity of another message. It is false for a
// message id that an AMQP sender chose, unless that id has the form of an identity.
func (x *MessageID) IsCopy() bool {
	_, _, ok := ParseMessageID(x.TextView)
	return ok && x.TextView != x.Identity()
}

// ShowIdentity makes the identity of the message its JMSMessageID, and keeps the former JMSMessageID
// in the property OriginalIDProperty. ActiveMQ finds the message of a STOMP acknowledgement by parsing
// the JMSMessageID, so its STOMP clients cannot acknowledge a message with a TextView.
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
