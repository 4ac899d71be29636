package mqtt

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/quorate/quorate/internal/broker/session"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/message"
)

// Message properties that carry MQTT 5 fields. The content type uses the same property as AMQP.
const (
	contentType     = "JMS_AMQP_ContentType"
	payloadFormat   = "ActiveMQ.MQTT.PayloadFormat"
	correlationData = "ActiveMQ.MQTT.CorrelationData" // see isBinary
)

// Binary Correlation Data becomes a correlation id in the form that ActiveMQ gives to a binary AMQP id,
// so that a responder of any protocol can copy it to its reply.
const (
	binaryIDPrefix = "AMQP_BINARY:"
	maxBinaryID    = 16_000 // in bytes; the id must fit into an OpenWire string
)

func binaryID(data []byte) string { return fmt.Sprintf("%s%X", binaryIDPrefix, data) }

// isBinary reports whether Correlation Data would not return unchanged as the text of a correlation id.
func isBinary(data []byte) bool {
	if !utf8.Valid(data) || bytes.ContainsAny(data, "\x00\r\n") {
		return true
	}
	_, decoded := correlationBytes(string(data))
	return decoded
}

// correlationBytes returns the Correlation Data for a correlation id. It decodes only the ids that
// importProperties would produce, so an MQTT responder also returns the id of its request.
func correlationBytes(id string) (data []byte, decoded bool) {
	if digits, ok := strings.CutPrefix(id, binaryIDPrefix); ok {
		if data, err := hex.DecodeString(digits); err == nil && len(data) <= maxBinaryID && binaryID(data) == id && isBinary(data) {
			return data, true
		}
	}
	return []byte(id), false
}

// userPrefix is put before the name of a user property that would have a special meaning in the broker.
const userPrefix = "ActiveMQ.MQTT.User."

// isInternalProperty reports whether a message property is reserved, and so is not a user property.
func isInternalProperty(name string) bool {
	switch name {
	case qosProperty, retainProperty, message.BrokerPath, message.DiscardOnExpiry, session.ExpiryOf, contentType, payloadFormat, correlationData:
		return true
	}
	return false
}

// checkProperties returns an error for properties of a PUBLISH or a will that a subscriber may reject.
func checkProperties(p *wire.Properties) error {
	if p == nil {
		return nil
	}
	switch {
	case p.Has(wire.SubscriptionID):
		return protocolErrorf(badSequence, "a PUBLISH from a client has a subscription identifier [MQTT-3.3.4-6]")
	case strings.ContainsAny(p.ResponseTopic, "+#"):
		return protocolErrorf(badSequence, "response topic %.100q has a wildcard [MQTT-3.3.2-14]", p.ResponseTopic)
	case !acceptable(p.ResponseTopic):
		return protocolErrorf(badText, "response topic %.100q %s", p.ResponseTopic, hasControl)
	case !acceptable(p.ContentType):
		return protocolErrorf(badText, "content type %.100q %s", p.ContentType, hasControl)
	}
	for _, u := range p.User {
		if !acceptable(u.Name) || !acceptable(u.Value) {
			return protocolErrorf(badText, "user property %.100q %s", u.Name, hasControl)
		}
	}
	return nil
}

// importProperties copies the MQTT 5 properties of a PUBLISH to a message. User properties become
// message properties, which selectors and other protocols can read.
func (c *connection) importProperties(m *message.Message, p *wire.Properties) {
	if p == nil {
		return
	}
	set := func(name string, value any) {
		m.Properties = append(m.Properties, message.Property{Name: name, Value: value})
	}
	if p.Has(wire.MessageExpiry) {
		m.Expiration = m.Timestamp + int64(p.MessageExpiry)*1000
		set(message.DiscardOnExpiry, true) // [MQTT-3.3.2-5]
		set(session.ExpiryOf, m.ID)
	}
	if p.ResponseTopic != "" {
		m.ReplyTo = c.strategy.topic(p.ResponseTopic)
	}
	if data := p.CorrelationData; isBinary(data) {
		if set(correlationData, data); len(data) <= maxBinaryID {
			m.CorrelationID = binaryID(data)
		}
	} else if m.CorrelationID = string(data); len(data) == 0 && p.Has(wire.CorrelationData) {
		m.Blank |= message.BlankCorrelationID
	}
	if p.Has(wire.ContentType) {
		set(contentType, p.ContentType)
	}
	if p.Has(wire.PayloadFormat) {
		set(payloadFormat, int32(p.PayloadFormat))
	}
	for _, u := range p.User {
		if isInternalProperty(u.Name) || strings.HasPrefix(u.Name, userPrefix) {
			u.Name = userPrefix + u.Name
		}
		set(u.Name, u.Value)
	}
}

// exportProperties returns the MQTT 5 properties of an outbound message.
func (c *connection) exportProperties(p *outbound, m *message.Message) *wire.Properties {
	out := new(wire.Properties)
	if m.Expiration != 0 {
		const second = 1000
		left := max(m.Expiration-c.opt.Now().UnixMilli(), 0)
		out.MessageExpiry = uint32(min((left+second-1)/second, 1<<32-1))
		out.Set(wire.MessageExpiry)
	}
	if m.ReplyTo.Kind == message.Topic && !m.ReplyTo.Composite() { // a reply would take a list for one name
		if name := c.strategy.name(m.ReplyTo); name != "" && len(name) <= maxString {
			out.ResponseTopic = name
			out.Set(wire.ResponseTopic)
		}
	}
	if (m.CorrelationID != "" || m.Blank&message.BlankCorrelationID != 0) && len(m.CorrelationID) <= maxString {
		out.CorrelationData, _ = correlationBytes(m.CorrelationID)
		out.Set(wire.CorrelationData)
	}
	c.mu.Lock()
	id := p.sub.id
	c.mu.Unlock()
	if id != 0 {
		out.SubscriptionIDs = []uint32{id}
		out.Set(wire.SubscriptionID)
	}
	for _, prop := range m.Properties {
		addProperty(out, prop)
	}
	return out
}

// addProperty converts one property. A value that MQTT cannot carry is omitted.
func addProperty(out *wire.Properties, p message.Property) {
	switch {
	case p.Name == contentType:
		if text, ok := textOf(p.Value); ok {
			out.ContentType = text
			out.Set(wire.ContentType)
		}
	case p.Name == payloadFormat:
		if v, ok := p.Value.(int32); ok && (v == 0 || v == 1) {
			out.PayloadFormat = byte(v)
			out.Set(wire.PayloadFormat)
		}
	case p.Name == correlationData:
		if v, ok := p.Value.([]byte); ok && len(v) <= maxString {
			out.CorrelationData = v
			out.Set(wire.CorrelationData)
		}
	case !isInternalProperty(p.Name):
		name, nameFits := toText(strings.TrimPrefix(p.Name, userPrefix))
		if value, ok := textOf(p.Value); ok && nameFits {
			out.User = append(out.User, wire.UserProperty{Name: name, Value: value})
			out.Set(wire.User)
		}
	}
}

// textOf converts a property value to an MQTT string. ok is false if the value cannot be converted.
func textOf(value any) (text string, ok bool) {
	switch v := value.(type) {
	case string:
		return toText(v)
	case bool, int8, int16, int32, int64, float32, float64:
		return fmt.Sprint(v), true
	}
	return "", false
}
