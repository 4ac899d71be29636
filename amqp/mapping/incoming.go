package mapping

import (
	"math"
	"strings"

	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/message"
)

// An incoming message is filled from the sections of another one. A value that JMS has no place for
// is left out, and affects no other value.
type incoming struct {
	m   *message.Message
	w   *wire.Message
	now int64 // milliseconds since 1970
}

func (i incoming) add(name string, v any) {
	i.m.Properties = append(i.m.Properties, message.Property{Name: name, Value: v})
}

// fields maps everything but the body. Later fields win: a property may be named like one of them.
// It reports whether all values have a JMS type. Otherwise only the sender's bytes can restore the message.
func (i incoming) fields() (complete bool) {
	i.header()
	complete = i.annotations()
	for _, p := range i.w.ApplicationProperties {
		name, _ := p.Key.(string)
		v, ok := property(p.Value)
		if !ok || name == "" || !i.set(name, v) || substituted(p.Value) {
			complete = false
		}
	}
	if i.w.Properties != nil && !i.properties(i.w.Properties) {
		complete = false
	}
	if h := i.w.Header; h != nil && i.m.Expiration == 0 && h.TTL.Value > 0 {
		i.m.Expiration = i.now + int64(h.TTL.Value)
	}
	return i.keyed(prefixFooter, i.w.Footer) && complete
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

// annotations keeps them as properties. Some ask for a later delivery. The result is that of keyed.
func (i incoming) annotations() bool {
	for _, p := range i.w.MessageAnnotations {
		if p.Value == nil {
			continue
		}
		switch key := keyText(p.Key); key {
		case "x-opt-delivery-time", "x-opt-delivery-delay", "x-opt-delivery-repeat", "x-opt-delivery-period":
			if n, ok := whole(p.Value); ok {
				i.schedule(strings.TrimPrefix(key, "x-opt-delivery-"), n)
			}
		case "x-opt-delivery-cron":
			if s, ok := p.Value.(string); ok {
				i.add(scheduled+"CRON", s)
			}
		}
	}
	return i.keyed(prefixAnnotation, i.w.MessageAnnotations)
}

func (i incoming) schedule(what string, n int64) {
	if what == "time" {
		n -= i.now
	}
	if n <= 0 {
		return
	}
	switch what {
	case "repeat":
		i.add(scheduled+"REPEAT", int32(min(n, math.MaxInt32)))
	case "period":
		i.add(scheduled+"PERIOD", n)
	default:
		i.add(scheduled+"DELAY", n)
	}
}

// keyed keeps the pairs of a map as properties whose names have a prefix. It reports whether all values have a JMS type.
func (i incoming) keyed(prefix string, m wire.Map) (complete bool) {
	complete = true
	for _, p := range m {
		v, ok := property(p.Value)
		if ok {
			i.add(prefix+keyText(p.Key), v)
		}
		complete = complete && ok && !substituted(p.Value)
	}
	return complete
}

func keyText(k any) string {
	switch k := k.(type) {
	case wire.Symbol:
		return string(k)
	case string:
		return k
	}
	n, _ := whole(k)
	return decimal(n)
}

// properties maps the section of that name. It reports false if it leaves out an identifier of an invalid type.
func (i incoming) properties(p *wire.Properties) (complete bool) {
	m := i.m
	i.add(propProperties, true)
	id, hasID := idText(p.MessageID)
	if hasID {
		if !strings.HasPrefix(id, "ID:") {
			id = "ID:" + id
		}
		m.Native = &message.Native{ID: id, Form: message.Lost}
	}
	correlation, correlated := idText(p.CorrelationID)
	if correlated {
		i.text(&m.CorrelationID, correlation, message.BlankCorrelationID)
	}
	if p.To.Value != "" {
		m.Destination = ParseAddress(p.To.Value)
	}
	if p.ReplyTo.Value != "" {
		m.ReplyTo = ParseAddress(p.ReplyTo.Value)
	}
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
	m.Expiration = int64(p.AbsoluteExpiryTime.Or(wire.Timestamp(m.Expiration)))
	if p.ContentType.Set {
		i.add(propContentType, string(p.ContentType.Value))
	}
	if p.ContentEncoding.Set {
		i.add(propContentEncoding, string(p.ContentEncoding.Value))
	}
	if p.ReplyToGroupID.Set {
		i.add(propReplyToGroupID, p.ReplyToGroupID.Value)
	}
	return (hasID || p.MessageID == nil) && (correlated || p.CorrelationID == nil)
}

// text sets a field that may be there and empty.
func (i incoming) text(to *string, s string, blank message.Blank) {
	*to = s
	i.m.Blank &^= blank
	if s == "" {
		i.m.Blank |= blank
	}
}
