package mapping

import (
	"strings"
	"unicode/utf8"

	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/codec/payload/jms"
	"github.com/quorate/quorate/internal/message"
)

// translate builds the AMQP sections for a message that was sent with another protocol [ActiveMQ
// JMSMappingOutboundTransformer].
func (o outgoing) translate() *wire.Message {
	body, err := o.body()
	if err != nil {
		o.m = payload.Unconverted(o.m, err)
	}
	m := o.m
	o.mistyped = o.mistyped || !typeFitsBody(m)
	w := &wire.Message{Header: o.header(), Properties: o.properties(), Body: body}
	w.MessageAnnotations = wire.Map{{Key: annotationDestination, Value: destinationType(o.to())}}
	if !m.ReplyTo.IsZero() {
		w.MessageAnnotations = append(w.MessageAnnotations, wire.Pair{Key: annotationReplyTo, Value: destinationType(m.ReplyTo)})
	}
	for _, p := range m.Properties {
		if name, prefixed := strings.CutPrefix(p.Name, prefix); prefixed {
			if !o.restore(w, name, p.Value) {
				continue
			}
		} else if strings.HasPrefix(p.Name, prefixScheduled) || p.Name == message.BrokerPath {
			continue
		}
		w.ApplicationProperties = append(w.ApplicationProperties, wire.Pair{Key: validUTF8(p.Name), Value: toAMQP(p.Value)})
	}
	if t, ok := messageTypes[m.Format]; ok {
		w.MessageAnnotations = append(w.MessageAnnotations, wire.Pair{Key: annotationType, Value: t})
	}
	// The first entry wins, so copied properties can set the type of the body, but not that of an address.
	w.ApplicationProperties = uniqueKeys(w.ApplicationProperties)
	w.MessageAnnotations, w.DeliveryAnnotations, w.Footer = uniqueKeys(w.MessageAnnotations), uniqueKeys(w.DeliveryAnnotations), uniqueKeys(w.Footer)
	return w
}

func (o outgoing) to() message.Destination {
	to, _ := o.d.Addresses()
	return to
}

// messageTypes holds the x-opt-jms-msg-type values for the formats that a JMS client cannot infer
// from the AMQP body.
var messageTypes = map[message.Format]int8{message.Plain: 0, message.Map: 2, message.Stream: 4}

// typeFitsBody reports whether a JMS client can read the body as the x-opt-jms-msg-type in the properties, if there is
// one. An application may have copied the properties from a message of another type.
func typeFitsBody(m *message.Message) bool {
	v, ok := m.Property(prefixAnnotation + string(annotationType))
	if !ok {
		return true
	}
	if len(m.Body) == 0 {
		if body, _ := (outgoing{m: m}).body(); body == nil || body == (wire.Value{}) { // only null suits every type
			return true
		}
	}
	binary := m.Format == message.Bytes || m.Format == message.Object
	switch kind, _ := asString(v); kind {
	case "0": // no body
		return len(m.Body) == 0
	case "1": // an object, which can be any AMQP value unless it is serialized
		contentType, _ := m.Property(propContentType)
		return binary || contentType != jms.JavaObject
	case "2":
		return m.Format == message.Map
	case "3": // bytes
		v, _ := m.Property(propEncoding)
		encoding, _ := asInt(v)
		return binary || m.Format == message.Text && int16(encoding) == jms.EncodedData
	case "4":
		return m.Format == message.Stream
	case "5": // text
		return m.Format == message.Text || binary && utf8.Valid(m.Body)
	}
	return true
}

// destinationType returns the x-opt-jms-dest value for the kind of d.
func destinationType(d message.Destination) int8 { return int8(d.Kind - message.Queue) }

// restore moves a JMS_AMQP_ property back to the AMQP field or section that it came from. name
// excludes the prefix. restore returns true if the property is an ordinary application property.
func (o outgoing) restore(w *wire.Message, name string, v any) bool {
	text, _ := asString(v)
	text = validUTF8(text)
	switch prefix + name {
	case propNative, propEncoding, propFormat, propHeader, propProperties, propFirstAcquirer:
	case prefixAnnotation + string(annotationType):
		if kind, ok := asInt(v); ok && !o.mistyped { // Qpid JMS needs a byte, and STOMP forwards a string
			w.MessageAnnotations = append(w.MessageAnnotations, wire.Pair{Key: annotationType, Value: int8(kind)})
		}
	case propContentType:
		if text != jms.JavaObject || !o.mistyped {
			w.Properties.ContentType = wire.Some(symbol(text))
		}
	case propContentEncoding:
		w.Properties.ContentEncoding = wire.Some(symbol(text))
	case propReplyToGroupID:
		w.Properties.ReplyToGroupID = wire.Some(text)
	case prefixAnnotation + "x-opt-delivery-time":
		if at, ok := asInt(text); ok { // Qpid JMS needs a number
			v = at
		}
		fallthrough
	default:
		for _, section := range []struct {
			prefix string
			m      *wire.Map
		}{{prefixAnnotation, &w.MessageAnnotations}, {prefixDelivery, &w.DeliveryAnnotations}, {prefixFooter, &w.Footer}} {
			if key, ok := strings.CutPrefix(prefix+name, section.prefix); ok {
				*section.m = append(*section.m, wire.Pair{Key: symbol(key), Value: toAMQP(v)})
				return false
			}
		}
		return true
	}
	return false
}

// properties builds the AMQP properties section.
func (o outgoing) properties() *wire.Properties {
	m := o.m
	p := &wire.Properties{
		To: wire.Some(validUTF8(Address(o.to()))), Subject: text(m, m.Type, message.BlankType), GroupID: text(m, m.GroupID, message.BlankGroupID),
		CreationTime:       wire.Opt[wire.Timestamp]{Value: wire.Timestamp(m.Timestamp), Set: m.Timestamp != 0},
		AbsoluteExpiryTime: wire.Opt[wire.Timestamp]{Value: wire.Timestamp(m.Expiration), Set: m.Expiration != 0},
		GroupSequence:      wire.Opt[uint32]{Value: uint32(m.GroupSeq), Set: m.GroupSeq > 0},
	}
	if id := validUTF8(m.JMSMessageID()); id != "" {
		p.MessageID = id
		if id, ok := strings.CutPrefix(id, "ID:AMQP_"); ok {
			p.MessageID = idValue("AMQP_" + id)
		}
	}
	if id := text(m, m.CorrelationID, message.BlankCorrelationID); id.Set {
		p.CorrelationID = idValue(id.Value)
	}
	if !m.ReplyTo.IsZero() {
		p.ReplyTo = wire.Some(validUTF8(Address(m.ReplyTo)))
	}
	if m.UserID != "" {
		p.UserID = []byte(m.UserID)
	}
	if m.Format == message.Object {
		p.ContentType = wire.Some(wire.Symbol(jms.JavaObject))
	}
	return p
}

// text returns an optional string field. An empty string is present only if its bit is set in
// m.Blank.
func text(m *message.Message, s string, blank message.Blank) wire.Opt[string] {
	return wire.Opt[string]{Value: validUTF8(s), Set: s != "" || m.Blank&blank != 0}
}

// body returns the AMQP body for a JMS body. A message that was sent with AMQP gets its original
// section type back. A map or stream that cannot be decoded yields its stored bytes, and the error.
func (o outgoing) body() (any, error) {
	m := o.m
	v, _ := m.Property(propEncoding)
	encoding, _ := asInt(v)
	absent := int16(encoding) == jms.EncodedNull && len(m.Body) == 0 // the property may be a copy from another message
	null := m.Encoding == message.OpenWire && len(m.Body) == 0
	switch encoded := int16(encoding); m.Format {
	case message.Text:
		switch {
		case absent:
			return nil, nil
		case encoded == jms.EncodedData:
			return wire.Data{m.Body}, nil
		case null:
			return wire.Value{}, nil
		}
		return wire.Value{Value: validUTF8(string(m.Body))}, nil
	case message.Bytes, message.Object:
		switch {
		case absent && m.Format == message.Bytes:
			return nil, nil
		case encoded == jms.EncodedValueBinary:
			return wire.Value{Value: m.Body}, nil
		}
		return wire.Data{m.Body}, nil
	case message.Map:
		all, err := openwire.DecodeMap(m.Body)
		if err != nil {
			return wire.Data{m.Body}, err
		}
		return wire.Value{Value: toAMQP(all)}, nil
	case message.Stream:
		all, err := openwire.DecodeStream(m.Body)
		switch {
		case err != nil:
			return wire.Data{m.Body}, err
		case encoded == jms.EncodedSequence:
			return wire.Sequence{toAMQP(all).([]any)}, nil
		}
		return wire.Value{Value: toAMQP(all)}, nil
	}
	return nil, nil
}

// appendBody appends only the body sections.
func (o outgoing) appendBody(b []byte) []byte {
	body, _ := o.body()
	return wire.AppendMessage(b, &wire.Message{Body: body})
}
