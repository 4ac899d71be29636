package jolokia

import (
	"strings"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
)

// messageBean converts a message for browseMessages. That operation returns ActiveMQ's Java objects, of which Jolokia
// writes the bean properties. Those that describe only ActiveMQ's internals are left out.
func messageBean(s *master.Seen) object {
	m, mode := s.Message, 1
	if m.Persistent {
		mode = 2
	}
	to, replyTo := destinationBean(m.Destination), destinationBean(m.ReplyTo)
	o := object{
		{"destination", to}, {"originalDestination", destinationBean(m.Original)}, {"replyTo", replyTo},
		{"correlationId", orNull(m.CorrelationID)}, {"type", orNull(m.Type)}, {"persistent", m.Persistent}, {"priority", int(m.Priority)},
		{"timestamp", m.Timestamp}, {"expiration", m.Expiration}, {"brokerInTime", m.ReceivedAt()},
		{"redelivered", s.Redelivered}, {"redeliveryCounter", s.Count}, {"groupID", orNull(m.GroupID)}, {"groupSequence", m.GroupSeq},
		{"userID", orNull(m.UserID)}, {"size", m.Size()}, {"compressed", false}, {"properties", mapBean(payload.Properties(m))},
	}
	for _, header := range (object{
		{"MessageID", m.JMSMessageID()}, {"CorrelationID", orNull(m.CorrelationID)}, {"Destination", to}, {"ReplyTo", replyTo},
		{"Type", orNull(m.Type)}, {"DeliveryMode", mode}, {"Priority", int(m.Priority)}, {"Timestamp", m.Timestamp},
		{"Expiration", m.Expiration}, {"Redelivered", s.Redelivered}, {"XMimeType", mimeTypes[m.Format]},
	}) {
		// The first spelling is that of Jolokia 1, and the second that of JMS and of browse.
		o = append(o, field{"jMS" + header.name, header.value}, field{"JMS" + header.name, header.value})
	}
	return append(append(o, idBeans(m.JMSMessageID())...), bodyBeans(m)...)
}

var mimeTypes = map[message.Format]string{message.Plain: "jms/message", message.Text: "jms/text-message", message.Bytes: "jms/bytes-message",
	message.Map: "jms/map-message", message.Stream: "jms/stream-message", message.Object: "jms/object-message"}

func idBeans(id string) object {
	p, sequence, numbered := wire.ParseMessageID(id)
	if !numbered {
		return object{{"messageId", object{{"textView", id}}}, {"producerId", nil}}
	}
	producer := object{{"connectionId", p.ConnectionID}, {"sessionId", p.SessionID}, {"value", p.Value}}
	return object{{"messageId", object{{"producerId", producer}, {"producerSequenceId", sequence}, {"textView", nil}}}, {"producerId", producer}}
}

func bodyBeans(m *message.Message) object {
	b := model.Read(m)
	if b.Kind == "text" {
		return object{{"text", b.Text}, {"content", nil}}
	}
	o := object{{"content", nil}}
	if len(b.Raw) > 0 {
		o[0].value = object{{"offset", 0}, {"data", b.Raw}, {"length", len(b.Raw)}}
	}
	switch b.Kind {
	case "bytes":
		o = append(o, field{"bodyLength", len(b.Raw)})
	case "map":
		o = append(o, field{"contentMap", mapBean(b.Map)})
	}
	return o
}

func destinationBean(d message.Destination) any {
	if d.IsZero() {
		return nil
	}
	isTopic, nameField := d.Kind.IsTopic(), "queueName"
	if isTopic {
		nameField = "topicName"
	}
	return object{{"physicalName", d.Name}, {"qualifiedName", d.String()}, {nameField, d.Name}, {"destinationTypeAsString", kinds[d.Kind]},
		{"queue", !isTopic}, {"topic", isTopic}, {"temporary", d.Kind.IsTemp()}, {"composite", strings.Contains(d.Name, ",")}}
}

func mapBean(entries []message.Property) object {
	o := make(object, len(entries))
	for i, p := range entries {
		o[i] = field{p.Name, valueBean(p.Value)}
	}
	return o
}

// valueBean converts the value of a property, or of a map's entry, to a type that appendJSON accepts.
func valueBean(v any) any {
	switch v := v.(type) {
	case int8:
		return int(v)
	case int16:
		return int(v)
	case float32:
		return float64(v)
	case message.Char:
		return string(rune(v))
	case wire.Char:
		return string(rune(v))
	case []message.Property:
		return mapBean(v)
	case []wire.Property:
		return mapBean(model.Properties(v))
	case []any:
		list := make([]any, len(v))
		for i := range v {
			list[i] = valueBean(v[i])
		}
		return list
	}
	return v
}
