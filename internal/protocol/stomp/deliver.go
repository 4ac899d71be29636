package stomp

import (
	"strconv"
	"strings"
	"unicode"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/codec/payload"
	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/codec/xstream"
	"github.com/quorate/quorate/internal/message"
)

// Deliver queues a message for the writer, and records the delivery if the client must acknowledge
// it. It does not block.
func (s *session) Deliver(d *broker.Delivery) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.Broken {
		return
	}
	sub := d.Sub.Value().(*subscription)
	if sub.closed.Load() {
		d.Written() // the message will never be written; release it from the connection's delivery budget
		return
	}
	if sub.mode != ackAuto && !d.End {
		s.expectAck(sub, d)
	}
	if r := sub.receipt; r != nil && !r.sent {
		r.followers = append(r.followers, item{delivery: d, sub: sub})
		return
	}
	s.Add(item{delivery: d, sub: sub})
}

// echoedID returns a message id as an ACK names it before STOMP 1.2: trimmed, and with a space for each character
// that has no escape.
func (s *session) echoedID(id string) string {
	if s.version < frame.V11 {
		id = strings.ReplaceAll(id, "\n", " ")
	}
	return strings.TrimSpace(strings.ReplaceAll(strings.ReplaceAll(id, "\r", " "), "\x00", " "))
}

// deliveredBody returns the body of a MESSAGE frame: text as UTF-8, and any other body unchanged.
func deliveredBody(d *broker.Delivery) []byte {
	if d.End {
		return nil
	}
	return d.Message.Body
}

// appendMessage appends a MESSAGE frame up to its last header.
func (s *session) appendMessage(b []byte, sub *subscription, d *broker.Delivery) []byte {
	v := s.version
	b = append(b, "MESSAGE\n"...)
	if sub.hasID {
		b = v.AppendHeader(b, "subscription", sub.id)
	}
	if d.End {
		return s.appendBrowserEnd(b, sub)
	}
	m := d.Message
	b = v.AppendHeader(b, "message-id", m.JMSMessageID())
	to, _ := d.Addresses()
	b = s.appendDestination(b, "destination", to)
	if sub.mode != ackAuto && v >= frame.V12 {
		b = s.appendAckID(b, sub, d)
	}
	body := deliveredBody(d)
	if isBytes(m) || needsLength(body) {
		b = v.AppendInt(b, "content-length", int64(len(body)))
	}
	b = strconv.AppendInt(append(b, "expires:"...), m.Expiration, 10)
	b = strconv.AppendInt(append(b, "\npriority:"...), int64(m.Priority), 10)
	b = append(strconv.AppendInt(append(b, "\ntimestamp:"...), m.Timestamp, 10), '\n')
	// With jms-byte, the header distinguishes a message without a body from one whose body STOMP omits.
	bodiless := sub.transformation == "jms-byte" && m.Format == message.Plain && !omitsBody(m)
	if _, converted := m.Property("transformation"); sub.transformation != "" && (m.Format == message.Text || bodiless) && !converted {
		b = v.AppendHeader(b, "transformation", sub.transformation)
	}
	if m.Persistent {
		b = append(b, "persistent:true\n"...)
	}
	if d.Redelivered {
		b = append(b, "redelivered:true\n"...)
	}
	if d.Count > 0 {
		b = v.AppendInt(b, "JMSXDeliveryCount", int64(d.Count)+1)
	}
	return s.appendOptional(b, d)
}

// appendOptional appends the optional headers and the properties of a message.
func (s *session) appendOptional(b []byte, d *broker.Delivery) []byte {
	v, m := s.version, d.Message
	for _, h := range [...]struct{ name, value string }{
		{"correlation-id", m.CorrelationID}, {"type", m.Type}, {"JMSXGroupID", m.GroupID}, {"JMSXUserID", m.UserID},
	} {
		if h.value != "" {
			b = v.AppendHeader(b, h.name, h.value)
		}
	}
	if d.First {
		b = append(b, "JMSXGroupFirstForConsumer:true\n"...)
	}
	if m.GroupSeq != 0 {
		b = v.AppendInt(b, "JMSXGroupSeq", int64(m.GroupSeq))
	}
	if !m.ReplyTo.IsZero() {
		b = s.appendDestination(b, "reply-to", m.ReplyTo)
	}
	_, original := d.Addresses()
	if !original.IsZero() {
		b = s.appendDestination(b, "original-destination", original)
	}
	for _, p := range payload.Properties(m) {
		if !becomesHeader(m, original, p) {
			continue
		}
		if p.Name == frame.HeaderDuplicate {
			p.Name = frame.HeaderOriginalDuplicate
		}
		if text, ok := xstream.Scalar(p.Value); ok {
			b = v.AppendHeader(b, p.Name, text)
		}
	}
	return b
}

// becomesHeader reports whether a property of m is delivered. It must not pass for one of the broker's headers,
// although clients trim names and a character without an escape becomes a space. original is the broker's value of
// original-destination.
func becomesHeader(m *message.Message, original message.Destination, p message.Property) bool {
	isPadding := func(r rune) bool { return r <= ' ' || r == ':' || unicode.IsSpace(r) }
	name := strings.TrimFunc(p.Name, isPadding)
	switch name {
	case "receipt", "transaction": // they have no meaning in a MESSAGE frame
		return true
	case "original-destination":
		return original.IsZero()
	case "browser":
		text, _ := xstream.Scalar(p.Value)
		return !strings.EqualFold(strings.TrimFunc(text, isPadding), "end")
	case "type":
		return m.Type == ""
	case "correlation-id":
		return m.CorrelationID == ""
	case "reply-to":
		return m.ReplyTo.IsZero()
	case "transformation":
		return p.Value != "jms-byte" || !omitsBody(m)
	case frame.HeaderOriginalDuplicate:
		_, replaced := m.Property(frame.HeaderDuplicate)
		return !replaced
	}
	return p.Name != "" && name != message.BrokerPath && !frame.IsStandardHeader(name)
}

// isBytes reports whether m is delivered as a bytes message. That includes a serialized object.
func isBytes(m *message.Message) bool {
	return m.Format == message.Bytes || m.Encoding != message.Canonical && len(m.Body) > 0
}

// formatOf returns the value of frame.HeaderFormat for a stored message that is delivered as m.
func formatOf(stored, m *message.Message) string {
	transformation, _ := m.Property("transformation")
	text, _ := transformation.(string)
	converted := m.Format == message.Text && stored.Format != message.Text
	switch {
	case converted && strings.HasPrefix(text, "jms-map-"):
		return frame.FormatMap
	case converted && strings.HasPrefix(text, "jms-stream-"):
		return frame.FormatStream
	case m.Format == message.Object:
		return frame.FormatObject
	case isBytes(m):
		return frame.FormatBytes
	case m.Format == message.Text:
		return frame.FormatText
	case omitsBody(m):
		return frame.FormatOmitted
	}
	return frame.FormatNone
}

// omitsBody reports whether m is a blob message, whose content is not in the body of its frame.
func omitsBody(m *message.Message) bool {
	_, blob := m.Property(payload.PropBlobURL)
	return blob && m.Format == message.Plain
}

// appendBrowserEnd appends the headers of the frame that marks the end of a queue browse.
func (s *session) appendBrowserEnd(b []byte, sub *subscription) []byte {
	b = s.appendDestination(b, "destination", sub.destination)
	b = s.version.AppendHeader(b, "message-id", s.id+":-1:0:"+strconv.FormatUint(sub.number, 10))
	return append(b, "browser:end\n"...)
}
