package openwire

import (
	"cmp"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/codec/payload/jms"
	"github.com/quorate/quorate/internal/message"
)

// advisoryStructure returns the data structure that ActiveMQ attaches to an advisory, or nil if m
// is not an advisory. The structure is built from the advisory's properties, because properties
// survive when the message is written to disk.
//
// The structure is required. Clients refuse to send to a temporary destination for which they have
// seen no DestinationInfo, and a network bridge stops if a structure is missing.
func advisoryStructure(m *message.Message) wire.Data {
	if m.Type != "Advisory" {
		return nil
	}
	connection, path := &wire.ConnectionID{Value: stringProperty(m, "connectionId")}, parsePath(stringProperty(m, "brokerPath"))
	switch event := stringProperty(m, "event"); event {
	case "DestinationAdded":
		info := &wire.DestinationInfo{ConnectionID: connection, Destination: advisoryDestination(m), BrokerPath: path}
		value, _ := m.Property(broker.OwnerKey)
		key, _ := value.(int64)
		info.SetOwnerKey(key)
		return info
	case "DestinationRemoved":
		return &wire.DestinationInfo{ConnectionID: connection, Destination: advisoryDestination(m), OperationType: wire.RemoveDestination, BrokerPath: path}
	case "ConnectionStarted":
		return &wire.ConnectionInfo{ConnectionID: connection, ClientID: stringProperty(m, "clientId"), UserName: stringProperty(m, "userName"), ClientIP: "tcp://" + stringProperty(m, "remoteAddress"), Manageable: true}
	case "ConnectionStopped":
		return newRemoveInfo(connection)
	case "ConsumerAdded", "SlowConsumer":
		return consumerInfo(m)
	case "ConsumerRemoved":
		return newRemoveInfo(consumerID(stringProperty(m, "consumerId")))
	case "BridgeStarted", "BridgeStopped":
		return &wire.BrokerInfo{BrokerID: &wire.BrokerID{Value: stringProperty(m, "brokerId")}, BrokerName: stringProperty(m, "brokerName"), BrokerURL: stringProperty(m, "brokerURL")}
	case "SubscriptionRemoved":
		return &wire.RemoveSubscriptionInfo{ConnectionID: connection, ClientID: stringProperty(m, "clientId"), SubscriptionName: stringProperty(m, "subscriptionName")}
	case "ProducerAdded", "ProducerBlocked":
		return &wire.ProducerInfo{ProducerID: producerID(cmp.Or(stringProperty(m, "producerId"), connection.Value)), Destination: advisoryDestination(m)}
	case "ProducerRemoved":
		return newRemoveInfo(producerID(stringProperty(m, "producerId")))
	}
	if embedsMessage(m) {
		return advisoryMessage(m)
	}
	return nil
}

// embedsMessage reports whether m is an advisory whose structure is another message.
func embedsMessage(m *message.Message) bool {
	switch stringProperty(m, "event") {
	case "MessageExpired", "MessageDead", "MessageDiscarded", "MessageDelivered", "MessageDispatched", "MessageConsumed":
		return m.Type == "Advisory"
	}
	return false
}

func newRemoveInfo(id wire.Data) *wire.RemoveInfo {
	return &wire.RemoveInfo{ObjectID: id, LastDeliveredSequenceID: wire.DeliveredUnknown}
}

func consumerInfo(m *message.Message) *wire.ConsumerInfo {
	flag := func(name string) bool { v, _ := m.Property(name); return v == true }
	number := func(name string) int32 { v, _ := m.Property(name); n, _ := v.(int32); return n }
	info := &wire.ConsumerInfo{
		ConsumerID: consumerID(stringProperty(m, "consumerId")), Destination: advisoryDestination(m), Selector: stringProperty(m, "selector"), SubscriptionName: stringProperty(m, "subscriptionName"),
		PrefetchSize: number("prefetchSize"), Priority: int8(number("priority")), Browser: flag("browser"), Exclusive: flag("exclusive"),
		NoLocal: flag("noLocal"), Retroactive: flag("retroactive"), DispatchAsync: true, BrokerPath: parsePath(stringProperty(m, "brokerPath")),
	}
	info.NetworkSubscription = info.BrokerPath != nil
	if e, ok := m.Attached.(*broker.Advisory); ok && e.Consumer != nil {
		info.NetworkConsumerPath = splitConsumerPath(e.Consumer.Remotes) // lets a bridge recognize a consumer that it reaches on two routes
	}
	if owner := stringProperty(m, "subscriptionOwner"); owner != "" {
		info.ClientID, info.BlankSubscription = owner, info.SubscriptionName == ""
	} else if info.SubscriptionName != "" {
		info.ClientID = stringProperty(m, "clientId")
	} else {
		info.SetQueueFilter(stringProperty(m, "queueFilter"))
	}
	return info
}

// advisoryMessage returns the message that an advisory is about. The body is included only if the
// destination's policy asks for it.
func advisoryMessage(m *message.Message) *wire.Message {
	e, ok := m.Attached.(*broker.Advisory)
	if !ok || e.Message == nil { // the advisory was read back from disk
		producer, sequence, _ := wire.ParseMessageID(stringProperty(m, "orignalMessageId"))
		return &wire.Message{Kind: wire.TypeMessage, ProducerID: &producer, Destination: advisoryDestination(m), MessageID: &wire.MessageID{ProducerID: &producer, ProducerSequenceID: sequence}}
	}
	about := *e.Message
	if m.Body == nil {
		about.Body = nil
	}
	o := outgoing{embedded: true}
	subject := o.dispatch(&consumer{}, &broker.Delivery{Message: jms.Convert(&about), Destination: about.Destination}, 0).Message
	if m.Body == nil {
		subject.Content, subject.Compressed = nil, false
	}
	return subject
}

// advisoryDestination returns the destination that an advisory is about.
func advisoryDestination(m *message.Message) *wire.Destination {
	d, err := message.ParseDestination(stringProperty(m, "orignalDestination"))
	if err != nil {
		return nil
	}
	return toDestination(d)
}

func consumerID(id string) *wire.ConsumerID {
	connection, session, value := payload.SplitID(id)
	return &wire.ConsumerID{ConnectionID: connection, SessionID: session, Value: value}
}

// joinConsumerPath returns the form of a NetworkConsumerPath for broker.Spec.Remotes.
func joinConsumerPath(path []*wire.ConsumerID) (text string) {
	for _, id := range path {
		if id != nil {
			text += id.String() + "\x00"
		}
	}
	return text
}

func splitConsumerPath(text string) (path []*wire.ConsumerID) {
	for id := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == 0 }) {
		path = append(path, consumerID(id))
	}
	return path
}

func producerID(id string) *wire.ProducerID {
	connection, session, value := payload.SplitID(id)
	return &wire.ProducerID{ConnectionID: connection, SessionID: session, Value: value}
}

func stringProperty(m *message.Message, name string) string {
	v, _ := m.Property(name)
	s, _ := v.(string)
	return s
}
