package stomp

import (
	"cmp"
	"slices"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/codec/xstream"
	"github.com/quorate/quorate/internal/message"
)

// An advisory builds the body that monitoring tools read: ActiveMQ's command for the event, as JSON or XML.
type advisory struct {
	payload.Advisory
	about *message.Message // nil if the event has no message, or the advisory was read back from disk
}

func advisoryOf(m *message.Message) advisory {
	a := advisory{Message: m}
	if e, ok := m.Attached.(*broker.Advisory); ok {
		a.about = e.Message
	}
	return a
}

// cost returns the bytes that the body takes, or 0 if the message is not an advisory with a command.
func (a advisory) cost() int {
	if a.Class(a.about) == "" {
		return 0
	}
	size := a.Size()
	if a.about != nil {
		size += a.about.Size() - len(a.about.Body)
	}
	return payload.TextCopies * size
}

// object returns an element with the given fields, which alternate between names and values. It
// omits empty strings and empty objects, as ActiveMQ omits null.
func object(class string, fields ...any) xstream.Element {
	o := xstream.Element{Class: class}
	for field := range slices.Chunk(fields, 2) {
		e, ok := field[1].(xstream.Element)
		if !ok {
			e = xstream.Of(field[1])
		}
		if e.Name = field[0].(string); e.Text != "" || len(e.Children) > 0 {
			o.Children = append(o.Children, e)
		}
	}
	return o
}

func (a advisory) command() (e xstream.Element) {
	connection := object("", "value", a.Text("connectionId"))
	d, _ := message.ParseDestination(a.Text("orignalDestination")) // zero if the event has no destination
	flag := func(name string) bool { v, _ := a.Property(name); return v == true }
	number := func(name string) int32 { v, _ := a.Property(name); n, _ := v.(int32); return n }
	switch a.Text("event") {
	case "ConnectionStarted":
		e = object("", "connectionId", connection, "clientId", cmp.Or(a.Text("clientId"), a.Text("connectionId")),
			"clientIp", "tcp://"+a.Text("remoteAddress"), "userName", a.Text("userName"))
	case "ConnectionStopped":
		e = object("", "objectId", object("ConnectionId", "value", a.Text("connectionId")))
	case "DestinationAdded":
		e = object("", "connectionId", connection, "destination", destinationObject(d), "operationType", int8(0))
	case "DestinationRemoved":
		e = object("", "connectionId", connection, "destination", destinationObject(d), "operationType", int8(1))
	case "ConsumerAdded", "SlowConsumer":
		e = object("", "consumerId", idObject("", a.Text("consumerId")), "destination", destinationObject(d), "prefetchSize", number("prefetchSize"),
			"browser", flag("browser"), "dispatchAsync", true, "selector", a.Text("selector"), "subscriptionName", a.Text("subscriptionName"),
			"noLocal", flag("noLocal"), "exclusive", flag("exclusive"), "retroactive", flag("retroactive"), "priority", number("priority"))
	case "ProducerAdded", "ProducerBlocked":
		e = object("", "producerId", idObject("", cmp.Or(a.Text("producerId"), a.Text("connectionId"))), "destination", destinationObject(d))
	case "ConsumerRemoved":
		e = object("", "objectId", idObject("ConsumerId", a.Text("consumerId")))
	case "ProducerRemoved":
		e = object("", "objectId", idObject("ProducerId", a.Text("producerId")))
	case "BridgeStarted", "BridgeStopped":
		e = object("", "brokerId", object("", "value", a.Text("brokerId")), "brokerURL", a.Text("brokerURL"), "brokerName", a.Text("brokerName"))
	case "SubscriptionRemoved":
		e = object("", "connectionId", connection, "clientId", a.Text("clientId"), "subscriptionName", a.Text("subscriptionName"))
	default:
		e = a.messageObject(d)
	}
	e.Name = a.Class(a.about)
	return e
}

// messageObject describes the copy in d of the event's message. The content is the advisory's own
// body, which is empty unless the policy includes it.
func (a advisory) messageObject(d message.Destination) xstream.Element {
	m := cmp.Or(a.about, &message.Message{ID: a.Text("orignalMessageId"), Destination: d})
	id, sequence, numbered := wire.ParseMessageID(m.JMSMessageID())
	producer := object("", "connectionId", id.ConnectionID, "sessionId", id.SessionID, "value", id.Value)
	messageID := object("", "producerId", producer, "producerSequenceId", sequence)
	if !numbered {
		producer, messageID = xstream.Element{}, object("", "textView", m.JMSMessageID())
	}
	content := a.Body
	if len(content) > 0 && a.Format == message.Text && a.Encoding == message.Canonical {
		content = wire.AppendText(nil, content)
	}
	scalars := slices.DeleteFunc(slices.Clone(m.Properties), func(p message.Property) bool { _, ok := xstream.Scalar(p.Value); return !ok })
	marshalled, err := payload.EncodeMap(scalars)
	if err != nil || len(scalars) == 0 {
		marshalled = nil
	}
	return object("", "messageId", messageID, "originalDestination", destinationObject(m.Original),
		"producerId", producer, "destination", destinationObject(m.Destination), "expiration", m.Expiration, "timestamp", m.Timestamp, "brokerInTime", m.ReceivedAt(),
		"correlationId", m.CorrelationID, "replyTo", destinationObject(m.ReplyTo), "persistent", m.Persistent, "type", m.Type, "priority", int32(m.Priority),
		"groupID", m.GroupID, "groupSequence", m.GroupSeq, "userID", m.UserID, "content", bytesObject(content), "marshalledProperties", bytesObject(marshalled),
		"properties", xstream.Of(mapEntries(scalars)))
}

func mapEntries(all []message.Property) []wire.Property {
	entries := make([]wire.Property, len(all))
	for i, p := range all {
		entries[i] = wire.Property(p)
	}
	return entries
}

func bytesObject(b []byte) xstream.Element {
	if len(b) == 0 {
		return xstream.Element{}
	}
	data := xstream.Of(b)
	data.Array = true
	return object("", "data", data, "offset", int32(0), "length", int32(len(b)))
}

func idObject(class, id string) xstream.Element {
	connection, session, value := payload.SplitID(id)
	return object(class, "connectionId", connection, "sessionId", session, "value", value)
}

func destinationObject(d message.Destination) xstream.Element {
	return object(payload.DestinationClass(d), "string", d.Name)
}
