package mapping

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/internal/payload/jms"
	"github.com/quorate/quorate/message"
	openwire "github.com/quorate/quorate/openwire/wire"
)

// translate makes the sections of a message that another protocol brought [ActiveMQ JMSMappingOutboundTransformer].
func (o outgoing) translate() *wire.Message {
	m := o.m
	w := &wire.Message{Header: o.header(), Properties: o.properties(), Body: o.body()}
	w.MessageAnnotations = wire.Map{{Key: annotationDestination, Value: kind(o.d.Destination)}}
	if !m.ReplyTo.IsZero() {
		w.MessageAnnotations = append(w.MessageAnnotations, wire.Pair{Key: annotationReplyTo, Value: kind(m.ReplyTo)})
	}
	if t, ok := types[m.Format]; ok {
		w.MessageAnnotations = append(w.MessageAnnotations, wire.Pair{Key: annotationType, Value: t})
	}
	for _, p := range m.Properties {
		if name, ours := strings.CutPrefix(p.Name, prefix); ours {
			if !o.restore(w, name, p.Value) {
				continue
			}
		} else if strings.HasPrefix(p.Name, scheduled) || p.Name == message.BrokerPath {
			continue
		}
		w.ApplicationProperties = append(w.ApplicationProperties, wire.Pair{Key: valid(p.Name), Value: theirs(p.Value)})
	}
	w.ApplicationProperties = distinct(w.ApplicationProperties)
	w.MessageAnnotations, w.DeliveryAnnotations, w.Footer = distinct(w.MessageAnnotations), distinct(w.DeliveryAnnotations), distinct(w.Footer)
	return w
}

// types are the kinds of messages that a JMS client of AMQP cannot tell by their bodies.
var types = map[message.Format]int8{message.Plain: 0, message.Map: 2, message.Stream: 4}

// kind numbers the kinds of destinations, as x-opt-jms-dest has them.
func kind(d message.Destination) int8 { return int8(d.Kind - message.Queue) }

// restore puts a property whose name begins with JMS_AMQP_ to where it came from. It reports true if
// it is a property like others.
func (o outgoing) restore(w *wire.Message, name string, v any) bool {
	text, _ := words(v)
	text = valid(text)
	switch prefix + name {
	case propNative, propEncoding, propFormat, propHeader, propProperties, propFirstAcquirer:
	case propContentType:
		w.Properties.ContentType = wire.Some(symbol(text))
	case propContentEncoding:
		w.Properties.ContentEncoding = wire.Some(symbol(text))
	case propReplyToGroupID:
		w.Properties.ReplyToGroupID = wire.Some(text)
	default:
		for _, section := range []struct {
			prefix string
			m      *wire.Map
		}{{prefixAnnotation, &w.MessageAnnotations}, {prefixDelivery, &w.DeliveryAnnotations}, {prefixFooter, &w.Footer}} {
			if key, ok := strings.CutPrefix(prefix+name, section.prefix); ok {
				*section.m = put(*section.m, key, theirs(v))
				return false
			}
		}
		return true
	}
	return false
}

// put adds a pair. It replaces the value of an annotation that translate has set.
func put(m wire.Map, key string, v any) wire.Map {
	k := symbol(key)
	if k == annotationDestination || k == annotationReplyTo || k == annotationType {
		if at := slices.IndexFunc(m, func(p wire.Pair) bool { return p.Key == any(k) }); at >= 0 {
			m[at].Value = v
			return m
		}
	}
	return append(m, wire.Pair{Key: k, Value: v})
}

// properties returns the section of that name.
func (o outgoing) properties() *wire.Properties {
	m := o.m
	p := &wire.Properties{
		To: wire.Some(valid(Address(o.d.Destination))), Subject: text(m, m.Type, message.BlankType), GroupID: text(m, m.GroupID, message.BlankGroupID),
		CreationTime:       wire.Opt[wire.Timestamp]{Value: wire.Timestamp(m.Timestamp), Set: m.Timestamp != 0},
		AbsoluteExpiryTime: wire.Opt[wire.Timestamp]{Value: wire.Timestamp(m.Expiration), Set: m.Expiration != 0},
		GroupSequence:      wire.Opt[uint32]{Value: uint32(m.GroupSeq), Set: m.GroupSeq > 0},
	}
	if id := valid(m.JMSMessageID()); id != "" {
		p.MessageID = id
		if id, ok := strings.CutPrefix(id, "ID:AMQP_"); ok {
			p.MessageID = idValue("AMQP_" + id)
		}
	}
	if id := text(m, m.CorrelationID, message.BlankCorrelationID); id.Set {
		p.CorrelationID = idValue(id.Value)
	}
	if !m.ReplyTo.IsZero() {
		p.ReplyTo = wire.Some(valid(Address(m.ReplyTo)))
	}
	if m.UserID != "" {
		p.UserID = []byte(m.UserID)
	}
	if m.Format == message.Object {
		p.ContentType = wire.Some(wire.Symbol(jms.JavaObject))
	}
	return p
}

// text returns a field that may be there and empty.
func text(m *message.Message, s string, blank message.Blank) wire.Opt[string] {
	return wire.Opt[string]{Value: valid(s), Set: s != "" || m.Blank&blank != 0}
}

// body returns the section that a JMS body becomes: the one that it came from, if it was AMQP before.
func (o outgoing) body() any {
	m := o.m
	v, _ := m.Property(propEncoding)
	was, _ := whole(v)
	null := m.Encoding == message.OpenWire && len(m.Body) == 0
	switch encoded := int16(was); m.Format {
	case message.Text:
		switch {
		case encoded == jms.EncodedNull:
			return nil
		case encoded == jms.EncodedData:
			return wire.Data{m.Body}
		case null:
			return wire.Value{}
		}
		return wire.Value{Value: valid(string(m.Body))}
	case message.Bytes, message.Object:
		switch {
		case encoded == jms.EncodedNull && m.Format == message.Bytes:
			return nil
		case encoded == jms.EncodedValueBinary:
			return wire.Value{Value: m.Body}
		}
		return wire.Data{m.Body}
	case message.Map:
		all, _ := openwire.DecodeMap(m.Body) // what cannot be read is an empty map, as for JMS clients
		return wire.Value{Value: theirs(all)}
	case message.Stream:
		all, _ := openwire.DecodeStream(m.Body)
		if l := theirs(all).([]any); encoded == jms.EncodedSequence {
			return wire.Sequence{l}
		} else {
			return wire.Value{Value: l}
		}
	}
	return nil
}
