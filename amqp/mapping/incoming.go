package mapping

import (
	"crypto/sha256"
	"fmt"
	"math"
	"strings"

	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/internal/payload/jms"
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
	if len(name) <= jms.LongestField {
		i.m.Properties = append(i.m.Properties, message.Property{Name: name, Value: v})
	}
}

// body sets the JMS body. It reports false if there is none.
func (i incoming) body() bool {
	origin, ok := jms.SetBody(i.m, i.w)
	i.add(propEncoding, origin)
	return ok
}

// fields maps everything but the body. Later fields win: a property may be named like one of them.
func (i incoming) fields() {
	i.header()
	i.annotations()
	for _, p := range i.w.ApplicationProperties {
		name := jms.Text(p.Key)
		if v, ok := jms.Property(p.Value); ok && name != "" {
			i.set(name, v)
		}
	}
	if i.w.Properties != nil {
		i.properties(i.w.Properties)
	}
	if h := i.w.Header; h != nil && i.m.Expiration == 0 && h.TTL.Value > 0 {
		i.m.Expiration = i.now + int64(h.TTL.Value)
	}
	i.keyed(prefixFooter, i.w.Footer)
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

// annotations keeps them as properties. Some ask for a later delivery.
func (i incoming) annotations() {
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
			if s := jms.Text(p.Value); s != "" {
				i.add(scheduled+"CRON", s)
			}
		}
	}
	i.keyed(prefixAnnotation, i.w.MessageAnnotations)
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

// keyed keeps the pairs of a map as properties whose names have a prefix.
func (i incoming) keyed(prefix string, m wire.Map) {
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
	n, _ := whole(k)
	return decimal(n)
}

// properties maps the section of that name.
func (i incoming) properties(p *wire.Properties) {
	m := i.m
	i.add(propProperties, true)
	if id, ok := idText(p.MessageID); ok && len(id) <= jms.LongestField {
		if !strings.HasPrefix(id, "ID:") {
			id = "ID:" + id
		}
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
}

// chosenID returns the message id of the sender, or "".
func (i incoming) chosenID() string {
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

// text sets a field that may be there and empty. A group id that is too long is replaced by its hash, so that the group still works.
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
