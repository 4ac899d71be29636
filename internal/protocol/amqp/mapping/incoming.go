package mapping

import (
	"crypto/sha256"
	"fmt"
	"math"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/codec/payload/jms"
	"github.com/quorate/quorate/internal/message"
)

// An incoming fills the broker message m from the sections of the AMQP message w. A value that JMS
// cannot represent is omitted, without affecting other values.
type incoming struct {
	m   *message.Message
	w   *wire.Message
	now int64 // milliseconds since 1970
}

func (i incoming) add(name string, v any) {
	if i.m.Properties == nil {
		i.m.Properties = make([]message.Property, 0, 2+min(len(i.w.ApplicationProperties), 30))
	}
	if len(name) <= jms.LongestField && name != message.BrokerPath { // only bridges set the path
		i.m.Properties = append(i.m.Properties, message.Property{Name: name, Value: v})
	}
}

// body sets the JMS body, unless later is set. It returns false if the AMQP body has no JMS equivalent.
func (i incoming) body(later bool) (ok bool) {
	var origin int16
	if later {
		origin, ok = jms.CheckBody(i.w)
	} else {
		origin, ok = jms.SetBody(i.m, i.w)
	}
	i.add(propEncoding, origin)
	return ok
}

// fields maps everything except the body. An application property may have the name of a JMS header
// field; the value that is mapped last takes effect.
func (i incoming) fields() {
	i.header()
	i.annotations()
	for _, p := range i.w.ApplicationProperties {
		name := jms.Text(p.Key)
		if v, ok := jms.Property(p.Value); ok && name != "" {
			i.set(name, v)
		}
	}
	i.traceContext()
	if i.w.Properties != nil {
		i.properties(i.w.Properties)
	}
	if h := i.w.Header; h != nil && i.m.Expiration == 0 && h.TTL.Value > 0 {
		i.m.Expiration = i.now + int64(h.TTL.Value)
	}
	i.addPrefixed(prefixFooter, i.w.Footer)
}

func (i incoming) header() {
	h := i.w.Header
	if h == nil {
		i.m.Priority, i.m.Persistent = defaultPriority, false
		return
	}
	i.add(propHeader, true)
	i.m.Priority = min(h.Priority.Or(defaultPriority), 9)
	i.m.Persistent = h.Durable.Or(i.m.Persistent)
	if h.FirstAcquirer {
		i.add(propFirstAcquirer, true)
	}
}

// annotations maps the message annotations to properties. The x-opt-delivery-* annotations also
// schedule the message.
func (i incoming) annotations() {
	for _, p := range i.w.MessageAnnotations {
		if p.Value == nil {
			continue
		}
		switch key := keyText(p.Key); key {
		case "x-opt-delivery-time", "x-opt-delivery-delay", "x-opt-delivery-repeat", "x-opt-delivery-period":
			if n, ok := asInt(p.Value); ok {
				i.schedule(strings.TrimPrefix(key, "x-opt-delivery-"), n)
			}
		case "x-opt-delivery-cron":
			if s := jms.Text(p.Value); s != "" {
				i.add(prefixScheduled+"CRON", s)
			}
		}
	}
	i.addPrefixed(prefixAnnotation, i.w.MessageAnnotations)
}

func (i incoming) schedule(field string, n int64) {
	if field == "time" {
		n -= i.now
	}
	if n <= 0 && (field != "repeat" || n != -1) {
		return
	}
	switch field {
	case "repeat":
		i.add(prefixScheduled+"REPEAT", int32(min(n, math.MaxInt32)))
	case "period":
		i.add(prefixScheduled+"PERIOD", n)
	default:
		i.add(prefixScheduled+"DELAY", n)
	}
}

// addPrefixed adds each entry of m as a property, with prefix prepended to its name.
func (i incoming) addPrefixed(prefix string, m wire.Map) {
	for _, p := range m {
		if v, ok := jms.Property(p.Value); ok {
			i.add(prefix+keyText(p.Key), v)
		}
	}
}

func keyText(k any) string {
	switch k := k.(type) {
	case wire.Symbol:
		return string(k)
	case string:
		return k
	}
	n, _ := asInt(k)
	return decimal(n)
}

// properties maps the AMQP properties section.
func (i incoming) properties(p *wire.Properties) {
	m := i.m
	i.add(propProperties, true)
	if id, ok := jmsID(p.MessageID); ok {
		m.Native = &message.Native{ID: id, Form: message.Lost}
	}
	if id, ok := idText(p.CorrelationID); ok {
		i.text(&m.CorrelationID, id, message.BlankCorrelationID)
	}
	if p.To.Value != "" {
		m.Destination = ParseAddress(p.To.Value)
	}
	i.replyTo(p.ReplyTo.Value)
	if p.Subject.Set {
		i.text(&m.Type, p.Subject.Value, message.BlankType)
	}
	if p.GroupID.Set {
		i.text(&m.GroupID, p.GroupID.Value, message.BlankGroupID)
	}
	if p.GroupSequence.Set {
		m.GroupSeq = int32(p.GroupSequence.Value)
	}
	m.Timestamp = int64(p.CreationTime.Or(wire.Timestamp(m.Timestamp)))
	m.Expiration = max(int64(p.AbsoluteExpiryTime.Or(wire.Timestamp(m.Expiration))), 0) // a huge time to live overflows in the client
	if p.ContentType.Set {
		i.add(propContentType, string(p.ContentType.Value))
	}
	if p.ContentEncoding.Set {
		i.add(propContentEncoding, string(p.ContentEncoding.Value))
	}
	if p.ReplyToGroupID.Set {
		i.add(propReplyToGroupID, p.ReplyToGroupID.Value)
	}
}

// jmsID returns the JMSMessageID for the id that a sender has chosen.
func jmsID(sent any) (id string, ok bool) {
	if id, ok = idText(sent); !ok || len(id) > jms.LongestField {
		return "", false
	}
	if !strings.HasPrefix(id, "ID:") {
		id = "ID:" + id
	}
	return id, true
}

// senderID returns the message id set by the sender, or "".
func (i incoming) senderID() string {
	if i.m.Native == nil {
		return ""
	}
	return i.m.Native.ID
}

func (i incoming) replyTo(address string) {
	if address != "" && len(address) <= jms.LongestField {
		i.m.ReplyTo = ParseAddress(address)
	}
}

// text sets an optional string field, and records in Blank whether the value is empty. An overlong
// value is ignored, except that an overlong group id is replaced by its hash so that grouping still
// works.
func (i incoming) text(to *string, s string, blank message.Blank) {
	if len(s) > jms.LongestField {
		if blank != message.BlankGroupID {
			return
		}
		s = fmt.Sprintf("%x", sha256.Sum256([]byte(s)))
	}
	*to = s
	i.m.Blank &^= blank
	if s == "" {
		i.m.Blank |= blank
	}
}
